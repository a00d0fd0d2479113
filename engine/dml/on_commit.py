"""Implements the ON COMMIT clause of temporary tables.

No later statement of the session sees what the clause removes. The action is deferred until the next statement begins,
so that the rows of the previous one can still be read.
"""

from __future__ import annotations

from collections.abc import Callable

from ..adapter import duck
from ..errors import NotSupportedError
from ..executor.context import Context
from ..gateway.results.result import Result
from ..parser.dialect import Dialect
from ..parser.on_commit import DELETE_ROWS, DROP, extract_on_commit
from ..parser.statement import Statement
from ..types import fold, quote_identifier
from .temporary import record_temporaries

_STATEMENTS: dict[tuple[str, ...], str] = {DELETE_ROWS: "DELETE FROM", DROP: "DROP TABLE"}


def create(context: Context, statement: Statement, run: Callable[[Statement], Result]) -> Result:
    """Run a CREATE TEMPORARY TABLE, and register its ON COMMIT action. Raises errors.Error.

    `run` executes the statement without that clause.
    """
    sql, action = extract_on_commit(statement.text)
    is_postgresql = context.settings.dialect is Dialect.POSTGRESQL or context.client.protocol == "postgres"
    if action == DELETE_ROWS and not is_postgresql:
        raise NotSupportedError(
            "ON COMMIT DELETE ROWS is only supported in the PostgreSQL dialect",
            hint="SET dialect = 'postgresql' first, or use ON COMMIT DROP.",
        )
    name = fold(statement.name[-1])
    exists = statement.if_exists and name in context.temporaries.names
    result = run(statement.with_text(sql))
    if not exists:
        context.temporaries.set_action(
            name, _STATEMENTS.get(action), context.connections.transactions.explicit
        )
    return result


def run_pending_actions(context: Context) -> None:
    """Run the ON COMMIT actions of the last transaction, before a client statement. Raises errors.Error."""
    transaction = context.connections.transactions.explicit
    for name, (action, used_in) in list(context.temporaries.on_commit.items()):
        if transaction is not None and used_in is transaction:
            continue
        record_temporaries(context)
        if name in context.temporaries.names:
            duck.execute(context.connections.gateway, f"{action} temp.main.{quote_identifier(name)}")
            record_temporaries(context)
        context.temporaries.set_action(
            name, action if name in context.temporaries.names else None, transaction
        )
