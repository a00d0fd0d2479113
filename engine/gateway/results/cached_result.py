"""Copies the complete result of a query for the cache while the client reads it.

An answer is stored in the format in which it was read, as Arrow or as Python values, since neither converts to the
other without loss. A reader of values may still ask for Arrow or a DataFrame, so values are stored only if they convert
to exactly what DuckDB would have produced. Such values are also immutable.

Copying does not change what the reader gets, or when, and stops as soon as the copy is too large. `cache.py` decides
which answers are kept, and for how long.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import TYPE_CHECKING

from ...adapter.returning import Texts
from ...lazy import dataclass
from ...types import Column, Row
from .exact import are_exact
from .query_start import WantsArrow
from .result import Result

if TYPE_CHECKING:
    import pyarrow as pa

_POINTER_BYTES = 8
_ROW_BYTES = 64
_VALUE_BYTES = 56
_LARGE_VALUE_BYTES = 128
"""These are upper bounds on Python's memory for a row, an ordinary value, and a DECIMAL or UUID value."""


@dataclass(frozen=True, slots=True)
class CachedResult:
    """This is the complete result of a query, as the result cache stores it.

    `wished` is the format that its reader chose for these columns. If `arrow` is set, that IPC stream replaces `rows`.
    """

    columns: tuple[Column, ...]
    wished: bool | tuple[str, ...]
    count: int
    size_bytes: int
    rows: Sequence[Row] = ()
    arrow: bytes | None = None

    def matches_format(self, wants: WantsArrow | None) -> bool:
        """Return whether a client wants this cached result in the format that it has: Arrow or Python values."""
        return _requested_format(wants, self.columns) == self.wished

    def result(self) -> Result:
        """Return a new `Result` with the stored rows."""
        if self.arrow is None:
            return Result(self.columns, "SELECT", rows=self.rows, kept_rows=self.count)
        import pyarrow as pa

        from .arrow import ArrowRows

        reader = pa.ipc.open_stream(self.arrow)
        rows = ArrowRows(reader.schema, iter(reader))
        return Result(self.columns, "SELECT", arrow=rows, kept_rows=self.count)


class ResultCopy:
    """This class copies the rows of one result as its reader fetches them, up to `max_bytes`.

    After the last row, `answer` is set and passed to `keep`. `taken` is called instead if the rows are fetched all at
    once as a DataFrame or table, which cannot be cached.
    """

    def __init__(
        self,
        result: Result,
        wants: WantsArrow | None,
        max_bytes: int,
        keep: Callable[[CachedResult], None],
        taken: Callable[[], None],
    ) -> None:
        self.answer: CachedResult | None = None
        self.taken = taken
        self._columns = self._as_read = result.columns
        self._format = _requested_format(wants, result.columns)
        if isinstance(wants, Texts) and isinstance(self._format, tuple):
            kinds = zip(result.columns, self._format, strict=True)
            self._as_read = tuple(replace(column, type=kind or column.type) for column, kind in kinds)
        self._max_bytes = max_bytes
        self._on_complete = keep
        self._rows: list[Row] = []
        self._size_bytes = 0
        self.is_whole = result.comes_as_arrow or are_exact(self._as_read, [])
        """This is true while the copy has every row that was read."""

    def add(self, rows: Sequence[Row]) -> None:
        """Copy rows of Python values, or abandon the copy if they are too large or inexact."""
        if not rows or not self.is_whole:
            return
        self._size_bytes += len(rows) * _ROW_BYTES
        for at, column in enumerate(self._as_read):
            if self._size_bytes <= self._max_bytes:  # This avoids measuring millions of rows.
                self._size_bytes += _bytes_of(rows, at, column.type)
        self.is_whole = self._size_bytes <= self._max_bytes and are_exact(self._as_read, rows)
        if self.is_whole:
            self._rows += rows
        else:
            self._rows = []

    def end(self) -> None:
        """After the last row, store the copied rows in the result cache, unless the copy was abandoned."""
        if self.is_whole:
            self._store(
                CachedResult(self._columns, self._format, len(self._rows), self._size_bytes, self._rows)
            )

    def passing(self, schema: pa.Schema, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Pass Arrow batches on, and store a copy in the result cache at their end, unless it grows too large.

        The copy is serialized, since DuckDB's own buffers are larger than they report.
        """
        import pyarrow as pa

        sink, count = pa.BufferOutputStream(), 0
        with pa.ipc.new_stream(sink, schema) as writer:
            for batch in batches:
                if sink.tell() + batch.nbytes > self._max_bytes:
                    self.is_whole = False
                    break
                writer.write_batch(batch)
                count += batch.num_rows
                yield batch
        if self.is_whole:
            written = sink.getvalue().to_pybytes()
            self._store(CachedResult(self._columns, self._format, count, len(written), arrow=written))
        else:
            del sink, writer
            yield batch
            yield from batches

    def _store(self, answer: CachedResult) -> None:
        """Store the completed answer, and pass it to the callback that caches it."""
        self.answer = answer
        self._on_complete(answer)


def _bytes_of(rows: Sequence[Row], at: int, kind: str) -> int:
    """Return an upper bound on the bytes that the values of a column take."""
    if kind in ("VARCHAR", "BLOB"):
        return sum(map(sys.getsizeof, map(itemgetter(at), rows))) + len(rows) * _POINTER_BYTES
    return len(rows) * (_LARGE_VALUE_BYTES if kind.startswith(("DECIMAL", "UUID")) else _VALUE_BYTES)


def _requested_format(wants: WantsArrow | None, columns: Sequence[Column]) -> bool | tuple[str, ...]:
    """Return the format that a reader wants: False for Python values, True for Arrow, or a type per column."""
    requested = False if wants is None else wants(columns)
    return requested if isinstance(requested, bool) else tuple(requested)
