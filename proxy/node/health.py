"""A node's health is scored from its disk, memory, database and responsiveness.

A node that answers its peers but cannot run a statement is unhealthy. Each problem subtracts from a score of 100. No
caller waits for a hanging disk or database. `leadership.py` and `events.py` act on the score.
"""

from __future__ import annotations

import threading
import time

from duckraft.engine.api import Gateway
from duckraft.engine.consensus.api import Status
from duckraft.engine.data_api import duck
from duckraft.engine.errors import Error
from duckraft.engine.node_api import HealthProblem, host_health_problems
from duckraft.engine.threads import start_thread

SLOW_S = 2.0
"""If a trivial query takes this long, the database counts as unable to serve."""


class Health:
    """A `Health` probes one node in the background."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._probe_started_s: float | None = None
        """This is when the running probe started, or None if none is running."""
        self._probe_thread: threading.Thread | None = None
        self._probe_error: Error | None = None
        """This is the error of the last probe, if it failed."""
        self._host_problems: list[HealthProblem] = []

    def tick(self) -> None:
        """Start a background health check of the machine and the database, unless one is still running."""
        if self._probe_started_s is None:
            self._probe_started_s = time.monotonic()
            try:
                self._probe_thread = start_thread(self._probe, name="duckraft-health-question", daemon=True)
            except Error as error:
                self._probe_error, self._probe_started_s = error, None

    def close(self) -> None:
        """Wait a limited time for the running probe, which must not use the database after that is closed."""
        if self._probe_thread is not None:
            self._probe_thread.join(SLOW_S)

    def state(self, status: Status, *, is_full: bool, slack_s: float = 0.0) -> tuple[int, tuple[str, ...]]:
        """Return the health score, from 0 (unusable) to 100, and the descriptions of the problems.

        `is_full` means that the replica is waiting for disk space. `slack_s` comes from `FailureDetector.slack_s`.
        """
        # Read these once, since the probe may finish at any time.
        problems, started_s = list(self._host_problems), self._probe_started_s
        if started_s is not None and time.monotonic() - started_s > SLOW_S + slack_s:
            problems.append((80, "the database or its disk is not responding"))
        elif (error := self._probe_error) is not None:
            problems.append((80, f"the database returns errors: {error.message}"))
        if status.failure is not None:
            problems.append((100, f"the Raft log has stopped: {status.failure}"))
        if is_full:
            problems.append((100, "there is no room for changes"))
        problems += [
            (100, f"shard {number} cannot accept writes: {store.failure.message}")
            for number, store in list(self._gateway.transactions.stores.items())
            if store.failure is not None
        ]
        return max(0, 100 - sum(cost for cost, _ in problems)), tuple(what for _, what in problems)

    def _probe(self) -> None:
        """Check the machine and run a trivial query, and store any problems for the health score."""
        try:
            self._host_problems = host_health_problems(self._gateway)
            with self._gateway.internal_connection() as connection:
                duck.rows(connection, "SELECT 42")
            self._probe_error = None
        except Error as error:
            self._probe_error = error
        finally:
            self._probe_started_s = None
