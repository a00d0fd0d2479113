"""Queries that read tables of the session's own database beside tables over groups.

Those are read on the session's connection to the gateway, by its views. What the transaction has written is put in the
place of what these read: by its writers, or, where it runs at the primary, by copies of the tables from there.
Promises: both kinds are seen as of one moment, with what the transaction has changed, and locked as its level says.
Leaves to others: finding that moment (`moments.py`), the query itself (`queries/reading.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from typing import TYPE_CHECKING

from ....errors import Error
from ....gateway.connections.carrying import make_like
from ....gateway.connections.reach import reached
from ....gateway.connections.transport import arrived, leaving
from ....groups.steps import HOME
from ....results.opening import exactly
from ....results.row_source import BATCH_ROWS
from ....shards.binding import rows_name, view_name
from ....sql.isolation import Isolation
from ....storage import duck
from ....storage.arriving import arriving
from ....types import quote_identifier
from ...forwarding.forwarding import begin_at_primary, wait_for_rows
from ...reading.own_rows import seeing_own
from ..connections.home import is_bound_at_primary, may_lag, transact_at_home
from . import moments

if TYPE_CHECKING:
    from ....catalog.model import Table
    from ....gateway.cluster import Cluster
    from ....results.result import Result
    from ....transactions.transaction import Transaction
    from ...context import Context
    from ..connections.sessions import GroupSessions

_FETCHED = "duckraft fetched"
_OWN_TEXTS = (
    "SELECT sql FROM system.main.duckdb_views() WHERE temporary AND NOT internal UNION ALL"
    " SELECT macro_definition FROM system.main.duckdb_functions() WHERE $1 AND database_name = 'temp'"
)


def tables_at_home(context: Context, sql: str) -> list[Table]:
    """The tables of this database that a text may read, also by way of the session's views and macros."""
    catalog = context.gateway.catalog
    if catalog.tables and (context.temporaries or context.has_own_macros):
        own = duck.rows(context.connections.gateway, _OWN_TEXTS, [context.has_own_macros])
        sql = "\n".join([sql, *(str(text) for (text,) in own)])
    return reached(sql, catalog, catalog.ready_tables())


def read_beside(
    context: Context,
    sessions: GroupSessions,
    groups: Collection[str],
    sql: str,
    start: Callable[[GroupSessions], Result],
) -> Result:
    """Start a query that reads these groups, and something of this node. Raises errors.Error.

    start: starts it on what `moments.reading` gives. It gives these back, and ends the gateway's snapshot.
    """
    transactions, tables = context.connections.transactions, tables_at_home(context, sql)
    transaction = transactions.explicit
    sees_anew = transaction is None or (transaction.isolation.sees_anew and not sessions.holds_snapshot)
    if transaction is not None and tables:
        _enter(context, transaction, tables)
        if is_bound_at_primary(context) or transactions.writers():
            return _read_own(
                context, sessions, groups, tables, partial(_to_end, context, sql, start), sees_anew
            )
    look = partial(_look, context)
    try:
        if tables and sees_anew and not may_lag(context):
            wait_for_rows(context)  # For the most part before anybody holds commits.
            return start(moments.reading(context, sessions, groups, look))
        look()
        return start(moments.reading(context, sessions, groups))
    except BaseException:
        context.connections.snapshots.end_reading()
        raise


def _look(context: Context) -> None:
    """Have the connection to the gateway see what is committed now."""
    wait_for_rows(context)
    context.connections.snapshots.begin_together(list(context.gateway.transactions.stores))


def _enter(context: Context, transaction: Transaction, tables: Sequence[Table]) -> None:
    """Have the session's transaction be ready to read these tables. Raises errors.Error."""
    transactions, cluster = context.connections.transactions, context.gateway.cluster
    if HOME in (transaction.left_out or ()):
        raise moments.left_out(HOME)
    is_serializable = transaction.isolation is Isolation.SERIALIZABLE
    if cluster is None or (cluster.is_primary and context.at_primary.is_idle):
        transactions.snapshots.catch_up()
        transactions.write_sets.spill()
        transactions.lock_catalog(reads=True)
        if is_serializable:
            transactions.lock_read((table, shard) for table in tables for shard in table.homes)
    elif is_serializable:
        begin_at_primary(context, cluster, transaction)  # It locks what is fetched from there.


def _read_own(
    context: Context,
    sessions: GroupSessions,
    groups: Collection[str],
    tables: Sequence[Table],
    run: Callable[[GroupSessions], Result],
    sees_anew: bool,
) -> Result:
    """Run a query of a transaction that sees these tables otherwise than the gateway does.

    If it fails, so does the transaction, whose snapshot goes with that or with ROLLBACK TO.
    """
    look = partial(transact_at_home, context, "HOLD SNAPSHOT") if sees_anew else None
    read_by, cluster = moments.reading(context, sessions, groups, look), context.gateway.cluster
    with ExitStack() as copies:
        try:
            if cluster is not None and is_bound_at_primary(context):
                for table in tables:
                    _fetch(context, cluster, table, copies)
        except BaseException:
            if read_by is not sessions:
                sessions.give_back(read_by)
            raise
        result = run(read_by)
    if sees_anew:
        transact_at_home(context, "HOLD SNAPSHOT OFF")
    return result


def _to_end(
    context: Context, sql: str, start: Callable[[GroupSessions], Result], read_by: GroupSessions
) -> Result:
    """The rows of the query, which need nothing any more of what was put in the place of tables."""
    result = seeing_own(context, sql, partial(start, read_by))
    if not result.keep(BATCH_ROWS):
        result.move(context.gateway.scratch.path)
    result.check()
    return result


def _fetch(context: Context, cluster: Cluster, table: Table, copies: ExitStack) -> None:
    """Have the gateway's view of a table show what the transaction sees at the primary, until `copies` closes."""
    connection = context.connections.gateway
    copy = f"temp.{quote_identifier(rows_name(table))}"
    columns = ", ".join(quote_identifier(column.name) for column in table.columns)
    make_like(connection, copy, f"SELECT {columns} FROM {view_name(table)}")
    copies.callback(_drop, connection, copy)
    name = f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"
    query = f"SELECT {leaving(table.columns)} FROM {name}"
    result = context.at_primary.open(context, cluster).execute(query, arrow=exactly)
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        arriving(connection, _FETCHED, rows.schema, rows),
    ):
        source = f"SELECT {arrived(table.columns, {})} FROM {quote_identifier(_FETCHED)}"
        duck.execute(connection, f"INSERT INTO {copy} {source}")


def _drop(connection: duck.Connection, copy: str) -> None:
    with suppress(Error):  # Where the query has failed, the end of its snapshot takes it away.
        duck.clean_up(connection, f"DROP TABLE IF EXISTS {copy}")
