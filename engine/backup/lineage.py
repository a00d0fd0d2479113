"""Which timelines of an archive a running database may look back into.

Several databases may share a location, and a restored copy has the identity of its original.
Promises: nothing of another database is shown. A moment that two earlier timelines have is not guessed at.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ..errors import DataError, Error
from ..storage.archive.timeline import BaseBackup, Timeline, timelines
from .restoring import Target, choose

_OTHER_KEY = "F0000"


def own_timelines(current: Timeline, database_id: str) -> list[Timeline]:
    """The earlier ones of this database that its key opens, oldest first, then the current one. Raises errors.Error."""
    earlier = (one for one in timelines(current.objects) if one.name < current.name)
    return [*(one for one in earlier if _is_of(one, database_id)), current]


def base_for(own: Sequence[Timeline], target: Target) -> tuple[Timeline, BaseBackup]:
    """From where a target is restored. own: as of `own_timelines`. Raises errors.Error, as for the current one."""
    *earlier, current = own
    try:
        return choose(current.objects, target, current.name)
    except DataError:
        found = []
        for one in earlier:
            with suppress(DataError):
                found.append(choose(one.objects, target, one.name))
        if not found:
            raise
    if found[1:]:
        raise DataError(
            f"several timelines cover that point in time: {', '.join((one.name for one, _ in found))}",
            sqlstate="22023",
            hint="Use `duckraft restore --timeline` to restore the database from one of them.",
        )
    return found[0]


def _is_of(timeline: Timeline, database_id: str) -> bool:
    try:
        base = timeline.newest_base()
    except Error as error:
        if error.sqlstate != _OTHER_KEY:
            raise
        return False
    return base is not None and base.database_id == database_id
