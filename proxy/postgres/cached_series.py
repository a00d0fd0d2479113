"""Bind, perhaps Describe, Execute and Sync of a statement with a cached plan, answered in one step.

The event loop does this itself: handing a message to a worker thread and back takes longer than a point statement.
Promises: the answer is, byte for byte, what `backend.py` would send. Nothing here waits. What is not answered has had
no effect, so `backend.py` reports every error.
"""

from __future__ import annotations

from duckraft.engine.errors import Error
from duckraft.engine.parser.classify import StatementKind

from . import writer
from .portal import Portal
from .prepared_statements import Prepared, decoded
from .reader import lone_execution
from .state import ClientState
from .statements.tags import tag, tag_of_no_rows


def answer(data: bytes, state: ClientState, portals: dict[str, Portal]) -> bytes | None:
    """Run the series that these bytes are; None if they are none, or it needs a worker. Called between two series."""
    if (series := lone_execution(data)) is None:
        return None
    bind, is_described = series
    prepared: Prepared | None = state.statements.get(bind.statement)
    if prepared is None or (plan := prepared.cached) is None or len(bind.values) != len(prepared.types):
        return None
    session, replaced = state.session, portals.get("")
    if prepared.path is not session.context.search_path or (replaced and replaced.result):
        return None
    if not prepared.is_current(state):
        return None
    shape = prepared.shapes.get((bind.result_formats, state.has_iso_intervals)) if plan.columns else None
    if plan.columns and (shape is None or shape.encoder.wants_arrow):
        return None
    try:
        values = decoded(bind.values, prepared.types, bind.formats) if bind.values else None
        if prepared.written is not None and not prepared.written.fits(values or ()):
            return None
        if (result := session.try_cached(plan, values)) is None:
            return None
        rows = result.fetchall() if shape else ()
        encoded = shape.encoder.rows(rows) if shape else b""
    except Error:
        return None
    described = (shape.description if shape else writer.no_data()) if is_described else b""
    parts = [writer.bind_complete(), described, encoded, writer.command_complete(tag(result, len(rows)))]
    in_transaction = session.in_transaction  # A cached plan does not run in one that has failed.
    if prepared.kind is StatementKind.TRANSACTION:
        parts += (writer.parameter_status(*one) for one in state.settle())
    elif in_transaction:
        state.uses_tables = True
        rest = tag_of_no_rows(result) if shape else ""
        portals[""] = Portal(prepared, values, bind.result_formats, shape=shape, over=True, rest=rest)
    return b"".join(parts) + writer.ready_for_query(b"T" if in_transaction else b"I")
