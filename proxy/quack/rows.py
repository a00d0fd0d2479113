"""The answer of a statement as chunks, read in the session's worker.

Promises: every answer has a column, as clients demand; a batch is about as large whatever its rows are.
Leaves to others: who asks for which batch when (`batches.py`), the bytes of chunks (`wire`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.types import Column

from . import wire
from .wire import Chunk, LogicalType

BATCH_BYTES = 4 << 20
"""Each batch is a request, and for most clients a socket: with 1 MiB these take a fifth of a scan's time."""
_MOST_BYTES_AT_ONCE = 256 << 20
"""Of an answer that the client wants whole."""
_READ_ROWS = 16_384

COUNT = Column("Count", "BIGINT")
_SUCCESS = Column("Success", "BOOLEAN")
_COUNTING = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "COPY", "SELECT", "CREATE")
"""How the tags of statements begin that DuckDB answers with a count."""


class Rows:
    """Columns, and rows that are still to be read. Methods may block, and raise errors.Error.

    read: gives chunks of up to so many more rows, and none at the end. may_wait: whether that can take time now.
    """

    def __init__(
        self,
        types: Sequence[LogicalType],
        names: Sequence[str],
        read: Callable[[int], list[Chunk]],
        close: Callable[[], None] = lambda: None,
        may_wait: Callable[[], bool] = lambda: False,
    ) -> None:
        self.types = types
        self.names = names
        self.close = close
        self._read = read
        self._may_wait = may_wait
        self._ahead: deque[Chunk] = deque()
        self._has_ended = False

    @property
    def is_over(self) -> bool:
        """Whether it is known that all rows were given out."""
        return self._has_ended and not self._ahead

    def first(self, rows: int | None) -> list[Chunk]:
        """Chunks of about so many rows; None for all. `is_over` is right behind it, unless none were wanted."""
        if rows is None:
            found = self._take(_MOST_BYTES_AT_ONCE)
            if self._has_more():
                raise OperationalError(
                    f"result exceeds the limit of {_MOST_BYTES_AT_ONCE >> 20} MB for a single response",
                    sqlstate="54000",
                    hint="Set a query_uuid in the request and fetch the rows in batches.",
                )
            return found
        found = self._take(BATCH_BYTES, rows)
        if rows:
            self._has_more()
        return found

    def batch(self) -> list[Chunk]:
        """The next chunks; none at the end."""
        found = self._take(BATCH_BYTES)
        if not self._may_wait():
            self._has_more()
        return found

    def _take(self, most_bytes: int, most_rows: float = float("inf")) -> list[Chunk]:
        found: list[Chunk] = []
        size = rows = 0
        while size < most_bytes and rows < most_rows and self._has_more():
            found.append(self._ahead.popleft())
            size += len(found[-1].data)
            rows += found[-1].rows
        return found

    def _has_more(self) -> bool:
        if not self._ahead and not self._has_ended:
            self._ahead.extend(self._read(_READ_ROWS))
            self._has_ended = not self._ahead
        return bool(self._ahead)


def rows_of(result: Result, version: int, *, is_counted: bool = False) -> Rows:
    """What a client is answered for a result, which is closed with it. Raises errors.Error.

    is_counted: whether the client was promised a count, if the result has no columns.
    """
    if not result.columns:
        result.close()
        if not is_counted and not result.tag.startswith(_COUNTING):
            return success(version)
        result = Result([COUNT], result.tag, rows=[(result.rowcount,)] if result.rowcount >= 0 else [])
    try:
        chunks = wire.ResultChunks(result, version)
    except BaseException:
        result.close()
        raise
    return Rows(chunks.types, chunks.names, chunks.read, result.close, lambda: result.streaming)


def success(version: int) -> Rows:
    """The answer of a statement that has nothing to tell."""
    return rows_of(Result([_SUCCESS], ""), version)


def nulls(count: int) -> Rows:
    """So many rows of one BOOLEAN that is NULL: how a client has the rows of a table counted."""
    kind = wire.logical_type("BOOLEAN")

    def read(most: int) -> list[Chunk]:
        nonlocal count
        taken = min(count, most)
        count -= taken
        return list(wire.null_chunks(kind, taken))

    return Rows([kind], ["CAST(NULL AS BOOLEAN)"], read)
