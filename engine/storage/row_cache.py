"""The row cache gives point statements a shard's stored rows by primary key, as tuples.

Most come from the key map and the extent cache, which change batches use too. The row cache itself holds only what
these cannot tell: the rows that a miss has fetched, those that a flush has updated in place, and keys without a row.

A read that overlaps a write reported to the cache is not stored. Memory is bounded: the largest table loses its least
recently used rows. The cache is thread-safe, and holds no lock while DuckDB runs.
"""

from __future__ import annotations

import math
import threading
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from contextlib import contextmanager
from dataclasses import field
from functools import partial
from itertools import chain, islice
from operator import attrgetter, itemgetter
from typing import Any, NamedTuple

from ..errors import invariant
from ..lazy import dataclass
from ..types import Parameters, Row, fold
from .extent_cache import ExtentCache
from .key_map import Candidates, KeyMaps, TableMaps
from .key_values import Key, is_already_plain, plain_value
from .mapped_keys import MappedKey
from .row_decoder import INEXACT
from .shared_reads import Selection, SharedReads, rowid_query
from .write_set import ENTRY_BYTES, UNKNOWN, RowLayout, TableKey, TableWrites, WriteSet, size_of

_BOUNDED_MISSES = 2
"""After this many misses, and each power of two beyond, a missing key has the table's greatest key read."""
_MAPPED_MISSES = 64
"""After this many misses, even a small table gets a key map, which needs NumPy and Arrow."""
_SMALL_ROWS = 100_000
_MAX_CANDIDATES = 16


class _Mapped(NamedTuple):
    """These are a table's maps in one `epoch` of its shard, and its primary key. `read` is `ExtentCache.row`."""

    maps: TableMaps
    key: MappedKey
    epoch: int
    hash_of: Callable[[Key], int]
    read: Callable[[int], Row | None]


@dataclass(slots=True, eq=False)
class _Table:
    """A `_Table` has the cached `rows` of one table by plain key, the least recently used first.

    - `misses` counts the misses since the rows were last dropped.
    - `greatest` is an upper bound on the last column of the key, if known. Inserts of ascending keys then need no read.
    - `mapped` is set once a miss has found that Python can use the key map.
    """

    layout: RowLayout
    plain: Callable[[Key], Key]
    rows: OrderedDict[Key, Row | None] = field(default_factory=OrderedDict)
    size_bytes: int = 0
    misses: int = 0
    greatest: Any = None
    mapped: _Mapped | None = None


class RowCache:
    """A `RowCache` belongs to one shard, which it reads with `query`.

    `extents` is None if `query` runs inside a transaction.
    """

    def __init__(
        self,
        number: int,
        query: Callable[[str, Parameters], list[Row]],
        *,
        key_maps: KeyMaps,
        extents: ExtentCache | None,
    ) -> None:
        self._extents = extents
        self._key_maps = key_maps
        self.limit_bytes = 1 << 20
        self.size_bytes = self.hits = self.misses = 0
        self.is_checkpointing = False
        """This is true while DuckDB accepts no writes and keeps its indexes locked."""
        self._number = number
        self._query = query
        self._shared: SharedReads[list[Row]] = SharedReads()
        self._lock = threading.Lock()
        self._tables: dict[TableKey, _Table] = {}
        self._generation = 0
        """This counter increases at the start and end of every write."""
        self._changing = 0
        self._statement_commits = Counter[TableKey | None]()

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a row that this cache holds itself, None if the key has no row, INEXACT, or else UNKNOWN."""
        with self._lock:
            if (table := self._tables.get(layout.table)) is None or table.layout is not layout:
                return UNKNOWN
            if (row := table.rows.get(plain := table.plain(key), UNKNOWN)) is not UNKNOWN:
                table.rows.move_to_end(plain)
            elif table.greatest is not None and key[-1] > table.greatest:
                row = None
            self.hits += row is not UNKNOWN
            return row

    def peek(self, layout: RowLayout, keys: Sequence[Key]) -> list[Row | None]:
        """Return each key's row from the key map and the extents, None if it has none, or UNKNOWN. This never waits."""
        owner, table = self._key_maps, self._tables.get(layout.table)
        changed_at = owner.changed_at
        if table is None or table.layout is not layout or table.mapped is None:
            return [UNKNOWN] * len(keys)
        maps, mapped, epoch, hash_of, read = table.mapped
        known, is_current = maps.latest(mapped)
        if known is None:
            return [UNKNOWN] * len(keys)
        rows: list[Row | None] = []
        rowid = -1
        for key in keys:
            # The keys of a range are usually stored one after the other.
            if rowid < 0 or not _has_key(row := read(rowid := rowid + 1), key):
                rowid, row = _find(read, key, known.runs.rowids_of(hash_of(key)))
                row = UNKNOWN if row is None and not is_current else row
            self.hits += row is not UNKNOWN
            rows.append(row)
        is_valid = owner.changed_at == changed_at < math.inf and owner.epoch == epoch
        return rows if is_valid else [UNKNOWN] * len(keys)

    def load(self, layout: RowLayout, key: Key) -> Row | None:
        """Return a key's row after a miss, None if it has none, or INEXACT if only DuckDB has its exact values.

        This queries at most that row, and leaves the copying of others to the background. Raises errors.Error.
        """
        with self._lock:
            table, generation = self._table(layout), self._generation
        if (row := self.note_misses(layout, [key])[0]) is not UNKNOWN:
            return row
        row = self._read_row(table, key)
        is_due = row is None and table.misses >= _BOUNDED_MISSES and table.misses.bit_count() == 1
        greatest = self._read_greatest(layout) if is_due and table.greatest is None else None
        with self._lock:
            if generation == self._generation and not self._changing:
                table.greatest = greatest if table.greatest is None else table.greatest
                self._store(table, key, row)
        return row

    def note_misses(self, layout: RowLayout, keys: Sequence[Key]) -> list[Row | None]:
        """Bring the key map up to date for keys that have missed, and return what `peek` gives then.

        The rows that are still unknown count toward copying their extents. Raises errors.Error.
        """
        with self._lock:
            table = self._table(layout)
            table.misses += len(keys)
            self.misses += len(keys)
        epoch = self._key_maps.epoch
        if self._extents is None or (found := self._primary_map(table)) is None:
            return [UNKNOWN] * len(keys)
        from .duckdb_hash import hash_value, is_computable  # Imported lazily: it needs NumPy.

        maps, mapped = found
        if not (is_computable(mapped, self._key_maps.connect) and self._key_maps.is_unchanged(epoch)):
            return [UNKNOWN] * len(keys)
        known, read = maps.current(mapped), partial(self._extents.row, maps.name, epoch, layout)
        table.mapped = _Mapped(maps, mapped, epoch, partial(hash_value, mapped), read)
        rows = self.peek(layout, keys)
        hashes = [hash_value(mapped, key) for key, row in zip(keys, rows, strict=True) if row is UNKNOWN]
        if hashes and (rowids := known.runs.rowids(hashes, _MAX_CANDIDATES * len(hashes))):
            self._extents.note_query(maps, rowids, _selection(layout), known.covered, epoch)
        return rows

    def verify(self, layout: RowLayout, key: Key) -> None:
        """Assert that the cached row for a key, if any, equals DuckDB's row. Raises errors.Error."""
        generation, cached = self._generation, self.get(layout, key)
        cached = self.peek(layout, [key])[0] if cached is UNKNOWN else cached
        stored = cached if cached is UNKNOWN else self._read_row(_Table(layout, tuple), key)
        if not self._changing and generation == self._generation:
            invariant(repr(cached) == repr(stored), f"the row cache of {layout.name} agrees with DuckDB")

    @contextmanager
    def changing(self, writes: WriteSet | None, tables: Set[TableKey] | None = None) -> Iterator[None]:
        """Wrap a DuckDB commit of `writes`, and update the cache with them.

        If `writes` is None, invalidate `tables` instead, or all tables if that is None too.
        """
        with self._lock:
            self._changing += 1
            self._generation += 1
            if writes is None:
                self._statement_commits.update([None] if tables is None else tables)
                for name in self._tables.keys() if tables is None else self._tables.keys() & tables:
                    self._drop(self._tables[name])
        try:
            yield
            with self._lock:
                for name, written in writes.tables.items() if writes else ():
                    if (table := self._tables.get(name)) is not None:
                        self._follow(table, written)
        finally:
            with self._lock:
                self._generation += 1
                self._changing -= 1
                if writes is None:
                    self._statement_commits.update([None] if tables is None else tables)

    def statement_commits(self, table: TableKey) -> int:
        """Return a number that grows before and after each commit that may write a table other than by a write set."""
        return self._statement_commits[table] + self._statement_commits[None]

    def _follow(self, table: _Table, written: TableWrites) -> None:
        """Apply flushed writes to a table's cached rows, and add those that the extents no longer have."""
        writes, layout = written.writes, table.layout
        if writes.key != layout.key or (written.layout or layout).fields != layout.fields:
            self._drop(table)
            return
        replaced = {} if writes.batch is None else writes.batch.locations
        if table.greatest is not None:
            table.greatest = max([table.greatest, *map(itemgetter(-1), chain(replaced, written.rows))])
        for plain in table.rows.keys() & replaced.keys():
            self._resize(table, -_size_of(plain, table.rows.pop(plain)))
        changed = {*writes.updated, *writes.deleted}
        for key, row in written.rows.items():
            if key in changed or table.plain(key) in table.rows:
                self._store(table, key, row)

    def _table(self, layout: RowLayout) -> _Table:
        """Return a table's state. A new catalog version clears the cache, because DDL may have changed any row."""
        if layout.table in self._tables and self._tables[layout.table].layout is not layout:
            self._generation += 1
            self._tables.clear()
            self.size_bytes = 0
        if layout.table not in self._tables:
            kinds = [kind for _, kind in layout.key]
            plain = (
                tuple
                if is_already_plain(kinds)
                else lambda key: tuple(map(plain_value, key, kinds, strict=True))
            )
            self._tables[layout.table] = _Table(layout, plain)
        return self._tables[layout.table]

    def _drop(self, table: _Table) -> None:
        """Evict all rows of a table, and reset its miss count and greatest key."""
        table.misses, table.greatest = 0, None
        table.rows.clear()
        self._resize(table, -table.size_bytes)

    def _store(self, table: _Table, key: Key, row: Row | None) -> None:
        """Cache one row, or with None its absence, and evict others if the cache is full."""
        plain = table.plain(key)
        replaced_bytes = _size_of(plain, table.rows.pop(plain)) if plain in table.rows else 0
        table.rows[plain] = row
        self._resize(table, _size_of(plain, row) - replaced_bytes)
        while self.size_bytes > self.limit_bytes:
            largest = max(self._tables.values(), key=attrgetter("size_bytes"))
            self._resize(largest, -_size_of(*largest.rows.popitem(last=False)))

    def _resize(self, table: _Table, added_bytes: int) -> None:
        """Record a change in the size of a table's rows."""
        table.size_bytes += added_bytes
        self.size_bytes += added_bytes

    def _primary_map(self, table: _Table) -> tuple[TableMaps, MappedKey] | None:
        """Return a table's maps and its primary key among them, or None if it has none or a scan is as good."""
        maps = self._key_maps.of(table.layout.table)
        mapped = None if maps is None else maps.key_on([name for name, _ in table.layout.key])
        if maps is None or mapped is None:
            return None
        misses_often = self._extents is not None and (
            table.misses > _MAPPED_MISSES or table.mapped is not None
        )
        return (maps, mapped) if misses_often or maps.is_large() else None

    def _read_greatest(self, layout: RowLayout) -> Any:
        """Return an upper bound on the last column of a key if that is an integer, or text in a small table."""
        (name, kind), table = layout.key[-1], layout.on(self._number)
        if kind.endswith(("INT", "INTEGER")):
            return self._query(f"SELECT coalesce(system.main.max({name}), 0) FROM {table}", None)[0][0]
        if kind != "VARCHAR":
            return None
        keys = f"SELECT system.main.encode({name}) AS k FROM {table} LIMIT {_SMALL_ROWS}"
        ((greatest, count),) = self._query(
            f"SELECT system.main.max(k), system.main.count(k) FROM ({keys})", None
        )
        return (greatest or b"").decode() if count < _SMALL_ROWS else None

    def _read_row(self, table: _Table, key: Key) -> Row | None:
        """Read one row from DuckDB by primary key, without caching it. Return it, INEXACT, or None if absent."""
        if (rows := self._read_mapped(table, key)) is None:
            rows = self._select(table.layout, key)
        return None if not rows else INEXACT if rows[0][-1] else rows[0][:-1]

    def _by_rowid(self, table: str, columns: str, rowid: int) -> list[Row]:
        """Return the row with a rowid if it exists, and those that other sessions are waiting for."""
        return self._shared.read(
            table, columns, (rowid,), lambda rowids: self._query(rowid_query(table, columns, rowids), None)
        )

    def _read_mapped(self, table: _Table, key: Key) -> list[Row] | None:
        """Fetch a row through the primary key's map: [row], [] if absent, or None if a scan is needed."""
        maps, layout = self._key_maps, table.layout
        epoch, changed_at = maps.epoch, maps.changed_at
        if (found := self._candidates(table, key)) is None:
            return None
        if self._extents is not None and len(found.rowids) <= _MAX_CANDIDATES:
            # Unless DuckDB commits meanwhile, no row is uncovered, and the simplest query takes half the time.
            read = partial(self._by_rowid, found.table, _selection(layout).sql)
            # The earlier versions of a row that has moved come last.
            versions = (row for rowid in reversed(found.rowids) for row in read(rowid))
            own = islice((row for row in versions if row[: len(key)] == key), 1)
            rows = [(*row, layout.has_inexact(row)) for row in own]
            if (
                maps.changed_at == changed_at < math.inf
                and maps.is_unchanged(epoch)
                and (rows or not found.rowids)
            ):
                return rows
        rows = self._select(layout, key, f"({found.query})")
        return rows if maps.is_unchanged(epoch) else None

    def _candidates(self, table: _Table, key: Key) -> Candidates | None:
        """Return the rowids that may hold a primary key according to its map, or None to scan instead."""
        if (found := self._primary_map(table)) is None:
            return None
        from .duckdb_hash import hash_value, is_computable  # Imported lazily: it needs NumPy.

        maps, mapped = found
        if is_computable(mapped, self._key_maps.connect):
            hashes: Row = (hash_value(mapped, key),)
        else:
            parameters = [f"?::{kind}" for _, kind in table.layout.key]
            (hashes,) = self._query(f"SELECT {mapped.hash_of(parameters)}", list(key))
        return maps.current(mapped).candidates(hashes)

    def _select(self, layout: RowLayout, key: Key, candidates: str = "") -> list[Row]:
        """Select the row with a key, and whether it is inexact, from the relation `candidates` or the table."""
        # DuckDB binds a statement with parameters twice.
        conditions = [
            f"{name} = {value if type(value) is int else f'?::{kind}'}"
            for (name, kind), value in zip(layout.key, key, strict=True)
        ]
        if (
            self.is_checkpointing
            and not candidates
            and all(fold(name) != '"rowid"' for name, _ in layout.fields)
        ):
            conditions.append("rowid >= 0")  # DuckDB uses an index only for a single condition.
        rows = candidates or layout.on(self._number)
        sql = f"SELECT {_selection(layout).sql}, {layout.is_inexact} FROM {rows} WHERE {' AND '.join(conditions)}"
        return self._query(sql, [value for value in key if type(value) is not int] or None)


def _find(read: Callable[[int], Row | None], key: Key, rowids: Iterable[int]) -> tuple[int, Row | None]:
    """Return the rowid and the row of the candidate with a key. Without one, return -1, and None or UNKNOWN."""
    missing = None
    for rowid in rowids:
        if (row := read(rowid)) is UNKNOWN or row is INEXACT:
            missing = UNKNOWN
        elif row is not None and row[: len(key)] == key:
            return rowid, row
    return -1, missing


def _has_key(row: Row | None, key: Key) -> bool:
    """Return whether the result of a lookup is a row with this key."""
    return row is not None and row is not UNKNOWN and row is not INEXACT and row[: len(key)] == key


def _selection(layout: RowLayout) -> Selection:
    """Return the columns of a cached row."""
    return Selection(tuple([name for name, _ in layout.fields]), is_plain=True)


def _size_of(key: Key, row: Row | None) -> int:
    """Estimate the bytes of memory that a cached row, or a key without a row, takes."""
    return ENTRY_BYTES + size_of(row or key)
