"""What CommandComplete says of a statement: PostgreSQL's command tags."""

from __future__ import annotations

from string import digits

from duckraft.engine.gateway.results.result import Result

_COUNTING = frozenset({"SELECT", "FETCH"})
_NOT_POSTGRESQLS = frozenset({"PRAGMA", "CALL", "EXECUTE"})
"""Tags of DuckDB's statements that answer with rows: to PostgreSQL's clients that is a SELECT."""


def tag(result: Result, sent: int) -> str:
    """The tag of a statement that ran to its end. sent: how many rows the client was sent."""
    name = result.tag
    if name == "TRUNCATE":
        return "TRUNCATE TABLE"
    if result.columns and name in _NOT_POSTGRESQLS:
        name = "SELECT"
    return f"{name} {sent}" if name in _COUNTING else name


def tag_of_no_rows(result: Result) -> str:
    """The tag of a statement with rows that is asked for more when all were sent."""
    told = tag(result, 0)
    return f"{told.rstrip(digits)}0" if told[-1:].isdigit() else told
