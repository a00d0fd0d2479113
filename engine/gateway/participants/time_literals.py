"""Replaces `now()` and similar calls, which are constant only within a transaction, with their values.

Whenever the rewritten SQL runs, it does what the user's SQL would have done at the time of the rewrite. Error positions
refer to the user's text.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ...adapter import duck
from ...adapter.composed_sql import ComposedSql, composed_of
from ...parser.determinism import ClockCall, clock_calls
from ...parser.edits import Edit, edited
from ...parser.parameters import named_parameters
from ...types import Parameters, quote_string


def with_time_literals(connection: duck.Connection, text: str) -> ComposedSql:
    """Replace `now()` and similar calls with their values in the connection's transaction. Raises errors.Error."""
    found = clock_calls(text)
    if not found:
        return ComposedSql(((text, 0),))
    literals = {
        call: f"CAST({quote_string(value)} AS {kind})" for call, value, kind in _values(connection, found)
    }
    return composed_of(text, (Edit(call.start, call.end, literals[call.sql]) for call in found))


def with_time_parameters(
    connection: duck.Connection, text: str, parameters: Parameters
) -> tuple[str, Parameters]:
    """Replace such calls with further parameters instead, so that the text recurs. Raises errors.Error."""
    found = clock_calls(text)
    if not found:
        return text, parameters
    given, casts = dict(named_parameters(parameters)), {}
    # DuckDB does not mix numbered and named parameters.
    prefix = "" if all(map(str.isdigit, given)) else "duckraft_time_"
    first = 1 + (0 if prefix else max(map(int, given), default=0))
    for number, (call, value, kind) in enumerate(_values(connection, found), first):
        given[f"{prefix}{number}"], casts[call] = value, f"CAST(${prefix}{number} AS {kind})"
    return edited(text, (Edit(call.start, call.end, casts[call.sql]) for call in found)), given


def _values(connection: duck.Connection, found: Sequence[ClockCall]) -> Iterator[tuple[str, str, str]]:
    """Return the SQL of each distinct call, with the text and the type of its value."""
    calls = sorted({call.sql for call in found})
    listed = ", ".join(f"CAST({call} AS VARCHAR), system.main.typeof({call})" for call in calls)
    values = duck.rows(connection, f"SELECT {listed}")[0]
    return zip(calls, values[::2], values[1::2], strict=True)
