"""A query can read local tables together with distributed ones.

Local tables are read through the views of the session's gateway connection. The transaction's own writes are
substituted from its writers or, if it runs on a remote primary, from copies of the tables fetched from there. Both
kinds of tables are read from one snapshot (`consistent_snapshots.py`), and locked as the isolation level requires.

`queries/query_execution.py` runs the query itself.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

from ....adapter import duck
from ....adapter.input_stream import registered_stream
from ....errors import Error
from ....executor.queries.own_writes import own_writes_overlay
from ....executor.remote.group_sessions import open_metadata_session
from ....executor.used_tables import lock_queried, shards_named_in
from ....gateway.connections.referenced_names import reachable_tables
from ....gateway.connections.row_transfer import create_table_like
from ....gateway.connections.transport import decoding_list, encoding_list
from ....gateway.results.query_start import exact_arrow
from ....gateway.results.row_source import BATCH_ROWS
from ....gateway.shards.binding import row_view_name, view_name
from ....gateway.shards.names import shard_table, user_table
from ....gateway.shards.stub_tables import rowid_view_name, with_rowid
from ....parser.isolation import Isolation
from ....planner.rowids import rowid_subquery
from ....transactions.distributed.steps import HOME
from ....types import quote_identifier
from ...forwarding.forwarding import begin_at_primary
from ..connections.metadata_group import is_bound_at_primary, is_primary, may_lag, transact_in_metadata_group
from . import consistent_snapshots

if TYPE_CHECKING:
    from ....catalog.objects import Table
    from ....executor.context import Context
    from ....executor.remote.group_sessions import GroupSessions
    from ....gateway.results.result import Result
    from ....gateway.services.cluster import PrimarySession
    from ....transactions.transaction import Transaction

    _Start = Callable[[GroupSessions, Mapping[str, str]], Result]

_FETCHED = "duckraft fetched"
_TEMPORARY_DEFINITIONS_SQL = (
    "SELECT sql FROM system.main.duckdb_views() WHERE temporary AND NOT internal UNION ALL"
    " SELECT macro_definition FROM system.main.duckdb_functions() WHERE $1 AND database_name = 'temp'"
)


def local_tables_in(context: Context, sql: str) -> list[Table]:
    """Return the non-distributed tables that `sql` may read, also through the session's views and macros."""
    catalog = context.gateway.catalog
    if catalog.tables and (context.temporaries.names or context.temporaries.has_macros):
        own = duck.rows(
            context.connections.gateway, _TEMPORARY_DEFINITIONS_SQL, [context.temporaries.has_macros]
        )
        sql = "\n".join([sql, *(str(text) for (text,) in own)])
    return reachable_tables(sql, catalog, catalog.ready_tables())


def read_with_local_tables(
    context: Context,
    sessions: GroupSessions,
    groups: Collection[str],
    sql: str,
    start: _Start,
    *,
    is_over_views: bool,
) -> Result:
    """Start a query on one snapshot of both distributed and non-distributed tables, and return its result.

    `start` starts the query on the sessions from `consistent_snapshots.read_sessions`, with substitutes for subqueries
    in its text. It must give the sessions back and end the gateway's snapshot. `is_over_views` is passed to
    `GroupSessions.lend`. Raises errors.Error.
    """
    transactions, tables = context.connections.transactions, local_tables_in(context, sql)
    transaction = transactions.explicit
    has_statement_snapshots = transaction is None or (
        transaction.isolation.has_statement_snapshots and not sessions.holds_snapshot
    )
    # Each node numbers rows in its own way, and a write by rowid goes by the primary's numbers.
    needs_primary = not is_primary(context) and bool(_rowid_scans(tables, sql))
    if transaction is not None and tables:
        _prepare_local_reads(context, transaction, tables, sql)
    reading = partial(
        consistent_snapshots.read_sessions, context, sessions, groups, is_over_views=is_over_views
    )
    fetches = needs_primary or is_bound_at_primary(context)
    if tables and (fetches or (transaction is not None and transactions.writers())):
        with _own_snapshot(context, fetches, has_statement_snapshots) as (primary, hold):
            read_by = reading(hold)
            return _read_with_own_writes(context, sessions, read_by, primary, sql, start)
    take_snapshot = partial(_take_snapshot, context, sql)
    try:
        if tables and has_statement_snapshots and not may_lag(context):
            context.nodes.wait_for_rows()  # Do most of the waiting before commits are paused.
            return start(reading(take_snapshot), {})
        take_snapshot()
        return start(reading(), {})
    except BaseException:
        context.connections.snapshots.end_reading()
        raise


def _take_snapshot(context: Context, sql: str) -> None:
    """Wait until this node has caught up, and begin a snapshot of a query's shards on the session's connection."""
    context.nodes.wait_for_rows()
    context.connections.snapshots.begin_statement_snapshot(shards_named_in(context, sql))


def _prepare_local_reads(
    context: Context, transaction: Transaction, tables: Sequence[Table], sql: str
) -> None:
    """Make a transaction's writes to non-distributed tables readable, and take a query's read locks on them.

    Raises errors.Error.
    """
    transactions, cluster = context.connections.transactions, context.gateway.cluster
    if HOME in (transaction.left_out or ()):
        raise consistent_snapshots.no_snapshot_error(HOME)
    is_serializable = transaction.isolation is Isolation.SERIALIZABLE
    if cluster is None or (cluster.is_primary and context.nodes.at_primary.is_idle):
        transactions.snapshots.catch_up()
        transactions.write_sets.spill()
        lock_queried(context, sql)
        if is_serializable:
            transactions.lock_read((table, shard) for table in tables for shard in table.shard_numbers)
    elif is_serializable:
        begin_at_primary(context, cluster, transaction)  # The primary locks the rows that are fetched.


def _rowid_scans(tables: Sequence[Table], sql: str) -> dict[str, Table]:
    """Map the subqueries in `sql` that read `rowid` from this node's committed shards to their tables."""
    if "rowid" not in sql:
        return {}
    scans = {rowid_subquery(table, lambda *shard: (shard_table(*shard), "rowid")): table for table in tables}
    return {scan: table for scan, table in scans.items() if scan in sql}


@contextmanager
def _own_snapshot(
    context: Context, fetches: bool, has_statement_snapshots: bool
) -> Iterator[tuple[PrimarySession | None, Callable[[], object] | None]]:
    """Yield a session on the primary to fetch non-distributed tables from, and a function to snapshot them.

    The session is None if they are read on this node, and the function if the transaction has its snapshot already. If
    the block fails, so does the transaction, and its end or ROLLBACK TO releases the snapshot.
    """
    if fetches and context.nodes.at_primary.transaction is None:
        if not has_statement_snapshots:  # A read-only transaction has its snapshot on this replica alone.
            context.connections.transactions.open().check_may_write("a query that reads rowid")
        with closing(open_metadata_session(context.session, context.settings.failover_timeout_s)) as own:
            own.execute("BEGIN ISOLATION LEVEL REPEATABLE READ").close()
            yield own, lambda: own.execute("HOLD SNAPSHOT").close()
        return
    cluster = context.gateway.cluster
    primary = (
        context.nodes.at_primary.open(context.session, cluster) if fetches and cluster is not None else None
    )
    yield (
        primary,
        partial(transact_in_metadata_group, context, "HOLD SNAPSHOT") if has_statement_snapshots else None,
    )
    if has_statement_snapshots:
        transact_in_metadata_group(context, "HOLD SNAPSHOT OFF")


def _read_with_own_writes(
    context: Context,
    sessions: GroupSessions,
    read_by: GroupSessions,
    primary: PrimarySession | None,
    sql: str,
    start: _Start,
) -> Result:
    """Run a query that must see the transaction's writes to non-distributed tables; return its buffered result.

    It reads temporary copies: of the tables on `primary` if that is given, or else of the shards written here.
    """
    transactions, tables = context.connections.transactions, local_tables_in(context, sql)
    scans = _rowid_scans(tables, sql).items()
    with ExitStack() as copies:
        try:
            if primary is None:
                copies.enter_context(own_writes_overlay(context))
                transactions.overlay_own_writes(sql)
                substitutes = {scan: rowid_subquery(table, transactions.numbered) for scan, table in scans}
            else:
                fetch = partial(_fetch, context.connections.gateway, primary, copies)
                for table in tables:
                    fetch(table, row_view_name(table), view_name(table))
                substitutes = {
                    scan: fetch(with_rowid(table), rowid_view_name(table), scan) for scan, table in scans
                }
        except BaseException:
            if read_by is not sessions:
                sessions.give_back(read_by)
            raise
        result = start(read_by, substitutes)
        if not result.keep(BATCH_ROWS):
            result.move(context.gateway.scratch.path)
    result.check()
    return result


def _fetch(
    connection: duck.Connection,
    primary: PrimarySession,
    copies: ExitStack,
    table: Table,
    name: str,
    like: str,
) -> str:
    """Copy a table from the primary into a temporary table, and return the copy's name.

    The copy has the column types of `like`, and is dropped when `copies` closes.
    """
    copy = f"temp.{quote_identifier(name)}"
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    create_table_like(connection, copy, f"SELECT {columns} FROM {like}")
    copies.callback(_drop, connection, copy)
    result = primary.execute(
        f"SELECT {encoding_list(table.columns)} FROM {user_table(table)}", arrow=exact_arrow
    )
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        registered_stream(connection, _FETCHED, rows.schema, rows),
    ):
        source = f"SELECT {decoding_list(table.columns, {})} FROM {quote_identifier(_FETCHED)}"
        duck.execute(connection, f"INSERT INTO {copy} {source}")
    return copy


def _drop(connection: duck.Connection, copy: str) -> None:
    """Drop the temporary copy of a table, ignoring errors."""
    with suppress(Error):  # If the query has failed, the end of its snapshot drops the copy.
        duck.clean_up(connection, f"DROP TABLE IF EXISTS {copy}")
