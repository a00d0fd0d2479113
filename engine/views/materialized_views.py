"""Runs the statements on materialized views, which are tables whose options contain a query.

They are therefore stored, sharded and backed up like any table. Each statement here runs ordinary statements in one
transaction, which are routed as usual. A refresh deletes and inserts rows, so readers keep their snapshots and never
wait for it. An incremental view is instead a view with an option (`views/`).
"""

from __future__ import annotations

from contextlib import closing, nullcontext, suppress

from .. import interruption
from ..access.roles import RELATION
from ..adapter.composed_sql import at_position
from ..catalog.capture import Key
from ..catalog.objects import Definition, Table
from ..catalog.table_options import TableOptions, set_clause
from ..dml.subtransactions import atomic_block
from ..errors import Error, LockTimeoutError, Notice, NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..executor.derived_tables import REFRESH_ALIAS, check_is_query, check_owns, owner_of
from ..executor.privileges import permission
from ..executor.uncommitted_ddl import used_names
from ..gateway.results.result import Result
from ..gateway.services.sessions import Client
from ..gateway.shards.names import user_table
from ..parser.bodies import qualified
from ..parser.clauses import parse_sort_change
from ..parser.materialized import ViewStatement
from ..parser.sort_keys import SortKey, sort_key_text
from ..parser.statement import Statement
from ..transactions.transactions import DDL_WAIT_S
from ..types import Parameters, fold, quote_identifier


def run(context: Context, statement: Statement, parameters: Parameters) -> Result:
    """Run CREATE, REFRESH, ALTER, DROP or COMMENT for a materialized view. Raises errors.Error."""
    parsed = statement.materialized_view
    if parameters:
        raise NotSupportedError("materialized views may not be defined using bound parameters")
    context.nodes.catch_up()
    tag, rowcount = "COMMENT" if parsed.verb == "COMMENT" else f"{parsed.verb} MATERIALIZED VIEW", -1
    if parsed.verb == "CREATE":
        _create(context, parsed)
    elif parsed.verb == "REFRESH" and (key := _incremental_view_key(context, parsed.names[0])):
        if not parsed.has_data:
            raise NotSupportedError("an incremental materialized view cannot use WITH NO DATA")
        _maintain(context, key, is_at_primary=statement.object_kind == "BUILD")
    elif parsed.verb == "REFRESH":
        with atomic_block(context):
            rowcount = _refresh(context, _find(context, parsed.names[0]), has_data=parsed.has_data)
    else:
        _run_on_backing_relations(context, parsed)
    return Result((), tag, rowcount=rowcount)


def _run_on_backing_relations(context: Context, parsed: ViewStatement) -> None:
    """Run ALTER, DROP or COMMENT for materialized views on the tables or views that implement them."""
    found = [name for name in parsed.names if not parsed.is_conditional or _exists(context, name)]
    views = [name for name in found if _incremental_view_key(context, name)]
    tables = [_find(context, name) for name in found if name not in views]
    if views and parsed.names[1:]:  # DuckDB drops one view at a time.
        with atomic_block(context):
            for name in found:
                context.run(f"DROP MATERIALIZED VIEW {'.'.join(map(quote_identifier, name))}").close()
    elif views and (sort_key := parse_sort_change(parsed.table_sql)) is not None:
        _sort_incremental(context, views[0], sort_key)
    elif views and parsed.verb == "DROP" and (key := _incremental_view_key(context, views[0])):
        _drop_incremental(context, key, parsed.view_sql)
    elif views or tables:
        context.run(parsed.view_sql if views else parsed.table_sql).close()


def _drop_incremental(context: Context, key: Key, sql: str) -> None:
    """Run the DROP VIEW of an incremental view, and drop its rollup tables with it."""
    # Imported lazily: few databases have such views.
    from .rollups import rollup_tables

    tables = rollup_tables(context.gateway, key)
    with atomic_block(context) if tables else nullcontext():
        for drop in (sql, *(f"DROP TABLE {name}" for name in tables)):
            context.run(drop).close()


def _sort_incremental(context: Context, name: tuple[str, ...], key: SortKey) -> None:
    """Store the sort key of an incremental view in its `sorted_by` option."""
    target = ".".join(map(quote_identifier, context.gateway.schema_and_name(name)))
    context.run(f"ALTER VIEW {target} {set_clause({'sorted_by': sort_key_text(key)})}").close()


def _create(context: Context, parsed: ViewStatement) -> None:
    """Run CREATE MATERIALIZED VIEW: create a table that records its query, or an incremental view."""
    (name,) = parsed.names
    if parsed.is_conditional and _exists(context, name):
        context.notices.append(Notice(f'relation "{name[-1]}" already exists, skipping', sqlstate="42P07"))
        return
    if context.gateway.is_elsewhere(name):
        raise NotSupportedError("a materialized view cannot be temporary, or in an attached database")
    check_is_query(parsed.query)
    _check_uses_no_temporary(context, parsed.query)
    target = ".".join(map(quote_identifier, context.gateway.schema_and_name(name)))
    if parsed.is_incremental:
        _create_incremental(context, parsed, target)
        return
    options = TableOptions(query=parsed.query, refresh_interval=parsed.interval, is_populated=parsed.has_data)
    with atomic_block(context):
        context.run(parsed.table_sql).close()
        context.run(f"ALTER TABLE {target} {set_clause(options.settings)}").close()


def _create_incremental(context: Context, parsed: ViewStatement, target: str) -> None:
    """Create a view, mark it as incremental and build its state. If the build fails, drop the view."""
    gateway, sql = context.gateway, parsed.view_sql
    if fold(schema := gateway.schema_and_name(parsed.names[0])[0]) != "main":
        # A view searches its own schema first. Qualified names cannot later resolve to other tables.
        own = {
            name
            for kind, place, name in gateway.catalog.objects()
            if (kind, place) == (RELATION, fold(schema))
        }
        sql = sql.removesuffix(parsed.query) + qualified(
            parsed.query, lambda name: schema if fold(name) in own else ""
        )
    with atomic_block(context):
        context.run(sql).close()
        if parsed.keeps_expired:
            _keep_expired(context, Definition("VIEW", *gateway.schema_and_name(parsed.names[0]), sql))
        context.run(
            f"ALTER VIEW {target} SET (incremental = true{', keep_expired = true' * parsed.keeps_expired})"
        ).close()
        if parsed.sort_key:
            _sort_incremental(context, parsed.names[0], parsed.sort_key)
    try:
        context.run(f"REFRESH MATERIALIZED VIEW {target}").close()
    except Error:
        with interruption.uninterruptible(), suppress(Error):
            context.run(f"DROP MATERIALIZED VIEW {target}").close()
        raise


def _keep_expired(context: Context, view: Definition) -> None:
    """Set up the rollup tables in which an incremental view keeps the aggregates of expired rows."""
    # Imported lazily: few views keep expired rows.
    from .rollups import statements_to_keep_expired

    context.nodes.catch_up()
    with at_position(None):
        for sql in list(
            statements_to_keep_expired(
                context.gateway, view, context.connections.transactions.nondefault_settings()
            )
        ):
            context.run(sql).close()


def _maintain(context: Context, key: Key, *, is_at_primary: bool) -> None:
    """Build or maintain an incremental view's stored rows on the primary, after checking its ownership.

    Inside a transaction, this is left to the background job.
    """
    gateway = context.gateway
    check_owns(context, key)
    if permission.may_have_policies(context):
        _check_reads_all_rows(context, key)
    if context.connections.transactions.explicit is not None:
        return
    if not is_at_primary:
        context.run(f"REFRESH INCREMENTAL MATERIALIZED VIEW {'.'.join(map(quote_identifier, key))}").close()
        return
    # Imported lazily: few databases have such views.
    from .maintenance import maintain

    with context.connections.transactions.changing("REFRESH MATERIALIZED VIEW") as transaction:
        transaction.is_counted = False
        transaction.check_may_write("REFRESH MATERIALIZED VIEW")
    interruption.allow_cancel()
    session = gateway.services.open_session(Client(application="refresh"))
    with closing(session), interruption.wake_on_cancel(session.cancel):
        own = context.connections.transactions
        # No deadlock detector knows that this session waits for the other one, whose blocker may want its locks.
        may_deadlock = own.lock_timeout_s is None and bool(own.shared.locks.held(own.session))
        if (timeout_s := DDL_WAIT_S if may_deadlock else own.lock_timeout_s) is not None:
            session.execute(f"SET lock_timeout = '{round(timeout_s * 1000)}ms'")
        gateway.job_board.refreshing.append(key)
        try:
            maintain(gateway, session, key)
        except LockTimeoutError:
            if not may_deadlock:  # Otherwise the view's job takes over.
                raise
        finally:
            gateway.job_board.refreshing.remove(key)


def _check_reads_all_rows(context: Context, key: Key) -> None:
    """Refuse to maintain a view over rows that row-level security hides, since an error could quote them."""
    # Imported lazily: few databases have policies.
    from ..row_security.inspector import Inspector, table_sql
    from ..row_security.rewriter import unsupported

    view, inspector = (RELATION, *key), Inspector(context, context.client.current_user.lower())
    if inspector.role and (
        tables := inspector.trace(Statement(f"FROM {table_sql(view)}")).protected - {view}
    ):
        hint = "Create it as a role that bypasses the policies, and give it policies of its own."
        raise unsupported("an incremental materialized view", min(tables), hint)


def _incremental_view_key(context: Context, name: tuple[str, ...]) -> Key | None:
    """Return the key of the incremental view `name`, or None if it is not one."""
    schema, last = context.gateway.schema_and_name(name)
    key = fold(schema), fold(last)
    return key if context.gateway.catalog.options.get(key, TableOptions()).is_incremental else None


def _refresh(context: Context, table: Table, *, has_data: bool) -> int:
    """Replace a materialized view's rows with its query's, as its owner sees them, and return their number.

    If `has_data` is false, the view is only emptied.
    """
    options, target = context.gateway.catalog.options[table.key], user_table(table)
    check_owns(context, table.key)
    _check_uses_no_temporary(context, options.query)
    insert = f"INSERT INTO {target} AS {REFRESH_ALIAS} SELECT * FROM ({options.query}\n)"
    # Its owner must not get to see more by having a superuser refresh it.
    with context.security.as_client(owner_of(context.gateway, table, options)):
        permission.check(context, Statement(insert))
    if options.is_populated != has_data:  # Do this first: DDL after a write would have to copy the table.
        context.run(f"ALTER TABLE {target} SET (populated = {has_data})").close()
    access = context.gateway.catalog.access
    owner = access.reader_of((RELATION, *table.key), "") if access.row_security else ""
    with context.security.as_role(owner) if owner else nullcontext():
        context.run(f"DELETE FROM {target} AS {REFRESH_ALIAS}").close()
        return context.run(insert).rowcount if has_data else 0


def _exists(context: Context, name: tuple[str, ...]) -> bool:
    """Return whether the catalog has any table or view of this name."""
    gateway = context.gateway
    key = ("VIEW", *(fold(part) for part in gateway.schema_and_name(name)))
    return gateway.find_listed(name) is not None or any(
        definition.key == key for definition in gateway.catalog.definitions
    )


def _find(context: Context, name: tuple[str, ...]) -> Table:
    """Return the table that stores a materialized view. Raises ProgrammingError if the name is not one."""
    table = context.gateway.find_listed(name)
    if not _exists(context, name):
        raise ProgrammingError(f'materialized view "{name[-1]}" does not exist', sqlstate="42P01")
    if table is None or not context.gateway.catalog.options.get(table.key, TableOptions()).query:
        raise ProgrammingError(f'"{name[-1]}" is not a materialized view', sqlstate="42809")
    return table


def _check_uses_no_temporary(context: Context, query: str) -> None:
    """Reject a materialized view's query if it names a temporary table or view of the session."""
    if (
        names := used_names(context, Statement(query), context.temporaries.names)
        if context.temporaries.names
        else ()
    ):
        raise NotSupportedError(
            f'a materialized view cannot use "{names[0]}", which is temporary in this session',
            hint="Drop the temporary table or view first.",
        )
