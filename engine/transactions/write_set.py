"""Writes to the rows of one shard that DuckDB has not seen: those of a transaction, or the committed ones."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from sys import getsizeof
from typing import Any

from ..errors import invariant
from ..lazy import dataclass
from ..storage import shard
from ..storage.operations import Operation
from ..storage.row_writes import Field, Key, RowWrites
from ..types import Row

TableKey = tuple[str, str]
"""As `Table.key`."""

UNKNOWN: Row = ("unknown",)
"""The answer of a lookup that cannot tell. Compare it by identity. None is the answer for a key without a row."""

ENTRY_BYTES = 200
"""What a row takes besides its values: its tuple, its key, and the entry of a dictionary."""


@dataclass(frozen=True, slots=True, eq=False)
class RowLayout:
    """The rows of a table as tuples, in one version of the catalog.

    name: quoted, with its schema. fields: the columns whose values Python can hold, beginning with those of `key`.
    is_inexact: SQL for whether a row has a value that it cannot hold after all, or that is too long.
    """

    table: TableKey
    name: str
    fields: tuple[Field, ...]
    key: tuple[Field, ...]
    is_inexact: str

    def on(self, number: int) -> str:
        """The full name of the table on a shard."""
        return f"{shard.alias(number)}.{self.name}"


@dataclass(slots=True)
class TableWrites:
    """writes: for DuckDB and the WAL. rows: the result by key, for lookups; None for a deleted row."""

    layout: RowLayout
    writes: RowWrites
    rows: dict[Key, Row | None]


class WriteSet:
    """Not safe for threads. size_bytes: about how much was written, overwritten rows included.

    captured: the CAPTURED directives for these writes, which only the WAL gets.
    """

    __slots__ = ("captured", "size_bytes", "tables")

    def __init__(self) -> None:
        self.tables: dict[str, TableWrites] = {}
        self.captured: list[Operation] = []
        self.size_bytes = 0

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """The row as these writes leave it; UNKNOWN if they do not touch it."""
        table = self.tables.get(layout.name)
        return UNKNOWN if table is None else table.rows.get(key, UNKNOWN)

    def put(self, layout: RowLayout, key: Key, row: Row | None, changed: Iterable[int] | None) -> None:
        """Write a row; for None, delete it. changed: the positions that an update sets; None for an insert."""
        table = self._table(layout)
        if row is None:
            table.writes.delete(key)
        elif changed is None:
            table.writes.insert(key, dict(zip(layout.fields, row, strict=True)))
        else:
            table.writes.update(key, {layout.fields[at]: row[at] for at in changed})
        if key:
            table.rows[key] = row
        self.size_bytes += 2 * ENTRY_BYTES + size_of(row or key)

    def extend(self, later: WriteSet) -> None:
        """Add the writes that follow these, without their directives."""
        for more in later.tables.values():
            table = self._table(more.layout)
            table.writes.extend(more.writes)
            table.rows.update(more.rows)
        self.size_bytes += later.size_bytes

    def operations(self) -> Iterator[Operation]:
        """What the WAL gets."""
        for name, table in self.tables.items():
            for sql, parameters, head in table.writes.logged(name):
                yield Operation(sql, parameters, head=head)
        yield from self.captured

    def batched(self, number: int) -> Iterator[Operation]:
        """Yield the few operations that make these writes in DuckDB, on the shard of this number."""
        for table in self.tables.values():
            for sql, parameters in table.writes.batches(table.layout.on(number)):
                yield Operation(sql, parameters)

    def _table(self, layout: RowLayout) -> TableWrites:
        table = self.tables.get(layout.name)
        if table is None:
            table = self.tables[layout.name] = TableWrites(layout, RowWrites(layout.key), {})
        elif table.layout is not layout:
            invariant(
                table.layout.fields == layout.fields, "writes are flushed before their table is altered"
            )
        return table


def size_of(values: Iterable[Any]) -> int:
    """The bytes that some values take."""
    return sum(map(getsizeof, values))
