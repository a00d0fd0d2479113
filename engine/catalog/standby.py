"""A standby's source is stored in the catalog, so that it is known to all nodes and survives restarts."""

from __future__ import annotations

from ..errors import OperationalError
from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class ReplayPosition:
    """This is a standby's replay position in its source's log.

    `position` is that of the last applied change, and `time_us` the source's time at that point. Reading continues
    after `resume`.
    """

    position: int = 0
    resume: int = 0
    time_us: int = 0


@dataclass(frozen=True, slots=True)
class Source:
    """This identifies the archive that a standby follows.

    `place` is where the source had this catalog; the shards may be further ahead. If the catalog has pending DDL,
    `way_back` is the text of the previous catalog.
    """

    location: str
    timeline: str
    key_file: str = ""
    place: ReplayPosition = ReplayPosition()
    way_back: str = ""


def standby_write_error() -> OperationalError:
    """Return the error for a write to a standby."""
    return OperationalError(
        "cannot write to a standby database",
        sqlstate="25006",
        hint="Write to the source (see SHOW STANDBY), or run PROMOTE to make this database writable.",
    )


def not_standby_error() -> OperationalError:
    """Return the error for a standby operation on a database that is not one."""
    return OperationalError(
        "the database is not a standby",
        sqlstate="55000",
        hint="The database already accepts writes. Create a standby with duckraft restore --follow.",
    )
