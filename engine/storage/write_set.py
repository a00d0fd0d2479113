"""A write set holds a shard's writes that DuckDB has not seen: a transaction's own, or committed ones."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Set
from dataclasses import field
from operator import itemgetter
from sys import getsizeof
from typing import TYPE_CHECKING, Any

from ..errors import invariant
from ..lazy import dataclass
from ..types import Row, quote_identifier
from . import shard
from .change_batches import DELETED, ChangeBatch, TimeRanges
from .key_values import Key, plain_value
from .operations import Operation
from .row_writes import Field, Filters, RowFilter, RowWrites

if TYPE_CHECKING:
    import pyarrow as pa

TableKey = tuple[str, str]
"""This is the type of `Table.key`."""

UNKNOWN: Row = ("unknown",)
"""A lookup returns this if it has no information, and None if the key has no row. Compare it by identity."""

INEXACT: Row = ("inexact",)
"""A lookup returns this for a row that only DuckDB can provide. Compare it by identity."""
ENTRY_BYTES = 200
"""This is a row's memory overhead: its tuple, its key, and a dictionary entry."""


@dataclass(frozen=True, slots=True, eq=False)
class RowLayout:
    """A `RowLayout` describes a table's rows as tuples, for one version of the catalog.

    `name` is quoted and includes the schema. `fields` are the columns whose values Python can represent, starting with
    those of `key`. `is_inexact` is SQL that tests for a value that is unrepresentable after all, or too long.
    `global_keys` has the positions in `fields` of each global key's columns. `from_arrow` converts one row of a change
    batch, or returns INEXACT. `has_inexact` is `is_inexact` for a fetched row, since planning that SQL takes longer
    than fetching one row.
    """

    table: TableKey
    name: str
    fields: tuple[Field, ...]
    key: tuple[Field, ...]
    is_inexact: str
    global_keys: tuple[tuple[int, ...], ...] = ()
    from_arrow: Callable[[pa.RecordBatch], Row] = lambda _: INEXACT
    has_inexact: Callable[[Row], bool] = lambda _: False

    def on(self, number: int) -> str:
        """Return the table's fully qualified name on a shard."""
        return f"{shard.alias(number)}.{self.name}"


@dataclass(frozen=True, slots=True)
class SelectedWrites:
    """These are the writes to some keys of a table, in the order in which they apply.

    Point writes have `deleted` some keys before the `batch`. Afterwards they have `updated` some, whose new versions
    are among the `rows` that they have written. These keys and rows have the form of `layout`.
    """

    layout: RowLayout | None
    deleted: Sequence[Key]
    batch: ChangeBatch | None
    updated: Sequence[Key]
    rows: Sequence[Row]

    def __len__(self) -> int:
        return len(self.deleted) + len(self.rows) + (0 if self.batch is None else len(self.batch.locations))


@dataclass(slots=True)
class TableWrites:
    """A `TableWrites` holds the writes to one table. `name` is quoted and includes the schema.

    `writes` go to DuckDB and the WAL. `values` has the global key values of new rows, as text. The rest serves point
    writes, and `layout` is None without any: `rows` has their resulting rows by key, with None for a deleted row, and
    `images` has the rows before and after each write. A point write's row is newer than that of a batch.
    """

    name: str
    writes: RowWrites = field(default_factory=RowWrites)
    values: set[tuple[str, ...]] = field(default_factory=set)
    layout: RowLayout | None = None
    rows: dict[Key, Row | None] = field(default_factory=dict)
    images: list[Row] = field(default_factory=list)

    def affects(self, read: RowFilter) -> bool:
        """Return whether a row that passes a filter may have been written."""
        if read.times is not None and not self._may_touch(*read.times):
            return False
        if (batch := self.writes.batch) is not None and (
            not (allowed := self.allowed_keys([read])) or batch.keys_with(allowed)
        ):
            return True
        if self.layout is None:
            return False
        fields = self.layout.fields
        return not any(
            field in fields and values.isdisjoint(map(itemgetter(fields.index(field)), self.images))
            for field, values in read.values.items()
        )

    def _may_touch(self, column: str, ranges: TimeRanges) -> bool:
        """Return False if no old or new row has a timestamp column within some ranges."""
        if self.layout is not None:
            names = [name for name, _ in self.layout.fields]
            if (quoted := quote_identifier(column)) not in names:
                return True
            for value in {*map(itemgetter(names.index(quoted)), self.images)} - {None}:
                time_us = plain_value(value, "TIMESTAMP")
                if any(start <= time_us < end for start, end in ranges):
                    return True
        return self.writes.batch is not None and self.writes.batch.may_touch(column, ranges)

    def allowed_keys(self, reads: Collection[RowFilter]) -> dict[int, Set[Any]]:
        """Return the plain values to which all these filters restrict a key column, by its position in the key."""
        return {
            at: {plain_value(value, field[1]) for read in reads for value in read.values[field]}
            for at, field in enumerate(self.writes.key)
            if all(field in read.values for read in reads)
        }

    def select(self, reads: Collection[RowFilter]) -> SelectedWrites | None:
        """Return the writes to the keys that these filters allow, or None if they restrict no key column."""
        if not (allowed := self.allowed_keys(reads)):
            return None
        writes, at = self.writes, min(allowed)
        values = {value for read in reads for value in read.values[writes.key[at]]}
        keys = [key for key in self.rows if key[at] in values]
        batch = None if writes.batch is None else writes.batch.where(allowed)
        deleted = [key for key in writes.deleted if key[at] in values]
        updated = [key for key in keys if key in writes.updated]
        return SelectedWrites(
            self.layout, deleted, batch, updated, [row for key in keys if (row := self.rows[key])]
        )

    def batched(self, number: int) -> Iterator[Operation]:
        """Yield the bulk SQL statements that apply these writes to shard `number` in DuckDB."""
        return map(Operation.of, self.writes.bulk_statements(f"{shard.alias(number)}.{self.name}"))

    def use(self, layout: RowLayout) -> None:
        """Record the layout of the point writes."""
        if self.layout is None:
            self.layout, self.writes.key = layout, layout.key
        elif self.layout is not layout:
            invariant(self.layout.fields == layout.fields, "writes are flushed before their table is altered")

    def forget_rows(self, batch: ChangeBatch) -> None:
        """Forget the rows of point writes that a later batch replaces."""
        for key in self.writes.among(self.rows, batch.locations):
            del self.rows[key]


@dataclass(slots=True)
class PendingRows:
    """`PendingRows` collects the latest versions of some keys from write sets, the newest first.

    `unknown` has the plain keys that none of them has written so far, each with a number of the caller. The rows of the
    others are in `arrow` if they are wanted, or in `tuples` with the layout `layout`, unless they are deleted.
    """

    unknown: dict[Key, int]
    wants_rows: bool = True
    arrow: list[pa.RecordBatch] = field(default_factory=list)
    tuples: list[Row] = field(default_factory=list)
    layout: RowLayout | None = None


class WriteSet:
    """A `WriteSet` buffers writes to one shard. It is not thread-safe.

    `size_bytes` estimates the amount written by point writes and `batch_bytes` that by batches, including overwritten
    rows. `captured` has the CAPTURED directives for these writes, which go only to the WAL.
    """

    __slots__ = ("batch_bytes", "captured", "size_bytes", "tables")

    def __init__(self) -> None:
        self.tables: dict[TableKey, TableWrites] = {}
        self.captured: list[Operation] = []
        self.size_bytes = self.batch_bytes = 0

    @property
    def is_empty(self) -> bool:
        """Return whether there are no writes."""
        return not self.tables

    def batch_of(self, table: TableKey) -> ChangeBatch | None:
        """Return the net effect of the batches that have written a table, or None if none has."""
        return None if (written := self.tables.get(table)) is None else written.writes.batch

    def affects(self, filters: Filters) -> bool:
        """Return whether these writes may change the result of a query."""
        if filters is None:
            return not self.is_empty
        return any(read.table in self.tables and self.tables[read.table].affects(read) for read in filters)

    def is_cheaper_to_overlay(self, filters: Sequence[RowFilter]) -> bool:
        """Return whether a query selects by key columns from each written table, and a flush would have to scan."""
        read = [
            (self.tables[row_filter.table], row_filter)
            for row_filter in filters
            if row_filter.table in self.tables
        ]
        return all(table.allowed_keys([row_filter]) for table, row_filter in read) and any(
            table.writes.batch is not None and table.writes.batch.has_deletes
            for table in self.tables.values()
        )

    def select(self, filters: Sequence[RowFilter]) -> dict[TableKey, SelectedWrites] | None:
        """Return the writes that a query may read, by table, or None if it does not select them by key columns."""
        found = {}
        for key, table in self.tables.items():
            reads = [read for read in filters if read.table == key]
            if any(map(table.affects, reads)):
                if (selected := table.select(reads)) is None:
                    return None
                found[key] = selected
        return found

    def copy(self, filters: Filters) -> WriteSet:
        """Return a copy of the writes to the tables that a query reads, without rows of batches that it filters out."""
        copy = WriteSet()
        for key, table in self.tables.items():
            reads = [read for read in filters or () if read.table == key]
            if filters is None or reads:
                copy._table(key, table.name).writes = table.writes.copy(
                    table.allowed_keys(reads) if reads else {}
                )
        return copy

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a row after these writes: None if deleted, UNKNOWN if untouched, or INEXACT."""
        if (table := self.tables.get(layout.table)) is None:
            return UNKNOWN
        row = table.rows.get(key, UNKNOWN)
        if row is not UNKNOWN or (batch := table.writes.batch) is None:
            return row
        if (location := batch.locations.get(table.writes.plain(key))) is None:
            return UNKNOWN
        return None if location == DELETED else layout.from_arrow(batch.row_at(location))

    def find(self, name: TableKey, found: PendingRows) -> None:
        """Add the latest rows of those keys in `found.unknown` that were written here, and remove the keys from it."""
        if (table := self.tables.get(name)) is None:
            return
        for key in table.writes.among(table.rows, found.unknown):
            del found.unknown[table.writes.plain(key)]
            if (row := table.rows[key]) is not None:
                found.tuples.append(row)
                found.layout = table.layout
        if (batch := table.writes.batch) is not None:
            written = batch.locations.keys() & found.unknown.keys()
            if found.wants_rows:
                found.arrow += batch.rows_at(
                    [at for key in written if (at := batch.locations[key]) != DELETED]
                )
            for key in written:
                del found.unknown[key]

    def put(
        self, layout: RowLayout, key: Key, old: Row | None, row: Row | None, changed: Iterable[int] | None
    ) -> None:
        """Buffer the insert, update or delete of one row.

        `old` and `row` are the row before and after the write; a `row` of None deletes it. `changed` has an update's
        column positions, or is None to insert.
        """
        table = self._table(layout.table, layout.name)
        if table.layout is not layout:
            table.use(layout)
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

    def add_batch(
        self,
        name: TableKey,
        quoted: str,
        key: tuple[Field, ...],
        batch: ChangeBatch,
        values: Iterable[Key] = (),
    ) -> None:
        """Buffer a change batch for a table. `values` are those that it adds to global keys, as text."""
        table = self._table(name, quoted)
        table.writes.key = key
        table.forget_rows(batch)
        table.writes.add_batch(batch)
        table.values.update(values)
        self.batch_bytes += batch.size_bytes

    def may_have(self, table: TableKey, values: Collection[tuple[str, ...]]) -> bool:
        """Return whether these writes may add one of these values to a global key of a table."""
        return table in self.tables and not self.tables[table].values.isdisjoint(values)

    def extend(self, later: WriteSet) -> None:
        """Merge a later write set into this one, leaving out its change capture records."""
        for key, more in later.tables.items():
            table = self._table(key, more.name)
            if more.layout is not None and table.layout is not more.layout:
                table.use(more.layout)
            if more.writes.batch is not None:
                table.forget_rows(more.writes.batch)
            table.writes.extend(more.writes)
            table.rows.update(more.rows)
            table.values |= more.values
            table.images += more.images
        self.size_bytes += later.size_bytes
        self.batch_bytes += later.batch_bytes

    def operations(self) -> Iterator[Operation]:
        """Yield the operations to log in the WAL."""
        for table in self.tables.values():
            yield from map(Operation.of, table.writes.wal_statements(table.name))
        yield from self.captured

    def batched(self, number: int) -> Iterator[Operation]:
        """Yield the bulk SQL statements that apply the buffered writes to shard `number` in DuckDB."""
        for table in self.tables.values():
            yield from table.batched(number)

    def _table(self, key: TableKey, name: str) -> TableWrites:
        """Return the buffered writes of a table, creating an empty entry if needed."""
        return self.tables.get(key) or self.tables.setdefault(key, TableWrites(name))


def size_of(values: Iterable[Any]) -> int:
    """Return the memory size of some values in bytes."""
    return sum(map(getsizeof, values))
