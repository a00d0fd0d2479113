"""An overlay lets a query see committed writes without a flush, during a checkpoint or where that is cheaper.

The writes become temporary relations, and a temporary view shadows the gateway's view of each written table. It
has the stored rows without those that were changed, the updated rows, and the new ones. Filters still reach the scans.

All of this is created inside the DuckDB transaction of the query's snapshot, which must end with ROLLBACK.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from ...adapter import duck
from ...adapter.input_stream import register_batch
from ...catalog.model import Catalog
from ...catalog.objects import Table
from ...errors import InternalError
from ...parser.target import find_target
from ...storage.change_batches import ChangeBatch
from ...storage.key_values import Key
from ...storage.row_writes import Field, Values, rows_query
from ...storage.write_set import WriteSet
from ...types import Parameters, quote_identifier
from ..shards.binding import ROWS_PREFIX, row_view_name
from ..shards.definitions import table_ddl
from ..shards.names import shard_table
from .referenced_names import reachable_tables
from .transport import decoding_list

if TYPE_CHECKING:
    import pyarrow as pa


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
        self._missing = catalog.tables.keys() & {
            key for writes in unflushed.values() for key in writes.tables
        }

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
    if table.key not in writes.tables:
        return stored
    written = writes.tables[table.key].writes
    rows = _after_changes(connection, stored, names, written.key, {key: {} for key in written.deleted})
    if written.batch is not None:
        rows = _after_batch(connection, rows, table, written.batch)
    rows = _after_changes(connection, rows, names, written.key, written.updated)
    if not written.has_inserts:
        return rows
    inserted = _create(connection, f"{stored} LIMIT 0")
    for sql, parameters in written.inserts(inserted):
        duck.execute(connection, sql, parameters)
    return f"{rows} UNION ALL SELECT * FROM {inserted}"


def _after_batch(connection: duck.Connection, stored: str, table: Table, batch: ChangeBatch) -> str:
    """Return a query for the rows of `stored` after a change batch."""

    known = {column.name: column for column in table.columns}

    def registered(rows: pa.RecordBatch) -> str:
        register_batch(connection, name := _random_name(), rows)
        columns = [known[name] for name in rows.schema.names]
        return f'(SELECT {decoding_list(columns, {})} FROM temp.main."{name}")'

    for _, keys in batch.deletes():
        names = ", ".join(map(quote_identifier, keys.schema.names))
        stored = f"SELECT * FROM ({stored}) AS stored ANTI JOIN {registered(keys)} AS deleted USING ({names})"
    parts = [stored]
    for _, rows in batch.inserts():
        added = registered(rows)
        if rows.num_columns < len(
            known
        ):  # Only a table like the stored one can compute the generated columns.
            duck.execute(connection, _like(table_ddl(connection, table) or "", name := _random_name()))
            duck.execute(connection, f'INSERT INTO temp.main."{name}" FROM {added}')
            added = f'temp.main."{name}"'
        parts.append(f"SELECT * FROM {added}")
    return " UNION ALL ".join(parts)


def _after_changes(
    connection: duck.Connection,
    stored: str,
    names: Sequence[str],
    key_fields: Sequence[Field],
    changes: Mapping[Key, Values],
) -> str:
    """Return a query for the rows of `stored`, whose quoted columns are `names`, after updates of single rows.

    A row that gets no values is deleted.
    """
    if not changes:
        return stored
    updated = list({field for values in changes.values() for field in values})
    fields = [
        ("is_deleted", "BOOLEAN"),
        *((f"key{at}", kind) for at, (_, kind) in enumerate(key_fields)),
        *((f"value{at}", kind) for at, (_, kind) in enumerate(updated)),
        *((f"is_set{at}", "BOOLEAN") for at in range(len(updated))),
    ]
    rows = [
        (not values, *key, *map(values.get, updated), *(field in values for field in updated))
        for key, values in changes.items()
    ]
    matches = " AND ".join(f"stored.{name} = changed.key{at}" for at, (name, _) in enumerate(key_fields))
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
    """Store a query's rows in a temporary table, and return its name."""
    name = f'temp.main."{_random_name()}"'
    duck.execute(connection, f"CREATE TEMP TABLE {name} AS {query}", parameters)
    return name


def _like(definition: str, name: str) -> str:
    """Return the statement that creates a temporary table, given the CREATE TABLE of another."""
    if (target := find_target(definition)) is None:
        raise InternalError("the definition of a table has no name")
    return f'CREATE TEMP TABLE "{name}" {definition[target[2] :]}'


def _random_name() -> str:
    """Return a name that the user's query cannot guess, so that it cannot bypass privileges by reading the rows."""
    return f"{ROWS_PREFIX}{os.urandom(12).hex()}"
