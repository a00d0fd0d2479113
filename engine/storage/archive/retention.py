"""Removing from an archive what no moment within the retention needs.

Promises: every moment from `retention_s` ago on that could be restored before can be after, also if this is cut short:
a manifest goes before what it needs, and the log from its old end. What cannot be read or told apart stays.
Leaves to others: when to call it, and making one base backup at a time, which builds on the newest.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from ...errors import Error
from .objects import Objects
from .timeline import BASES, BLOCKS, LOG, BaseBackup, Segment, Timeline, new_name, timelines

HOUR_US = 3600 * 10**6

OVERLAP_US = HOUR_US
"""So long a former primary may still be at a base backup, when its successor has begun the next."""

SILENCE_MIN_US = 24 * HOUR_US
"""No other timeline goes sooner: a restored copy with a short retention must not take that of its original."""

_EXPIRED = "expired"
"""An object in a timeline that is being removed. Tells whose it was when the manifests no longer do."""

_UNREADABLE = ("55000", "XX001", "F0000", "58P01")


def expire(timeline: Timeline, retention_s: float, now_us: int) -> None:
    """Keep the newest whole base backup that is as old as the retention, and all that came after it.

    Earlier timelines of the same database go when all their moments are too old. Raises errors.Error.
    """
    horizon_us = max(now_us - int(retention_s * 1e6), 0)
    bases = {id_: _readable(timeline, id_) for id_ in timeline.base_ids()}
    newest_first = [base for base in reversed(bases.values()) if base is not None]
    oldest = next(
        (base for base in newest_first if base.end_us <= horizon_us and _is_whole(timeline, base)), None
    )
    if oldest is not None:
        timeline.objects.delete(f"{timeline.name}/{BASES}/{id_}" for id_ in bases if id_ < oldest.id)
        bases = {id_: base for id_, base in bases.items() if id_ >= oldest.id}
    kept = [base for base in bases.values() if base is not None]
    if len(kept) == len(bases):  # A manifest that cannot be read may be put back, and may need anything.
        _expire_pieces(timeline, kept, now_us)
        if oldest is not None:
            _expire_log(timeline, min(base.start for base in kept), oldest.end_us)
    if kept:
        _expire_timelines(timeline, kept[-1], min(horizon_us, now_us - SILENCE_MIN_US))


def _readable(timeline: Timeline, id_: str) -> BaseBackup | None:
    try:
        return timeline.base(id_)
    except Error as error:
        if error.sqlstate not in _UNREADABLE:
            raise
        return None


def _is_whole(timeline: Timeline, base: BaseBackup) -> bool:
    """Whether its pieces are there, and the log that makes them one state. Their content is not read."""
    if timeline.pieces_there(base) != base.pieces:
        return False
    position = base.start
    for segment in sorted(_segments(timeline, base.end_us + HOUR_US)):
        if segment.after <= position <= segment.last:
            position = segment.last
            if position >= base.end:
                return True
    return False


def _segments(timeline: Timeline, until_us: int) -> Iterator[Segment]:
    """Those of the hours up to a time, oldest first. The others are far more, and are not even listed."""
    log, last_hour = f"{timeline.name}/{LOG}", Segment(0, 0, until_us).hour
    for hour in timeline.objects.names(log):
        if hour <= last_hour:
            yield from filter(None, map(Segment.named, timeline.objects.names(f"{log}/{hour}")))


def _expire_pieces(timeline: Timeline, kept: list[BaseBackup], now_us: int) -> None:
    """Those that no manifest names, unless they may be of a base backup that is still being made."""
    objects, blocks = timeline.objects, f"{timeline.name}/{BLOCKS}"
    needed = {piece.key for base in kept for piece in base.pieces}
    long_ago = new_name(now_us - OVERLAP_US)
    for id_, following in pairwise(sorted({*objects.names(blocks), *(base.id for base in kept)})):
        if following < long_ago:
            objects.delete(key for key in _keys(objects, f"{blocks}/{id_}") if key not in needed)


def _expire_log(timeline: Timeline, start: int, end_us: int) -> None:
    """What is before the oldest base backup. While nothing is written, all segments end at its `start`."""
    before = [one for one in _segments(timeline, end_us) if one.last <= start and one.until_us < end_us]
    # The last one stays, to tell that the log reaches `start`.
    timeline.objects.delete(map(timeline.key, before[:-1]))


def _expire_timelines(current: Timeline, base: BaseBackup, before_us: int) -> None:
    objects = current.objects
    for other in timelines(objects):
        if other.name >= current.name or _owner(other, before_us) != base.database_id:
            continue
        if not _is_whole(current, base):
            return
        mark = f"{other.name}/{_EXPIRED}"
        objects.put(mark, base.database_id.encode())
        objects.delete(_keys(objects, f"{other.name}/{BASES}"))
        for key in _keys(objects, other.name):
            if key != mark:
                remove(objects, key)
        objects.delete([mark])


def _owner(timeline: Timeline, before_us: int) -> str | None:
    """The database of a timeline that has nothing from a time on. None for others, and where it cannot be told."""
    try:
        if _EXPIRED in timeline.objects.names(timeline.name):
            return timeline.objects.get(f"{timeline.name}/{_EXPIRED}").decode()
        base = timeline.newest_base()
    except Error as error:
        if error.sqlstate not in _UNREADABLE:
            raise
        return None
    if base is None or base.end_us >= before_us or _has_log_since(timeline, before_us):
        return None
    return base.database_id


def _has_log_since(timeline: Timeline, time_us: int) -> bool:
    log, since = f"{timeline.name}/{LOG}", Segment(0, 0, time_us)
    hours = (hour for hour in timeline.objects.names(log) if hour >= since.hour)
    return any(timeline.objects.names(f"{log}/{hour}", after=since.name) for hour in hours)


def _keys(objects: Objects, folder: str) -> list[str]:
    return [f"{folder}/{name}" for name in objects.names(folder)]


def remove(objects: Objects, key: str) -> None:
    """An object, or a folder with all below it, such as the archives of a cluster's groups."""
    below = _keys(objects, key)
    has_only_objects = key.split("/")[-2] in (BLOCKS, LOG)  # Too many to ask about each.
    if has_only_objects or not below:
        objects.delete(below or [key])
    else:
        for each in below:
            remove(objects, each)
