"""The rows of distributed tables are streamed to DuckDB, for statements that read the whole database.

All tables are read from one consistent snapshot (`cluster/distributed/transactions/consistent_snapshots.py`). The rows
pass through this node without being stored.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager

from ... import interruption
from ...adapter import duck
from ...adapter.input_stream import registered_stream
from ...executor.context import Context
from ...gateway.connections.transport import decoding_list, encoding_list
from ...gateway.default_database import HOME
from ...gateway.introspection.outline import OutlineTable
from ...gateway.results.query_start import exact_arrow
from ...types import quote_identifier
from ...wal.rows import INPUT_ROWS


@contextmanager
def database_snapshot(
    context: Context, connection: duck.Connection, tables: Iterable[OutlineTable]
) -> Iterator[None]:
    """Make an export read all tables, distributed or not, from one consistent snapshot inside the block.

    `connection` must have begun a snapshot and not used it yet. The caller must prevent DDL and, in a transaction
    block, have locked the distributed tables. Raises errors.Error.
    """
    if context.connections.transactions.explicit is not None or not any(
        context.gateway.find_distributed(table.name) for table in tables
    ):
        yield
        return
    transactions = context.connections.transactions
    context.run("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").close()
    try:
        if transactions.explicit is not None:
            # Take no locks against DDL: a session that holds them would be waiting for the caller.
            transactions.explicit.keeps_definitions = True
        transactions.snapshots.companion = connection
        try:
            context.run("SELECT 1").fetchall()  # The first statement takes the snapshot.
        finally:
            transactions.snapshots.companion = None
        yield
    finally:
        with interruption.uninterruptible():
            context.run("ROLLBACK").close()


@contextmanager
def rows_of(context: Context, connection: duck.Connection, table: OutlineTable) -> Iterator[str]:
    """Yield a FROM item by which one statement can read a local or distributed table. Raises errors.Error.

    The statement runs on `connection`, which must not be one of the session's.
    """
    name = ".".join(map(quote_identifier, table.name))
    if context.gateway.find_distributed(table.name) is None:
        yield f"{HOME}.{name}"
        return
    result = context.with_format(exact_arrow).run(f"SELECT {encoding_list(table.columns)} FROM {name}")
    with (
        closing(result),
        result.fetch_record_batch() as rows,
        registered_stream(connection, INPUT_ROWS, rows.schema, rows),
    ):
        yield f"(SELECT {decoding_list(table.columns, {})} FROM {quote_identifier(INPUT_ROWS)})"
