"""The rows of a result are encoded for the wire, one chunk at a time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from duckraft.engine.api import BATCH_ROWS, Result

from .values import RowEncoder

if TYPE_CHECKING:
    import pyarrow as pa

_ARROW_ROWS = 8192
"""A batch of this many rows is about 200 kB of messages, so a slow reader ties up little memory."""

_FEW_ROWS = 256
"""Up to this many rows are faster to encode one by one than as a batch."""


class RowStream:
    """A `RowStream` reads a result once, in order. It can be suspended after any row and resumed later."""

    def __init__(self, result: Result, encoder: RowEncoder) -> None:
        self._result = result
        self._encoder = encoder
        self._uses_arrow = result.comes_as_arrow or (result.again is not None and encoder.wants_arrow)
        result.arrow_types = encoder.arrow_types
        self._batches: Iterator[pa.RecordBatch] | None = None
        self._remainder: pa.RecordBatch | None = None

    def pieces(self, limit: int = 0) -> Iterator[tuple[bytes, int]]:
        """Yield encoded DataRow chunks with their row counts, up to `limit` rows (0: all). Raises errors.Error."""
        if self._uses_arrow and self._batches is None and self._result.has_few_exact_values(_FEW_ROWS):
            self._uses_arrow = False
        left = limit
        while True:
            size = min(BATCH_ROWS, left) if limit else BATCH_ROWS
            data, count = self._next_batch(left) if self._uses_arrow else self._next_rows(size)
            if not count:
                return
            yield data, count
            left -= count
            if limit and left <= 0:
                return

    def _next_rows(self, size: int) -> tuple[bytes, int]:
        """Fetch up to `size` rows as tuples, and return their messages and count, which is 0 at the end."""
        rows = self._result.fetchmany(size)
        return (self._encoder.rows(rows), len(rows)) if rows else (b"", 0)

    def _next_batch(self, limit: int) -> tuple[bytes, int]:
        """Encode the next Arrow batch, cut to `limit` rows unless that is 0. Return its messages and row count."""
        if self._batches is None:
            self._batches = self._result.batches(_ARROW_ROWS)
        batch = self._remainder if self._remainder is not None else next(self._batches, None)
        self._remainder = None
        if batch is None:
            return b"", 0
        if 0 < limit < batch.num_rows:
            self._remainder = batch.slice(limit)
            batch = batch.slice(0, limit)
        return self._encoder.batch(batch), batch.num_rows
