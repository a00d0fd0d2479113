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
        "the database is a standby, and takes no changes but those of its source",
        sqlstate="25006",
        hint="Make the change at the source, which SHOW STANDBY tells. PROMOTE has this database take its place.",
    )


def no_standby() -> OperationalError:
    """The error for whoever takes another database for one."""
    return OperationalError(
        "the database is not a standby",
        sqlstate="55000",
        hint="It takes changes already. A standby is made by duckraft restore --follow.",
    )
