"""Replaces `now()` and similar calls, which are constant only within a transaction, with literals.

Whenever the rewritten SQL runs, it does what the user's SQL would have done at the time of the rewrite. Error positions
refer to the user's text.
"""

from __future__ import annotations

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, composed_of
from ...parser.determinism import clock_calls
from ...parser.edits import Edit
from ...types import quote_string


def with_time_literals(connection: duck.Connection, text: str) -> ComposedSql:
    """Replace `now()` and similar calls with their values in the connection's transaction. Raises errors.Error."""
    found = clock_calls(text)
    if not found:
        return ComposedSql(((text, 0),))
    calls = sorted({call.sql for call in found})
    listed = ", ".join(f"CAST({call} AS VARCHAR), system.main.typeof({call})" for call in calls)
    values = duck.rows(connection, f"SELECT {listed}")[0]
    literals = {
        call: f"CAST({quote_string(value)} AS {kind})"
        for call, value, kind in zip(calls, values[::2], values[1::2], strict=True)
    }
    return composed_of(text, (Edit(call.start, call.end, literals[call.sql]) for call in found))
