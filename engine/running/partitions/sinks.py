"""Rows that many writers bring for one table. They wait in files on this node, until one statement inserts them.

A writer gets a receipt for what it has brought, and only rows whose receipts are shown go into the table. So a task
that is run twice does no harm, and no writer holds a lock for which another one could wait.
Promises: all rows of these receipts are inserted, or none.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

import pyarrow as pa

from ...errors import ProgrammingError
from ...gateway.access_control import EMBEDDED
from ...results.opening import Opening, exactly
from ...results.result import Result
from ...sql.classify import StatementKind
from ...sql.statement import Statement
from ...sql.target import name_of_target
from ...storage import interruption
from ...storage.row_files import RowFiles, closed
from ...storage.rows import HANDED_IN
from ...types import Column, quote_identifier
from ..changing.handing_in import handed_in
from ..forwarding import forwarding
from ..grouped.names.naming import find
from ..permitting import permission
from . import registry
from .addresses import addresses

if TYPE_CHECKING:
    from ..context import Context

_OPENED = (
    Column("name", "VARCHAR"),
    Column("directory", "VARCHAR"),
    Column("address", "VARCHAR"),
    Column("columns", "VARCHAR[]"),
)
_WRITTEN = (Column("receipt", "VARCHAR"), Column("rows", "BIGINT"))


@dataclass(frozen=True, slots=True)
class _Sink:
    """insert: the statement that reads its rows as HANDED_IN."""

    insert: str
    files: RowFiles


def open_sink(context: Context, insert: str) -> Result:
    """Open one, if the session may run this INSERT. Raises errors.Error."""
    forwarding.catch_up(context)
    statement = Statement(context.as_meant(insert))
    columns = _columns(context, statement)
    permission.admit(context, statement)
    name, cluster = registry.new_name(), context.gateway.cluster
    with registry.opening(context, name) as stack:
        files = registry.new_files(context, stack)
        registry.publish(context, stack, name, _Sink(statement.text, files))
        address = None if cluster is None else addresses(context).get(cluster.node)
    directory = str(files.directory) if context.client.protocol == EMBEDDED else None
    return Result(_OPENED, "SELECT", rows=[(name, directory, address, columns)], rowcount=1)


def _columns(context: Context, statement: Statement) -> list[str]:
    """The names of those that the table of an INSERT has. Raises ProgrammingError."""
    name = name_of_target(statement.text) if statement.kind is StatementKind.INSERT else None
    if name is None:
        raise ProgrammingError("a sink is for a table", sqlstate="42601", hint="Name it as in SQL.")
    gateway, grouped = context.gateway, find(context, name)
    table = grouped.table if grouped else gateway.catalog.table(*gateway.schema_and_name(name))
    if table is None or gateway.is_elsewhere(name):
        raise ProgrammingError(
            f"Table with name {name[-1]} does not exist!",
            sqlstate="42P01",
            hint="A sink is for a table of the database. CREATE TABLE comes first, and says how it is sharded.",
        )
    return [column.name for column in table.columns]


def write(context: Context, name: str) -> Result:
    """Keep the rows that were handed in, and give a receipt for them. Raises errors.Error."""
    sink = registry.find(context, name, _Sink)
    opening = Opening(context.connections.gateway, f"FROM {quote_identifier(HANDED_IN)}", None, None, exactly)
    opening.run()
    result = opening.result()
    try:
        written = sink.files.add(result.fetch_record_batch().schema, result.batches())
    finally:
        result.close()
    return Result(_WRITTEN, "SELECT", rows=[written], rowcount=1)


def commit(context: Context, name: str, receipts: Sequence[str]) -> Result:
    """Insert the rows of some receipts, and close the sink. It stays open if that fails. Raises errors.Error."""
    if name not in context.partitions:
        raise closed()
    sink = registry.find(context, name, _Sink)
    # Writers that infer types from their values do not all find the same.
    by_schema: dict[bytes, tuple[pa.Schema, list[str]]] = {}
    for receipt in dict.fromkeys(receipts):
        schema = sink.files.schema(receipt)
        by_schema.setdefault(schema.serialize().to_pybytes(), (schema, []))[1].append(receipt)
    count = 0
    with _together(context, len(by_schema)):
        for schema, files in by_schema.values():
            batches = chain.from_iterable(map(sink.files.batches, files))
            rows = pa.RecordBatchReader.from_batches(schema, batches)
            count += handed_in(context, rows, partial(context.run, sink.insert)).rowcount
    registry.close(context, name)
    return Result((), f"INSERT 0 {count}", rowcount=count)


@contextmanager
def _together(context: Context, statements: int) -> Iterator[None]:
    """So many statements of the block are one transaction."""
    is_in_transaction = context.connections.transactions.explicit is not None
    if statements < 2 or is_in_transaction:
        yield
        return
    context.run("BEGIN").close()
    try:
        yield
        context.run("COMMIT").close()
    except BaseException:
        if context.connections.transactions.explicit is not None:
            with interruption.undisturbed():
                context.run("ROLLBACK").close()
        raise
