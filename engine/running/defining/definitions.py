"""Statements that define something, one at a time: each by itself, or as a part of the session's transaction."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...results.result import Result
from ...sql.classify import StatementKind
from ...sql.statement import Statement
from ...system_tables.filling import fill_system_tables
from ...types import Parameters
from ..changing.temporary import check_leaves_tables, check_names_no_temporary, is_about_temporary
from ..context import Context


def define(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """CREATE, DROP, ALTER."""
    from . import ddl  # Late: it needs the planner.

    fill_system_tables(context.gateway, statement.text)
    if statement.kind is StatementKind.CREATE_DEFINITION:
        if statement.is_temporary:
            check_leaves_tables(context, statement)
        elif context.temporaries:
            check_names_no_temporary(context, statement)
    is_own = statement.is_temporary or (
        statement.kind is StatementKind.DROP and is_about_temporary(context, statement.text)
    )
    with changing_definitions(context, statement, is_own=is_own):
        result = ddl.run(context.gateway, context.connections, statement, parameters)
    context.binder.forget_functions()
    if statement.is_temporary and statement.kind is StatementKind.CREATE_DEFINITION:
        context.has_own_macros = True
    return result


@contextmanager
def changing_definitions(context: Context, statement: Statement, *, is_own: bool = False) -> Iterator[None]:
    """While a statement changes definitions, with the write lock. is_own: the session's. Raises errors.Error."""
    transactions = context.connections.transactions
    if is_own or transactions.explicit is None:
        with transactions.defining(temporary=is_own), context.gateway.write_lock:
            yield
    else:
        from .transactional.statements import in_transaction  # Late: it needs the planner.

        with in_transaction(context, transactions.explicit, statement):
            yield
