"""A replication group that receives a large load runs the INSERT while rows are still arriving.

At most a few batches wait in memory, and none on disk. The statement reads all rows or fails, so it never mistakes an
aborted stream for a complete one. When `finish` or `abort` returns, the session is free again.

The sender is in `loads.py`, and the connection in `proxy/node/sessions.py`.
"""

from __future__ import annotations

import contextvars
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from typing import TYPE_CHECKING

from ....errors import QueryCanceledError
from ....executor.queries.channel import Channel
from ....threads import start_thread

if TYPE_CHECKING:
    import pyarrow as pa

    from ....executor.context import Context
    from ....gateway.results.result import Result

_QUEUED_BATCHES = 4


class LoadStream:
    """A `LoadStream` passes rows from the connection's thread to a statement that runs in a thread of its own.

    `execute` runs the statement in the session of `context`, and `first` holds the rows that have already arrived. The
    constructor waits until the statement has its locks and begins to read, or raises its errors.Error. The sender
    therefore never fills the socket during a lock wait, which would block a cancel request.
    """

    def __init__(
        self, context: Context, execute: Callable[[pa.RecordBatchReader], Result], first: pa.RecordBatchReader
    ) -> None:
        import pyarrow as pa

        self._batches: Channel[pa.RecordBatch] = Channel(_QUEUED_BATCHES, senders=1)
        self._is_aborted = False
        self._is_started = threading.Event()
        self._count: Future[int] = Future()
        rows = pa.RecordBatchReader.from_batches(first.schema, self._read(first))
        run = contextvars.copy_context().run
        self._thread = start_thread(run, self._run, context, execute, rows, name="duckraft-load")
        self._is_started.wait()
        self.check()

    def check(self) -> None:
        """Raise the statement's errors.Error if it has failed."""
        if self._count.done():
            self.finish()

    def put(self, batch: pa.RecordBatch) -> None:
        """Queue a batch, waiting while the queue is full. After a failure, batches are dropped."""
        self._batches.put(batch)

    def finish(self) -> int:
        """End the stream and return the number of rows written, or raise the statement's errors.Error."""
        self._batches.done()
        self._thread.join()
        return self._count.result()

    def abort(self) -> None:
        """Make the statement fail, and wait until it has ended."""
        self._abort_input()
        self._thread.join()

    def _abort_input(self) -> None:
        """Close the queue of batches, so that the statement fails instead of seeing a complete stream."""
        self._is_aborted = True
        self._batches.close()

    def _read(self, first: pa.RecordBatchReader) -> Iterator[pa.RecordBatch]:
        """Signal that reading has begun and yield the batches. Raises QueryCanceledError if cut off."""
        self._is_started.set()
        yield from first
        yield from self._batches
        if self._is_aborted:
            raise QueryCanceledError("canceling load: its rows stopped arriving")

    def _run(
        self, context: Context, execute: Callable[[pa.RecordBatchReader], Result], rows: pa.RecordBatchReader
    ) -> None:
        """Run the statement in the load's thread, and store its row count or error for `finish`."""
        context.connections.on_interrupt.add(self._abort_input)
        try:
            self._count.set_result(execute(rows).rowcount)
        except BaseException as error:  # Raised again by `finish`.
            self._count.set_exception(error.with_traceback(None))
        finally:
            context.connections.on_interrupt.discard(self._abort_input)
            self._abort_input()
            self._is_started.set()
