"""A write set holds a shard's writes that DuckDB has not seen: a transaction's own, or committed ones."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import groupby
from operator import itemgetter
from sys import getsizeof
from typing import TYPE_CHECKING, Any

from ..errors import invariant
from ..lazy import dataclass
from ..storage import duck, shard
from ..storage.operations import Operation
from ..storage.row_writes import Field, Filters, Key, RowFilter, RowWrites
from ..storage.rows import CHUNK_BYTES, arrow_rows, coalesced
from ..types import Row

if TYPE_CHECKING:
    import pyarrow as pa

    from .batch_keys import BatchKeys

TableKey = tuple[str, str]
"""This is the type of `Table.key`."""

UNKNOWN: Row = ("unknown",)
"""A lookup returns this if it has no information, and None if the key has no row. Compare it by identity."""

INEXACT: Row = ("inexact",)
"""A lookup returns this for a row that only DuckDB can provide. Compare it by identity."""
ENTRY_BYTES = 200
"""This is a row's memory overhead: its tuple, its key, and a dictionary entry."""
_BATCH_BYTES = 4096
"""This is a batch's memory overhead besides its buffers."""


@dataclass(frozen=True, slots=True, eq=False)
class RowLayout:
    """A `RowLayout` describes a table's rows as tuples, for one version of the catalog.

    `name` is quoted and includes the schema. `fields` are the columns whose values Python can represent, starting with
    those of `key`. `is_inexact` is SQL that tests for a value that is unrepresentable after all, or too long.
    `global_keys` has the positions in `fields` of each global key's columns.
    """

    table: TableKey
    name: str
    fields: tuple[Field, ...]
    key: tuple[Field, ...]
    is_inexact: str
    global_keys: tuple[tuple[int, ...], ...] = ()

    def on(self, number: int) -> str:
        """Return the table's fully qualified name on a shard."""
        return f"{shard.alias(number)}.{self.name}"


@dataclass(slots=True)
class TableWrites:
    """A `TableWrites` holds the point writes to one table.

    `writes` go to DuckDB and the WAL. `rows` has the resulting rows by key for lookups, with None for a deleted row.
    `values` has the global key values of inserted rows, as text. `images` has the rows before and after each write.
    """

    layout: RowLayout
    writes: RowWrites
    rows: dict[Key, Row | None]
    values: set[tuple[str, ...]]
    images: list[Row]

    def affects(self, read: RowFilter) -> bool:
        """Return whether a row that passes a filter may have been written."""
        fields = self.layout.fields
        return read.table == self.layout.table and not any(
            field in fields and values.isdisjoint(map(itemgetter(fields.index(field)), self.images))
            for field, values in read.values.items()
        )


@dataclass(frozen=True, slots=True)
class Batches:
    """A `Batches` holds new rows of a table as Arrow.

    `shard_key` has the quoted shard key columns, and `inserts` has (statement, batch) pairs. No other write of the same
    write set or memtable touches these rows, so their order does not matter.
    """

    shard_key: tuple[str, ...]
    keys: BatchKeys
    inserts: tuple[tuple[str, pa.RecordBatch], ...]

    def may_have(self, layout: RowLayout, key: Key) -> bool:
        """Return whether a row in the buffered Arrow batches may have a primary key, judging by its shard key hash."""
        values = {name: value for (name, _), value in zip(layout.key, key, strict=True)}
        parts = zip(self.keys.types, self.shard_key, strict=True)
        return self.keys.has([kind.canonical(kind.coerce(values[name])) for kind, name in parts])

    def then(self, later: Batches) -> Batches:
        """Return these batches followed by `later`."""
        return Batches(self.shard_key, self.keys.union(later.keys), self.inserts + later.inserts)

    def operations(self) -> Iterator[Operation]:
        """Yield as few statements as possible that insert the rows."""
        for (sql, _), group in groupby(self.inserts, key=lambda one: (one[0], one[1].schema)):
            joined = coalesced((rows for _, rows in group), duck.ROW_GROUP_ROWS, CHUNK_BYTES)
            yield Operation(sql, rows=arrow_rows(list(joined), compresses=False))


class WriteSet:
    """A `WriteSet` buffers writes to one shard. It is not thread-safe.

    `size_bytes` estimates the amount written, including overwritten rows. `captured` has the CAPTURED directives for
    these writes, which go only to the WAL.
    """

    __slots__ = ("batches", "captured", "size_bytes", "tables")

    def __init__(self) -> None:
        self.tables: dict[str, TableWrites] = {}
        self.batches: dict[TableKey, Batches] = {}
        self.captured: list[Operation] = []
        self.size_bytes = 0

    @property
    def is_empty(self) -> bool:
        """Return whether there are no writes."""
        return not (self.tables or self.batches)

    @property
    def table_keys(self) -> set[TableKey]:
        """Return the (schema, name) pairs of the written tables."""
        return {*self.batches, *(table.layout.table for table in self.tables.values())}

    def affects(self, filters: Filters) -> bool:
        """Return whether these writes may change the result of a query."""
        if filters is None:
            return not self.is_empty
        return any(
            read.table in self.batches or any(table.affects(read) for table in self.tables.values())
            for read in filters
        )

    def copy(self, filters: Filters) -> WriteSet:
        """Return a copy of the writes to the tables that a query reads."""
        wanted, copy = self.table_keys if filters is None else {read.table for read in filters}, WriteSet()
        copy.extend(self)
        copy.tables = {name: one for name, one in copy.tables.items() if one.layout.table in wanted}
        copy.batches = {key: one for key, one in copy.batches.items() if key in wanted}
        return copy

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a row after these writes: None if deleted, UNKNOWN if untouched, INEXACT if a batch may have it."""
        if layout.table in self.batches and self.batches[layout.table].may_have(layout, key):
            return INEXACT
        table = self.tables.get(layout.name)
        return UNKNOWN if table is None else table.rows.get(key, UNKNOWN)

    def put(
        self, layout: RowLayout, key: Key, old: Row | None, row: Row | None, changed: Iterable[int] | None
    ) -> None:
        """Buffer the insert, update or delete of one row.

        `old` and `row` are the row before and after the write; a `row` of None deletes it. `changed` has an update's
        column positions, or is None to insert.
        """
        table = self._table(layout)
        table.images += filter(None, (old, row))
        if row is None:
            table.writes.delete(key)
        elif changed is None:
            table.writes.insert(key, dict(zip(layout.fields, row, strict=True)))
            for positions in layout.global_keys:
                table.values.add(tuple(str(row[at]) for at in positions))
        else:
            table.writes.update(key, {layout.fields[at]: row[at] for at in changed})
        if key:
            table.rows[key] = row
        self.size_bytes += 2 * ENTRY_BYTES + max(size_of(row or key), size_of(old or ()))

    def append(self, table: TableKey, batches: Batches) -> None:
        """Buffer Arrow batches of new rows for a table, and count their size. Their keys must be unused."""
        self._append(table, batches)
        self.size_bytes += sum(_BATCH_BYTES + rows.get_total_buffer_size() for _, rows in batches.inserts)

    def _append(self, table: TableKey, batches: Batches) -> None:
        """Add Arrow batches after a table's existing ones, without counting their size."""
        self.batches[table] = self.batches[table].then(batches) if table in self.batches else batches

    def may_conflict(self, table: TableKey, keys: BatchKeys) -> bool:
        """Return whether the buffered inserts into a table may collide with the keys of a new batch."""
        if table in self.batches and self.batches[table].keys.overlaps(keys):
            return True
        return any(one.layout.table == table and one.writes.has_inserts for one in self.tables.values())

    def may_have(self, table: TableKey, values: Collection[tuple[str, ...]]) -> bool:
        """Return whether these writes may add one of these values to a global key of a table."""
        return any(
            one.layout.table == table and not one.values.isdisjoint(values) for one in self.tables.values()
        )

    def extend(self, later: WriteSet) -> None:
        """Merge a later write set into this one, leaving out its change capture records."""
        for more in later.tables.values():
            table = self._table(more.layout)
            table.writes.extend(more.writes)
            table.rows.update(more.rows)
            table.values |= more.values
            table.images += more.images
        for name, batches in later.batches.items():
            self._append(name, batches)
        self.size_bytes += later.size_bytes

    def operations(self) -> Iterator[Operation]:
        """Yield the operations to log in the WAL."""
        for batches in self.batches.values():
            yield from batches.operations()
        for name, table in self.tables.items():
            for sql, parameters, head in table.writes.wal_statements(name):
                yield Operation(sql, parameters, head=head)
        yield from self.captured

    def batched(self, number: int) -> Iterator[Operation]:
        """Yield the bulk SQL statements that apply the buffered writes to shard `number` in DuckDB."""
        for batches in self.batches.values():
            yield from batches.operations()
        for table in self.tables.values():
            for sql, parameters in table.writes.batches(table.layout.on(number)):
                yield Operation(sql, parameters)

    def _table(self, layout: RowLayout) -> TableWrites:
        """Return the buffered point writes of a table, creating an empty entry if needed."""
        table = self.tables.get(layout.name)
        if table is None:
            table = self.tables[layout.name] = TableWrites(layout, RowWrites(layout.key), {}, set(), [])
        elif table.layout is not layout:
            invariant(
                table.layout.fields == layout.fields, "writes are flushed before their table is altered"
            )
        return table


def size_of(values: Iterable[Any]) -> int:
    """Return the memory size of some values in bytes."""
    return sum(map(getsizeof, values))
