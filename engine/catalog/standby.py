"""What a standby follows. In the catalog, so that all its nodes know that it is one, and a restart."""

from __future__ import annotations

from ..errors import OperationalError
from ..lazy import dataclass


@dataclass(frozen=True, slots=True)
class Place:
    """How far a standby has come in its source's log.

    position: of the last change that it has. resume: behind which it reads on. time_us: the source's clock by then.
    """

    position: int = 0
    resume: int = 0
    time_us: int = 0


@dataclass(frozen=True, slots=True)
class Source:
    """The archive of another database. place: at which this catalog was the source's; the shards may be further.

    way_back: of a catalog with a pending change, the text of the one before it.
    """

    location: str
    timeline: str
    key_file: str = ""
    place: Place = Place()
    way_back: str = ""


def takes_no_changes() -> OperationalError:
    """The error for whoever wants to change a standby."""
    return OperationalError(
        "cannot write to a standby database",
        sqlstate="25006",
        hint="Write to the source (see SHOW STANDBY), or run PROMOTE to make this database writable.",
    )


def no_standby() -> OperationalError:
    """The error for whoever takes another database for one."""
    return OperationalError(
        "the database is not a standby",
        sqlstate="55000",
        hint="The database already accepts writes. Create a standby with duckraft restore --follow.",
    )
