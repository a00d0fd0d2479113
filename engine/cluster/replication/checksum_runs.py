"""A node computes its checksums in runs. A Raft log entry starts a run, whose result is requested later.

`begin` takes its snapshot at once and never fails the replay. Runs execute one at a time in a worker thread. A result
may be requested before its run has begun on this node. `Cluster.checksums` writes the entry and queries the nodes.
"""

from __future__ import annotations

import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import TYPE_CHECKING

from ...adapter.checksum import Checksums
from ...admin.measurements.checksums import ChecksumSnapshot
from ...cache import BoundedCache
from ...errors import Error, OperationalError

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

RETAINED_RUNS = 8
"""This many results are retained for late requests."""


class ChecksumRuns:
    """This class manages the checksum runs of one node. It is thread-safe."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._worker = ThreadPoolExecutor(1, "duckraft-checksums")
        self._lock = threading.Lock()
        self._results: BoundedCache[str, Future[tuple[int, Checksums]]] = BoundedCache(RETAINED_RUNS)
        self._snapshots: set[ChecksumSnapshot] = set()

    def begin(self, run: str, position: int) -> None:
        """Take a snapshot of the database, and compute its checksums in the background.

        `run` is a unique name, and `position` the index up to which the Raft log is applied.
        """
        result = self._result(run)
        try:
            snapshot = ChecksumSnapshot(self._gateway)
        except Error as error:
            result.set_exception(error)
            return
        self._snapshots.add(snapshot)
        self._worker.submit(self._compute, snapshot, position, result)

    def result(self, run: str, timeout_s: float) -> tuple[int, Checksums]:
        """Wait for a run, and return the Raft log index of its snapshot and its checksums.

        Raises the run's error, or OperationalError (57P03) if it does not finish in time.
        """
        try:
            return self._result(run).result(timeout_s)
        except TimeoutError:
            raise OperationalError(
                f"checksums were not computed within {timeout_s:g} s",
                sqlstate="57P03",
                hint="The replica may be lagging (see SHOW REPLICAS), or the database may need more time.",
                retryable=True,
            ) from None

    def has_ended(self, run: str, wait_s: float) -> bool:
        """Return whether a run finishes or fails within `wait_s`."""
        return bool(wait([self._result(run)], wait_s).done)

    def close(self) -> None:
        """Cancel all runs. Call this before closing the database, once no new run can begin."""
        for snapshot in list(self._snapshots):
            snapshot.cancel()
        self._worker.shutdown()

    def _result(self, run: str) -> Future[tuple[int, Checksums]]:
        """Return the future for a run's log position and checksums, creating it if the run has not begun yet."""
        with self._lock:
            if run not in self._results:
                self._results[run] = Future()
            return self._results[run]

    def _compute(
        self, snapshot: ChecksumSnapshot, position: int, result: Future[tuple[int, Checksums]]
    ) -> None:
        """Compute a snapshot's checksums in the worker thread, store them or the error in `result`, and close it."""
        try:
            with snapshot:
                result.set_result((position, snapshot.checksums()))
        except Error as error:
            result.set_exception(error)
        finally:
            self._snapshots.discard(snapshot)
