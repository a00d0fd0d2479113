"""The row cache holds a shard's DuckDB rows by primary key, and also records which keys have no row.

A *page* is a range of 1,024 integer keys, or one key of another type. If keys are stored in order, DuckDB reads a whole
page in the time of two rows, and 16 pages in the time of four. A whole page is held by column, which takes a fifth of
the memory. All its other keys are known to be free, so inserts need no further read.

A read that overlaps a write reported to the cache is not stored. Memory is bounded, and the least recently used page is
evicted first. The cache is thread-safe, and holds no lock while DuckDB runs.
"""

from __future__ import annotations

import math
import threading
import time
from array import array
from bisect import bisect_left
from collections import Counter, OrderedDict
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from contextlib import contextmanager, suppress
from dataclasses import field
from functools import partial
from itertools import islice, pairwise
from sys import getsizeof
from typing import Any

from ..errors import invariant
from ..lazy import dataclass
from ..types import Parameters, Row, fold
from .extent_cache import ExtentCache
from .key_map import Candidates, KeyMaps, TableMaps
from .key_values import Key
from .mapped_keys import MappedKey
from .shared_reads import Selection, SharedReads, rowid_query
from .write_set import ENTRY_BYTES, INEXACT, UNKNOWN, RowLayout, TableKey, WriteSet, size_of

MAX_VALUE_BYTES = 4000
"""A value in a cache or write set has at most this size. DuckDB's indexes accept at least as much."""
PAGE_BITS = 10
_PAGE_BYTES = 500
_WARMUP_MISSES = 8
"""After this many misses with only point writes to a table, its cached rows are likely to stay for a while."""
_MAPPED_MISSES = 64
_SMALL_ROWS = 100_000
_CHEAP_PAGE = 6.0
"""A page that costs no more than this many single rows is read on its first miss, if the cache has space."""
_SPARSE_ROWS = 1 << PAGE_BITS - 3
_SPARSE_PAGES = 4
"""After so many nearly empty pages in a row, as of a tenant with global ids, only single rows are read."""
_SINGLE_READS = 16
_SMOOTHING = 0.25
_RUN_BITS = 4
"""The first miss in an aligned run of 16 pages reads them all, once the size of the table's pages is known."""
_RUN_BYTES = 4 << 20
"""A run is not read if it would exceed this size. Pages whose strings are too long for it are left out."""
_TOO_LONG = 2
"""This value replaces a row's inexact flag if the query for a run omitted one of its long values."""


class _Block:
    """A `_Block` stores all rows of a page by column, as they were read. `rows` come from `_row_sql`, in key order."""

    __slots__ = ("_columns", "_is_inexact", "_keys", "is_whole", "size_bytes")

    def __init__(self, rows: Sequence[Row], key_width: int) -> None:
        *columns, is_inexact = zip(*rows, strict=True) if rows else [()] * (key_width + 1)
        self._columns = [_packed(column) for column in columns]
        self._keys = self._columns[key_width - 1]
        self._is_inexact = bytes(map(bool, is_inexact))
        self.is_whole = _TOO_LONG not in is_inexact
        self.size_bytes = len(rows) + sum(
            getsizeof(column) + (0 if isinstance(column, array) else size_of(column))
            for column in self._columns
        )

    def __len__(self) -> int:
        return len(self._keys)

    def get(self, key: Key) -> Row | None:
        """Return the row with this key, None if there is none, or INEXACT if only DuckDB has its exact values."""
        at = bisect_left(self._keys, key[-1])
        if at == len(self._keys) or self._keys[at] != key[-1]:
            return None
        return INEXACT if self._is_inexact[at] else tuple([column[at] for column in self._columns])


def _packed(column: Sequence[Any]) -> Sequence[Any]:
    """Pack a column of integers into 8 bytes each, unless a value is NULL or too large."""
    if column and type(column[0]) is int:
        with suppress(TypeError, OverflowError):
            return array("q", column)
    return column


@dataclass(slots=True)
class _Page:
    """A `_Page` is a cache entry. Its `rows` were read individually, or written since `block` was read."""

    block: _Block | None = None
    rows: dict[Key, Row | None] = field(default_factory=dict)
    size_bytes: int = 0


@dataclass(slots=True)
class _Table:
    """A `_Table` holds the cache statistics of one table.

    - `cost_s` has the CPU time to read one row and to read a whole page, or 0 until measured.
    - `pages` are the cached pages, and `misses` counts the misses since they were last dropped.
    - `page_bytes` is the size of the last page read.
    - `sparse_pages` counts the latest pages that had few rows.
    - `was_free` is true if the last miss found no row. Inserts of scattered keys gain nothing from pages.
    - `greatest` is an upper bound on the keys, if known. Ascending text keys, such as those of two-phase commits, then
      need no read.
    """

    layout: RowLayout
    cost_s: list[float] = field(default_factory=lambda: [0.0, 0.0])
    pages: set[Key] = field(default_factory=set)
    misses: int = 0
    page_bytes: int = 0
    sparse_pages: int = 0
    was_free: bool = False
    greatest: Key | None = None


class RowCache:
    """A `RowCache` caches the rows of one shard, which it reads with `query`.

    `clock` returns the calling thread's CPU time. `extents` is None if `query` runs inside a transaction.
    """

    def __init__(
        self,
        number: int,
        query: Callable[[str, Parameters], list[Row]],
        clock: Callable[[], float] = time.thread_time,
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
        self._clock = clock
        self._lock = threading.Lock()
        self._pages: OrderedDict[tuple[str, Key], _Page] = OrderedDict()
        self._tables: dict[str, _Table] = {}
        self._generation = 0
        """This counter increases at the start and end of every write."""
        self._changing = 0
        self._statement_commits = Counter[TableKey | None]()

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """Return the cached row, None if the key has no row, INEXACT, or UNKNOWN on a miss."""
        name = layout.name, page_of(key)
        with self._lock:
            page = self._pages.get(name)
            if (table := self._tables.get(layout.name)) is None or table.layout is not layout:
                return UNKNOWN
            if page is None:
                return None if table.greatest is not None and key > table.greatest else UNKNOWN
            self._pages.move_to_end(name)
            row = page.rows.get(key, UNKNOWN)
            if row is UNKNOWN and page.block is not None:
                row = page.block.get(key)
            self.hits += row is not UNKNOWN
            return row

    def load(self, layout: RowLayout, key: Key, *, expects_neighbors: bool = False) -> Row | None:
        """Read a row from DuckDB by primary key, cache it, possibly with its neighbors, and return it.

        The result is None if it is absent, or INEXACT if only DuckDB has its exact values. Raises errors.Error.
        """
        name = layout.name, page_of(key)
        with self._lock:
            table = self._count_miss(layout)
            generation = self._generation
            is_whole = type(key[-1]) is int and (expects_neighbors or self._should_read_page(table, name))
            numbers = self._pages_to_read(table, name[1]) if is_whole else range(0)
        began_s = self._clock()
        if is_whole:
            blocks = self._read_pages(layout, key, numbers)
            row, table.page_bytes = blocks[name[1]].get(key), _PAGE_BYTES + blocks[name[1]].size_bytes
            if row is not None and not expects_neighbors:
                is_sparse = len(key) > 1 and len(blocks[name[1]]) <= self._sparse_rows(layout)
                table.sparse_pages = (table.sparse_pages + 1) * is_sparse
        else:
            blocks, row = {}, self._read_row(layout, key)
        table.was_free = row is None
        if len(numbers) <= 1:
            spent_s, before_s = self._clock() - began_s, table.cost_s[is_whole]
            table.cost_s[is_whole] = before_s + (spent_s - before_s) * (_SMOOTHING if before_s else 1)
        max_key = self._read_max_key(table) if row is None and table.greatest is None else None
        with self._lock:
            if generation == self._generation and not self._changing:
                table.greatest = table.greatest or max_key
                for page, block in blocks.items():
                    self._store_block((layout.name, page), block)
                if not is_whole:
                    self._store(self._page(name), key, row)
        epoch = self._key_maps.epoch
        if not is_whole and self._extents is not None and (located := self._locate(layout, key)) is not None:
            self._extents.note_query(
                located[0], located[1].rowids, _selection(layout), located[1].covered, epoch
            )
        return row

    def peek(self, layout: RowLayout, key: Key, *, expects_row: bool) -> Row | None:
        """Answer a miss from the key map and the extents: the row, None if it is absent, or else UNKNOWN.

        This never waits. If it `expects_row`, it leaves a page that is worth reading to `load`.
        """
        maps, name = self._key_maps, (layout.name, page_of(key))
        epoch, changed_at = maps.epoch, maps.changed_at
        with self._lock:
            table = self._table(layout)
            generation = self._generation
            if expects_row and type(key[-1]) is int and self._should_read_page(table, name):
                return UNKNOWN
        if self._extents is None or (located := self._locate(layout, key)) is None:
            return UNKNOWN
        if not located[1].rowids:
            return None
        found, missed = self._extents.read(located[0], located[1].rowids, _selection(layout))
        rows = [layout.from_arrow(batch.slice(at)) for batch in found for at in range(len(batch))]
        if (
            missed
            or any(row is INEXACT for row in rows)
            or not maps.changed_at == changed_at < math.inf
            or not maps.is_unchanged(epoch)
        ):
            return UNKNOWN
        row = next((row for row in rows if row[: len(key)] == key), None)
        with self._lock:
            if generation == self._generation and not self._changing:
                self._store(self._page(name), key, row)
        return row

    def _locate(self, layout: RowLayout, key: Key) -> tuple[TableMaps, Candidates] | None:
        """Return a table's maps and the rowids that may have a key, or None if that would need DuckDB."""
        maps, mapped = self._key_maps.of(layout.table), self._mapped_key(layout)
        if maps is None or mapped is None or (known := maps.if_current(mapped)) is None:
            return None
        from .duckdb_hash import hash_value, is_verified  # Imported lazily: it loads the sharding strategies.

        found = known.candidates([hash_value(mapped, key)]) if is_verified(mapped) else None
        return None if found is None else (maps, found)

    def _sparse_rows(self, layout: RowLayout) -> float:
        """Return up to how many rows a page is not worth reading. The extent cache serves a large table better."""
        maps = None if self._extents is None else self._key_maps.of(layout.table)
        return _SPARSE_ROWS if maps is not None and maps.is_large() else _CHEAP_PAGE

    def _mapped_key(self, layout: RowLayout) -> MappedKey | None:
        """Return the description of the key map for a table's primary key, or None if it can have none."""
        maps = self._key_maps.of(layout.table)
        return None if maps is None else maps.key_on([name for name, _ in layout.key])

    def _read_max_key(self, table: _Table) -> Key | None:
        """Return the greatest VARCHAR primary key of a small table, or None.

        The query runs only when the table's count of cache misses is a power of two, from `_WARMUP_MISSES` on.
        """
        (name, kind), *others = table.layout.key
        if others or kind != "VARCHAR" or table.misses < _WARMUP_MISSES or table.misses.bit_count() > 1:
            return None
        keys = (
            f"SELECT system.main.encode({name}) AS k FROM {table.layout.on(self._number)} LIMIT {_SMALL_ROWS}"
        )
        ((max_key, count),) = self._query(
            f"SELECT system.main.max(k), system.main.count(k) FROM ({keys})", None
        )
        return ((max_key or b"").decode(),) if count < _SMALL_ROWS else None

    def note_miss(self, layout: RowLayout) -> bool:
        """Return True if a table has had enough misses to be worth caching; else count one and return False."""
        with self._lock:
            table = self._table(layout)
            is_settled = table.misses >= _WARMUP_MISSES
            if not is_settled:
                self._count_miss(layout)
            return is_settled

    def _count_miss(self, layout: RowLayout) -> _Table:
        """Count a cache miss for a table and in total, and return the table's statistics."""
        table = self._table(layout)
        table.misses += 1
        self.misses += 1
        return table

    def verify(self, layout: RowLayout, key: Key) -> None:
        """Assert that the cached row for a key, if any, equals DuckDB's row. Raises errors.Error."""
        generation, cached = self._generation, self.get(layout, key)
        stored = cached if cached is UNKNOWN else self._read_row(layout, key)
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
            unknown = tables if writes is None else {key for key in writes.tables if writes.batch_of(key)}
            if writes is None:
                self._statement_commits.update([None] if tables is None else tables)
            for known in self._tables.values():
                if unknown is None or known.layout.table in unknown:
                    self._drop(known)
        try:
            yield
            with self._lock:
                for table in writes.tables.values() if writes else ():
                    if table.layout is not None:
                        self._follow(table.layout, table.rows)
        finally:
            with self._lock:
                self._generation += 1
                self._changing -= 1
                if writes is None:
                    self._statement_commits.update([None] if tables is None else tables)

    def statement_commits(self, table: TableKey) -> int:
        """Return a number that grows before and after each commit that may write a table other than by a write set."""
        return self._statement_commits[table] + self._statement_commits[None]

    def _follow(self, layout: RowLayout, rows: Mapping[Key, Row | None]) -> None:
        """Apply flushed rows to the pages that are already cached, and update the upper bound on the table's keys."""
        if (table := self._table(layout)).greatest is not None:
            table.greatest = max([table.greatest, *rows])
        for key, row in rows.items():
            if (page := self._pages.get((layout.name, page_of(key)))) is not None:
                self._store(page, key, row)

    def _table(self, layout: RowLayout) -> _Table:
        """Return a table's state. A new catalog version clears the cache, because DDL may have changed any row."""
        if layout.name in self._tables and self._tables[layout.name].layout is not layout:
            self._generation += 1
            self._pages.clear()
            self._tables.clear()
            self.size_bytes = 0
        return self._tables.get(layout.name) or self._tables.setdefault(layout.name, _Table(layout))

    def _drop(self, table: _Table) -> None:
        """Evict all pages of a table, and reset its miss count and greatest key."""
        table.misses, table.greatest = 0, None
        while table.pages:
            self.size_bytes -= self._pages.pop((table.layout.name, table.pages.pop())).size_bytes

    def _page(self, name: tuple[str, Key]) -> _Page:
        """Return the cache entry for a (table, page) pair, creating an empty one if needed."""
        self._tables[name[0]].pages.add(name[1])
        return self._pages.setdefault(name, _Page())

    def _should_read_page(self, table: _Table, name: tuple[str, Key]) -> bool:
        """Return whether to read a whole page: it is cheap and fits, or its single rows have already cost as much."""
        row_s, page_s = table.cost_s
        if table.sparse_pages >= _SPARSE_PAGES:
            return False
        if (
            table.misses > _WARMUP_MISSES
            and not table.was_free
            and 0 < row_s >= page_s / _CHEAP_PAGE
            and self.size_bytes < self.limit_bytes * 0.9
        ):
            return True
        return name in self._pages and len(self._pages[name].rows) * row_s >= page_s

    def _pages_to_read(self, table: _Table, page: Key) -> range:
        """Return the cache pages to read for a miss: its aligned group of 16 if uncached and small, or just it."""
        *prefix, number = page
        first = number >> _RUN_BITS << _RUN_BITS
        run = range(first, first + (1 << _RUN_BITS))
        fits = 0 < len(run) * table.page_bytes <= min(_RUN_BYTES, self.limit_bytes * 0.9 - self.size_bytes)
        cached = (self._pages.get((table.layout.name, (*prefix, number))) for number in run)
        return (
            run
            if fits and not any(page and page.block is not None for page in cached)
            else range(number, number + 1)
        )

    def _read_row(self, layout: RowLayout, key: Key) -> Row | None:
        """Read one row from DuckDB by primary key, without caching it. Return it, INEXACT, or None if absent."""
        rows = self._read_mapped(layout, key)
        if rows is None:
            rows = self._select(
                _row_sql(layout), layout, key, f"= {key[-1]}" if type(key[-1]) is int else None
            )
        return None if not rows else INEXACT if rows[0][-1] else rows[0][:-1]

    def _by_rowid(self, table: str, columns: str, rowid: int) -> list[Row]:
        """Return the row with a rowid if it exists, and those that other sessions are waiting for."""
        return self._shared.read(
            table, columns, (rowid,), lambda rowids: self._query(rowid_query(table, columns, rowids), None)
        )

    def _read_mapped(self, layout: RowLayout, key: Key) -> list[Row] | None:
        """Fetch a row through the primary key's hash index: [row], [] if absent, or None if a scan is needed."""
        maps = self._key_maps
        epoch, changed_at = maps.epoch, maps.changed_at
        if (found := self._candidates(layout, key)) is None:
            return None
        if self._extents is not None and len(found.rowids) <= _SINGLE_READS:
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
        rows = self._select(_row_sql(layout), layout, key, None, f"({found.query})")
        return rows if maps.is_unchanged(epoch) else None

    def _candidates(self, layout: RowLayout, key: Key) -> Candidates | None:
        """Return the rowids that may hold a primary key according to its hash index, or None to scan instead."""
        maps, mapped = self._key_maps.of(layout.table), self._mapped_key(layout)
        if maps is None or mapped is None or not (maps.is_large() or self._misses_often(layout, key)):
            return None
        # Imported lazily: it loads the sharding strategies.
        from .duckdb_hash import hash_value, is_computable

        if is_computable(mapped, self._key_maps.connect):
            hashes: Row = (hash_value(mapped, key),)
        else:
            (hashes,) = self._query(
                f"SELECT {mapped.hash_of([f'?::{kind}' for _, kind in layout.key])}", list(key)
            )
        return maps.current(mapped).candidates(hashes)

    def _misses_often(self, layout: RowLayout, key: Key) -> bool:
        """Return whether a table with a non-integer key misses the cache often enough to warrant a hash index.

        Even in a small table, the index shows without a query that a key is absent.
        """
        table = self._tables.get(layout.name)
        return type(key[-1]) is not int and table is not None and table.misses > _MAPPED_MISSES

    def _read_pages(self, layout: RowLayout, key: Key, numbers: range) -> dict[Key, _Block]:
        """Read a range of pages from DuckDB, and return their blocks by page.

        Pages with overlong values are left out, except that of `key`, which is read again alone.
        """
        last = len(key) - 1
        wanted = f"BETWEEN {numbers.start << PAGE_BITS} AND {(numbers.stop << PAGE_BITS) - 1}"
        columns = _run_sql(layout) if numbers[1:] else _row_sql(layout)
        rows = sorted(self._select(columns, layout, key, wanted))  # Only the keys get compared.
        keys = [row[last] for row in rows]
        ends = [bisect_left(keys, number << PAGE_BITS) for number in (*numbers, numbers.stop)]
        blocks = {
            (*key[:last], number): block
            for number, (start, end) in zip(numbers, pairwise(ends), strict=True)
            if (block := _Block(rows[start:end], len(key))).is_whole
        }
        own = key[-1] >> PAGE_BITS
        return (
            blocks if page_of(key) in blocks else blocks | self._read_pages(layout, key, range(own, own + 1))
        )

    def _select(
        self, columns: str, layout: RowLayout, key: Key, wanted: str | None, rows: str = ""
    ) -> list[Row]:
        """Select rows by key. `wanted` is a literal condition that replaces the last key column's parameter."""
        conditions, values = [f"{name} = ?::{kind}" for name, kind in layout.key], list(key)
        if wanted is not None:  # DuckDB binds a statement with parameters twice.
            conditions[-1] = f"{layout.key[-1][0]} {wanted}"
            values.pop()
        if self.is_checkpointing and not rows and all(fold(name) != '"rowid"' for name, _ in layout.fields):
            conditions.append("rowid >= 0")  # DuckDB uses an index only for a single condition.
        sql = f"SELECT {columns} FROM {rows or layout.on(self._number)} WHERE {' AND '.join(conditions)}"
        return self._query(sql, values or None)

    def _store(self, page: _Page, key: Key, row: Row | None) -> None:
        """Cache one row in a page, or with None its absence, evicting pages if the cache is full."""
        replaced_bytes = _size_of(key, page.rows[key]) if key in page.rows else 0
        page.rows[key] = row
        self._resize(page, (page.size_bytes or _PAGE_BYTES) + _size_of(key, row) - replaced_bytes)

    def _store_block(self, name: tuple[str, Key], block: _Block) -> None:
        """Replace a page's cached content with a whole block, evicting pages if the cache is full."""
        page = self._page(name)
        page.block, page.rows = block, {}
        self._resize(page, _PAGE_BYTES + block.size_bytes)

    def _resize(self, page: _Page, size_bytes: int) -> None:
        """Record a page's new size, and evict least recently used pages until the cache fits its limit."""
        self.size_bytes += size_bytes - page.size_bytes
        page.size_bytes = size_bytes
        while self.size_bytes > self.limit_bytes:
            (table, number), evicted = self._pages.popitem(last=False)
            self._tables[table].pages.remove(number)
            self.size_bytes -= evicted.size_bytes


def page_of(key: Key) -> Key:
    """Return the ID of a key's cache page: its range of 1,024 integers, or for other types the key itself."""
    last = key[-1]
    return (*key[:-1], last >> PAGE_BITS) if type(last) is int else key


def _selection(layout: RowLayout) -> Selection:
    """Return the columns of a cached row."""
    return Selection(tuple([name for name, _ in layout.fields]), is_plain=True)


def _row_sql(layout: RowLayout) -> str:
    """Return the select list for caching a row: its columns, and a flag that the copy would be inexact."""
    return f"{_bounded_select_list(layout, MAX_VALUE_BYTES)}, {layout.is_inexact}"


def _run_sql(layout: RowLayout) -> str:
    """Return the select list for reading many cache pages at once, which omits and flags overlong strings."""
    texts = [column for column in layout.fields[len(layout.key) :] if _length_sql(*column)]
    max_bytes = (_RUN_BYTES >> PAGE_BITS + _RUN_BITS) // max(len(texts), 1)
    is_long = " OR ".join(is_long_sql(*column, max_bytes) for column in texts) or "false"
    state = f"CASE WHEN {is_long} THEN {_TOO_LONG} WHEN {layout.is_inexact} THEN 1 END"
    return f"{_bounded_select_list(layout, max_bytes)}, {state}"


def _bounded_select_list(layout: RowLayout, max_bytes: int) -> str:
    """Return a select list that replaces long values with NULL, since a page could hold gigabytes of them."""
    return ", ".join(
        f"CASE WHEN NOT {long} THEN {name} END"
        if at >= len(layout.key) and (long := is_long_sql(name, kind, max_bytes))
        else name
        for at, (name, kind) in enumerate(layout.fields)
    )


def is_long_sql(name: str, kind: str, max_bytes: int = MAX_VALUE_BYTES) -> str:
    """Return SQL that tests whether a column exceeds `max_bytes`, or "" if its type cannot."""
    return f"{length} > {max_bytes}" if (length := _length_sql(name, kind)) else ""


def _length_sql(name: str, kind: str) -> str:
    """Return SQL for the length in bytes of a VARCHAR, JSON or BLOB column, or "" for other types."""
    function = {"VARCHAR": "strlen", "JSON": "strlen", "BLOB": "octet_length"}.get(kind)
    return f"system.main.{function}({name})" if function else ""


def _size_of(key: Key, row: Row | None) -> int:
    """Estimate the bytes of memory that a cached row, or a key without a row, takes."""
    return ENTRY_BYTES + size_of(row or key)
