"""A sink stages the rows of many writers in files on this node, until one statement inserts them into a table.

Each writer gets a receipt for its rows, and the commit atomically inserts the rows of the receipts that it is given. A
task that runs twice therefore does no harm, and no writer holds a lock that another could wait for. A receipt lists
files, separated by commas. Those named `shard:file` are in a replication group (`direct_sinks.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack, nullcontext
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

import pyarrow as pa

from ...commands.transactions import own_transaction
from ...dml.batch_writes import BatchAction, BatchWrite
from ...dml.table_names import resolve_table
from ...dml.uploaded_rows import with_uploaded_rows
from ...executor.privileges import permission
from ...gateway.default_database import HOME
from ...gateway.results.result import Result
from ...gateway.services.access_control import EMBEDDED
from ...lazy import dataclass
from ...parser.partitions import malformed
from ...parser.statement import Statement
from ...storage.row_files import RowFiles, spool_closed_error
from ...types import Column, quote_identifier
from . import registry
from .addresses import addresses
from .direct_sinks import StagedFile, Stagings, insert_in_groups, open_stagings
from .group_staging import WRITTEN, save_upload

if TYPE_CHECKING:
    from ...executor.context import Context

_OPENED = (
    Column("name", "VARCHAR"),
    Column("directory", "VARCHAR"),
    Column("address", "VARCHAR"),
    Column("columns", "VARCHAR[]"),
    Column("types", "VARCHAR[]"),
)
_INSERTS = {"error": BatchAction.INSERT, "ignore": BatchAction.IGNORE, "replace": BatchAction.REPLACE}


@dataclass(frozen=True, slots=True)
class _Sink:
    """This is an open sink. The statement `insert` reads its rows as `INPUT_ROWS`."""

    insert: str
    files: RowFiles
    handles_conflicts: bool
    stagings: Stagings | None


def open_sink(context: Context, named: str, on_conflict: str, *, is_direct: bool) -> Result:
    """Open a staging area for a parallel load into a table, and return a row with its name and the columns.

    The table is named in SQL syntax, and the session must be allowed to insert into it. `is_direct` adds a column
    that tells writers the owners of their rows, or is NULL. Raises errors.Error.
    """
    if on_conflict not in _INSERTS:
        raise malformed()
    context.nodes.catch_up()
    table = resolve_table(context, named)
    # Qualify the name fully, so that a temporary table created later cannot get the rows.
    target = ".".join([HOME, quote_identifier(table.schema), quote_identifier(table.name)])
    insert = BatchWrite(target, action=_INSERTS[on_conflict]).sql()
    permission.authorize(context, Statement(insert))
    name, cluster = registry.new_name(), context.gateway.cluster
    with registry.opening(context, name) as stack:
        files = registry.new_files(context, stack)
        stagings, routing = (is_direct and open_stagings(context, stack, name, table.key)) or (None, None)
        registry.publish(context, stack, name, _Sink(insert, files, on_conflict != "error", stagings))
        address = None if cluster is None else addresses(context).get(cluster.node)
    directory = str(files.directory) if context.client.protocol == EMBEDDED else None
    names, types = [column.name for column in table.columns], [column.type for column in table.columns]
    row = name, directory, address, names, types
    if is_direct:
        return Result((*_OPENED, Column("routing", "VARCHAR")), "SELECT", rows=[(*row, routing)], rowcount=1)
    return Result(_OPENED, "SELECT", rows=[row], rowcount=1)


def write(context: Context, name: str) -> Result:
    """Save the client's uploaded rows in a sink's file, and return a receipt and their count. Raises errors.Error."""
    sink = registry.find(context, name, _Sink)
    return Result(WRITTEN, "SELECT", rows=[save_upload(context, sink.files)], rowcount=1)


def commit(context: Context, name: str, receipts: Sequence[str]) -> Result:
    """Insert the staged files that the receipts name into a sink's table, atomically, and close the sink.

    It stays open if that fails. Raises errors.Error.
    """
    if name not in context.session.partitions:
        raise spool_closed_error()
    sink = registry.find(context, name, _Sink)
    files = list(dict.fromkeys(file for receipt in receipts for file in receipt.split(",")))
    remote = {} if sink.stagings is None else sink.stagings.files([file for file in files if ":" in file])
    # Writers that infer types from their values may arrive at different schemas.
    by_schema: dict[bytes, list[str | StagedFile]] = {}
    for file in files:
        schema = remote[file].schema if file in remote else sink.files.schema(file).serialize().to_pybytes()
        by_schema.setdefault(schema, []).append(remote.get(file, file))
    is_whole = (len(by_schema) < 2 and not remote) or context.connections.transactions.explicit is not None
    with nullcontext() if is_whole else own_transaction(context):
        count = sum(_insert(context, sink, alike) for alike in by_schema.values())
    registry.close(context, name)
    return Result((), f"INSERT 0 {count}", rowcount=count)


def _insert(context: Context, sink: _Sink, files: Sequence[str | StagedFile]) -> int:
    """Insert files of one schema, in their groups where that is possible, and return the row count."""
    local = [(sink.files, file) for file in files if isinstance(file, str)]
    remote = [file for file in files if isinstance(file, StagedFile)]
    if sink.stagings is None or not remote:
        return _insert_here(context, sink.insert, local)
    # Two statements would change which of two rows with the same key wins.
    if not (local and sink.handles_conflicts):
        count = insert_in_groups(context, sink.stagings, sink.insert, remote)
        if count is not None:
            return count + (_insert_here(context, sink.insert, local) if local else 0)
    with ExitStack() as stack:
        copies = registry.new_files(context, stack)
        fetched = [
            (sink.files, file) if isinstance(file, str) else (copies, sink.stagings.fetch(file, copies))
            for file in files
        ]
        return _insert_here(context, sink.insert, fetched)


def _insert_here(context: Context, insert: str, files: Sequence[tuple[RowFiles, str]]) -> int:
    """Run an INSERT on files of this node, each given with its directory, and return the row count."""
    batches = chain.from_iterable(directory.batches(name) for directory, name in files)
    rows = pa.RecordBatchReader.from_batches(RowFiles.schema(*files[0]), batches)
    return with_uploaded_rows(context, rows, partial(context.run, insert)).rowcount
