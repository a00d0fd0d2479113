"""Rows of one shard as DuckDB has them, by primary key, and which keys have no row.

A *page* is a range of 1,024 integer keys, or one key of another type. If keys are stored in order, DuckDB reads a whole
page in the time of two rows, and 16 pages in the time of four. A whole page is held by column, which takes a fifth of
the memory. All its other keys are known to be free, so inserts need no further read.
Promises: nothing is stored that was read before a change which the cache was told of. Memory is bounded, and the least
recently used page leaves first. Safe for threads; no lock is held while DuckDB runs.
"""

from __future__ import annotations

import threading
import time
from array import array
from bisect import bisect_left
from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import field
from itertools import pairwise
from sys import getsizeof
from typing import Any

from ..errors import invariant
from ..lazy import dataclass
from ..storage.row_writes import Key
from ..types import Parameters, Row
from .write_set import ENTRY_BYTES, UNKNOWN, RowLayout, WriteSet, size_of

INEXACT: Row = ("inexact",)
"""Stands for a row that exists, and that only DuckDB can hold. Compare it by identity."""

LONGEST_BYTES = 4000
"""Of a value in a cache or write set. DuckDB's indexes take at least so many."""
PAGE_BITS = 10
_PAGE_BYTES = 500
_SETTLED_MISSES = 8
"""After so many misses with no other kind of write in between, cached rows are likely to stay valid for a while."""
_CHEAP_PAGE = 6.0
"""A page that costs no more than so many single rows is read for its first miss, as long as there is room."""
_SMOOTHING = 0.25
_RUN_BITS = 4
"""A miss reads an aligned run of 16 pages if one of them is cached already."""
_RUN_BYTES = 4 << 20
"""Unless they would take more than this, by the size of that page or by the lengths of their texts."""


class _Block:
    """All rows of a page at the time when it was read. rows: as `_row_sql` gives them, in the order of keys."""

    __slots__ = ("_columns", "_is_inexact", "_keys", "size_bytes")

    def __init__(self, rows: Sequence[Row], key_width: int) -> None:
        *columns, is_inexact = zip(*rows, strict=True) if rows else [()] * (key_width + 1)
        self._columns = [_packed(column) for column in columns]
        self._keys = self._columns[key_width - 1]
        self._is_inexact = bytes(map(bool, is_inexact))
        self.size_bytes = len(rows) + sum(
            getsizeof(column) + (0 if isinstance(column, array) else size_of(column))
            for column in self._columns
        )

    def get(self, key: Key) -> Row | None:
        at = bisect_left(self._keys, key[-1])
        if at == len(self._keys) or self._keys[at] != key[-1]:
            return None
        return INEXACT if self._is_inexact[at] else tuple([column[at] for column in self._columns])


def _packed(column: Sequence[Any]) -> Sequence[Any]:
    """Integers in 8 bytes each, unless one is NULL or larger."""
    if column and type(column[0]) is int:
        with suppress(TypeError, OverflowError):
            return array("q", column)
    return column


@dataclass(slots=True)
class _Page:
    """rows: those that were read alone, or written since `block` was read."""

    block: _Block | None = None
    rows: dict[Key, Row | None] = field(default_factory=dict)
    size_bytes: int = 0


@dataclass(slots=True)
class _Table:
    """cost_s: the CPU time of reading one row, and of reading a whole page; 0 until it was measured."""

    layout: RowLayout
    cost_s: list[float] = field(default_factory=lambda: [0.0, 0.0])


class RowCache:
    """query: runs one on the shard. clock: the CPU time of the calling thread."""

    def __init__(
        self,
        number: int,
        query: Callable[[str, Parameters], list[Row]],
        clock: Callable[[], float] = time.thread_time,
    ) -> None:
        self.limit_bytes = 1 << 20
        self.size_bytes = self.hits = self.misses = 0
        self._number = number
        self._query = query
        self._clock = clock
        self._lock = threading.Lock()
        self._pages: OrderedDict[tuple[str, Key], _Page] = OrderedDict()
        self._tables: dict[str, _Table] = {}
        self._generation = 0
        """Counts the beginnings and ends of changes."""
        self._changing = 0
        self._misses_at_clear = 0

    def get(self, layout: RowLayout, key: Key) -> Row | None:
        """The row, None, INEXACT, or UNKNOWN for a miss."""
        name = layout.name, page_of(key)
        with self._lock:
            page = self._pages.get(name)
            if page is None or self._tables[layout.name].layout is not layout:
                return UNKNOWN
            self._pages.move_to_end(name)
            row = page.rows.get(key, UNKNOWN)
            if row is UNKNOWN and page.block is not None:
                row = page.block.get(key)
            self.hits += row is not UNKNOWN
            return row

    def load(self, layout: RowLayout, key: Key, *, expects_neighbors: bool = False) -> Row | None:
        """Read a row from DuckDB, and keep it. Raises errors.Error."""
        name = layout.name, page_of(key)
        with self._lock:
            self.misses += 1
            table = self._table(layout)
            generation = self._generation
            is_whole = type(key[-1]) is int and (expects_neighbors or self._page_pays(table, name))
            numbers = self._pages_to_read(name) if is_whole else range(0)
        began_s = self._clock()
        if is_whole:
            blocks = self._read_pages(layout, key, numbers)
            row = blocks[name[1]].get(key)
        else:
            blocks, row = {}, self._read_row(layout, key)
        if len(numbers) <= 1:
            spent_s, before_s = self._clock() - began_s, table.cost_s[is_whole]
            table.cost_s[is_whole] = before_s + (spent_s - before_s) * (_SMOOTHING if before_s else 1)
        with self._lock:
            if generation == self._generation and not self._changing:
                for page, block in blocks.items():
                    self._store_block((layout.name, page), block)
                if not is_whole:
                    self._store(self._pages.setdefault(name, _Page()), key, row)
        return row

    def note_miss(self) -> bool:
        """Count a miss that may not be followed by `load`; whether cached rows are likely to stay for a while."""
        with self._lock:
            self.misses += 1
            return self._is_settled

    @property
    def _is_settled(self) -> bool:
        return self.misses - self._misses_at_clear > _SETTLED_MISSES

    def verify(self, layout: RowLayout, key: Key) -> None:
        """Compare what is cached for a key with DuckDB's row. Raises errors.Error."""
        generation, cached = self._generation, self.get(layout, key)
        stored = cached if cached is UNKNOWN else self._read_row(layout, key)
        if not self._changing and generation == self._generation:
            invariant(repr(cached) == repr(stored), f"the row cache of {layout.name} agrees with DuckDB")

    @contextmanager
    def changing(self, writes: WriteSet | None) -> Iterator[None]:
        """While DuckDB commits these writes, or for None any writes."""
        with self._lock:
            self._changing += 1
            self._generation += 1
            if writes is None:
                self._clear()
        try:
            yield
            with self._lock:
                for table in writes.tables.values() if writes else ():
                    self._follow(table.layout, table.rows)
        finally:
            with self._lock:
                self._generation += 1
                self._changing -= 1

    def _follow(self, layout: RowLayout, rows: Mapping[Key, Row | None]) -> None:
        self._table(layout)
        for key, row in rows.items():
            if (page := self._pages.get((layout.name, page_of(key)))) is not None:
                self._store(page, key, row)

    def _table(self, layout: RowLayout) -> _Table:
        """Begins anew for another version of the catalog: DDL may have changed any row."""
        if layout.name in self._tables and self._tables[layout.name].layout is not layout:
            self._clear()
            self._tables.clear()
        return self._tables.setdefault(layout.name, _Table(layout))

    def _clear(self) -> None:
        self._pages.clear()
        self._generation += 1
        self.size_bytes, self._misses_at_clear = 0, self.misses

    def _page_pays(self, table: _Table, name: tuple[str, Key]) -> bool:
        """Whether it is cheap and there is room, or its single rows have already cost as much as all of it."""
        row_s, page_s = table.cost_s
        if (
            self._is_settled
            and 0 < row_s >= page_s / _CHEAP_PAGE
            and self.size_bytes < self.limit_bytes * 0.9
        ):
            return True
        return name in self._pages and len(self._pages[name].rows) * row_s >= page_s

    def _pages_to_read(self, name: tuple[str, Key]) -> range:
        """The number of a page alone, or those of its run."""
        table, (*prefix, number) = name
        first = number >> _RUN_BITS << _RUN_BITS
        run = range(first, first + (1 << _RUN_BITS))
        pages = (self._pages.get((table, (*prefix, one))) for one in run)
        run_bytes = len(run) * max((one.size_bytes for one in pages if one and one.block), default=0)
        fits = 0 < run_bytes <= min(_RUN_BYTES, self.limit_bytes * 0.9 - self.size_bytes)
        return run if fits else range(number, number + 1)

    def _read_row(self, layout: RowLayout, key: Key) -> Row | None:
        rows = self._select(_row_sql(layout), layout, key, f"= {key[-1]}" if type(key[-1]) is int else None)
        return None if not rows else INEXACT if rows[0][-1] else rows[0][:-1]

    def _read_pages(self, layout: RowLayout, key: Key, numbers: range) -> dict[Key, _Block]:
        last = len(key) - 1
        wanted = f"BETWEEN {numbers.start << PAGE_BITS} AND {(numbers.stop << PAGE_BITS) - 1}"
        lengths = [f"coalesce({one}, 0)" for column in layout.fields if (one := _length_sql(*column))]
        if len(numbers) > 1 and lengths:
            ((text_bytes,),) = self._select(f"system.main.sum({' + '.join(lengths)})", layout, key, wanted)
            if (text_bytes or 0) > _RUN_BYTES:
                return self._read_pages(layout, key, range(number := key[-1] >> PAGE_BITS, number + 1))
        rows = sorted(self._select(_row_sql(layout), layout, key, wanted))  # Only the keys get compared.
        keys = [row[last] for row in rows]
        ends = [bisect_left(keys, number << PAGE_BITS) for number in (*numbers, numbers.stop)]
        return {
            (*key[:last], number): _Block(rows[start:end], len(key))
            for number, (start, end) in zip(numbers, pairwise(ends), strict=True)
        }

    def _select(self, columns: str, layout: RowLayout, key: Key, wanted: str | None) -> list[Row]:
        """A query by key. wanted: the condition on the key's last column, if that is not to be a parameter."""
        conditions, values = [f"{name} = ?::{kind}" for name, kind in layout.key], list(key)
        if wanted is not None:  # DuckDB binds a statement with parameters twice.
            conditions[-1] = f"{layout.key[-1][0]} {wanted}"
            values.pop()
        sql = f"SELECT {columns} FROM {layout.on(self._number)} WHERE {' AND '.join(conditions)}"
        return self._query(sql, values or None)

    def _store(self, page: _Page, key: Key, row: Row | None) -> None:
        replaced_bytes = _size_of(key, page.rows[key]) if key in page.rows else 0
        page.rows[key] = row
        self._resize(page, (page.size_bytes or _PAGE_BYTES) + _size_of(key, row) - replaced_bytes)

    def _store_block(self, name: tuple[str, Key], block: _Block) -> None:
        page = self._pages.setdefault(name, _Page())
        page.block, page.rows = block, {}
        self._resize(page, _PAGE_BYTES + block.size_bytes)

    def _resize(self, page: _Page, size_bytes: int) -> None:
        self.size_bytes += size_bytes - page.size_bytes
        page.size_bytes = size_bytes
        while self.size_bytes > self.limit_bytes:
            self.size_bytes -= self._pages.popitem(last=False)[1].size_bytes


def page_of(key: Key) -> Key:
    """The page that has a key."""
    last = key[-1]
    return (*key[:-1], last >> PAGE_BITS) if type(last) is int else key


def _row_sql(layout: RowLayout) -> str:
    """The values of a row, followed by whether it is inexact."""
    columns = (
        name if at < len(layout.key) else _bounded(name, kind)
        for at, (name, kind) in enumerate(layout.fields)
    )
    return f"{', '.join(columns)}, {layout.is_inexact}"


def _bounded(name: str, kind: str) -> str:
    """A column without its long values, of which a page could have gigabytes."""
    return f"CASE WHEN NOT {long} THEN {name} END" if (long := is_long_sql(name, kind)) else name


def is_long_sql(name: str, kind: str) -> str:
    """SQL for whether the value of a column has more than LONGEST_BYTES; empty if none of its type can."""
    return f"{length} > {LONGEST_BYTES}" if (length := _length_sql(name, kind)) else ""


def _length_sql(name: str, kind: str) -> str:
    function = {"VARCHAR": "strlen", "JSON": "strlen", "BLOB": "octet_length"}.get(kind)
    return f"system.main.{function}({name})" if function else ""


def _size_of(key: Key, row: Row | None) -> int:
    return ENTRY_BYTES + size_of(row or key)
