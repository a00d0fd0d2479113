"""Positions as subscribers keep them: a timeline's name and a place in its log. Those of one timeline sort as texts."""

from __future__ import annotations

import re

from ...errors import OperationalError, ProgrammingError

_POSITION = re.compile(r"(\d{8}T\d+-[0-9a-f]+)/(\d{16,20})")
_ANEW = "Begin anew with SUBSCRIBE TO … WITH SNAPSHOT."


def position_text(timeline: str, position: int) -> str:
    """The text for one."""
    return f"{timeline}/{position:016}"


def parse_position(text: str, timeline: str) -> int:
    """The place that a text means in this timeline. Raises ProgrammingError."""
    found = _POSITION.fullmatch(text)
    if found is None:
        raise ProgrammingError(
            f"{text[:80]!r} is no position",
            sqlstate="22023",
            hint="Take the _position of a row that SUBSCRIBE gave.",
        )
    if found[1] != timeline:
        raise ProgrammingError(
            f"the position '{text}' is of another history: the database writes the timeline {timeline}",
            sqlstate="22023",
            detail="It is of another database, or from before this one was restored or got its archive.",
            hint=_ANEW,
        )
    return int(found[2])


def expired(text: str) -> OperationalError:
    """That no base backup leads to a position any more."""
    return OperationalError(
        f"the position '{text}' has expired: the archive has no base backup from before it",
        sqlstate="72000",
        hint=f"{_ANEW} SHOW BACKUPS tells how far the archive goes back.",
    )


def ahead(text: str) -> ProgrammingError:
    """That the log does not go so far."""
    return ProgrammingError(
        f"the position '{text}' is behind the end of the archive", sqlstate="22023", hint=_ANEW
    )
