"""Shows a query the committed writes that a checkpoint or a compaction step keeps out of DuckDB.

The writes are copied into temporary tables, and a temporary view hides the gateway's view of each written table. It has
the stored rows without those that were changed, the updated rows, and the new ones. Filters still reach the scans.
All of this is created inside the DuckDB transaction of the query's snapshot, which must end with ROLLBACK.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from dataclasses import replace

from ...catalog.model import Catalog, Table
from ...errors import InternalError
from ...shards.binding import ROWS_PREFIX, rows_name
from ...shards.names import shard_table
from ...sql.target import find_target
from ...storage import duck, operations
from ...storage.row_writes import RowWrites
from ...transactions.write_set import WriteSet
from ...types import Parameters, quote_identifier


def overlay_memtables(
    connection: duck.Connection, catalog: Catalog, numbers: Collection[int], unflushed: Mapping[int, WriteSet]
) -> None:
    """Have the gateway's views include these writes. numbers: the shards of the snapshot. Raises errors.Error."""
    written = {key for writes in unflushed.values() for key in writes.table_keys}
    for table in (catalog.tables[key] for key in written if key in catalog.tables):
        branches = (
            _rows_on(connection, table, shard, unflushed.get(number, WriteSet()))
            for shard, number in enumerate(table.placements)
            if number in numbers
        )
        view = quote_identifier(rows_name(table))
        duck.execute(connection, f"CREATE TEMP VIEW {view} AS {' UNION ALL '.join(branches)}")


def _rows_on(connection: duck.Connection, table: Table, shard: int, writes: WriteSet) -> str:
    """Return a query for the rows of one shard of a table, as these writes leave them."""
    stored, names = shard_table(table, shard), [quote_identifier(column.name) for column in table.columns]

    def select(updated: Collection[str], joins: str) -> str:
        columns = ", ".join(f"{'changed' if name in updated else 'stored'}.{name}" for name in names)
        return f"SELECT {columns} FROM {stored} AS stored{joins}"

    if table.key not in writes.table_keys:
        return select((), "")
    points = next(
        (one.writes for one in writes.tables.values() if one.layout.table == table.key), RowWrites(())
    )
    key, excluded, branches = ", ".join(name for name, _ in points.key), "", []
    for fields, query, parameters in points.changes():
        changed = _create(connection, query, parameters)
        excluded += f" ANTI JOIN {changed} USING ({key})"
        if fields:
            branches.append(select(dict(fields), f" JOIN {changed} AS changed USING ({key})"))
    inserted = _create(connection, f"{select((), '')} LIMIT 0")
    for sql, parameters in points.inserts(inserted):
        duck.execute(connection, sql, parameters)
    for operation in writes.batches[table.key].operations() if table.key in writes.batches else ():
        operations.apply(connection, replace(operation, sql=_into(inserted, operation.sql)))
    return " UNION ALL ".join([select((), excluded), *branches, f"SELECT * FROM {inserted}"])


def _create(connection: duck.Connection, query: str, parameters: Parameters = None) -> str:
    """Create a temporary table. The query cannot guess its name, and so cannot read it past the privileges."""
    name = f'temp.main."{ROWS_PREFIX}{os.urandom(12).hex()}"'
    duck.execute(connection, f"CREATE TEMP TABLE {name} AS {query}", parameters)
    return name


def _into(table: str, insert: str) -> str:
    if (target := find_target(insert)) is None:
        raise InternalError("the INSERT of a batch has no target")
    _, start, end = target
    return insert[:start] + table + insert[end:]
