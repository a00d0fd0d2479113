"""Snapshots of local shards are held so that any session of their user can run one query on them repeatedly.

A snapshot is a DuckDB transaction, which connections cannot share and which an error or an interrupt ends. So each
shard has several identical ones, for concurrent readers and for retries. Regardless of later commits and DDL, every
read returns the same rows or fails.

`planner/shardwise.py` checks the query, and `snapshot_holders.py` makes the snapshots of different nodes consistent.
"""

from __future__ import annotations

import copy
import threading
import time
from collections.abc import Collection
from contextlib import ExitStack
from itertools import chain
from typing import TYPE_CHECKING

from ...adapter import duck
from ...errors import Error, OperationalError, SerializationError
from ...gateway.results.arrow import ArrowRows
from ...gateway.results.query_start import QueryStart, always
from ...gateway.results.result import Result
from ...gateway.shards.snapshot_start import start_snapshot
from ...parser.consistency import Consistency
from ...storage.row_files import spool_closed_error
from ...types import Parameters
from . import registry

if TYPE_CHECKING:
    from ...executor.context import Context

WHOLE = -2
"""This shard number stands for the whole database of a group."""
COPIES = 3
_KEEP_TIME_ZONE = "SET SESSION TimeZone = system.main.current_setting('TimeZone')"
CATCH_UP_S = 0.4
_GRACE_S = 1.0
"""A canceled reader gets this long to stop at its next batch, because interrupting it would lose the snapshot."""


class DefinitionsChangedError(SerializationError):
    """The catalog has changed since the query was divided into partitions."""

    def __init__(self) -> None:
        super().__init__(
            "the schema changed while the partitions were being created", hint="Request the partitions again."
        )


class Snapshots:
    """This thread-safe pool holds the snapshots for one query."""

    def __init__(self, sql: str, parameters: Parameters) -> None:
        self._sql = sql
        self._parameters = copy.deepcopy(parameters)  # The caller may go on changing its lists.
        self._lock = threading.RLock()  # A result that is collected as garbage gives its connection back.
        self._generation = 0
        self._free: dict[int, list[duck.Connection]] = {}
        self._in_use: dict[duck.Connection, int] = {}

    def take(self, context: Context, places: Collection[int]) -> None:
        """Take snapshots of the latest commits, with the session's settings. Raises errors.Error."""
        transactions = context.gateway.transactions
        self._generation = transactions.supervisor.generation
        for place in places:
            copies = self._free[place] = []
            copies.extend(
                context.connections.new_connection(None if place == WHOLE else place) for _ in range(COPIES)
            )
        with transactions.gate.snapshot():
            for place, copies in self._free.items():
                for connection in copies:
                    duck.begin(connection)
                    start_snapshot(connection, list(transactions.stores) if place == WHOLE else [place])
        for connection in chain.from_iterable(self._free.values()):
            # The gateway's views, macros and types have a snapshot of their own, which also begins on first access.
            duck.rows(connection, f"DESCRIBE {self._sql}", self._parameters)
            duck.execute(connection, _KEEP_TIME_ZONE)

    def read(self, context: Context, place: int) -> Result:
        """Return the query's rows on one shard, as Arrow. Raises errors.Error."""
        if context.gateway.transactions.supervisor.generation != self._generation:
            raise OperationalError(
                "the snapshot of the partition is no longer available: DuckDB was restarted",
                sqlstate="55000",
                hint="Request new partitions.",
            )
        connection = self._borrow(place)
        stop = _DelayedInterrupt(connection)
        context.connections.on_interrupt.add(stop)
        with ExitStack() as stack:
            stack.callback(self._give_back, connection)
            stack.callback(context.connections.on_interrupt.discard, stop)
            stack.callback(stop.end)
            opening = QueryStart(connection, self._sql, self._parameters, None, always)
            opening.run()
            return stream_result(opening.result(), stack)

    def close(self) -> None:
        """Close the idle snapshot connections and refuse new reads. Reads in progress may finish."""
        with self._lock:
            free, self._free = self._free, {}
        for copies in free.values():
            for connection in copies:
                connection.close()

    def _borrow(self, place: int) -> duck.Connection:
        """Take a free connection with a shard's snapshot. Raises OperationalError if none is available."""
        with self._lock:
            copies = self._free.get(place)
            if copies is None:
                raise spool_closed_error()
            if copies:
                self._in_use[connection := copies.pop()] = place
                return connection
            if place in self._in_use.values():
                raise OperationalError(
                    f"too many concurrent readers of the partition (limit {COPIES})",
                    sqlstate="55006",
                    hint="Retry when one of the readers has finished.",
                    retryable=True,
                )
        raise OperationalError(
            f"the snapshot of the partition is no longer available: {COPIES} reads failed or were canceled",
            sqlstate="55000",
            hint="Request new partitions.",
        )

    def _give_back(self, connection: duck.Connection) -> None:
        """Return a connection to the pool, or close it if its snapshot is lost or the pool is closed."""
        try:
            duck.clean_up(connection, "SELECT 1")
        except Error:
            is_usable = False
        else:
            is_usable = True
        with self._lock:
            copies = self._free.get(self._in_use.pop(connection))
            if is_usable and copies is not None:
                copies.append(connection)
                return
        connection.close()


class _DelayedInterrupt:
    """This callback is called repeatedly until a canceled statement stops, and interrupts it after a grace period."""

    def __init__(self, connection: duck.Connection) -> None:
        self._connection: duck.Connection | None = connection
        self._lock = threading.RLock()
        self._since_s: float | None = None

    def __call__(self) -> None:
        with self._lock:
            self._since_s = self._since_s or time.monotonic()
            if self._connection is not None and time.monotonic() - self._since_s > _GRACE_S:
                duck.interrupt(self._connection)

    def end(self) -> None:
        """Stop interrupting the connection, which is about to be reused."""
        with self._lock:
            self._connection = None


def publish_snapshots(
    context: Context,
    stack: ExitStack,
    name: str,
    places: Collection[int],
    query: tuple[str, Parameters],
    catalog_version: int | None,
) -> None:
    """Take up-to-date snapshots of shards for a query, and register them under `name` for parallel readers.

    A replica catches up first. `catalog_version` is the version that `places` refers to. It is None in a group, where
    the coordinator checks it. Raises errors.Error.
    """
    gateway = context.gateway
    if gateway.cluster is not None:
        gateway.cluster.wait_readable(Consistency.STRONG, CATCH_UP_S)
    catalog = gateway.catalog
    if catalog.pending is not None or catalog_version not in (None, catalog.version):
        raise DefinitionsChangedError
    snapshots = Snapshots(*query)
    stack.callback(snapshots.close)
    snapshots.take(context, places)
    if gateway.catalog is not catalog:
        raise DefinitionsChangedError
    registry.publish(context, stack, name, snapshots)


def stream_result(result: Result, stack: ExitStack) -> Result:
    """Wrap an Arrow result so that it streams in this session, and close `stack` after its last row."""
    stack.callback(result.close)
    schema = result.fetch_record_batch().schema
    # The session treats a result's connection as its own, so the shared connection is hidden from it.
    rows = ArrowRows(schema, result.batches(), stack.pop_all().close, waits=True)
    return Result(result.columns, "SELECT", arrow=rows)
