"""Rows of one shard as DuckDB has them, by primary key, and which keys have no row.

A *page* is a range of 1,024 integer keys, or one key of another type. If keys are stored in order, DuckDB reads a whole
page in the time of two rows. All its other keys are then known to be free, so inserts need no further read.
Promises: nothing is stored that was read before a change which the cache was told of. Memory is bounded, and the least
recently used page leaves first. Safe for threads; no lock is held while DuckDB runs.
"""

from __future__ import annotations

import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import field
from itertools import chain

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


@dataclass(slots=True)
class _Page:
    """is_whole: whether a key that `rows` lacks has no row."""

    rows: dict[Key, Row | None] = field(default_factory=dict)
    is_whole: bool = False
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
        name = layout.name, _page_of(key)
        with self._lock:
            page = self._pages.get(name)
            if page is None or self._tables[layout.name].layout is not layout:
                return UNKNOWN
            self._pages.move_to_end(name)
            row = page.rows.get(key, None if page.is_whole else UNKNOWN)
            self.hits += row is not UNKNOWN
            return row

    def load(self, layout: RowLayout, key: Key, *, expects_neighbors: bool = False) -> Row | None:
        """Read a row from DuckDB, and keep it. Raises errors.Error."""
        name = layout.name, _page_of(key)
        with self._lock:
            self.misses += 1
            table = self._table(layout)
            generation = self._generation
            is_whole = type(key[-1]) is int and (expects_neighbors or self._page_pays(table, name))
        began_s = self._clock()
        rows = self._read(layout, key, is_whole=is_whole)
        spent_s, before_s = self._clock() - began_s, table.cost_s[is_whole]
        table.cost_s[is_whole] = before_s + (spent_s - before_s) * (_SMOOTHING if before_s else 1)
        with self._lock:
            if generation == self._generation and not self._changing:
                page = self._pages.setdefault(name, _Page())
                page.is_whole |= is_whole
                self._store(page, rows)
        return rows[key]

    def verify(self, layout: RowLayout, key: Key) -> None:
        """Compare what is cached for a key with DuckDB's row. Raises errors.Error."""
        generation, cached = self._generation, self.get(layout, key)
        stored = cached if cached is UNKNOWN else self._read(layout, key, is_whole=False)[key]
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
            if (page := self._pages.get((layout.name, _page_of(key)))) is not None:
                self._store(page, {key: row})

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
        is_settled = self.misses - self._misses_at_clear > _SETTLED_MISSES
        if is_settled and 0 < row_s >= page_s / _CHEAP_PAGE and self.size_bytes < self.limit_bytes * 0.9:
            return True
        return name in self._pages and len(self._pages[name].rows) * row_s >= page_s

    def _read(self, layout: RowLayout, key: Key, *, is_whole: bool) -> dict[Key, Row | None]:
        """The rows of a key or of its page, with an entry for the key in any case."""
        conditions, values = [f"{name} = ?::{kind}" for name, kind in layout.key], list(key)
        if type(key[-1]) is int:  # DuckDB binds a statement with parameters twice.
            last = values.pop()
            first = last >> PAGE_BITS << PAGE_BITS
            wanted = f"BETWEEN {first} AND {first + (1 << PAGE_BITS) - 1}" if is_whole else f"= {last}"
            conditions[-1] = f"{layout.key[-1][0]} {wanted}"
        width = len(key)
        columns = [
            name if at < width else _bounded(name, kind) for at, (name, kind) in enumerate(layout.fields)
        ]
        sql = f"SELECT {', '.join(columns)}, {layout.is_inexact} FROM {layout.on(self._number)}"
        rows = self._query(f"{sql} WHERE {' AND '.join(conditions)}", values or None)
        return {key: None} | {row[:width]: INEXACT if row[-1] else row[:-1] for row in rows}

    def _store(self, page: _Page, rows: Mapping[Key, Row | None]) -> None:
        replaced = {key: page.rows[key] for key in rows if key in page.rows} if page.rows else {}
        added_bytes = _size_of(rows) - _size_of(replaced) + (0 if page.rows else _PAGE_BYTES)
        page.rows.update(rows)
        page.size_bytes += added_bytes
        self.size_bytes += added_bytes
        while self.size_bytes > self.limit_bytes:
            self.size_bytes -= self._pages.popitem(last=False)[1].size_bytes


def _page_of(key: Key) -> Key:
    last = key[-1]
    return (*key[:-1], last >> PAGE_BITS) if type(last) is int else key


def _bounded(name: str, kind: str) -> str:
    """A column without its long values, of which a page could have gigabytes."""
    return f"CASE WHEN NOT {long} THEN {name} END" if (long := is_long_sql(name, kind)) else name


def is_long_sql(name: str, kind: str) -> str:
    """SQL for whether the value of a column has more than LONGEST_BYTES; empty if none of its type can."""
    function = {"VARCHAR": "strlen", "JSON": "strlen", "BLOB": "octet_length"}.get(kind)
    return f"system.main.{function}({name}) > {LONGEST_BYTES}" if function else ""


def _size_of(rows: Mapping[Key, Row | None]) -> int:
    return ENTRY_BYTES * len(rows) + size_of(chain.from_iterable(row or key for key, row in rows.items()))
