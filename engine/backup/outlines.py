"""What a timeline has of a cluster beside the database that has the catalog.

    <timeline>/cluster/<time>      its outline from then on (`consensus/coordination/outline.py`)
    <timeline>/groups/<id>/        the archive of a group, laid out like any other

All functions raise errors.Error as `Objects` does.
Leaves to others: noticing changes, and having groups archive (`duckraft.proxy.node.archiving`).
"""

from __future__ import annotations

from bisect import bisect_right

from ..consensus.coordination.outline import Outline
from ..storage.archive.retention import remove
from ..storage.archive.timeline import Timeline

_OUTLINES, _GROUPS = "cluster", "groups"


def add_outline(timeline: Timeline, time_us: int, outline: Outline) -> None:
    """Note how the cluster is from a time on."""
    timeline.objects.put(f"{timeline.name}/{_OUTLINES}/{time_us:020}", outline.encoded())


def outlines_from(timeline: Timeline, time_us: int | None) -> list[Outline]:
    """How the cluster was at a time, or last; then how it was later. One empty outline if there was no cluster.

    The first that was noted counts for the times before it.
    """
    _, keys = _parted_at(timeline, time_us)
    return _read(timeline, keys) or [Outline()]


def expire_outlines(timeline: Timeline) -> None:
    """Remove those from before the oldest base backup, with the archives of the groups that were dropped by then."""
    ids = timeline.base_ids()
    if not ids:
        return
    old, kept = _parted_at(timeline, timeline.base(ids[0]).end_us)
    if not old:
        return
    before, since = (
        {one.id for each in _read(timeline, keys) for one in each.groups} for keys in (old, kept)
    )
    for id_ in sorted(before.intersection(archived_groups(timeline)) - since):
        remove(timeline.objects, f"{timeline.name}/{_GROUPS}/{id_}")
    timeline.objects.delete(old)


def _parted_at(timeline: Timeline, time_us: int | None) -> tuple[list[str], list[str]]:
    """The keys of the outlines before the one that counts at a time, and those of the others."""
    folder = f"{timeline.name}/{_OUTLINES}"
    names = [name for name in timeline.objects.names(folder) if name.isdecimal()]
    first = -1 if time_us is None else max(bisect_right(names, time_us, key=int) - 1, 0)
    keys = [f"{folder}/{name}" for name in names]
    return keys[:first], keys[first:]


def _read(timeline: Timeline, keys: list[str]) -> list[Outline]:
    return [Outline.decoded(timeline.objects.get(key), key) for key in keys]


def group_location(location: str, timeline: str, id_: str) -> str:
    """Where a group archives, whose cluster does so at a location."""
    place, mark, options = location.partition("?") if "://" in location else (location, "", "")
    return f"{place.rstrip('/')}/{timeline}/{_GROUPS}/{id_}{mark}{options}"


def archived_groups(timeline: Timeline) -> list[str]:
    """The ids of the groups that have archived beside a timeline."""
    return timeline.objects.names(f"{timeline.name}/{_GROUPS}")
