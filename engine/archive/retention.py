"""Archive objects are deleted when no recovery within the retention period needs them.

Every restorable point in the last `retention_s` seconds stays restorable, even if the deletion is interrupted. A
manifest is deleted before the objects that it needs, and the WAL is deleted oldest first. Anything that cannot be read
or identified is kept.

The caller schedules expiry, and ensures that base backups are taken one at a time, each building on the newest.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from ..errors import Error
from .objects import Objects
from .timeline import BASES, BLOCKS, LOG, BaseBackup, Segment, Timeline, new_name, timelines

HOUR_US = 3600 * 10**6

OVERLAP_US = HOUR_US
"""A former primary may still be taking a base backup for this long after its successor has started the next."""

MIN_INACTIVE_US = 24 * HOUR_US
"""Another timeline expires only after being inactive for at least this long.

A restored copy with a short retention must not delete the timeline of its original.
"""

_EXPIRED = "expired"
"""This object marks a timeline that is being deleted, and identifies its database once the manifests are gone."""

_UNREADABLE = ("55000", "XX001", "F0000", "58P01")


def expire(timeline: Timeline, retention_s: float, now_us: int) -> None:
    """Delete what precedes the newest complete base backup that is at least `retention_s` old.

    Earlier timelines of the same database are deleted once all their recovery points are too old. Raises errors.Error.
    """
    horizon_us = max(now_us - int(retention_s * 1e6), 0)
    bases = {id_: _try_read_manifest(timeline, id_) for id_ in timeline.base_ids()}
    newest_first = [base for base in reversed(bases.values()) if base is not None]
    oldest = next(
        (base for base in newest_first if base.end_us <= horizon_us and _is_complete(timeline, base)), None
    )
    if oldest is not None:
        timeline.objects.delete(f"{timeline.name}/{BASES}/{id_}" for id_ in bases if id_ < oldest.id)
        bases = {id_: base for id_, base in bases.items() if id_ >= oldest.id}
    kept = [base for base in bases.values() if base is not None]
    # An unreadable manifest may be restored later, and could refer to any object.
    if len(kept) == len(bases):
        _expire_pieces(timeline, kept, now_us)
        if oldest is not None:
            _expire_log(timeline, min(base.start for base in kept), oldest.end_us)
    if kept:
        _expire_timelines(timeline, kept[-1], min(horizon_us, now_us - MIN_INACTIVE_US))


def _try_read_manifest(timeline: Timeline, id_: str) -> BaseBackup | None:
    """Return a base backup's manifest, or None if it is unreadable."""
    try:
        return timeline.base(id_)
    except Error as error:
        if error.sqlstate not in _UNREADABLE:
            raise
        return None


def _is_complete(timeline: Timeline, base: BaseBackup) -> bool:
    """Return whether the archive has all of a base backup's file chunks and WAL, without reading them."""
    if timeline.available_pieces(base) != base.pieces:
        return False
    position = base.start
    for segment in sorted(_segments(timeline, base.end_us + HOUR_US)):
        if segment.after <= position <= segment.last:
            position = segment.last
            if position >= base.end:
                return True
    return False


def _segments(timeline: Timeline, until_us: int) -> Iterator[Segment]:
    """Yield the segments up to the hour of `until_us`, oldest first, without listing the many later ones."""
    log, last_hour = f"{timeline.name}/{LOG}", Segment(0, 0, until_us).hour
    for hour in timeline.objects.names(log):
        if hour <= last_hour:
            yield from filter(None, map(Segment.named, timeline.objects.names(f"{log}/{hour}")))


def _expire_pieces(timeline: Timeline, kept: list[BaseBackup], now_us: int) -> None:
    """Delete the file chunks that no base backup uses, unless they may belong to one in progress."""
    objects, blocks = timeline.objects, f"{timeline.name}/{BLOCKS}"
    needed = {piece.key for base in kept for piece in base.pieces}
    long_ago = new_name(now_us - OVERLAP_US)
    for id_, following in pairwise(sorted({*objects.names(blocks), *(base.id for base in kept)})):
        if following < long_ago:
            objects.delete(key for key in _keys(objects, f"{blocks}/{id_}") if key not in needed)


def _expire_log(timeline: Timeline, start: int, end_us: int) -> None:
    """Delete the archived WAL before the oldest base backup.

    Times are compared too, because on an idle database all segments end at the backup's `start`.
    """
    before = [
        segment
        for segment in _segments(timeline, end_us)
        if segment.last <= start and segment.until_us < end_us
    ]
    # The last segment is kept as evidence that the WAL reaches `start`.
    timeline.objects.delete(map(timeline.key, before[:-1]))


def _expire_timelines(current: Timeline, base: BaseBackup, before_us: int) -> None:
    """Delete the database's earlier timelines that end before `before_us`, if `base` is complete."""
    objects = current.objects
    for other in timelines(objects):
        if other.name >= current.name or _database_id_if_expired(other, before_us) != base.database_id:
            continue
        if not _is_complete(current, base):
            return
        mark = f"{other.name}/{_EXPIRED}"
        objects.put(mark, base.database_id.encode())
        objects.delete(_keys(objects, f"{other.name}/{BASES}"))
        for key in _keys(objects, other.name):
            if key != mark:
                remove(objects, key)
        objects.delete([mark])


def _database_id_if_expired(timeline: Timeline, before_us: int) -> str | None:
    """Return the database ID of a timeline that ends before `before_us`; None if it is newer or unidentifiable."""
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
    """Return whether the timeline has an archived WAL segment from `time_us` or later."""
    log, since = f"{timeline.name}/{LOG}", Segment(0, 0, time_us)
    hours = (hour for hour in timeline.objects.names(log) if hour >= since.hour)
    return any(timeline.objects.names(f"{log}/{hour}", after=since.name) for hour in hours)


def _keys(objects: Objects, folder: str) -> list[str]:
    """Return the full keys of the objects and folders directly in `folder`."""
    return [f"{folder}/{name}" for name in objects.names(folder)]


def remove(objects: Objects, key: str) -> None:
    """Delete an object, or a folder recursively, such as the archives of a cluster's groups."""
    below = _keys(objects, key)
    # These folders have too many objects to list each one.
    has_only_objects = key.split("/")[-2] in (BLOCKS, LOG)
    if has_only_objects or not below:
        objects.delete(below or [key])
    else:
        for each in below:
            remove(objects, each)
