"""The rows of tables over groups, for what reads all tables of this database by DuckDB.

Promises: all tables are as of one moment. Rows pass through this node, which needs no room for them.
Leaves to others: how groups come to show one moment (`cluster/distributed/transactions/consistent_snapshots.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

from ... import interruption
from ...executor.context import Context
from ...gateway.connections.transport import arrived, leaving
from ...gateway.home import HOME
from ...gateway.outline import Outlined
from ...gateway.results.query_start import exactly
from ...storage import duck
from ...storage.arriving import arriving
from ...storage.rows import HANDED_IN
from ...types import quote_identifier


@contextmanager
def one_moment(context: Context, connection: duck.Connection, tables: Iterable[Outlined]) -> Iterator[None]:
    """While the block lasts, `rows_of` shows all tables as they are now. Raises errors.Error.

    connection: has begun a snapshot, and done nothing in it yet. The caller keeps the definitions as they are and, in a
    transaction block, has locked the distributed tables.
    """
    if context.connections.transactions.explicit is not None or not any(
        context.gateway.find_grouped(table.name) for table in tables
    ):
        yield
        return
    transactions = context.connections.transactions
    context.run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").close()
    try:
        if transactions.explicit is not None:
            # Whoever has the lock on them waits for the caller.
            transactions.explicit.keeps_definitions = True
        transactions.snapshots.along = connection
        try:
            context.run("SELECT 1").fetchall()  # The first statement settles the moment.
        finally:
            transactions.snapshots.along = None
        yield
    finally:
        with interruption.undisturbed():
            context.run("ROLLBACK").close()


@contextmanager
def rows_of(context: Context, connection: duck.Connection, table: Outlined) -> Iterator[str]:
    """What stands behind FROM in one statement that reads any table of the database. Raises errors.Error.

    connection: which runs it; none of the session's.
    """
    name = ".".join(map(quote_identifier, table.name))
    if context.gateway.find_grouped(table.name) is None:
        yield f"{HOME}.{name}"
        return
    result = context.run_for(exactly, f"SELECT {leaving(table.columns)} FROM {name}")
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        arriving(connection, HANDED_IN, rows.schema, rows),
    ):
        yield f"(SELECT {arrived(table.columns, {})} FROM {quote_identifier(HANDED_IN)})"
