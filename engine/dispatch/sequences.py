"""This stage makes the sequence values of a statement durable before its client sees them."""

from __future__ import annotations

from functools import partial

from ..errors import Error
from ..executor import last_value
from ..executor.context import Context, Handler
from ..gateway.results.result import Result
from ..parser.classify import ROW_WRITES
from ..parser.statement import Statement
from ..types import Parameters


def reserve_sequences(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Run a statement, and make the sequence values that it takes durable before its client sees any row.

    The last value is recorded for `lastval()`.
    """
    if context.gateway.catalog.standby is not None:
        context.gateway.sequences.reject_advancing(statement.written)
    last_value.before_statement(context, statement.written)
    result = proceed(context, statement, parameters)
    is_replica = context.gateway.cluster is not None and not context.gateway.cluster.is_primary
    if not is_replica and context.gateway.sequences.may_advance(statement.written):
        result.before_rows(partial(_reserve_used_values, context, statement))
        return last_value.after_statement(context, statement.written, result)
    return result


def _reserve_used_values(context: Context, statement: Statement) -> None:
    """Durably reserve the sequence values that a statement took, so none is reissued. Raises errors.Error."""
    try:
        context.gateway.sequences.settle()
    except Error:
        # A commit has reserved its values itself, and nothing else that a write has done survives a restart.
        is_restarted = context.connections.instance is not context.gateway.instance_in_any_state
        if statement.kind not in ROW_WRITES or not (
            is_restarted or context.gateway.transactions.supervisor.is_down
        ):
            raise
