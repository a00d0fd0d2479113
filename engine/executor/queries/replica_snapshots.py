"""Snapshots that the nodes of a cluster take at the same place of its log, so that a query can read on several of them.

A MARK in the log has its turn on every node between the commits before it and those behind it. The request that it
carries says which node is to show which shards. Each of these takes its snapshots then, and runs parts of the query on
them when it is asked to; the node that has asked takes its own in the same turn.

Promises: `reached` takes as long as beginning some transactions does, and never raises. What nobody holds in time is
given up. A part that nobody waits for any more is stopped.
Leaves to others: the log, the way between nodes (`SharedReads` in `gateway/services/cluster.py`), the query
(`replica_scan.py`).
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
from ...errors import Error, OperationalError, as_error
from ...gateway.shards.names import use_shard
from ...gateway.shards.snapshot_start import look
from ...lazy import dataclass
from ...node_requests import LastScans
from ...storage import duck
from ...storage.operations import Operation, decode
from ...threads import start_thread
from .channel import Channel
from .scan_counts import scans_answer

if TYPE_CHECKING:
    import pyarrow as pa

    from ...gateway.gateway import Gateway

BATCH_ROWS = 32_768
QUEUED_BATCHES = 4
SIGN_S = 0.2
"""How often whoever waits for rows is told that there are none yet."""
UNHELD_S = 10.0
"""For how long snapshots are kept that nobody holds."""
MOST = 64
"""How many marks may have snapshots here at a time."""
_STEP_S = 0.05


@dataclass(frozen=True, slots=True)
class Request:
    """What a mark asks of the nodes. shards: by number of a node, the shards of the database that it is to show.

    beside: other shards that parts on any of these read, too.
    """

    shards: Mapping[int, Collection[int]]
    beside: Collection[int] = ()

    def encode(self) -> bytes:
        """As bytes, for the log."""
        shards = {str(node): sorted(numbers) for node, numbers in self.shards.items()}
        return json.dumps([shards, sorted(self.beside)]).encode()

    @classmethod
    def decode(cls, data: bytes) -> Request:
        """What `encode` was called on."""
        shards, beside = json.loads(data)
        return cls({int(node): numbers for node, numbers in shards.items()}, beside)


@dataclass(eq=False, slots=True)
class _Snapshots:
    """Those of one mark, by shard. expire: called when nobody has come to hold them in time.

    taken: set when they are there, or `error` says why not. given_up: set when nobody needs them any more. in_use: the
    shards on which a part runs.
    """

    expire: Callable[[], None]
    taken: threading.Event = field(default_factory=threading.Event)
    given_up: threading.Event = field(default_factory=threading.Event)
    connections: dict[int, duck.Connection] = field(default_factory=dict)
    in_use: set[int] = field(default_factory=set)
    error: Error | None = None


class MarkedSnapshots:
    """Those of one node. number: of the node. Safe for threads."""

    def __init__(self, gateway: Gateway, number: int) -> None:
        self._gateway = gateway
        self._number = number
        self._turns: dict[str, _Turn] = {}
        self._lock = threading.Lock()
        """Guards what follows, and the connections in it."""
        self._marks: dict[str, _Snapshots] = {}
        self._is_closed = False

    @property
    def count(self) -> int:
        """How many marks have snapshots here, or will have."""
        return len(self._marks)

    def close(self) -> None:
        """Give all up. To be called before the database is closed."""
        with self._lock:
            self._is_closed = True
        for mark in list(self._marks):
            self._forget(mark)

    # On the node that asks

    def in_turn(self, mark: str, work: Callable[[], None], put: Callable[[], None], timeout_s: float) -> None:
        """Put a mark into the log, and have some work done when it has its turn here. Raises errors.Error.

        After an error the work is not being done, and will not be.
        """
        turn = self._turns[mark] = _Turn(work)
        try:
            put()
            turn.wait(timeout_s)
        finally:
            del self._turns[mark]

    # On every node, by the thread that applies the log

    def reached(self, mark: str, request: bytes) -> None:
        """A mark has its turn: everything before it is applied here, and nothing behind it."""
        turn = self._turns.get(mark)
        if turn is not None:
            turn.come()
            return
        try:
            wanted = Request.decode(request)
        except (ValueError, TypeError):
            return  # Another version has written it. Whoever asks finds no snapshots here.
        numbers = wanted.shards.get(self._number, ())
        if numbers and not self._is_closed:
            self._take(mark, numbers, wanted.beside)

    def _take(self, mark: str, numbers: Collection[int], beside: Collection[int]) -> None:
        found = self._snapshots(mark)
        try:
            if len(self._marks) > MOST:
                raise OperationalError(
                    f"this node already holds snapshots for {MOST} queries", sqlstate="53400", retryable=True
                )
            connections = {number: self._gateway.instance.cursor() for number in numbers}
            with self._lock:
                found.connections = connections
            with self._gateway.transactions.gate.snapshot():
                for number, connection in connections.items():
                    duck.begin(connection)
                    look(connection, {number, *beside})
        except Error as error:
            found.error = error
        except Exception as error:
            found.error = as_error(error)
        found.taken.set()

    # On the nodes that help

    @contextmanager
    def held(self, mark: str, timeout_s: float) -> Iterator[threading.Event]:
        """Keep the snapshots of a mark while the block runs. Raises errors.Error if they are not there in time.

        The event that it gives is set when nobody needs them any more: then the block is to end.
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
            self._forget(mark)

    def give_up(self, mark: str) -> None:
        """Nobody needs the snapshots of a mark any more. It never waits."""
        found = self._marks.get(mark)
        if found is not None:
            found.given_up.set()

    def read(self, mark: str, number: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        """The rows of a query on the snapshot of a shard, and None whenever there are none for a while.

        query: operations, of which the last one is the query, and those before it set settings. Raises errors.Error.
        Closing it stops the query.
        """
        *before, asked = decode(query)
        with self._lock:
            found = self._marks.get(mark)
            if found is None or number not in found.connections or number in found.in_use:
                raise OperationalError(
                    "the snapshot does not exist on this node", sqlstate="57P03", retryable=True
                )
            found.in_use.add(number)
        part = _Part(found.connections[number], number, before, asked)
        try:
            yield from part.batches()
        finally:
            part.stop()
            with self._lock:
                found.in_use.discard(number)
                if found.given_up.is_set():
                    found.connections[number].close()

    def _snapshots(self, mark: str) -> _Snapshots:
        """What there is of a mark, or will be."""
        with self._lock:
            found = self._marks.get(mark)
            if found is None:
                found = self._marks[mark] = _Snapshots(partial(self._forget, mark))
                interruption.watchdog.watch(found, time.monotonic() + UNHELD_S)
            return found

    def _forget(self, mark: str) -> None:
        """Let go of the snapshots of a mark. Those that are in use stop, and are closed by who uses them."""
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


class _Turn:
    """Something that is to be done when a mark has its turn, for a thread that waits."""

    def __init__(self, work: Callable[[], None]) -> None:
        self._work = work
        self._lock = threading.Lock()
        self._done = threading.Event()
        self._is_over = False
        self._error: Exception | None = None

    def come(self) -> None:
        """Do it, unless nobody waits any more."""
        with self._lock:
            if self._is_over:
                return
            try:
                self._work()
            except Exception as error:  # Raised again where it is waited for.
                self._error = error
        self._done.set()

    def wait(self, timeout_s: float) -> None:
        """Return when it is done. Raises what it has raised, QueryCanceledError, or OperationalError after the time."""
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
    """A part of another node's query, which a thread of its own runs."""

    def __init__(
        self, connection: duck.Connection, number: int, before: list[Operation], asked: Operation
    ) -> None:
        self._connection = connection
        self._number = number
        self._before = before
        self._asked = asked
        self._channel: Channel[pa.RecordBatch] = Channel(QUEUED_BATCHES, 1)
        self._error: Exception | None = None
        self._thread = start_thread(self._run, name=f"duckraft-part-{number}")

    def batches(self) -> Iterator[pa.RecordBatch | None]:
        """Those that come, and None after each while without one. Raises what the query has raised."""
        while (batch := self._channel.take(SIGN_S)) is not None or not self._channel.has_ended:
            yield batch
        if self._error is not None:
            raise self._error

    def stop(self) -> None:
        """End it, wherever it is."""
        self._channel.close()
        while self._thread.is_alive():
            duck.interrupt(self._connection)  # Between two of its statements this does nothing.
            self._thread.join(_STEP_S)

    def _run(self) -> None:
        try:
            asked = self._asked
            if asked.sql == LastScans.sql:
                asked = Operation("SELECT unnest(CAST(? AS VARCHAR[]))", [scans_answer(self._connection)])
            for operation in self._before:
                duck.execute(self._connection, operation.sql, operation.parameters)
            use_shard(self._connection, self._number)
            rows = duck.arrow_stream(self._connection, asked.sql, asked.parameters, BATCH_ROWS)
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
