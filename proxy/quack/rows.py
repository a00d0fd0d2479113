"""A statement's result is read as Quack chunks, in the session's worker.

Every result has at least one column, as clients require. Batches have about the same byte size whatever their rows
contain. `batches.py` schedules the batches, and `wire` encodes the chunks.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence

from duckraft.engine.api import Result
from duckraft.engine.errors import OperationalError
from duckraft.engine.types import Column

from . import wire
from .wire import Chunk, LogicalType

BATCH_BYTES = 4 << 20
"""Each batch costs a request and usually a socket. At 1 MiB, that overhead is a fifth of a scan's time."""
_MAX_RESPONSE_BYTES = 256 << 20
"""This limits a result that the client requests in a single response."""
_READ_ROWS = 16_384

COUNT = Column("Count", "BIGINT")
_SUCCESS = Column("Success", "BOOLEAN")
_COUNTING = ("INSERT", "UPDATE", "DELETE", "MERGE", "TRUNCATE", "COPY", "SELECT", "CREATE")
"""DuckDB returns a row count for statements whose tags start with these words."""


class Rows:
    """`Rows` holds a result's columns and unread rows. Methods may block, and raise errors.Error.

    `read` returns chunks of up to the given number of rows, and none at the end. `may_wait` returns whether `read`
    could block.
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
        self._buffered: deque[Chunk] = deque()
        self._has_ended = False

    @property
    def is_over(self) -> bool:
        """Return whether all rows are known to have been returned."""
        return self._has_ended and not self._buffered

    def first(self, rows: int | None) -> list[Chunk]:
        """Consume and return the result's first encoded chunks: about `rows` rows, or all if None.

        `is_over` is then exact unless `rows` is 0. Raises OperationalError (54000) if all rows exceed one response.
        """
        if rows is None:
            found = self._pop_chunks(_MAX_RESPONSE_BYTES)
            if self._has_more():
                raise OperationalError(
                    f"result exceeds the limit of {_MAX_RESPONSE_BYTES >> 20} MB for a single response",
                    sqlstate="54000",
                    hint="Set a query_uuid in the request and fetch the rows in batches.",
                )
            return found
        found = self._pop_chunks(BATCH_BYTES, rows)
        if rows:
            self._has_more()
        return found

    def batch(self) -> list[Chunk]:
        """Consume the result's next batch of about 4 MiB, and return its encoded chunks, or an empty list at the
        end."""
        found = self._pop_chunks(BATCH_BYTES)
        if not self._may_wait():
            self._has_more()
        return found

    def _pop_chunks(self, max_bytes: int, max_rows: float = float("inf")) -> list[Chunk]:
        """Consume and return chunks until they reach `max_bytes` or `max_rows`, or the result ends."""
        found: list[Chunk] = []
        size = rows = 0
        while size < max_bytes and rows < max_rows and self._has_more():
            found.append(self._buffered.popleft())
            size += len(found[-1].data)
            rows += found[-1].rows
        return found

    def _has_more(self) -> bool:
        """Return whether chunks remain, reading ahead from the result if none is buffered."""
        if not self._buffered and not self._has_ended:
            self._buffered.extend(self._read(_READ_ROWS))
            self._has_ended = not self._buffered
        return bool(self._buffered)


def rows_of(result: Result, version: int, *, is_counted: bool = False) -> Rows:
    """Wrap an engine result in a reader of Quack chunks, which takes over closing it. Raises errors.Error.

    A result without columns becomes a row count or an empty `Success` column. `is_counted` forces the row count.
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
    """Return the empty result of a statement that has no rows or count."""
    return rows_of(Result([_SUCCESS], ""), version)


def nulls(count: int) -> Rows:
    """Return `count` rows of one NULL BOOLEAN, which is how a client counts a table's rows."""
    kind = wire.logical_type("BOOLEAN")

    def read(limit: int) -> list[Chunk]:
        nonlocal count
        taken = min(count, limit)
        count -= taken
        return list(wire.null_chunks(kind, taken))

    return Rows([kind], ["CAST(NULL AS BOOLEAN)"], read)
