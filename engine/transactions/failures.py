"""What a session is told of a commit that is in the log, or may be, and went wrong behind it."""

from __future__ import annotations

from ..errors import Error, NotShownError, OperationalError

REOPEN = "Check the disk and its free space, then reopen the database. Committed data is safe in the WAL."


def behind(error: Error) -> Error:
    """The error of a commit that is in the logs, and cannot be seen before the database is opened again."""
    return NotShownError(
        f"the write is committed, but could not be made visible: {error.message}",
        sqlstate="53100" if error.sqlstate == "53100" else "58030",
        hint=REOPEN,
    )


def outcome_unknown(error: Error) -> Error:
    """The error of a commit of which nobody knows whether it is on the disk."""
    return OperationalError(
        f"disk failure while writing the commit: {error.message}",
        sqlstate="40003",
        hint="Reopen the database, then check whether the write was committed.",
        outcome_known=False,
    )
