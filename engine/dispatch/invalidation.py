"""Emulates `default_transaction_invalidation_policy` and `current_transaction_invalidation_policy`.

They decide whether a syntax or name error aborts a transaction. If it does not, each statement costs a savepoint, and
the rows of a query are read before it returns.
"""

from __future__ import annotations

from collections.abc import Callable

from ..dml.subtransactions import under_savepoint
from ..executor.context import Context
from ..executor.settings.emulated_settings import CURRENT_POLICY, DEFAULT_POLICY
from ..gateway.results.result import Result
from ..gateway.results.row_source import BATCH_ROWS
from ..parser.classify import StatementKind
from ..parser.statement import Statement

_LENIENT_POLICY = "SYNTACTIC_ERRORS_DO_NOT_INVALIDATE"


def run_by_policy(context: Context, sql: str, run: Callable[[], Result]) -> Result:
    """Run a statement, under a savepoint if the session has asked that syntax errors not abort its transaction.

    Raises errors.Error.
    """
    if context.connections.transactions.explicit is None:
        context.settings.emulated.pop(
            CURRENT_POLICY, None
        )  # This policy belonged to a transaction that has ended.
        return run()
    policy = context.settings.emulated.get(CURRENT_POLICY) or context.settings.emulated.get(DEFAULT_POLICY)
    if (
        policy is None
        or policy.text.upper() != _LENIENT_POLICY
        or Statement(sql).kind is StatementKind.TRANSACTION
    ):
        return run()
    with under_savepoint(context):
        result = run()
        if not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
        result.check()
    return result
