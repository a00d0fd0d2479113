"""A sink stages the rows of many writers in files on this node, until one statement inserts them into a table.

Each writer gets a receipt for its rows, and the commit atomically inserts the rows of the receipts that it is given. A
task that runs twice therefore does no harm, and no writer holds a lock that another could wait for.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

import pyarrow as pa

from ...commands.transactions import own_transaction
from ...errors import ProgrammingError
from ...executor.dml.uploaded_rows import with_uploaded_rows
from ...executor.privileges import permission
from ...gateway.home import HOME
from ...gateway.results.query_start import QueryStart, exact_arrow
from ...gateway.results.result import Result
from ...gateway.services.access_control import EMBEDDED
from ...lazy import dataclass
from ...parser.lexer import significant
from ...parser.names import name_at
from ...parser.partitions import malformed
from ...parser.statement import Statement
from ...parser.target import name_of_target
from ...storage.batch_writes import BatchAction, BatchWrite
from ...storage.row_files import RowFiles, spool_closed_error
from ...storage.rows import INPUT_ROWS
from ...types import Column, fold, quote_identifier
from ..distributed.names.named_tables import find
from . import registry
from .addresses import addresses

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...executor.context import Context

_OPENED = (
    Column("name", "VARCHAR"),
    Column("directory", "VARCHAR"),
    Column("address", "VARCHAR"),
    Column("columns", "VARCHAR[]"),
    Column("types", "VARCHAR[]"),
)
_INSERTS = {"error": BatchAction.INSERT, "ignore": BatchAction.IGNORE, "replace": BatchAction.REPLACE}
_WRITTEN = (Column("receipt", "VARCHAR"), Column("rows", "BIGINT"))


@dataclass(frozen=True, slots=True)
class _Sink:
    """This is an open sink. The statement `insert` reads its rows as `INPUT_ROWS`."""

    insert: str
    files: RowFiles


def open_sink(context: Context, named: str, on_conflict: str) -> Result:
    """Open a staging area for a parallel load into a table, and return a row with its name and the columns.

    The table is named in SQL syntax, and the session must be allowed to insert into it. Raises errors.Error.
    """
    if on_conflict not in _INSERTS:
        raise malformed()
    context.nodes.catch_up()
    table = _table(context, named)
    # Qualify the name fully, so that a temporary table created later cannot get the rows.
    target = ".".join([HOME, quote_identifier(table.schema), quote_identifier(table.name)])
    insert = BatchWrite(target, action=_INSERTS[on_conflict]).sql()
    permission.authorize(context, Statement(insert))
    name, cluster = registry.new_name(), context.gateway.cluster
    with registry.opening(context, name) as stack:
        files = registry.new_files(context, stack)
        registry.publish(context, stack, name, _Sink(insert, files))
        address = None if cluster is None else addresses(context).get(cluster.node)
    directory = str(files.directory) if context.client.protocol == EMBEDDED else None
    names, types = [one.name for one in table.columns], [one.type for one in table.columns]
    return Result(_OPENED, "SELECT", rows=[(name, directory, address, names, types)], rowcount=1)


def _table(context: Context, named: str) -> Table:
    """Resolve a table name in the session. Raises ProgrammingError."""
    lexemes = significant(named)
    found = name_at(lexemes, 0) if lexemes else None
    if found is None or found[1] != len(lexemes):
        raise ProgrammingError(
            f"invalid table name {named!r}",
            sqlstate="42602",
            hint='Use SQL syntax, for example shop."Order Lines".',
        )
    written = ".".join(map(quote_identifier, found[0]))
    name = (
        name_of_target(context.frontend.translate_nested(f"INSERT INTO {written} DEFAULT VALUES")) or found[0]
    )
    gateway, grouped = context.gateway, find(context, name)
    table = grouped.table if grouped else gateway.catalog.table(*gateway.schema_and_name(name))
    is_temporary = len(name) == 1 and fold(name[0]) in context.temporaries.names
    if table is None or is_temporary or gateway.is_elsewhere(name):
        raise ProgrammingError(
            f"table {named} does not exist",
            sqlstate="42P01",
            hint="Create the table first with CREATE TABLE. A sink cannot write to a temporary or attached table.",
        )
    return table


def write(context: Context, name: str) -> Result:
    """Save the client's uploaded rows in a sink's file, and return a receipt and their count. Raises errors.Error."""
    sink = registry.find(context, name, _Sink)
    opening = QueryStart(
        context.connections.gateway, f"FROM {quote_identifier(INPUT_ROWS)}", None, None, exact_arrow
    )
    opening.run()
    result = opening.result()
    try:
        written = sink.files.add(result.fetch_record_batch().schema, result.batches())
    finally:
        result.close()
    return Result(_WRITTEN, "SELECT", rows=[written], rowcount=1)


def commit(context: Context, name: str, receipts: Sequence[str]) -> Result:
    """Insert the staged files that the receipts name into a sink's table, atomically, and close the sink.

    It stays open if that fails. Raises errors.Error.
    """
    if name not in context.session.partitions:
        raise spool_closed_error()
    sink = registry.find(context, name, _Sink)
    # Writers that infer types from their values may arrive at different schemas.
    by_schema: dict[bytes, tuple[pa.Schema, list[str]]] = {}
    for receipt in dict.fromkeys(receipts):
        schema = sink.files.schema(receipt)
        by_schema.setdefault(schema.serialize().to_pybytes(), (schema, []))[1].append(receipt)
    count = 0
    is_whole = len(by_schema) < 2 or context.connections.transactions.explicit is not None
    with nullcontext() if is_whole else own_transaction(context):
        for schema, files in by_schema.values():
            batches = chain.from_iterable(map(sink.files.batches, files))
            rows = pa.RecordBatchReader.from_batches(schema, batches)
            count += with_uploaded_rows(context, rows, partial(context.run, sink.insert)).rowcount
    registry.close(context, name)
    return Result((), f"INSERT 0 {count}", rowcount=count)
