"""The whole answer of a query as a value, and how it is copied from a result while somebody reads that.

An answer is kept in the form in which it was read, since no form can be made of another without loss: as Arrow, or as
Python's values. Who gets values may still ask for Arrow or a frame. So values are kept only where that is the same as
DuckDB would have made, and these are all immutable, too.
Promises: a copy changes nothing of what the reader gets, or when; it is given up as soon as it is too large.
Leaves to others: for which queries, and how long (`cache.py`).
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from operator import itemgetter
from typing import TYPE_CHECKING

from ...lazy import dataclass
from ...storage.returning import Texts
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
"""What Python takes at most for a row, for a value in it, and for one of a DECIMAL or a UUID."""


@dataclass(frozen=True, slots=True)
class Answer:
    """All that a query gave. wished: what its reader said to these columns. arrow: a stream in the place of `rows`."""

    columns: tuple[Column, ...]
    wished: bool | tuple[str, ...]
    count: int
    size_bytes: int
    rows: Sequence[Row] = ()
    arrow: bytes | None = None

    def suits(self, wants: WantsArrow | None) -> bool:
        """Whether a reader asks for it in this form."""
        return _wished(wants, self.columns) == self.wished

    def result(self) -> Result:
        """The rows once more."""
        if self.arrow is None:
            return Result(self.columns, "SELECT", rows=self.rows, kept_rows=self.count)
        import pyarrow as pa

        from .arrow import ArrowRows

        reader = pa.ipc.open_stream(self.arrow)
        rows = ArrowRows(reader.schema, iter(reader))
        return Result(self.columns, "SELECT", arrow=rows, kept_rows=self.count)


class Copy:
    """The rows of one result, as they pass. Used by whoever reads that.

    most_bytes: what it may take. keep: gets the answer behind the last row. taken: is told if the rows leave all at
    once, as a frame or a table, which is no form to keep. answer: once there is one.
    """

    def __init__(
        self,
        result: Result,
        wants: WantsArrow | None,
        most_bytes: int,
        keep: Callable[[Answer], None],
        taken: Callable[[], None],
    ) -> None:
        self.answer: Answer | None = None
        self.taken = taken
        self._columns = self._as_read = result.columns
        self._wished = _wished(wants, result.columns)
        if isinstance(wants, Texts) and isinstance(self._wished, tuple):
            kinds = zip(result.columns, self._wished, strict=True)
            self._as_read = tuple(replace(column, type=kind or column.type) for column, kind in kinds)
        self._most_bytes = most_bytes
        self._keep = keep
        self._rows: list[Row] = []
        self._size_bytes = 0
        self.is_whole = result.comes_as_arrow or are_exact(self._as_read, [])
        """Whether it has all rows so far."""

    def add(self, rows: Sequence[Row]) -> None:
        """These values have come."""
        if not rows or not self.is_whole:
            return
        self._size_bytes += len(rows) * _ROW_BYTES
        for at, column in enumerate(self._as_read):
            if self._size_bytes <= self._most_bytes:  # Millions of rows are not looked at.
                self._size_bytes += _bytes_of(rows, at, column.type)
        self.is_whole = self._size_bytes <= self._most_bytes and are_exact(self._as_read, rows)
        if self.is_whole:
            self._rows += rows
        else:
            self._rows = []

    def end(self) -> None:
        """The last value has come."""
        if self.is_whole:
            self._made(Answer(self._columns, self._wished, len(self._rows), self._size_bytes, self._rows))

    def passing(self, schema: pa.Schema, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """The same batches. They are written out: DuckDB's buffers are larger than they say."""
        import pyarrow as pa

        sink, count = pa.BufferOutputStream(), 0
        with pa.ipc.new_stream(sink, schema) as writer:
            for batch in batches:
                if sink.tell() + batch.nbytes > self._most_bytes:
                    self.is_whole = False
                    break
                writer.write_batch(batch)
                count += batch.num_rows
                yield batch
        if self.is_whole:
            written = sink.getvalue().to_pybytes()
            self._made(Answer(self._columns, self._wished, count, len(written), arrow=written))
        else:
            del sink, writer
            yield batch
            yield from batches

    def _made(self, answer: Answer) -> None:
        self.answer = answer
        self._keep(answer)


def _bytes_of(rows: Sequence[Row], at: int, kind: str) -> int:
    """At most how many the values of a column take."""
    if kind in ("VARCHAR", "BLOB"):
        return sum(map(sys.getsizeof, map(itemgetter(at), rows))) + len(rows) * _POINTER_BYTES
    return len(rows) * (_LARGE_VALUE_BYTES if kind.startswith(("DECIMAL", "UUID")) else _VALUE_BYTES)


def _wished(wants: WantsArrow | None, columns: Sequence[Column]) -> bool | tuple[str, ...]:
    wished = False if wants is None else wants(columns)
    return wished if isinstance(wished, bool) else tuple(wished)
