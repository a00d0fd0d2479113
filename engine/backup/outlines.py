"""A cluster's outline and its groups' archives are stored within a timeline.

    <timeline>/cluster/<time>      the outline from that time on (`consensus/coordination/outline.py`)
    <timeline>/groups/<id>/        the archive of a group, laid out like any other

All functions raise errors.Error as `Objects` does. `duckraft.proxy.node.archive_coordinator` detects changes and
configures the groups' archiving.
"""

from __future__ import annotations

from bisect import bisect_right

from ..archive.retention import remove
from ..archive.timeline import Timeline
from ..consensus.coordination.outline import Outline

_OUTLINES, _GROUPS = "cluster", "groups"


def add_outline(timeline: Timeline, time_us: int, outline: Outline) -> None:
    """Write the cluster's configuration (settings and groups) to the archive, as valid from a given time."""
    timeline.objects.put(f"{timeline.name}/{_OUTLINES}/{time_us:020}", outline.encoded())


def outlines_from(timeline: Timeline, time_us: int | None) -> list[Outline]:
    """Return the archived cluster configuration (settings and groups) in effect at a time, and all later ones.

    None selects the latest. The first also covers earlier times. Without a cluster, the result is one empty outline.
    """
    _, keys = _split_keys_at(timeline, time_us)
    return _read(timeline, keys) or [Outline()]


def expire_outlines(timeline: Timeline) -> None:
    """Delete the archived cluster configurations that were superseded before the oldest base backup.

    The archives of replication groups dropped by then are deleted too.
    """
    ids = timeline.base_ids()
    if not ids:
        return
    old, kept = _split_keys_at(timeline, timeline.base(ids[0]).end_us)
    if not old:
        return
    before, since = (
        {group.id for each in _read(timeline, keys) for group in each.groups} for keys in (old, kept)
    )
    for id_ in sorted(before.intersection(archived_groups(timeline)) - since):
        remove(timeline.objects, f"{timeline.name}/{_GROUPS}/{id_}")
    timeline.objects.delete(old)


def _split_keys_at(timeline: Timeline, time_us: int | None) -> tuple[list[str], list[str]]:
    """Return the object keys of the archived cluster configurations superseded by a time, and of the rest."""
    folder = f"{timeline.name}/{_OUTLINES}"
    names = [name for name in timeline.objects.names(folder) if name.isdecimal()]
    first = -1 if time_us is None else max(bisect_right(names, time_us, key=int) - 1, 0)
    keys = [f"{folder}/{name}" for name in names]
    return keys[:first], keys[first:]


def _read(timeline: Timeline, keys: list[str]) -> list[Outline]:
    """Fetch and decode the cluster configurations (settings and groups) under these keys of the archive."""
    return [Outline.decoded(timeline.objects.get(key), key) for key in keys]


def group_location(location: str, timeline: str, id_: str) -> str:
    """Return a group's archive location, given that of its cluster."""
    place, mark, options = location.partition("?") if "://" in location else (location, "", "")
    return f"{place.rstrip('/')}/{timeline}/{_GROUPS}/{id_}{mark}{options}"


def archived_groups(timeline: Timeline) -> list[str]:
    """Return the ids of the groups that have archived under a timeline."""
    return timeline.objects.names(f"{timeline.name}/{_GROUPS}")
