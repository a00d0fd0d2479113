"""Storage errors report that a WAL or a shard cannot be written."""

from __future__ import annotations

from ..errors import Error, OperationalError

REOPEN_HINT = (
    "Check the disk and its free space, then reopen the database. Committed data is safe in the WAL."
)


def outcome_unknown(error: Error) -> Error:
    """Return the error for a commit that may or may not have reached the disk."""
    return OperationalError(
        f"disk failure while writing the commit: {error.message}",
        sqlstate="40003",
        hint="Reopen the database, then check whether the write was committed.",
        outcome_known=False,
    )


class UnsupportedError(Exception):
    """DuckDB has to run a statement, because a write set cannot take it. The message says why, for EXPLAIN."""
