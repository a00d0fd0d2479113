"""Checksums that a node works out for others: begun by an entry of the replicated log, asked for afterwards.

Promises: `begin` takes its moment at once, and never fails whoever applies the log; the work is done in a thread of its
own, one run after the other. A result may be asked for before its run has begun here.
Leaves to others: writing the entry, asking the nodes (`Cluster.checksums`).
"""

from __future__ import annotations

import threading
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import TYPE_CHECKING

from ..admin.measurements.checksums import Moment
from ..cache import BoundedCache
from ..errors import Error, OperationalError
from ..storage.checksum import Checksums

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway

KEPT = 8
"""How many runs are remembered for those who ask late."""


class ChecksumRuns:
    """The runs of one node. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._worker = ThreadPoolExecutor(1, "duckraft-checksums")
        self._lock = threading.Lock()
        self._results: BoundedCache[str, Future[tuple[int, Checksums]]] = BoundedCache(KEPT)
        self._moments: set[Moment] = set()

    def begin(self, run: str, position: int) -> None:
        """Look at the database as it is now, and work its checksums out.

        run: a name that no other run has. position: up to where the log is applied.
        """
        result = self._result(run)
        try:
            moment = Moment(self._gateway)
        except Error as error:
            result.set_exception(error)
            return
        self._moments.add(moment)
        self._worker.submit(self._work, moment, position, result)

    def result(self, run: str, timeout_s: float) -> tuple[int, Checksums]:
        """The position and the checksums of a run.

        Raises what made it fail, or OperationalError (57P03) if it is not done in time.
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
        """Whether a run has its result, or has failed, within so long."""
        return bool(wait([self._result(run)], wait_s).done)

    def close(self) -> None:
        """End what runs. To be called before the database is closed, when nothing begins any more."""
        for moment in list(self._moments):
            moment.cancel()
        self._worker.shutdown()

    def _result(self, run: str) -> Future[tuple[int, Checksums]]:
        with self._lock:
            if run not in self._results:
                self._results[run] = Future()
            return self._results[run]

    def _work(self, moment: Moment, position: int, result: Future[tuple[int, Checksums]]) -> None:
        try:
            with moment:
                result.set_result((position, moment.checksums()))
        except Error as error:
            result.set_exception(error)
        finally:
            self._moments.discard(moment)
