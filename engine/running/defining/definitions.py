"""Statements that define something, one at a time: each by itself, or as a part of the session's transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from ...catalog.standby import takes_no_changes
from ...errors import Notice
from ...gateway.connections.beside import KINDS, OUR_OWN
from ...results.result import Result
from ...sql.classify import StatementKind
from ...sql.lexer import significant
from ...sql.statement import Statement
from ...sql.target import name_of_target
from ...system_tables.filling import fill_system_tables
from ...types import Parameters
from ..context import Context
from ..dml.temporary import check_leaves_tables, check_names_no_temporary, is_about_temporary
from ..reading.own_rows import seeing_own
from ..reading.row_numbers import created_with_rowids

_MAKING = frozenset(
    {StatementKind.CREATE_TABLE, StatementKind.CREATE_DEFINITION, StatementKind.CREATE_SEQUENCE}
)
_STAYS = Notice(
    "this statement cannot be rolled back because attached databases are not part of the transaction",
    sqlstate="01000",
    severity="WARNING",
)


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
    is_beside = context.connections.transactions.explicit is not None and _is_beside(context, statement)

    def run() -> Result:
        groups = context.group_ddl
        with (
            changing_definitions(context, statement, is_own=is_own or is_beside)
            if groups is None
            else groups.locked()
        ):
            is_table = statement.kind is StatementKind.CREATE_TABLE
            worded = (
                statement.in_words(created_with_rowids(context, statement.text)) if is_table else statement
            )
            return ddl.run(context, worded, parameters)

    result = _run_beside(context, statement, run) if is_beside else run()
    context.binder.forget_functions()
    if statement.is_temporary and statement.kind is StatementKind.CREATE_DEFINITION:
        context.has_own_macros = True
        _note_text(context, (name_of_target(statement.text) or ("",))[-1], statement.text)
    elif statement.kind is StatementKind.ALTER and is_about_temporary(context, statement.text):
        _note_text(
            context, significant(statement.text)[-1].identifier, statement.text
        )  # Its new name, perhaps.
    return result


def _note_text(context: Context, name: str, sql: str) -> None:
    context.connections.transactions.definitions.temporary_texts[name.lower()] = sql


def _is_beside(context: Context, statement: Statement) -> bool:
    """Whether it is about something temporary, or in an attached database."""
    if statement.is_temporary:
        return True
    if statement.kind not in _MAKING and is_about_temporary(context, statement.text):
        return True
    name = name_of_target(statement.text) or ("",)
    return context.gateway.is_elsewhere(
        (*name, "") if statement.object_kind == "SCHEMA" and name[1:] else name
    )


def _run_beside(context: Context, statement: Statement, run: Callable[[], Result]) -> Result:
    """Run such a statement inside a transaction, whose ROLLBACK drops what it makes; other definitions stay."""
    connections, name = context.connections, (name_of_target(statement.text) or ("",))[-1]
    if statement.kind is StatementKind.CREATE_TABLE:
        run = partial(seeing_own, context, statement.text, run)
    if name.startswith(OUR_OWN):
        return run()
    kind = statement.object_kind if statement.kind in _MAKING else ""
    is_temporary = statement.is_temporary or is_about_temporary(context, statement.text)
    with connections.transactions.beside.defining(connections.gateway, kind, name):
        result = run()
    if kind not in KINDS and not is_temporary:
        context.notices.append(_STAYS)
    return result


@contextmanager
def changing_definitions(
    context: Context, statement: Statement, *, is_own: bool = False, wait: Callable[[], None] = lambda: None
) -> Iterator[None]:
    """While a statement changes definitions, with the write lock. Raises errors.Error.

    is_own: the session's. wait: waits for transactions that the catalog lock does not know. They may need the write
    lock to finish, so it is called before that is taken.
    """
    if context.gateway.catalog.standby is not None and not is_own and not _is_beside(context, statement):
        raise takes_no_changes()  # Before anything is changed at the gateway.
    transactions = context.connections.transactions
    if is_own or transactions.explicit is None:
        with transactions.defining(temporary=is_own):
            wait()
            with context.gateway.write_lock:
                yield
    else:
        from .transactional.statements import in_transaction  # Late: it needs the planner.

        with in_transaction(context, transactions.explicit, statement):
            yield
