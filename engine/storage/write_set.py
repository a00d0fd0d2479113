"""A write set holds a shard's writes that DuckDB has not seen: a transaction's own, or committed ones."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import field
from sys import getsizeof
from typing import TYPE_CHECKING, Any

from ..errors import invariant
from ..lazy import dataclass
from ..types import Row
from . import shard
from .change_batches import DELETED, ChangeBatch
from .key_values import Key
from .operations import Operation
from .row_decoder import decoder_of
from .row_writes import Field, RowWrites

if TYPE_CHECKING:
    import pyarrow as pa

TableKey = tuple[str, str]
"""This is the type of `Table.key`."""

UNKNOWN: Row = ("unknown",)
"""A lookup returns this if it has no information, and None if the key has no row. Compare it by identity."""

ENTRY_BYTES = 200
"""This is a row's memory overhead: its tuple, its key, and a dictionary entry."""


@dataclass(frozen=True, slots=True, eq=False)
class RowLayout:
    """A `RowLayout` describes a table's rows as tuples, for one version of the catalog.

    `name` is quoted and includes the schema. `fields` are the columns whose values Python can represent, starting with
    those of `key`. `is_inexact` is SQL that tests for a value that is unrepresentable after all, or too long.
    `global_keys` has the positions in `fields` of each global key's columns. `has_inexact` is `is_inexact` for a
    fetched row, since planning that SQL takes longer than fetching one row. `is_whole` says that `fields` are all
    columns of the table.
    """

    table: TableKey
    name: str
    fields: tuple[Field, ...]
    key: tuple[Field, ...]
    is_inexact: str
    global_keys: tuple[tuple[int, ...], ...] = ()
    has_inexact: Callable[[Row], bool] = lambda _: False
    is_whole: bool = True

    def on(self, number: int) -> str:
        """Return the table's fully qualified name on a shard."""
        return f"{shard.alias(number)}.{self.name}"


@dataclass(slots=True)
class TableWrites:
    """A `TableWrites` holds the writes to one table. `name` is quoted and includes the schema.

    `writes` go to DuckDB and the WAL. `values` has the global key values of new rows, as text. The rest serves point
    writes, and `layout` is None without any: `rows` has their resulting rows by key, with None for a deleted row. A
    point write's row is newer than that of a batch. `generated` has the SQL of the columns that batches omit.
    """

    name: str
    writes: RowWrites = field(default_factory=RowWrites)
    values: set[tuple[str, ...]] = field(default_factory=set)
    layout: RowLayout | None = None
    rows: dict[Key, Row | None] = field(default_factory=dict)
    generated: Mapping[str, str] = field(default_factory=dict)

    def batched(self, number: int) -> Iterator[Operation]:
        """Yield the bulk SQL statements that apply these writes to shard `number` in DuckDB."""
        return map(Operation.of, self.writes.bulk_statements(f"{shard.alias(number)}.{self.name}"))

    def extend(self, later: TableWrites) -> None:
        """Merge later writes into these, and leave them unchanged."""
        if later.layout is not None and self.layout is not later.layout:
            self.use(later.layout)
        if later.writes.batch is not None:
            self.forget_rows(later.writes.batch)
            self.generated = later.generated
        self.writes.extend(later.writes)
        self.rows.update(later.rows)
        self.values |= later.values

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

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a row after these writes: None if deleted, UNKNOWN if untouched, or INEXACT."""
        if (table := self.tables.get(layout.table)) is None:
            return UNKNOWN
        row = table.rows.get(key, UNKNOWN)
        if row is not UNKNOWN or (batch := table.writes.batch) is None:
            return row
        if (location := batch.locations.get(table.writes.plain(key))) is None:
            return UNKNOWN
        return None if location == DELETED else decoder_of(batch.row_at(location), layout.fields)(0)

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

    def put(self, layout: RowLayout, key: Key, row: Row | None, changed: Iterable[int] | None) -> None:
        """Buffer the insert, update or delete of one row.

        `row` is the row after the write, or None to delete it. `changed` has an update's column positions, or is None
        to insert.
        """
        table = self._table(layout.table, layout.name)
        if table.layout is not layout:
            table.use(layout)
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
        self.size_bytes += 2 * ENTRY_BYTES + size_of(row or key)

    def add_batch(
        self,
        name: TableKey,
        quoted: str,
        key: tuple[Field, ...],
        batch: ChangeBatch,
        values: Iterable[Key] = (),
        generated: Mapping[str, str] | None = None,
    ) -> None:
        """Buffer a change batch for a table. `values` are those that it adds to global keys, as text."""
        table = self._table(name, quoted)
        table.writes.key, table.generated = key, generated or {}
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
            self._table(key, more.name).extend(more)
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
