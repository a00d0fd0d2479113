"""A subscriber's position is a timeline name followed by a log position, or by `t` and a commit time.

Distributed tables span several logs, so their positions are times. Positions of one timeline and kind sort as text.
"""

from __future__ import annotations

import re

from ...errors import OperationalError, ProgrammingError

_POSITION = re.compile(r"(\d{8}T\d+-[0-9a-f]+)/t?(\d{16,20})")
_START_OVER_HINT = "Start over with SUBSCRIBE TO … WITH SNAPSHOT."


def position_text(timeline: str, position: int, *, is_time: bool = False) -> str:
    """Format a SUBSCRIBE position as `timeline/number`, with `t` before the number if it is a commit time."""
    return f"{timeline}/{'t' * is_time}{position:016}"


def is_time(text: str) -> bool:
    """Return whether a formatted position is a commit time."""
    return "/t" in text


def parse_position(text: str, timeline: str) -> int:
    """Return the log position or commit time in a SUBSCRIBE position's text.

    Raises ProgrammingError if it is malformed or belongs to another timeline.
    """
    found = _POSITION.fullmatch(text)
    if found is None:
        raise ProgrammingError(
            f"invalid position {text[:80]!r}",
            sqlstate="22023",
            hint="Use the _position of a row returned by SUBSCRIBE.",
        )
    if found[1] != timeline:
        raise ProgrammingError(
            f"position '{text}' does not belong to the current timeline {timeline}",
            sqlstate="22023",
            detail="The position is from another database, or from before this one was restored or its archive was "
            "set.",
            hint=_START_OVER_HINT,
        )
    return int(found[2])


def expired_error(text: str) -> OperationalError:
    """Return the error for a position that precedes all remaining base backups."""
    return OperationalError(
        f"position '{text}' has expired: the archive has no earlier base backup",
        sqlstate="72000",
        hint=f"{_START_OVER_HINT} SHOW BACKUPS lists the recovery windows.",
    )


def uncaptured_error(table: str, text: str) -> OperationalError:
    """Return the error for a distributed table whose changes were not captured."""
    return OperationalError(
        f"the changes of table {table} after position '{text}' were not captured",
        sqlstate="72000",
        detail="archive_capture did not name the table, or a replication group was not archiving yet.",
        hint=_START_OVER_HINT,
    )


def past_end_error(text: str) -> ProgrammingError:
    """Return the error for a position past the end of the archive."""
    return ProgrammingError(
        f"position '{text}' is past the end of the archive", sqlstate="22023", hint=_START_OVER_HINT
    )
