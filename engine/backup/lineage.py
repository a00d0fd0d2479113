"""A running database's lineage determines which timelines of an archive it may read.

Several databases may share a location, and a restored copy has the identity of its original. Another database's
timelines are never exposed, and a time that two earlier timelines cover is rejected as ambiguous.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ..archive.timeline import BaseBackup, Timeline, timelines
from ..errors import DataError, Error
from .point_in_time import Target, choose_base_backup

_OTHER_KEY = "F0000"


def own_timelines(current: Timeline, database_id: str) -> list[Timeline]:
    """Return the archive's timelines that belong to this database, from the oldest to the current one.

    Those encrypted with another key are skipped. Raises errors.Error.
    """
    earlier = (timeline for timeline in timelines(current.objects) if timeline.name < current.name)
    return [*(timeline for timeline in earlier if _belongs_to(timeline, database_id)), current]


def base_for(own: Sequence[Timeline], target: Target) -> tuple[Timeline, BaseBackup]:
    """Return the timeline and base backup from which to restore to a target, preferring the current timeline.

    Raises errors.Error if several earlier timelines cover it instead, or the current one's error if none does.
    """
    *earlier, current = own
    try:
        return choose_base_backup(current.objects, target, current.name)
    except DataError:
        found = []
        for timeline in earlier:
            with suppress(DataError):
                found.append(choose_base_backup(timeline.objects, target, timeline.name))
        if not found:
            raise
    if found[1:]:
        raise DataError(
            f"several timelines cover that point in time: {', '.join((timeline.name for timeline, _ in found))}",
            sqlstate="22023",
            hint="Use `duckraft restore --timeline` to restore the database from one of them.",
        )
    return found[0]


def _belongs_to(timeline: Timeline, database_id: str) -> bool:
    """Return whether a timeline's newest base backup is of this database, and has the same encryption key."""
    try:
        base = timeline.newest_base()
    except Error as error:
        if error.sqlstate != _OTHER_KEY:
            raise
        return False
    return base is not None and base.database_id == database_id
