"""Series of messages that ask for one row by its key: the event loop answers them from the row cache.

Promises: the answer is, byte by byte, what `backend.py` would send. What is anything else than Bind, perhaps Describe,
Execute and Sync of such a statement, outside of a transaction, is left to it.
Leaves to others: finding the rows (`duckraft.engine.running.dml.point.lookups`), when it may be (`connection.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from duckraft.engine.errors import Error

from . import messages, writer
from .preparing import Prepared, decoded
from .shapes import shape_of
from .state import ClientState

_STATEMENT_AT = 6
"""Where the statement's name begins in a Bind without a portal's name: behind kind, length and NUL."""

_SYNC, _EXECUTION, _DESCRIPTION = messages.Sync(), messages.Execute("", 0), messages.Describe("P", "")


def binds_lookup(data: bytes, statements: Mapping[str, Prepared]) -> bool:
    """Whether the Bind with which these bytes begin is of a statement that looks up rows. False if it is cut short."""
    end = data.find(0, _STATEMENT_AT)
    if end < 0 or data[_STATEMENT_AT - 1]:  # A portal with a name is left to the backend.
        return False
    prepared = statements.get(data[_STATEMENT_AT:end].decode(errors="replace"))
    return prepared is not None and prepared.lookup is not None


def answer_lookup(series: Sequence[messages.Message], state: ClientState) -> bytes | None:
    """The answer to the messages, if they are such a series and the row is in memory."""
    if not 3 <= len(series) <= 4 or series[-1] != _SYNC or series[-2] != _EXECUTION:
        return None
    bind = series[0]
    is_described = len(series) == 4
    if not isinstance(bind, messages.Bind) or bind.portal or (is_described and series[1] != _DESCRIPTION):
        return None
    prepared = state.statements.get(bind.statement)
    if prepared is None or prepared.lookup is None or prepared.described is None:
        return None
    if prepared.path is not state.session.context.search_path:
        return None
    if not len(bind.values) == len(prepared.types) == prepared.lookup.plan.parameter_count:
        return None
    try:
        values = decoded(bind.values, prepared.types, bind.formats)
        shape = shape_of(state, prepared, prepared.described.columns or (), bind.result_formats, keeps=True)
        rows = (
            None
            if shape.encoder.wants_arrow
            else state.session.look_up(prepared.lookup, prepared.text, values)
        )
        if rows is None:
            return None
        data = shape.encoder.rows(rows)
    except Error:  # The backend meets it again, and reports it.
        return None
    done = writer.command_complete(f"SELECT {len(rows)}") + writer.ready_for_query(b"I")
    return b"".join((writer.bind_complete(), shape.description if is_described else b"", data, done))
