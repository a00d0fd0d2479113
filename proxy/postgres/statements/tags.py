"""PostgreSQL's command tags are built for CommandComplete to report."""

from __future__ import annotations

from string import digits

from duckraft.engine.api import Result

_COUNTING = frozenset({"SELECT", "FETCH"})
_REPORTED_AS_SELECT = frozenset({"PRAGMA", "CALL", "EXECUTE"})
"""When these DuckDB statements return rows, they are reported as SELECT."""


def tag(result: Result, sent: int) -> str:
    """Return the command tag of a finished statement that sent the client `sent` rows."""
    name = result.tag
    if name == "TRUNCATE":
        return "TRUNCATE TABLE"
    if result.columns and name in _REPORTED_AS_SELECT:
        name = "SELECT"
    return f"{name} {sent}" if name in _COUNTING else name


def exhausted_portal_tag(result: Result) -> str:
    """Return the command tag for executing a portal again after all its rows were sent."""
    command_tag = tag(result, 0)
    return f"{command_tag.rstrip(digits)}0" if command_tag[-1:].isdigit() else command_tag
