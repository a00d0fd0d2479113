"""The row counts, sizes and column bounds of shards come from DuckDB's own statistics.

Estimates are at least as recent as the last write to any shard. Bounds cover every row that was committed when they
were read, and record the shard's write count at that time. DuckDB widens them with each row, and prunes by them itself.
Both include the pending rows. Nothing is scanned or flushed: reading costs 0.3 ms per shard, once after each write.

The `planner` uses the statistics, and `write_counters.py` detects when they are outdated.
"""

from __future__ import annotations

import math
import re
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing, suppress
from typing import TYPE_CHECKING, Any, Protocol

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.objects import Table, UniqueKey
from ...planner.estimates import Estimates
from ...planner.statistics import Bounds, ShardBounds
from ...transactions.transactions import Transactions
from ...types import fold, quote_identifier
from .definitions import estimated_rows
from .names import shard_table
from .write_counters import ShardVersions

if TYPE_CHECKING:
    from ...storage.versions import TableVersion

_WIDTHS = {
    **dict.fromkeys(("BOOLEAN", "TINYINT", "UTINYINT"), 1),
    **dict.fromkeys(("SMALLINT", "USMALLINT"), 2),
    **dict.fromkeys(("INTEGER", "UINTEGER", "FLOAT", "DATE"), 4),
    **dict.fromkeys(("HUGEINT", "UHUGEINT", "UUID", "INTERVAL"), 16),
}
"""These are the sizes of the types whose values do not take 8 bytes."""

_TEXT = re.compile(r"VARCHAR|BLOB|BIT|JSON|BIGNUM")
_RECENT_S = 1.0
_NESTED_BYTES = 64
"""This size is assumed for lists, structs and other nested types, which have no size statistics."""


class _Host(Protocol):
    """This is the part of the gateway that statistics use."""

    transactions: Transactions
    versions: ShardVersions

    @property
    def catalog(self) -> Catalog:
        """Return the current catalog."""

    def internal_connection(self) -> closing[duck.Connection]:
        """Return a new connection for internal queries. Any thread may call this at any time."""


class ShardStatistics:
    """This class implements `planner.statistics.Statistics` for all sessions of a database. It is thread-safe."""

    def __init__(self, gateway: _Host) -> None:
        self._gateway = gateway
        self.estimates = Estimates()
        self.locate: Callable[[Table, UniqueKey, Sequence[tuple[Any, ...]]], set[int] | None] = lambda *_: (
            None
        )
        """This returns the shards that may have values of a unique key, or None if unknown. Key enforcement sets it."""
        self.shown_version: int | None = None
        """The view `duckraft.statistics` shows the tables of this catalog version."""
        self._lock = threading.Lock()
        self._rows: dict[tuple[int, str, str], int] = {}
        self._read_s = -math.inf
        self._rows_as_of: tuple[int, int, int] | None = None
        self._widths: dict[tuple[str, str], tuple[int, float]] = {}
        self._bounds: dict[tuple[tuple[str, str], int], tuple[int, ShardBounds | None]] = {}

    def rows(self, table: Table, shard: int) -> int:
        """Estimate the number of rows in one shard of a table. Deleted rows may still be counted."""
        number = _placement(table, shard)
        store = self._gateway.transactions.stores.get(number)

        def count_stored() -> int:
            if (as_of := self._state()) != self._rows_as_of:
                self._read_rows(as_of)
            return self._rows.get((number, *table.key), 0)

        return count_stored() if store is None else store.memtable.estimate_rows(table.key, count_stored)

    def _state(self) -> tuple[int, int, int]:
        """Return the catalog's version, and the counts of writes and flushes."""
        flushes = sum(
            store.memtable.flushes.total() for store in list(self._gateway.transactions.stores.values())
        )
        return self._gateway.catalog.version, self._gateway.versions.total, flushes

    def _read_rows(self, as_of: tuple[int, int, int]) -> None:
        """Refresh the counts of stored rows."""
        self._read_s = time.monotonic()
        with self._lock, self._gateway.internal_connection() as connection:
            self._rows = estimated_rows(connection)
            self._rows_as_of = as_of

    def bytes(self, table: Table, shard: int) -> int:
        """Estimate the uncompressed bytes needed to transfer one shard of a table."""
        return self.bytes_of(table, self.rows(table, shard))

    def rough_bytes(self, table: Table, rows: int) -> int:
        """Estimate the bytes of some rows of a table without a query. Unmeasured values count 8 bytes each."""
        _, width = self._widths.get(table.key, (0, 8 * len(table.columns)))
        return round(rows * width)

    def bytes_of(self, table: Table, rows: int) -> int:
        """Estimate the uncompressed bytes of a given number of a table's rows."""
        return round(rows * self._width(table)) if rows else 0

    def recent_bytes(self, table: Table, shard: int) -> int:
        """Estimate the uncompressed bytes of a table's shard cheaply, from row counts that may be a second old."""
        if time.monotonic() - self._read_s > _RECENT_S and (as_of := self._state()) != self._rows_as_of:
            self._read_rows(as_of)
        known = self._rows.get((_placement(table, shard), *table.key), 0)
        return round(known * self._width(table)) if known else 0

    def bounds(self, table: Table, columns: Sequence[str]) -> list[ShardBounds | None]:
        """Return the minimum and maximum of these lowercase columns on each of the table's shards, in order.

        An entry is None if the shard is being written.
        """
        versions = self._gateway.versions
        found: list[ShardBounds | None] = []
        unknown: dict[int, int] = {}
        for number, placement in enumerate(table.placements):
            changes = versions.changes(placement)
            known = self._cached_bounds(table, number, changes)
            if changes is not None and (known is None or any(name not in known.columns for name in columns)):
                known, unknown[number] = None, changes
            found.append(known)
        read = self._read_bounds(table, columns, list(unknown)) if unknown else {}
        for number, changes in unknown.items():
            placement = table.placements[number]
            if versions.changes(placement) == changes:
                before = self._cached_bounds(table, number, changes)
                found[number] = ShardBounds(
                    placement, changes, {**(before.columns if before else {}), **read[number]}
                )
                self._bounds[table.key, number] = (table.version, found[number])
        return found

    def lacking(self, table: Table, key: UniqueKey, values: Sequence[tuple[Any, ...]]) -> dict[int, int]:
        """Return the shards that certainly have none of these values of a unique key, with their write counts."""
        changes = list(map(self._gateway.versions.changes, table.placements))
        located = self.locate(table, key, values)
        if located is None:
            return {}
        return {
            shard: count for shard, count in enumerate(changes) if count is not None and shard not in located
        }

    def _cached_bounds(self, table: Table, number: int, changes: int | None) -> ShardBounds | None:
        """Return the cached bounds of a shard if they were read at this write count, and otherwise None."""
        version, known = self._bounds.get((table.key, number), (0, None))
        return known if known is not None and (version, known.changes) == (table.version, changes) else None

    def _read_bounds(
        self, table: Table, columns: Sequence[str], numbers: Sequence[int]
    ) -> dict[int, dict[str, Bounds | None]]:
        """Read each column's minimum and maximum from the statistics and the pending rows, by shard and column."""
        stores = self._gateway.transactions.stores
        # These come first, because a flush moves rows from them to DuckDB.
        pending = {
            at: stores[table.placements[at]].memtable.version([table.key]).tables.get(table.key)
            for at in numbers
        }
        select_list = ", ".join(f"system.main.stats({quote_identifier(name)})" for name in columns)
        parts = [
            f"(SELECT {number}, {select_list} FROM {shard_table(table, number)} LIMIT 1)"
            for number in numbers
        ]
        with self._gateway.internal_connection() as connection:
            rows = duck.rows(connection, " UNION ALL ".join(parts))
        # An empty shard returns no statistics, and gets empty bounds.
        nothing: dict[str, Bounds | None] = dict.fromkeys(columns, Bounds(None, None, nullable=False))
        reported = {row[0]: dict(zip(columns, map(_bounds_of, row[1:]), strict=True)) for row in rows}
        return {
            number: {
                name: _widened(bounds, name, pending[number])
                for name, bounds in reported.get(number, nothing).items()
            }
            for number in numbers
        }

    def _width(self, table: Table) -> float:
        """Estimate the bytes per row. String lengths are measured on the largest shard, once per table version."""
        known = self._widths.get(table.key)
        if known is None or known[0] != table.version:
            self.rows(table, 0)
            counts = [
                self._rows.get((_placement(table, number), *table.key), 0)
                for number in range(table.strategy.shard_count)
            ]
            known = (table.version, sum(self._column_widths(table, counts.index(max(counts)), max(counts))))
            if any(counts):
                self._widths[table.key] = known
        return known[1]

    def _column_widths(self, table: Table, number: int, rows: int) -> list[float]:
        """Estimate the bytes per value of each column, taking string lengths from one shard's statistics."""
        texts = [column.name for column in table.columns if _TEXT.match(column.type)]
        lengths: dict[str, float] = {}
        if texts:
            select_list = ", ".join(f"system.main.stats({quote_identifier(name)})" for name in texts)
            with self._gateway.internal_connection() as connection:
                found = duck.rows(
                    connection, f"SELECT {select_list} FROM {shard_table(table, number)} LIMIT 1"
                )
            for name, known in zip(texts, found[0] if found else (), strict=False):
                lengths[name] = known.get("total_string_length", 0) / max(1, rows)
            lengths = lengths or self._pending_lengths(table, texts)
        return [_fixed_width(column.type) + lengths.get(column.name, 0.0) for column in table.columns]

    def _pending_lengths(self, table: Table, texts: Sequence[str]) -> dict[str, float]:
        """Return the mean lengths of some string columns in the shard with the most pending rows."""
        import pyarrow.compute as pc

        stores = self._gateway.transactions.stores
        versions = (stores[at].memtable.version([table.key]).tables.get(table.key) for at in table.placements)
        batches = [each.changes.rows for each in versions if each and each.changes and each.changes.rows]
        if not batches:
            return {}
        rows = max(batches, key=len)
        lengths = {}
        for name in set(texts).intersection(rows.schema.names):
            with suppress(NotImplementedError):  # Arrow cannot measure an extension type.
                lengths[name] = (pc.sum(pc.binary_length(rows.column(name))).as_py() or 0) / len(rows)
        return lengths


def _bounds_of(statistics: Mapping[str, Any] | None) -> Bounds | None:
    """Extract a column's bounds from the output of `stats()`, or return None if it has none."""
    if statistics is None:
        return None
    if statistics.get("min") is None or statistics.get("max") is None:
        return None if statistics.get("has_no_null", True) else Bounds(None, None, nullable=True)
    return Bounds(statistics["min"], statistics["max"], bool(statistics.get("has_null", True)))


def _widened(bounds: Bounds | None, column: str, version: TableVersion | None) -> Bounds | None:
    """Return the bounds of a lowercase column, widened to cover its pending values, or None if unknown."""
    if bounds is None or version is None or (changes := version.changes) is None:
        return bounds
    import pyarrow as pa
    import pyarrow.compute as pc

    extremes, is_nullable = [bounds.least, bounds.greatest], bounds.nullable
    try:
        for rows in filter(None, (changes.rows, changes.patches)):
            values = rows.column(list(map(fold, rows.schema.names)).index(column))
            if pa.types.is_decimal(values.type):
                values = values.cast(pa.decimal128(values.type.precision, values.type.scale))
            extremes += pc.min_max(values).as_py().values()
            is_nullable |= values.null_count > 0
        known = [value for value in extremes if value is not None]
        return Bounds(min(known, default=None), max(known, default=None), is_nullable)
    except ValueError, OverflowError, TypeError, NotImplementedError:
        return None  # The column is generated, or Python cannot represent one of its values.


def _fixed_width(kind: str) -> int:
    """Return the bytes per value of a type. For strings, this excludes the characters."""
    if _TEXT.match(kind):
        return 4
    if "[" in kind or kind.startswith(("STRUCT", "MAP", "UNION", "VARIANT")):
        return _NESTED_BYTES
    return _WIDTHS.get(kind, 8)


def _placement(table: Table, number: int) -> int:
    """Return the database shard that stores a shard of a table."""
    return table.placements[0 if table.is_reference else number]
