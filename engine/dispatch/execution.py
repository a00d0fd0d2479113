"""The last stages run a statement here: from the result cache, by a fast path, or by the handler of its kind."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import nullcontext, suppress
from functools import partial

from ..admin.system_tables.protection import check_target
from ..commands import settings, utility
from ..commands.transactions import transact
from ..dml import changes, listed_rows, on_commit, temporary
from ..errors import Error
from ..executor import admission
from ..executor.context import Context, Handler
from ..executor.privileges import permission
from ..executor.queries import routed_queries
from ..executor.queries.own_writes import run_with_own_writes
from ..executor.used_tables import read_by, shards_named_in, shards_of, uses_of
from ..gateway.results.result import Result
from ..gateway.settings.setting_macros import as_written, rewrite_current_setting
from ..monitoring.recorder import recording
from ..parser.classify import CREATE_OBJECT, DDL, DML, StatementKind
from ..parser.fingerprint import without_terminator
from ..parser.statement import Statement
from ..types import Parameters, fold
from .handlers import HANDLERS
from .routing import distribute, group_versions

_VIEW_READING_KINDS = frozenset({StatementKind.COPY_TO, StatementKind.SETTING})
"""Besides queries, DML and DDL, these statements can read the gateway's views."""
_SCOPED_KINDS = (
    DML | _VIEW_READING_KINDS | {StatementKind.QUERY, StatementKind.ROW_LOCKS, StatementKind.ADVISORY}
)
"""These statements use only the tables that `uses_of` finds."""
_WITHOUT_FLUSH = frozenset(
    {
        StatementKind.LOCK,
        StatementKind.EXPLAIN_ROUTE,
        StatementKind.SHOW_CATALOG,
        StatementKind.CHECKPOINT,
        StatementKind.ADMIN,
        StatementKind.ACCESS,
        StatementKind.COMMENT,
        StatementKind.ATTACHMENT,
        StatementKind.MATERIALIZED,
    }
)
"""These statements read no rows, or flush for themselves."""
_ALL_ROWS = 1 << 30
_NAME_CHANGING_KINDS = CREATE_OBJECT | {
    StatementKind.CREATE_INDEX,
    StatementKind.DROP,
    StatementKind.ALTER,
    StatementKind.ATTACHMENT,
    StatementKind.FILES,
}
_DROP_OR_ALTER = frozenset({StatementKind.DROP, StatementKind.ALTER})
_NEVER_FAST = frozenset({"SET", "CREATE", "DROP", "ALTER"})
_OFTEN_FAST = frozenset({"SELECT", "INSERT", "UPDATE", "DELETE", "WITH", "FROM"})
"""These statements are not classified until their shape has been looked up."""


def use_result_cache(
    proceed: Handler, context: Context, statement: Statement, parameters: Parameters
) -> Result:
    """Answer a query from the result cache, or run it and cache its result. Other statements just run."""
    cache = context.gateway.result_cache
    if cache is None or not cache.size_bytes:
        return proceed(context, statement, parameters)
    from ..executor.queries.result_cache import run_cached  # Imported lazily: the cache is usually off.

    arguments = context, statement, parameters
    return run_cached(
        context,
        cache,
        statement,
        parameters,
        partial(proceed, *arguments),
        partial(group_versions, *arguments),
    )


def execute(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement on this node, by a fast path or else by the handler of its kind. Raises errors.Error."""
    sql = statement.written
    if statement.verb not in _OFTEN_FAST and statement.kind is StatementKind.TRANSACTION:
        return _control_transaction(context, statement, parameters)
    is_shadowed = bool(context.temporaries.names) and temporary.shadows_table(context, sql)
    if not is_shadowed:
        known = _fast_path(context, statement, parameters)
        if known is not None:
            return known
    else:
        if (declined := listed_rows.unless_optional(context)) is not None:
            return declined
        _spill(context)
        if (qualified := temporary.qualify_temporaries(context, statement)) is not None:
            statement, is_shadowed = qualified, False
    if statement.kind is StatementKind.EMPTY:
        return Result((), "")
    admission.admit(context, statement)
    with (
        permission.auditing(context, statement),
        context.connections.snapshots.using_only(_shard_scope(context, statement)),
    ):
        result = _general_path(context, statement, parameters, is_hidden=is_shadowed)
    if statement.kind is StatementKind.QUERY and context.gateway.catalog.tables and not is_shadowed:
        from ..dml.point.execution import accept_query  # Imported lazily: it needs sqlglot.

        accept_query(context, sql)
    return result


def _control_transaction(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement such as BEGIN or COMMIT, which names no table, file or setting."""
    with recording(context.execution):
        result = transact(context, statement, parameters)
    if context.transaction.has_changed_names:
        _invalidate_names(context, is_shared=context.transaction.has_changed_shared_names)
    return result


def _invalidate_names(context: Context, *, is_shared: bool) -> None:
    """Invalidate cached name resolutions and plans, after DDL or the end of a transaction with DDL.

    An object outside the catalog may have been created, dropped or rolled back. Other sessions keep theirs unless it
    `is_shared`, since a temporary table is an ordinary step of jobs that run every few seconds.
    """
    context.temporaries.revision += 1
    if is_shared:
        context.gateway.invalidate_names()
    is_open = context.connections.transactions.explicit is not None
    context.transaction.note_changed_names(is_open=is_open, is_shared=is_shared)


def _fast_path(context: Context, statement: Statement, parameters: Parameters) -> Result | None:
    """Run a statement by key, a change batch, or one whose routing is cached. Return None for others.

    Before it returns None, it writes the transaction's in-memory writes to DuckDB.
    """
    sql, connections = without_terminator(statement.written), context.connections
    if not context.gateway.placed.tables or statement.verb in _NEVER_FAST:
        _spill(context)
        return listed_rows.unless_optional(context)
    from ..dml import batch_routing, small_writes  # Imported lazily: they need sqlglot.
    from ..dml.point import execution as point

    transaction, result = connections.transactions.current, None
    # In an implicit transaction, this statement is part of another.
    if (transaction is None or not transaction.implicit) and not (
        connections.row_guards or connections.uploaded_rows
    ):
        result = point.run_point(context, sql, parameters)
        if result is None and statement.verb == "INSERT":
            result = point.run_with_generated_keys(
                context, statement, lambda keyed: execute(context, keyed, parameters)
            )
    if result is None:
        result = batch_routing.try_batch(context, statement, parameters, partial(execute, context))
    if (result := result or listed_rows.unless_optional(context)) is not None:
        return result
    if connections.row_guards:
        _spill(context)
        return None
    admission.admit(context, statement)
    if (result := small_writes.run_small(context, sql, parameters)) is None:
        _spill(context)
        result = routed_queries.run_routed(context, sql, parameters)
    if result is not None:
        point.accept_shape(context, sql)
    return result


def _spill(context: Context) -> None:
    """Write the open transaction's in-memory write sets to DuckDB, so that the statement sees them."""
    transactions = context.connections.transactions
    if transactions.explicit is not None:
        transactions.snapshots.catch_up()
        transactions.write_sets.spill()


def _shard_scope(context: Context, statement: Statement) -> Callable[[], set[int]] | None:
    """Return a function that finds the shards which a statement may use, or None if it may use any."""
    if statement.kind is StatementKind.EXPLAIN:
        return _shard_scope(context, statement.explained)
    if statement.kind not in _SCOPED_KINDS and not statement.is_temporary:
        # The locks of DDL flush the tables that it changes without naming them.
        return partial(shards_named_in, context, statement.text) if statement.kind in DDL else None

    def shards() -> set[int]:
        of_policies = (read_by(context, guard.text) for guard in context.connections.row_guards.values())
        used = [uses_of(context, statement), *of_policies]
        return {number for uses in used for number in shards_of(context.gateway, uses)}

    return shards


def _general_path(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    """Run a statement that has no fast path by its handler, flushing memtables first if it may read them.

    Afterwards, record any changes to temporary objects and names.
    """
    context.connections.transactions.check_usable()
    if is_hidden or context.connections.row_guards or _may_read_rows(context, statement):
        with suppress(Error):  # A read of the shard raises it again.
            context.gateway.transactions.flush_memtables(context.connections.snapshots.used_shards())
    check_target(statement)
    context.gateway.publish_archive_settings()
    if statement.is_temporary:
        context.temporaries.note_object()
    if "setseed" in statement.text.lower():
        context.temporaries.note_seed()
    answered = settings.show_setting(context, statement) or utility.run_special_call(context, statement)
    if answered is not None:
        return answered
    is_shared = statement.kind in _NAME_CHANGING_KINDS and not temporary.changes_only_temporaries(
        context, statement
    )
    call = _call_with_files if statement.may_read_text_files else _call_handler
    if statement.is_temporary and statement.kind is StatementKind.CREATE_TABLE:
        result = on_commit.create(
            context, statement, lambda step: call(context, step, parameters, is_hidden=is_hidden)
        )
    else:
        result = call(context, statement, parameters, is_hidden=is_hidden)
    if statement.is_temporary or (context.temporaries.names and statement.kind in _DROP_OR_ALTER):
        temporary.record_temporaries(context)
    if statement.kind in _NAME_CHANGING_KINDS:
        _invalidate_names(context, is_shared=is_shared)
    return result


def _may_read_rows(context: Context, statement: Statement) -> bool:
    """Return whether the memtables must be flushed to DuckDB before a statement, since it may read their rows.

    An ordinary query does not count, because it overlays them.
    """
    if statement.kind is StatementKind.PREPARED:
        return False  # The statement that EXECUTE runs is dispatched itself, and its arguments can have no subquery.
    if statement.kind in _WITHOUT_FLUSH:
        return False
    if statement.kind is StatementKind.EXPLAIN:
        return statement.explain.analyze and _may_read_rows(context, statement.explained)
    if statement.kind in (StatementKind.INSERT, StatementKind.COPY_FROM) and context.gateway.catalog.tables:
        from ..dml.batch_targets import source_tables  # Imported lazily: it needs the planner.

        return source_tables(context, statement) != set()
    if statement.kind is not StatementKind.QUERY and not _copies_from_views(context, statement):
        return not statement.reads_nothing
    return changes.has_dml_ctes(context, statement) or changes.has_queried_ctes(statement)


def _copies_from_views(context: Context, statement: Statement) -> bool:
    """Return whether a statement is a read-only COPY … TO that can read memtable rows without a flush."""
    if statement.kind is not StatementKind.COPY_TO or not context.connections.snapshots.may_overlay:
        return False
    return (
        not any(word in fold(statement.text) for word in ("rowid", "returning"))
        and not statement.nested_writes
    )


def _call_with_files(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    """Run a statement that reads files, using clean copies of those with a byte order mark or other encoding."""
    from ..commands.files.input_files import reading_files

    with reading_files(context, statement, parameters) as (readable, given):
        return _call_handler(context, readable, given, is_hidden=is_hidden)


def _call_handler(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    """Run a statement through the handler for its kind, with the snapshot that it needs, and return the result.

    DML in its WITH clause runs first. `is_hidden` means that a temporary table may shadow a table that it names.
    """
    if changes.has_dml_ctes(context, statement) or changes.has_queried_ctes(statement):
        rest = partial(_call_handler, is_hidden=is_hidden)
        return changes.run_dml_ctes(context, statement, parameters, partial(distribute, rest, context))
    reading = statement.with_text(rewrite_current_setting(statement.text))

    def run() -> Result:
        hidden = temporary.run_shadowed(context, reading, parameters) if is_hidden else None
        if hidden is not None:
            return hidden
        with permission.assign_ownership(context, statement), recording(context.execution):
            return HANDLERS[statement.kind](context, reading, parameters)

    copies = statement.kind is StatementKind.COPY_TO or (
        statement.kind is StatementKind.CREATE_TABLE and statement.is_temporary
    )
    snapshots = context.connections.snapshots
    snapshot = snapshots.overlaid if _copies_from_views(context, statement) else snapshots.consistent_snapshot
    with snapshot() if copies else nullcontext():
        whole = partial(changes.with_native_changes, context, reading, run)
        result = (
            run_with_own_writes(context, reading.text, whole)
            if is_hidden or statement.kind in _VIEW_READING_KINDS
            else whole()
        )
        if copies:
            # Buffer the result, which has at most file names, because the snapshot ends here.
            result.keep(_ALL_ROWS)
    if reading is not statement:
        result.columns = as_written(result.columns)
    return result
