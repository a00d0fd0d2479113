"""Holds the rows that are uploaded with a statement, which reads them once as the table `INPUT_ROWS`.

Registering them with DuckDB and removing them again is a sixth of the work for a small batch. They are therefore
registered only when the statement first asks for its connection, and not at all if a load has already taken them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING

from ... import interruption
from ...adapter import duck
from ...adapter.input_stream import registered_stream
from ...errors import Error, QueryCanceledError
from ...node_requests import Hint
from ...wal.rows import INPUT_ROWS, empty_batch

if TYPE_CHECKING:
    import pyarrow as pa


NO_BATCH = "NO BATCH"
"""A statement with optional rows returns this tag if it is no change batch. It has then had no effect."""


class UploadedRows:
    """These are the uploaded rows of one statement. `cleanup` is closed when the statement ends.

    Rows that are given as one batch are `in_memory`, so that their statement can be retried.

    `is_optional` says that only a change batch may read them, because they stand for other statements. If each row is
    one execution of those, the batch may stop before any row, and reports the count of each execution in `row_counts`.
    """

    def __init__(
        self,
        rows: pa.RecordBatchReader | pa.RecordBatch,
        cleanup: ExitStack,
        *,
        is_from_coordinator: bool,
        is_optional: bool = False,
        row_counts: list[int | None] | None = None,
    ) -> None:
        import pyarrow as pa

        self.in_memory = rows if isinstance(rows, pa.RecordBatch) else None
        self.schema = rows.schema
        self.is_from_coordinator = is_from_coordinator
        self.is_optional = is_optional
        self.row_counts = row_counts
        self.refusal: Error | None = None
        """This is the error if DuckDB could not register the rows."""
        self._rows: Iterator[pa.RecordBatch] = rows if self.in_memory is None else iter(())
        self._peeked: deque[pa.RecordBatch] = deque()
        self._registration = cleanup.enter_context(ExitStack())
        self._is_pending = True

    def peek(self, max_rows: int, max_bytes: int) -> pa.RecordBatch | None:
        """Return all rows without consuming them, or None if they exceed a limit or are invalid."""
        import pyarrow as pa

        if (rows := self.in_memory) is not None:
            return rows if len(rows) <= max_rows and rows.get_total_buffer_size() <= max_bytes else None
        count, size_bytes = sum(map(len, self._peeked)), sum(batch.nbytes for batch in self._peeked)
        while count <= max_rows and size_bytes <= max_bytes:
            interruption.check()
            if (batch := next(self._rows, None)) is None:
                try:
                    batches = list(self._peeked) or [empty_batch(self.schema)]
                    rows = pa.concat_batches(batches) if batches[1:] else batches[0]
                    rows.validate(full=True)
                except pa.ArrowException:
                    return None
                return rows
            self._peeked.append(batch)
            count, size_bytes = count + len(batch), size_bytes + batch.nbytes
        return None

    def take(self) -> Iterator[pa.RecordBatch]:
        """Return the uploaded rows, which will then not be registered as a table in DuckDB."""
        self._is_pending = False
        if (rows := self.in_memory) is not None:
            return (
                rows.slice(at, duck.DEFAULT_ROW_GROUP_ROWS)
                for at in range(0, len(rows), duck.DEFAULT_ROW_GROUP_ROWS)
            )
        return _unread(self._peeked, self._rows)

    def rewind(self) -> None:
        """Let another attempt of the statement read rows that are in memory."""
        if self.in_memory is not None:
            with suppress(Error):  # A rollback or a restart has removed the view.
                self._registration.close()
            self._is_pending = True
            if self.row_counts is not None:
                self.row_counts.clear()

    @property
    def hints(self) -> Hint:
        """Return the hints that tell another node what these rows stand for."""
        if self.row_counts is not None:
            return Hint.OPTIONAL_ROWS | Hint.EXECUTIONS
        return Hint.OPTIONAL_ROWS if self.is_optional else Hint.NONE

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Keep the rows from being registered during the block, so that it can use their name."""
        self._registration.close()
        self._is_pending = False
        try:
            yield
        finally:
            self._is_pending = True

    def register(self, connection: duck.Connection) -> None:
        """Register the rows as a table, at most once.

        A failure cancels the statement, which could otherwise read another table of that name. It is not raised here,
        because the caller may be rolling back.
        """
        if self._is_pending and not self.is_optional:
            try:
                rows, batches = self.in_memory, self.take()
                is_small = rows is not None and len(rows) <= duck.DEFAULT_ROW_GROUP_ROWS
                self._registration.enter_context(
                    registered_stream(connection, INPUT_ROWS, self.schema, rows if is_small else batches)
                )
            except Error as error:
                self.refusal = error
                if (running := interruption.current()) is not None:
                    running.stop(QueryCanceledError(error.message))


def _unread(peeked: deque[pa.RecordBatch], rest: Iterable[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
    """Yield the batches that were read ahead, and then the others."""
    while peeked:
        yield peeked.popleft()
    yield from rest
