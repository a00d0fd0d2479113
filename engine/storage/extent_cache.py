"""The extent cache returns a shard's stored rows by rowid, without a query.

DuckDB cannot fetch scattered rows: it scans every rowid between them, and decompresses a vector for each. A range of
rows is therefore copied (`extents.py`) once the queries for its rows have cost as much as copying it. Copies that
are never used thus cost about as much as those queries. The flusher's thread makes them, so no statement waits for
one. A full cache evicts only extents that were unused meanwhile, so a table that does not fit causes no churn.

The values at a rowid change only by an update in place, and every commit reports what it has updated or deleted. A read
that overlaps no commit returns what DuckDB would; its caller checks that, as it does for the key map. The cache is
thread-safe, holds no lock while DuckDB runs, and has no clock.
"""

from __future__ import annotations

import math
import threading
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from dataclasses import field
from operator import attrgetter
from typing import TYPE_CHECKING

from ..errors import Error
from ..lazy import dataclass
from ..types import Row
from .key_map import KeyMaps, TableMaps, tick
from .outdated_rows import OutdatedRows
from .shared_reads import FEW_ROWIDS, Selection
from .write_set import UNKNOWN, RowLayout

if TYPE_CHECKING:
    import pyarrow as pa

    from ..catalog.model import Catalog
    from .extents import Extent

EXTENT_ROWS = 1 << 20
"""A statement takes its rows from each extent by a call of its own, so they should be few."""
_EXTENT_BYTES = 128 << 20
_MIN_EXTENT_ROWS = 1 << 14
"""Ranges of wide rows are divided, down to this length."""
_REFERENCE_WEIGHT = 0.25
"""Reference tables are usually small, so their shard gets this fraction of another one's space."""
_UNCHECKED_ROWS = 2048
"""Any query holds so many rows at a time, so a cached table gets them without a check for long values."""

# The unit of these costs is the time in which DuckDB scans one rowid, about 4 ns.
QUERY_COST = 600_000
_FETCHED_ROW_COST = 12_000
_COPY_COST = 2_000_000
_COPIED_VALUE_COST = 5

_END = attrgetter("rowids.stop")


@dataclass(slots=True, eq=False)
class _Range:
    """A `_Range` of rowids may have an extent. Its misses since the tick `missed_at` have cost `debt`."""

    rowids: range
    extent: Extent | None = None
    debt: float = 0
    missed_at: int = 0
    used_at: int = 0
    copied_at: int = 0


@dataclass(slots=True)
class _Table:
    """A `_Table` has adjacent `ranges` from rowid 0 on. The list is replaced, never changed, so reads need no lock.

    `selection` has all columns that were asked for, and `rowid_bytes` is the size of the last extent per rowid.
    """

    maps: TableMaps
    epoch: int
    selection: Selection
    extent_rows: int
    ranges: list[_Range] = field(default_factory=list)
    rowid_bytes: float = 0

    @property
    def end(self) -> int:
        """Return the first rowid that is in no range."""
        return self.ranges[-1].rowids.stop if self.ranges else 0

    def extend(self, end: int) -> None:
        """Add the rowids below `end` to the ranges."""
        while (start := self.end) < end:
            last = self.ranges[-1] if self.ranges else None
            if last is not None and last.extent is None and len(last.rowids) < self.extent_rows:
                last.rowids = range(last.rowids.start, min(end, last.rowids.start + self.extent_rows))
            else:
                self.ranges = [*self.ranges, _Range(range(start, min(end, start + self.extent_rows)))]

    def widen(self, selection: Selection) -> None:
        """Have further columns copied. A range that was worth copying before is copied again at its next miss."""
        if not self.selection.has(selection):
            self.selection = self.selection.joined(selection)
            for part in self.ranges:
                part.debt = part.debt if part.extent is None else math.inf

    def split(self, rowids: Sequence[int]) -> Iterator[tuple[_Range | None, Sequence[int]]]:
        """Yield each range that has some of these ascending rowids, with them. None stands for those beyond."""
        ranges, at = self.ranges, 0
        while at < len(rowids):
            if (number := bisect_right(ranges, rowids[at], key=_END)) == len(ranges):
                yield None, rowids[at:]
                return
            end = bisect_left(rowids, ranges[number].rowids.stop, at)
            yield ranges[number], rowids[at:end]
            at = end

    def with_predecessors(self, part: _Range) -> range:
        """Return a range's rowids, together with those of the short ranges before it, which appends have left."""
        rowids = part.rowids
        for earlier in reversed([other.rowids for other in self.ranges if other.rowids.stop <= rowids.start]):
            if len(earlier) > min(2 * len(rowids), self.extent_rows - len(rowids)):
                break
            rowids = range(earlier.start, rowids.stop)
        return rowids


class ExtentCache:
    """An `ExtentCache` belongs to one shard. `limit_bytes` returns how much its extents may take.

    It calls `on_due` when there is work for `fill`.
    """

    def __init__(self, maps: KeyMaps, limit_bytes: Callable[[], int]) -> None:
        self.limit_bytes = limit_bytes
        self.on_due: Callable[[], None] = lambda: None
        self._maps = maps
        self._lock = threading.Lock()
        self._tables: dict[str, _Table] = {}
        self._due: dict[_Range, _Table] = {}
        self._concurrent: list[OutdatedRows] | None = None
        """While one thread reads an extent from DuckDB, this collects the commits that it may have missed."""

    @property
    def size_bytes(self) -> int:
        """Return the size of all extents."""
        return sum(extent.size_bytes for _, extent in self._extents())

    @property
    def is_due(self) -> bool:
        """Return whether a range is waiting for `fill`."""
        return bool(self._due)

    def read(
        self, maps: TableMaps, rowids: Sequence[int], selection: Selection
    ) -> tuple[list[pa.RecordBatch], Sequence[int]]:
        """Return the cached rows with these ascending rowids, and the rowids that DuckDB must be asked for."""
        if (table := self._table(maps)) is None:
            return [], rowids
        found, missed = [], list[int]()
        for part, own in table.split(rowids):
            extent = None if part is None else part.extent
            if part is None or extent is None or extent.may_have_dead or not extent.selection.has(selection):
                missed += own
                continue
            rows, changed = extent.read(own, selection)
            found += rows
            missed += changed
            part.used_at = tick()
        return found, missed

    def row(self, name: str, epoch: int, layout: RowLayout, rowid: int) -> Row | None:
        """Return a row of a shard table as a tuple, None if it is gone, INEXACT, or UNKNOWN if it is not cached."""
        if (table := self._tables.get(name)) is None or table.epoch != epoch:
            return UNKNOWN
        if (number := bisect_right(ranges := table.ranges, rowid, key=_END)) == len(ranges):
            return UNKNOWN
        if (extent := (part := ranges[number]).extent) is None or extent.may_have_dead:
            return UNKNOWN
        part.used_at = tick()
        return extent.row(rowid, layout)

    def note_query(
        self, maps: TableMaps, rowids: Sequence[int], selection: Selection, end: int, epoch: int
    ) -> None:
        """Record that DuckDB has fetched these ascending rowids, which may make their ranges worth copying.

        In `epoch`, all rowids below `end` were committed.
        """
        with self._lock:
            if not self._maps.is_unchanged(epoch):
                return
            table = self._tables[maps.name] = self._table(maps) or _Table(maps, epoch, selection, EXTENT_ROWS)
            table.widen(selection)
            if self._concurrent is None:
                table.extend(end)
            self._due.update(dict.fromkeys(self._charge(table, rowids), table))
        if self._due:
            self.on_due()

    def fill(self) -> None:
        """Copy one of the ranges that are due, if there is one. This never raises an Error."""
        with self._lock:
            if not self._due or self._concurrent is not None:
                return
            due, table = self._due.popitem()
            if self._table(table.maps) is not table or due not in table.ranges:
                return
            due.debt, self._concurrent = 0, []
        self._fill(table, due)

    def follow(self, maps: TableMaps, end: int, epoch: int) -> None:
        """Copy the rows that a flush has appended, if those before them are being read. The arguments are as above."""
        with self._lock:
            table = self._table(maps)
            if (
                table is None
                or table.epoch != epoch
                or not 0 < table.end < end
                or self._concurrent is not None
            ):
                return
            if (last := table.ranges[-1]).extent is None or last.used_at == last.copied_at:
                return
            table.extend(end)
            due, self._concurrent = table.ranges[-1], []
        self._fill(table, due)

    def _fill(self, table: _Table, due: _Range) -> None:
        """Make a range readable. The caller has begun to collect concurrent commits."""
        try:
            if (extent := _unchecked_extent(table, due)) is not None:
                self._find_dead(table, due, extent)
            else:
                self._copy(table, due)
        except Error, OSError, MemoryError:  # Statements go on fetching their rows from DuckDB.
            pass
        finally:
            with self._lock:
                self._concurrent = None
                self._due.pop(due, None)  # Its misses during the copy call for no other.

    def note_commit(self, outdated: OutdatedRows) -> None:
        """Apply a commit to the extents. It must not count as finished before this call."""
        with self._lock:
            if self._concurrent is not None:
                self._concurrent.append(outdated)
            self._tables = {
                name: table for name, table in self._tables.items() if table.epoch == self._maps.epoch
            }
            for table in self._tables.values():
                for part in table.ranges:
                    part.extent = _after(outdated, table, part.extent)

    def _table(self, maps: TableMaps) -> _Table | None:
        """Return the state of a table, unless rowids have changed their meaning since it was made."""
        table = self._tables.get(maps.name)
        return table if table is not None and self._maps.is_unchanged(table.epoch) else None

    def _extents(self) -> list[tuple[_Range, Extent]]:
        """Return all extents with their ranges."""
        ranges = (part for table in list(self._tables.values()) for part in table.ranges)
        return [(part, extent) for part in ranges if (extent := part.extent) is not None]

    def _charge(self, table: _Table, rowids: Sequence[int]) -> list[_Range]:
        """Divide the cost of a query among the ranges of its rowids, and return those whose debt is due."""
        due = []
        for part, own in table.split(rowids):
            if part is None:
                break
            part.used_at = tick()
            part.missed_at = part.missed_at if part.debt > 0 else part.used_at
            part.debt += len(own) * (_FETCHED_ROW_COST + QUERY_COST / len(rowids))
            if len(rowids) > FEW_ROWIDS:
                part.debt += min(rowids[-1], part.rowids.stop) - max(rowids[0], part.rowids.start)
            width = 1 if _unchecked_extent(table, part) else 1 + len(table.selection.columns)
            if part.debt >= _COPY_COST + _COPIED_VALUE_COST * width * len(part.rowids):
                due.append(part)
        return due

    def _find_dead(self, table: _Table, part: _Range, extent: Extent) -> None:
        """Make an extent readable again after a commit has deleted unknown rows."""
        with self._maps.connect() as connection:
            dead = extent.find_dead(connection, table.maps.name)
        with self._lock:
            extent.mark(dead, ())
            extent.may_have_dead = any(
                table.maps.bare_name in commit.deleted_from for commit in self._concurrent or ()
            )
            if extent.is_mostly_dead:
                part.extent = None

    def _copy(self, table: _Table, part: _Range) -> None:
        """Give a range a new extent if there is room for it."""
        from .extents import has_long_values, read_extent  # Imported lazily: it needs Arrow.

        rowids, limit_bytes = table.with_predecessors(part), self.limit_bytes()
        replaced = [other for other in table.ranges if other.rowids.start in rowids]
        max_bytes = min(limit_bytes, _EXTENT_BYTES)
        with self._lock:
            if not self._make_room(limit_bytes - min(max_bytes, table.rowid_bytes * len(rowids)), replaced):
                return
        with self._maps.connect() as connection:
            new_rows = sum(len(other.rowids) for other in replaced if other.extent is None)
            is_known = table.rowid_bytes > 0 and new_rows <= _UNCHECKED_ROWS
            if not is_known and has_long_values(connection, table.maps.name):
                return
            extent = read_extent(connection, table.maps.name, rowids, table.selection, max_bytes)
        if extent is not None:
            extent.move_to(self._maps.scratch())
            table.rowid_bytes = extent.size_bytes / len(rowids)
        with self._lock:
            if extent is None and len(rowids) > _MIN_EXTENT_ROWS:
                table.extent_rows, table.ranges = max(len(rowids) // 4, _MIN_EXTENT_ROWS), []
            elif extent is None:
                part.debt = -max_bytes  # This is a few times the cost of the attempt.
            for commit in self._concurrent or ():
                extent = _after(commit, table, extent)
            if extent is not None and self._make_room(limit_bytes - extent.size_bytes, replaced):
                kept = [other for other in table.ranges if other.rowids.start not in rowids]
                copied = _Range(rowids, extent, used_at=(now := tick()), copied_at=now)
                table.ranges = sorted([*kept, copied], key=lambda other: other.rowids.start)

    def _make_room(self, max_bytes: float, replaced: Sequence[_Range]) -> bool:
        """Evict useless and idle extents, and return whether those that are not replaced take at most `max_bytes`."""
        others = [(part, extent) for part, extent in self._extents() if part not in replaced]
        size_bytes = sum(extent.size_bytes for _, extent in others)
        for part, extent in sorted(others, key=lambda pair: pair[0].used_at):
            is_idle = part.used_at < replaced[-1].missed_at
            if extent.is_mostly_dead or (is_idle and (size_bytes > max_bytes or extent.may_have_dead)):
                part.extent, size_bytes = None, size_bytes - extent.size_bytes
        return size_bytes <= max_bytes


def share_of_shard(catalog: Catalog, number: int) -> float:
    """Return a shard's part of a database's space for extents. A shard without keys, as that of views, needs none."""
    weights = {
        shard: _REFERENCE_WEIGHT if table.is_reference else 1.0
        for table in catalog.tables.values()
        if table.unique_keys or table.indexes
        for shard in table.placements
    }
    return weights[number] / sum(weights.values()) if number in weights else 0.0


def _unchecked_extent(table: _Table, part: _Range) -> Extent | None:
    """Return a range's extent if finding its dead rows would make it readable."""
    extent = part.extent
    return (
        extent
        if extent is not None and extent.may_have_dead and extent.selection == table.selection
        else None
    )


def _after(commit: OutdatedRows, table: _Table, extent: Extent | None) -> Extent | None:
    """Apply a commit to an extent, and return it, or None if any of its values may be out of date."""
    maps = table.maps
    if extent is None or commit.is_unknown or maps.bare_name in commit.updated_in:
        return None
    extent.may_have_dead |= maps.bare_name in commit.deleted_from
    extent.mark(commit.deleted.get(maps.name, ()), commit.changed.get(maps.name, ()))
    return extent
