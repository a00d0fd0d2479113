"""This module lets a query see the committed writes that a checkpoint or a compaction step keeps out of DuckDB.

The writes are copied into temporary tables, and a temporary view shadows the gateway's view of each written table. It
has the stored rows without those that were changed, the updated rows, and the new ones. Filters still reach the scans.

All of this is created inside the DuckDB transaction of the query's snapshot, which must end with ROLLBACK.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace

from ...catalog.model import Catalog, Table
from ...errors import InternalError
from ...parser.target import find_target
from ...storage import duck, operations
from ...storage.row_writes import RowWrites, rows_query
from ...transactions.write_set import WriteSet
from ...types import Parameters, quote_identifier
from ..shards.binding import ROWS_PREFIX, row_view_name
from ..shards.names import shard_table
from .referenced_names import reachable_tables


class MemtableOverlay:
    """This is the overlay of one snapshot of the shards `numbers`. `unflushed` has its missing writes by shard."""

    def __init__(
        self,
        connection: duck.Connection,
        catalog: Catalog,
        numbers: Collection[int],
        unflushed: Mapping[int, WriteSet],
    ) -> None:
        self._connection = connection
        self._catalog = catalog
        self._writes = {number: unflushed.get(number, WriteSet()) for number in numbers}
        self._missing = catalog.tables.keys() & {key for one in unflushed.values() for key in one.table_keys}

    def show(self, sql: str | None = None) -> None:
        """Create temporary views with the unflushed writes of the tables that a query may read, or of all tables.

        Raises errors.Error.
        """
        tables = [self._catalog.tables[key] for key in self._missing]
        for table in tables if sql is None else reachable_tables(sql, self._catalog, tables):
            branches = (
                _rows_on(self._connection, table, shard, self._writes[number])
                for shard, number in enumerate(table.placements)
                if number in self._writes
            )
            view = quote_identifier(row_view_name(table))
            duck.execute(self._connection, f"CREATE TEMP VIEW {view} AS {' UNION ALL '.join(branches)}")
            self._missing.remove(table.key)


def _rows_on(connection: duck.Connection, table: Table, shard: int, writes: WriteSet) -> str:
    """Copy a shard's unflushed writes to temporary tables, and return SQL for a table's rows with them applied."""
    names = [quote_identifier(column.name) for column in table.columns]
    stored = f"SELECT {', '.join(names)} FROM {shard_table(table, shard)}"
    if table.key not in writes.table_keys:
        return stored
    points = next(
        (one.writes for one in writes.tables.values() if one.layout.table == table.key), RowWrites(())
    )
    inserted = _create(connection, f"{stored} LIMIT 0")
    for sql, parameters in points.inserts(inserted):
        duck.execute(connection, sql, parameters)
    for operation in writes.batches[table.key].operations() if table.key in writes.batches else ():
        operations.apply(connection, replace(operation, sql=_into(inserted, operation.sql)))
    return f"{_after_changes(connection, stored, names, points)} UNION ALL SELECT * FROM {inserted}"


def _after_changes(connection: duck.Connection, stored: str, names: Sequence[str], writes: RowWrites) -> str:
    """Return a query for the rows of `stored` after the updates and deletes. `names` are its quoted columns."""
    if not (changes := writes.changes()):
        return stored
    updated = list({field for values in changes.values() for field in values})
    fields = [
        ("is_deleted", "BOOLEAN"),
        *((f"key{at}", kind) for at, (_, kind) in enumerate(writes.key)),
        *((f"value{at}", kind) for at, (_, kind) in enumerate(updated)),
        *((f"is_set{at}", "BOOLEAN") for at in range(len(updated))),
    ]
    rows = [
        (not values, *key, *map(values.get, updated), *(field in values for field in updated))
        for key, values in changes.items()
    ]
    matches = " AND ".join(f"stored.{name} = changed.key{at}" for at, (name, _) in enumerate(writes.key))
    join = f"JOIN {_create(connection, *rows_query(fields, rows))} AS changed ON {matches}"
    columns = {name: f"stored.{name}" for name in names} | {
        name: f"CASE WHEN changed.is_set{at} THEN changed.value{at} ELSE stored.{name} END"
        for at, (name, _) in enumerate(updated)
    }
    return (
        f"SELECT * FROM ({stored}) AS stored ANTI {join} UNION ALL"
        f" SELECT {', '.join(columns.values())} FROM ({stored}) AS stored {join} WHERE NOT changed.is_deleted"
    )


def _create(connection: duck.Connection, query: str, parameters: Parameters = None) -> str:
    """Store a query's rows in a temporary table, and return its name.

    The name is random, so that the user's query cannot bypass privileges by reading the table.
    """
    name = f'temp.main."{ROWS_PREFIX}{os.urandom(12).hex()}"'
    duck.execute(connection, f"CREATE TEMP TABLE {name} AS {query}", parameters)
    return name


def _into(table: str, insert: str) -> str:
    """Return an INSERT with its target replaced by `table`."""
    if (target := find_target(insert)) is None:
        raise InternalError("the INSERT of a batch has no target")
    _, start, end = target
    return insert[:start] + table + insert[end:]
