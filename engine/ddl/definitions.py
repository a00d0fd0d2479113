"""DDL statements run one at a time, in autocommit mode or within the session's transaction."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

from ..admin.system_tables.population import fill_system_tables
from ..catalog.standby import standby_write_error
from ..catalog.uncommitted import redefined_objects
from ..dml.temporary import check_names_no_temporary, check_shadows_no_table_macro, targets_temporary
from ..errors import Notice
from ..executor.context import Context
from ..executor.queries.own_writes import run_with_own_writes
from ..executor.queries.row_numbers import created_with_rowids
from ..gateway.connections.table_locks import DdlScope
from ..gateway.connections.undo_log import INTERNAL_PREFIXES, KINDS
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..parser.classify import CREATE_OBJECT, StatementKind
from ..parser.statement import Statement
from ..types import Parameters, fold

_NOT_TRANSACTIONAL = Notice(
    "this statement cannot be rolled back because attached databases are not part of the transaction",
    sqlstate="01000",
    severity="WARNING",
)


def define(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Take the locks that a DDL statement needs and run it, in the session's transaction if it has one."""
    from . import ddl  # Imported lazily: it needs the planner.

    fill_system_tables(context.gateway, statement.text)
    if statement.kind is StatementKind.CREATE_DEFINITION:
        if statement.is_temporary:
            check_shadows_no_table_macro(context, statement)
        elif context.temporaries.names:
            check_names_no_temporary(context, statement)
    is_own = statement.is_temporary or (
        statement.kind is StatementKind.DROP and targets_temporary(context, statement)
    )
    is_outside_catalog = context.connections.transactions.explicit is not None and _is_outside_catalog(
        context, statement
    )

    def run() -> Result:
        groups = context.call.group_ddl
        with (
            locked_for_ddl(context, statement, is_own=is_own or is_outside_catalog)
            if groups is None
            else groups.locked()
        ):
            is_table = statement.kind is StatementKind.CREATE_TABLE
            rewritten = (
                statement.with_text(created_with_rowids(context, statement.text)) if is_table else statement
            )
            return ddl.run(context, rewritten, parameters)

    result = _run_outside_catalog(context, statement, run) if is_outside_catalog else run()
    context.binder.invalidate_functions()
    if statement.is_temporary and statement.kind is StatementKind.CREATE_DEFINITION:
        context.temporaries.note_macro()
        _record_temporary_sql(context, (statement.target or ("",))[-1], statement.text)
    elif statement.alteration.renamed_table and targets_temporary(context, statement):
        _record_temporary_sql(context, statement.alteration.new_name, statement.text)
    return result


def _record_temporary_sql(context: Context, name: str, sql: str) -> None:
    """Remember the SQL that defined or renamed a temporary object, to find later which tables it uses."""
    context.connections.transactions.definitions.temporary_texts[fold(name)] = sql


def _is_outside_catalog(context: Context, statement: Statement) -> bool:
    """Return whether a statement's target is temporary or in an attached database."""
    if statement.is_temporary:
        return True
    if statement.kind not in CREATE_OBJECT and targets_temporary(context, statement):
        return True
    name = statement.target or ("",)
    return context.gateway.is_elsewhere(
        (*name, "") if statement.object_kind == "SCHEMA" and name[1:] else name
    )


def _run_outside_catalog(context: Context, statement: Statement, run: Callable[[], Result]) -> Result:
    """Run DDL on a temporary or attached object in a transaction. ROLLBACK only drops the objects that it creates."""
    connections, name = context.connections, (statement.target or ("",))[-1]
    if statement.kind is StatementKind.CREATE_TABLE:
        run = partial(run_with_own_writes, context, statement.text, run)
    if name.startswith(INTERNAL_PREFIXES):
        return run()
    kind = statement.object_kind if statement.kind in CREATE_OBJECT else ""
    is_temporary = statement.is_temporary or targets_temporary(context, statement)
    with connections.transactions.undo_log.recording_ddl(connections.gateway, kind, name):
        result = run()
    if kind not in KINDS and not is_temporary:
        context.notices.append(_NOT_TRANSACTIONAL)
    return result


@contextmanager
def locked_for_ddl(
    context: Context,
    statement: Statement,
    *,
    is_own: bool = False,
    wait: Callable[[DdlScope], object] | None = None,
) -> Iterator[None]:
    """Hold a DDL statement's table locks and the write lock inside the block. Raises errors.Error.

    `is_own` means that the objects belong to the session and need no table locks. `wait` is passed to
    `SessionDdl.lock`.
    """
    gateway, transactions = context.gateway, context.connections.transactions
    if gateway.catalog.standby is not None and not is_own and not _is_outside_catalog(context, statement):
        raise standby_write_error()  # Fail before anything is changed at the gateway.
    if is_own:
        with gateway.write_lock:
            yield
        return
    from .lock_scope import scope_of  # Imported lazily: these need the planner.
    from .transactional.statements import in_transaction

    find_scope = partial(scope_of, context, statement)
    if (transaction := transactions.explicit) is None:
        with (
            transactions.ddl_locks(find_scope, wait) as scope,
            gateway.write_lock,
            _notifying_snapshots(gateway, scope),
        ):
            yield
        return
    scope = transactions.definitions.lock(transaction, find_scope, wait)
    with in_transaction(context, transaction, statement), _notifying_snapshots(gateway, scope):
        yield


@contextmanager
def _notifying_snapshots(gateway: Gateway, scope: DdlScope) -> Iterator[None]:
    """After the enclosed DDL, tell the open snapshots which tables it has changed, before its locks are released."""
    before, has_succeeded = gateway.catalog, False
    try:
        yield
        has_succeeded = True
    finally:
        changed = redefined_objects(before, gateway.catalog)
        if has_succeeded or gateway.catalog.version != before.version:
            changed |= scope.changed
        if changed:
            gateway.transactions.note_ddl(changed)
