"""Which road a statement takes, told by its kind."""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ..admin.system_tables.population import system_tables_in
from ..admin.system_tables.protection import check_target
from ..commands import admin_commands, settings, utility
from ..commands.transactions import transact
from ..errors import Error, IntegrityError, OperationalError, ProgrammingError
from ..executor import admission, derived_tables, fencing, last_value, layout_changes, uncommitted_ddl
from ..executor.context import Context
from ..executor.dml import changes, listed_rows, temporary
from ..executor.privileges import permission
from ..executor.queries import fragments, queries
from ..executor.queries.own_rows import seeing_own
from ..executor.remote.read_consistency import catch_up
from ..executor.settings import dependencies, on_commit, paths
from ..executor.translations import is_outdated
from ..gateway.own_settings import as_written, reading_own
from ..gateway.participants.markers import HANDOVER, HAS_WAITERS, REQUEST, is_coordinator
from ..gateway.results.result import Result
from ..monitoring.recorder import recording
from ..parser import nesting
from ..parser.classify import StatementKind
from ..parser.enums import parse_alter_type
from ..parser.isolation import Isolation
from ..parser.locking import may_lock_rows
from ..parser.statement import Statement
from ..parser.writable_ctes import changes_within
from ..storage import duck, interruption
from ..storage.rows import HANDED_IN
from ..types import Column, Parameters
from . import out_of_memory
from .handlers import HANDLERS

if TYPE_CHECKING:
    from ..gateway.services.cluster import Cluster

_OVER_VIEWS = frozenset({StatementKind.COPY_TO, StatementKind.SETTING})
"""Statements besides queries, changes and definitions in whose texts DuckDB finds the gateway's views."""
_SEE_NOTHING = frozenset({StatementKind.TRANSACTION, StatementKind.EMPTY})
_OF_NODES = frozenset({REQUEST, HANDOVER})
_MANY = 1 << 30
_GONE_TO_GROUPS = "a table of the statement is over groups by now"
_REPLACES_BY_ITSELF = re.compile(r"(?is)\s*create\s+or\s+replace\s+table\b.*\b(?:shard|reference)\b")
"""What may do so. A statement of a known shape is not taken apart to find that out."""
_NEVER_KNOWN = re.compile(r"(?i)\s*(?:set|create|drop|alter)\b")
_MAY_BE_KNOWN = re.compile(r"(?i)\s*(?:select|insert|update|delete|with|from)\b")
"""What is not classified before its shape has been looked up."""
_CLOSES = re.compile(r"PARTITIONS CLOSE\b")
_MAY_TAKE_AWAY = re.compile(r"(?i)\s*(?:drop|alter|create|--|/\*)")
_MAY_NAME = frozenset(
    {
        *(StatementKind.CREATE_TABLE, StatementKind.CREATE_DEFINITION, StatementKind.CREATE_INDEX),
        *(StatementKind.CREATE_SEQUENCE, StatementKind.DROP, StatementKind.ALTER),
        *(StatementKind.ATTACHMENT, StatementKind.FILES),
    }
)
_WRITES = frozenset({StatementKind.INSERT, StatementKind.UPDATE, StatementKind.DELETE, StatementKind.MERGE})
_OF_NAMES = frozenset({StatementKind.DROP, StatementKind.ALTER})


def run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement. Raises errors.Error."""
    if context.partitions and _CLOSES.match(statement.written):
        return HANDLERS[StatementKind.PARTITIONS](
            context, statement, parameters
        )  # Also in a transaction that has failed.
    if may_lock_rows(statement.written):
        from ..commands.locking_subqueries import (
            has_locking_subquery,
            run_locking_subquery,
        )  # Late: it is slow to load.

        if has_locking_subquery(statement):
            return run_locking_subquery(context, statement, parameters)
    if context.client.node:
        if statement.written == HAS_WAITERS:
            waits = context.gateway.transactions.locks.has_waiters
            return Result([Column("has_waiters", "BOOLEAN")], "SELECT", rows=[(waits,)], rowcount=1)
        statement = fragments.recognized(context, statement)
    outer = context.begun
    if outer is not None:
        admission.enter_nested(context, outer[1])
    try:
        while True:
            try:
                return _attempt(context, statement, parameters)
            except layout_changes.OutdatedTranslationError:
                raise
            except layout_changes.MovedError:
                interruption.go_on()
            except OperationalError as error:
                if outer is not None or not out_of_memory.may_retry(context, statement, error):
                    raise
    finally:
        context.begun = outer


def _attempt(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement by the layout in force. Raises errors.Error; after MovedError its transaction goes on."""
    own, resharding = context.connections.transactions, context.gateway.catalog.resharding
    layout = layout_changes.wait(context, statement) if resharding.closed else resharding.layout
    context.begun = layout, statement
    if context.catalog_version is not None or context.switches is not None:
        fencing.check(context, statement)
    if context.client.node and own.explicit is not None:
        _check_is_ours(context, statement)
    try:
        temporary.keep_up(context)
        _settle_moment(context, statement)
        if own.snapshots.is_held:
            layout_changes.check_snapshot(context, statement)
        if _MAY_TAKE_AWAY.match(statement.written):
            result = _run_taking_away(context, statement, parameters)
        else:
            result = _run_anywhere(context, statement, parameters)
    except layout_changes.MovedError:
        raise
    except BaseException as error:
        _fail(context, error)
        if isinstance(error, IntegrityError) and error.violated is None:
            _tell_violated(context, statement.written, error)
        if isinstance(error, Error) and error.sqlstate == "57P03" and context.gateway.catalog.grouped:
            from ..cluster.distributed.names.unavailable_shards import (
                tell_missing,
            )  # Late: few databases have groups.

            tell_missing(context, statement, error)
        if isinstance(error, RecursionError):
            raise ProgrammingError(
                "statement is too deeply nested",
                sqlstate="54001",
                hint="Put long lists into a table, or split the statement.",
            ) from None
        if (better := admin_commands.better(statement.written, error)) is not None:
            raise better from None
        raise
    transaction = own.explicit
    if result.streaming and transaction is not None:
        result.on_error = lambda error: _fail(context, error) if own.explicit is transaction else None
    return result


def _run_taking_away(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run what may drop or rename something, on which a view or the session's search path may depend."""
    if statement.kind is StatementKind.ALTER and (altered := parse_alter_type(statement.text)) is not None:
        from ..commands.enums.statement import alter_type  # Late: it is slow to load, and rare.

        return alter_type(context, *altered)
    run_it = partial(_run_anywhere, context, statement, parameters)
    result = dependencies.guarded(context, statement, run_it) if dependencies.are_kept(context) else run_it()
    if context.search_path is not None and statement.kind is StatementKind.DROP:
        paths.leave_dropped(context, statement)
    return result


def _check_is_ours(context: Context, statement: Statement) -> None:
    """Refuse what another node has sent before it heard that the table has gone to groups.

    Its transaction would have two sessions in each of them, and neither would see what the other has written.
    """
    if statement.kind is not StatementKind.TRANSACTION and _is_for_groups(context, statement):
        raise OperationalError(_GONE_TO_GROUPS, sqlstate="55000", hint="Retry the statement.", retryable=True)


def _run_anywhere(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run it on the node where it belongs. A query takes no lock, so it is looked at afterwards: raises MovedError."""
    gateway = context.gateway
    layout = gateway.catalog.resharding.layout if context.begun is None else context.begun[0]
    try:
        if gateway.cluster is None or _is_for_groups(context, statement):
            result = _run_here(context, statement, parameters)
        else:
            result = _run_in_cluster(context, gateway.cluster, statement, parameters)
    except ProgrammingError:  # Its files may be gone.
        if statement.kind is StatementKind.QUERY:
            layout_changes.check(context)
        raise
    if gateway.catalog.resharding.layout != layout and statement.kind is StatementKind.QUERY:
        try:
            layout_changes.check(context)
        except layout_changes.MovedError:
            result.close()
            raise
    return result


def _settle_moment(context: Context, statement: Statement) -> None:
    """Have a REPEATABLE READ transaction see the groups as of its first statement, whichever tables that names."""
    transaction, gateway = context.connections.transactions.explicit, context.gateway
    if transaction is None or not transaction.is_open:
        return
    is_held = context.group_sessions is not None and context.group_sessions.holds_snapshot
    if not (is_held or transaction.isolation is Isolation.REPEATABLE_READ) or _sees_nothing(statement):
        return
    if is_held:
        from ..cluster.distributed.routing import release_snapshot_for  # Late: few databases have groups.

        release_snapshot_for(context, statement)
    elif gateway.catalog.grouped and gateway.groups is not None and not context.client.node:
        from ..cluster.distributed.transactions.transaction_control import before_statement

        before_statement(context, transaction, statement)
    else:
        transaction.left_out = frozenset()


def _fail(context: Context, error: BaseException) -> None:
    """A statement has failed, and with it the transaction that is open."""
    context.connections.transactions.fail(error)
    if context.group_sessions is not None:
        from ..cluster.distributed.transactions.transaction_control import after_failure

        after_failure(context)


def _run_in_cluster(
    context: Context, cluster: Cluster, statement: Statement, parameters: Parameters
) -> Result:
    from ..cluster.forwarding import forwarding  # Late: an embedded database has no other nodes.

    if not cluster.is_primary:
        context.last_drawn = None  # It would be outdated if this node became the primary again.
    try:
        if context.gateway.catalog.grouped or context.group_sessions is not None:
            from ..cluster.distributed.handover import hand_over_for  # Late: few databases have groups.

            hand_over_for(context, cluster, statement)
        return forwarding.run(context, cluster, statement, parameters, _run_here)
    except OperationalError as error:
        if error.message != _GONE_TO_GROUPS or HANDED_IN in statement.written:
            raise
        context.at_primary.forget_definitions()
        catch_up(context)
        raise layout_changes.MovedError from None
    except ProgrammingError as error:
        is_alone = context.connections.transactions.explicit is None and HANDED_IN not in statement.written
        if error.sqlstate != "42P01" or not is_alone:
            raise
        catch_up(context)
        if not _is_for_groups(context, statement):
            raise
    # This node had not heard yet that the table is over groups.
    return _run_here(context, statement, parameters)


def _is_for_groups(context: Context, statement: Statement) -> bool:
    """Whether it is about tables over groups, to which each node has its own way."""
    if not context.gateway.catalog.grouped and context.group_sessions is None:
        return False
    from ..cluster.distributed.routing import is_for_groups

    return is_for_groups(context, statement)


def _tell_violated(context: Context, sql: str, error: IntegrityError) -> None:
    from ..gateway.constraints import violations  # Late: most programs violate nothing.

    with suppress(Error):
        violations.tell(context.gateway, sql, error)


def _run_here(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run it on this node."""
    return uncommitted_ddl.run_committed(context, statement, parameters, _run_checked)


def _run_checked(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run it, if the session's client may."""
    sql = statement.written
    if is_outdated(context, statement):
        raise layout_changes.OutdatedTranslationError
    if sql in _OF_NODES and (answer := _answer_node(context, sql, parameters)) is not None:
        return answer
    if (
        context.client.node
        and not parameters
        and (answer := fragments.run_fragment(context, sql)) is not None
    ):
        return answer
    if len(sql) >= listed_rows.SHORTEST_TEXT and not parameters:
        result = listed_rows.run_listed(
            context,
            sql,
            lambda text: _check(context, Statement(text)),
            lambda text: _run_allowed(context, Statement(text), None),
        )
        if result is not None:
            return result
    _check(context, statement)
    return _run_allowed(context, statement, parameters)


def _answer_node(context: Context, sql: str, parameters: Parameters) -> Result | None:
    """Carry out a request of another node; None if the client is none."""
    match parameters:
        case [bytes() as request] if sql == REQUEST and is_coordinator(context.gateway, context.client):
            from ..gateway.participants.requests import answer  # Late: few databases are groups.

            return answer(context.gateway, context.connections, request)
        case [bytes() as request] if sql == HANDOVER and context.client.node:
            from ..cluster.distributed.handover import take_over

            return take_over(context, request)
    return None


def _run_allowed(context: Context, statement: Statement, parameters: Parameters) -> Result:
    if context.gateway.catalog.standby is not None:
        context.gateway.sequences.refuse_draws(statement.written)
    last_value.before_statement(context, statement.written)
    result = _run(context, statement, parameters)
    is_replica = context.gateway.cluster is not None and not context.gateway.cluster.is_primary
    if not is_replica and context.gateway.sequences.may_draw(statement.written):
        result.before_rows(partial(_reserve_drawn, context, statement))
        return last_value.after_statement(context, statement.written, result)
    return result


def _reserve_drawn(context: Context, statement: Statement) -> None:
    """Reserve the sequence values that a statement has drawn. Raises errors.Error."""
    try:
        context.gateway.sequences.settle()
    except Error:
        # A commit has reserved its values itself, and nothing else that a write has done survives a restart.
        is_restarted = context.connections.instance is not context.gateway.instance_in_any_state
        if statement.kind not in _WRITES or not (
            is_restarted or context.gateway.transactions.supervisor.is_down
        ):
            raise


def _check(context: Context, statement: Statement) -> None:
    """Raise errors.Error if it would take too long, or the session's client may not."""
    nesting.check(statement.written, lambda sql: duck.parse(context.connections.gateway, sql))
    permission.admit(context, statement)


def _run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    if context.gateway.catalog.subscriptions or context.gateway.catalog.options:
        derived_tables.check_statement(context, statement)
        if any(one.is_incremental for one in context.gateway.catalog.options.values()):
            from ..executor.incremental_views.query_rewrite import (
                run_merged,
            )  # Late: few databases have such views.

            run = partial(_run_with_groups, context, partial(_run_alone, context), parameters=parameters)
            if (merged := run_merged(context, statement, run)) is not None:
                return merged
    if _REPLACES_BY_ITSELF.match(statement.written) and not parameters:
        from ..cluster.resharding.replacement import replace_online

        if (result := replace_online(context, statement)) is not None:
            return result
    return _run_with_groups(context, partial(_run_alone, context), statement, parameters)


def _run_with_groups(
    context: Context,
    run_here: Callable[[Statement, Parameters], Result],
    statement: Statement,
    parameters: Parameters,
) -> Result:
    if context.gateway.groups is not None or context.gateway.catalog.grouped:
        from ..cluster.distributed.coordinator import (
            run as run_over_groups,
        )  # Late: few databases have groups.

        if (result := run_over_groups(context, statement, parameters, run_here)) is not None:
            return result
    return run_here(statement, parameters)


def _run_alone(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run a statement by the executor of this node."""
    cache = context.gateway.result_cache
    if cache is None or not cache.size_bytes:
        return _run_anew(context, statement, parameters)
    from ..executor.queries.result_cache import run_cached  # Late: it is off in most programs.

    return run_cached(
        context, cache, statement, parameters, partial(_run_anew, context, statement, parameters)
    )


def _run_anew(context: Context, statement: Statement, parameters: Parameters) -> Result:
    sql = statement.written
    if not _MAY_BE_KNOWN.match(sql) and statement.kind is StatementKind.TRANSACTION:
        return _run_transaction(context, statement, parameters)
    is_hidden = bool(context.temporaries) and temporary.hides(context, sql)
    if not is_hidden:
        known = _run_known(context, statement, parameters)
        if known is not None:
            return known
    else:
        _spill(context)
        if (spelled := temporary.spelled_out(context, statement)) is not None:
            statement, is_hidden = spelled, False
    if statement.kind is StatementKind.EMPTY:
        return Result((), "")
    admission.admit(context, statement)
    with permission.auditing(context, statement):
        result = _run_unknown(context, statement, parameters, is_hidden=is_hidden)
    if statement.kind is StatementKind.QUERY and context.gateway.catalog.tables and not is_hidden:
        from ..executor.dml.point.execution import accept_query  # Late: it needs sqlglot.

        accept_query(context, sql)
    return result


def _run_transaction(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """BEGIN, COMMIT and the like, which name no table, file or setting."""
    with recording(context.execution):
        result = transact(context, statement, parameters)
    if context.has_named:
        _note_names(context)
    return result


def _note_names(context: Context) -> None:
    """Something may have been made or dropped outside of the catalog, or that may have been undone."""
    context.gateway.names_epoch = object()
    context.has_named = context.connections.transactions.explicit is not None


def _run_known(context: Context, statement: Statement, parameters: Parameters) -> Result | None:
    """Run a statement of a shape that needs no planning; None for any other."""
    if not context.gateway.placed.tables or _NEVER_KNOWN.match(sql := statement.written):
        _spill(context)
        return None
    from ..executor.dml import small_writes  # Late: both need sqlglot.
    from ..executor.dml.point import execution as point

    transaction = context.connections.transactions.current
    if transaction is None or not transaction.implicit:  # Else it is a part of another statement.
        result = point.run_point(context, sql, parameters)
        if result is None and context.gateway.catalog.sequences:
            result = point.run_serial(context, statement, lambda keyed: _run_anew(context, keyed, parameters))
        if result is not None:
            return result
    admission.admit(context, statement)
    if (result := small_writes.run_small(context, sql, parameters)) is None:
        _spill(context)
        result = queries.run_routed(context, sql, parameters)
    if result is not None:
        point.accept(context, sql)
    return result


def _spill(context: Context) -> None:
    """Give DuckDB the write sets of the session's transaction, since the statement may need them."""
    transactions = context.connections.transactions
    if transactions.explicit is not None:
        transactions.snapshots.catch_up()
        transactions.write_sets.spill()


def _run_unknown(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    """Run a statement of a shape that is not known to need one shard only."""
    sql = statement.text
    context.connections.transactions.check_usable()
    if is_hidden or _may_read_rows(context, statement):
        with suppress(Error):  # Who reads the shard will hear of it.
            context.gateway.transactions.show()
    check_target(statement)
    context.gateway.show_archive_settings()
    if statement.is_temporary or "setseed" in sql.lower():
        context.has_own_state = True
    answered = settings.shown(context, sql) or utility.called(context, sql)
    if answered is not None:
        return answered
    road = _run_with_files if statement.names_files else _run_classified
    if statement.is_temporary and statement.kind is StatementKind.CREATE_TABLE:
        result = on_commit.create(
            context, statement, lambda one: road(context, one, parameters, is_hidden=is_hidden)
        )
    else:
        result = road(context, statement, parameters, is_hidden=is_hidden)
    if statement.is_temporary or (context.temporaries and statement.kind in _OF_NAMES):
        temporary.note_temporaries(context)
    if statement.kind in _MAY_NAME:
        _note_names(context)
    return result


def _may_read_rows(context: Context, statement: Statement) -> bool:
    """Whether it may need what memtables have, other than through a query's snapshot, which flushes them itself."""
    sql = statement.text
    if statement.kind is StatementKind.PREPARED:
        return False  # The statement that EXECUTE runs is dispatched itself, and its arguments can have no subquery.
    if statement.kind in (StatementKind.INSERT, StatementKind.COPY_FROM) and context.gateway.catalog.tables:
        from ..executor.dml.batch_targets import source_tables  # Late: it needs the planner.

        return source_tables(context, statement) != set()
    if statement.kind is not StatementKind.QUERY and not _copies_from_views(context, statement):
        return not _sees_nothing(statement)
    if system_tables_in(sql):  # Who only watches the database must not keep them from filling.
        return context.names.may_occur_in(sql)
    return changes.has_changes_within(context, statement)


def _copies_from_views(context: Context, statement: Statement) -> bool:
    """Return whether it is a COPY … TO that writes no table and can read overlaid memtables."""
    if statement.kind is not StatementKind.COPY_TO or not context.connections.snapshots.may_overlay:
        return False
    return not any(word in statement.text.lower() for word in ("rowid", "returning")) and not changes_within(
        statement.text
    )


def _sees_nothing(statement: Statement) -> bool:
    kind = statement.kind
    return kind in _SEE_NOTHING or (kind is StatementKind.SETTING and "(" not in statement.text)


def _run_with_files(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    from ..commands.files.input_files import reading_files

    with reading_files(context, statement, parameters) as (readable, given):
        return _run_classified(context, readable, given, is_hidden=is_hidden)


def _run_classified(
    context: Context, statement: Statement, parameters: Parameters, *, is_hidden: bool
) -> Result:
    """Run a statement by its kind. is_hidden: it may name a temporary table that hides one of the database."""
    if changes.has_changes_within(context, statement):
        rest = partial(_run_classified, context, is_hidden=is_hidden)
        return changes.change_within(context, statement, parameters, partial(_run_with_groups, context, rest))
    reading = statement.in_words(reading_own(statement.text))

    def run() -> Result:
        hidden = temporary.run_hidden(context, reading, parameters) if is_hidden else None
        if hidden is not None:
            return hidden
        with permission.owning(context, statement), recording(context.execution):
            return HANDLERS[statement.kind](context, reading, parameters)

    copies = statement.kind is StatementKind.COPY_TO or (
        statement.kind is StatementKind.CREATE_TABLE and statement.is_temporary
    )
    snapshots = context.connections.snapshots
    snapshot = snapshots.overlaid if _copies_from_views(context, statement) else snapshots.one_moment
    with snapshot() if copies else nullcontext():
        whole = partial(changes.with_native_changes, context, reading, run)
        result = (
            seeing_own(context, reading.text, whole)
            if is_hidden or statement.kind in _OVER_VIEWS
            else whole()
        )
        if copies:
            result.keep(_MANY)  # Names of files at most; the snapshot ends here.
    if reading is not statement:
        result.columns = tuple(replace(column, name=as_written(column.name)) for column in result.columns)
    return result
