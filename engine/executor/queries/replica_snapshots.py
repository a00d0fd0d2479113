"""Several nodes take snapshots at the same Raft log position, so that they can share a query.

Every node applies a MARK entry (a marker) in order with the commits. The marker's request says which node is to read
which shards. Each of these nodes takes its snapshots at that point, and later runs parts of the query on them. The
coordinating node takes its own snapshots at the same point.

`reached` takes only as long as beginning a few transactions, and never raises. Snapshots that are not claimed in time
are released, and a part whose consumer is gone is stopped. The log and the transport are behind `SharedReads`
(`gateway/services/cluster.py`), and `replica_scan.py` coordinates the query.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Collection, Generator, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...adapter import duck
from ...errors import Error, OperationalError, as_error
from ...gateway.shards.names import use_shard
from ...gateway.shards.snapshot_start import start_snapshot
from ...lazy import dataclass
from ...node_requests import LastScans
from ...storage.operations import Operation, decode
from ...threads import start_thread
from .channel import Channel
from .scan_counts import last_scans_json

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.gateway import Gateway

BATCH_ROWS = 32_768
QUEUED_BATCHES = 4
KEEPALIVE_S = 0.2
"""A consumer that waits for rows gets a keepalive at this interval."""
UNCLAIMED_S = 10.0
"""Unclaimed snapshots are released after this long."""
MAX_MARKERS = 64
"""At most this many markers may have snapshots on one node."""
_STEP_S = 0.05


@dataclass(frozen=True, slots=True)
class Request:
    """A `Request` is the payload of a marker.

    `shards` maps each node number to the database shards that the node is to read. `other_shards` lists further shards
    that a part on any of these also reads.
    """

    shards: Mapping[int, Collection[int]]
    other_shards: Collection[int] = ()

    def encode(self) -> bytes:
        """Serialize the request for the Raft log."""
        shards = {str(node): sorted(numbers) for node, numbers in self.shards.items()}
        return json.dumps([shards, sorted(self.other_shards)]).encode()

    @classmethod
    def decode(cls, data: bytes) -> Request:
        """Parse a request from the JSON payload of a marker in the Raft log."""
        shards, other_shards = json.loads(data)
        return cls({int(node): numbers for node, numbers in shards.items()}, other_shards)


@dataclass(eq=False, slots=True)
class _Snapshots:
    """These are the snapshots of one marker, by shard.

    `expire` is called if they are not claimed in time. `taken` is set once they exist or `error` is known. `given_up`
    is set when they are no longer needed. `in_use` has the shards on which a part is running.
    """

    expire: Callable[[], None]
    taken: threading.Event = field(default_factory=threading.Event)
    given_up: threading.Event = field(default_factory=threading.Event)
    connections: dict[int, duck.Connection] = field(default_factory=dict)
    in_use: set[int] = field(default_factory=set)
    error: Error | None = None


class MarkedSnapshots:
    """This class manages the marker snapshots of the node with the given `number`. It is thread-safe."""

    def __init__(self, gateway: Gateway, number: int) -> None:
        self._gateway = gateway
        self._number = number
        self._callbacks: dict[str, _MarkerCallback] = {}
        self._lock = threading.Lock()
        """This lock guards the following attributes, and the connections in them."""
        self._marks: dict[str, _Snapshots] = {}
        self._is_closed = False

    @property
    def count(self) -> int:
        """Return the number of multi-node queries for which this node holds or awaits snapshots."""
        return len(self._marks)

    def close(self) -> None:
        """Release all snapshots. Call this before the database is closed."""
        with self._lock:
            self._is_closed = True
        for mark in list(self._marks):
            self._release(mark)

    # On the coordinating node

    def run_at_marker(
        self, mark: str, work: Callable[[], None], put: Callable[[], None], timeout_s: float
    ) -> None:
        """Append a marker to the Raft log with `put`, and wait until this node applies it and has run `work` there.

        Raises errors.Error. After an error, `work` is not running and will not start.
        """
        callback = self._callbacks[mark] = _MarkerCallback(work)
        try:
            put()
            callback.wait(timeout_s)
        finally:
            del self._callbacks[mark]

    # On every node, by the thread that applies the log

    def reached(self, mark: str, request: bytes) -> None:
        """Apply a snapshot marker of the Raft log: snapshot the shards that this node is to read for a query.

        On the coordinator, run its waiting callback instead. All earlier log entries have been applied on this node,
        and no later ones.
        """
        callback = self._callbacks.get(mark)
        if callback is not None:
            callback.fire()
            return
        try:
            wanted = Request.decode(request)
        except ValueError, TypeError:
            return  # Another version wrote the request. The coordinator will find no snapshots here.
        numbers = wanted.shards.get(self._number, ())
        if numbers and not self._is_closed:
            self._take_snapshots(mark, numbers, wanted.other_shards)

    def _take_snapshots(self, mark: str, numbers: Collection[int], other_shards: Collection[int]) -> None:
        """Open a snapshot connection for each of these shards, or record the error, and wake the marker's waiters."""
        found = self._snapshots(mark)
        try:
            if len(self._marks) > MAX_MARKERS:
                raise OperationalError(
                    f"this node already holds snapshots for {MAX_MARKERS} queries",
                    sqlstate="53400",
                    retryable=True,
                )
            connections = {number: self._gateway.instance.cursor() for number in numbers}
            with self._lock:
                found.connections = connections
            with self._gateway.transactions.gate.snapshot():
                for number, connection in connections.items():
                    duck.begin(connection)
                    start_snapshot(connection, {number, *other_shards})
        except Error as error:
            found.error = error
        except Exception as error:
            found.error = as_error(error)
        found.taken.set()

    # On the other participating nodes

    @contextmanager
    def held(self, mark: str, timeout_s: float) -> Iterator[threading.Event]:
        """Wait for the snapshots taken at a Raft log marker, keep them during the block, and then release them.

        The block should end once the yielded event is set, which means that the snapshots are no longer needed. Raises
        errors.Error if they are not taken in time.
        """
        found = self._snapshots(mark)
        interruption.watchdog.forget(found)
        try:
            if not found.taken.wait(timeout_s):
                raise OperationalError(
                    f"this node did not reach the requested Raft log position within {timeout_s:g} s",
                    sqlstate="57P03",
                    retryable=True,
                )
            if found.error is not None:
                raise found.error
            yield found.given_up
        finally:
            self._release(mark)

    def give_up(self, mark: str) -> None:
        """Signal that the snapshots of a marker are no longer needed. This never blocks."""
        found = self._marks.get(mark)
        if found is not None:
            found.given_up.set()

    def read(self, mark: str, number: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        """Yield the rows of a query on a shard's snapshot, and None periodically while waiting. Raises errors.Error.

        `query` encodes operations that apply settings, followed by the query itself. Closing the generator stops it.
        """
        *settings, query_operation = decode(query)
        with self._lock:
            found = self._marks.get(mark)
            if found is None or number not in found.connections or number in found.in_use:
                raise OperationalError(
                    "the snapshot does not exist on this node", sqlstate="57P03", retryable=True
                )
            found.in_use.add(number)
        part = _Part(found.connections[number], number, settings, query_operation)
        try:
            yield from part.batches()
        finally:
            part.stop()
            with self._lock:
                found.in_use.discard(number)
                if found.given_up.is_set():
                    found.connections[number].close()

    def _snapshots(self, mark: str) -> _Snapshots:
        """Return the record of a Raft log marker's snapshots. A missing one is created, and expires unless claimed."""
        with self._lock:
            found = self._marks.get(mark)
            if found is None:
                found = self._marks[mark] = _Snapshots(partial(self._release, mark))
                interruption.watchdog.watch(found, time.monotonic() + UNCLAIMED_S)
            return found

    def _release(self, mark: str) -> None:
        """Release the snapshots of a marker. Those in use are interrupted, and their reader closes them."""
        with self._lock:
            found = self._marks.pop(mark, None)
            if found is None:
                return
            interruption.watchdog.forget(found)
            found.given_up.set()
            for number, connection in found.connections.items():
                if number in found.in_use:
                    duck.interrupt(connection)
                else:
                    connection.close()


class _MarkerCallback:
    """This is a callback that runs when a marker is applied, on behalf of a waiting thread."""

    def __init__(self, work: Callable[[], None]) -> None:
        self._work = work
        self._lock = threading.Lock()
        self._done = threading.Event()
        self._is_over = False
        self._error: Exception | None = None

    def fire(self) -> None:
        """Run the callback now that its Raft log marker is applied, and wake the waiter, unless that has given up."""
        with self._lock:
            if self._is_over:
                return
            try:
                self._work()
            except Exception as error:  # The waiting thread re-raises it.
                self._error = error
        self._done.set()

    def wait(self, timeout_s: float) -> None:
        """Wait until the callback has run. Raises its exception, QueryCanceledError, or OperationalError on timeout."""
        ends_at = time.monotonic() + timeout_s
        try:
            while not self._done.wait(_STEP_S):
                interruption.check()
                if time.monotonic() > ends_at:
                    raise OperationalError(
                        f"a snapshot marker in the Raft log was not reached within {timeout_s:g} s",
                        sqlstate="57P03",
                        retryable=True,
                    )
        finally:
            with self._lock:
                self._is_over = True
        if self._error is not None:
            raise self._error


class _Part:
    """A `_Part` runs one part of another node's query in a dedicated thread."""

    def __init__(
        self, connection: duck.Connection, number: int, settings: list[Operation], query_operation: Operation
    ) -> None:
        self._connection = connection
        self._number = number
        self._settings = settings
        self._query = query_operation
        self._channel: Channel[pa.RecordBatch] = Channel(QUEUED_BATCHES, 1)
        self._error: Exception | None = None
        self._thread = start_thread(self._run, name=f"duckraft-part-{number}")

    def batches(self) -> Iterator[pa.RecordBatch | None]:
        """Yield the query's batches, and None after each interval without one. Raises the query's error."""
        while (batch := self._channel.take(KEEPALIVE_S)) is not None or not self._channel.has_ended:
            yield batch
        if self._error is not None:
            raise self._error

    def stop(self) -> None:
        """Interrupt the query, and wait for its thread to end."""
        self._channel.close()
        while self._thread.is_alive():
            duck.interrupt(self._connection)  # An interrupt has no effect between two statements.
            self._thread.join(_STEP_S)

    def _run(self) -> None:
        """Apply the settings, run the query on its shard, and queue its batches. An error is kept for `batches`."""
        try:
            query_operation = self._query
            if query_operation.sql == LastScans.sql:
                query_operation = Operation(
                    "SELECT unnest(CAST(? AS VARCHAR[]))", [last_scans_json(self._connection)]
                )
            for operation in self._settings:
                duck.execute(self._connection, operation.sql, operation.parameters)
            use_shard(self._connection, self._number)
            rows = duck.arrow_stream(
                self._connection, query_operation.sql, query_operation.parameters, BATCH_ROWS
            )
            with closing(rows):
                for batch in rows:
                    if not self._channel.put(batch):
                        return
        except Error as error:
            self._error = error
        except Exception as error:
            self._error = as_error(error)
        finally:
            self._channel.done()
