"""This module scores a node's health from its disk, memory, database and responsiveness.

A node that answers its peers but cannot run a statement is unhealthy. Each problem subtracts from a score of 100. No
caller waits for a hanging disk or database. `leadership.py` and `events.py` act on the score.
"""

from __future__ import annotations

import threading
import time

from duckraft.engine.admin.measurements.machine import HealthProblem, host_health_problems
from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.errors import Error
from duckraft.engine.gateway.gateway import Gateway
from duckraft.engine.storage import duck
from duckraft.engine.threads import start_thread

SLOW_S = 2.0
"""If a trivial query takes this long, the database counts as unable to serve."""


class Health:
    """A `Health` probes one node in the background."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._asked_s: float | None = None
        """This is when the running probe started, or None if none is running."""
        self._probe_thread: threading.Thread | None = None
        self._answer: Error | None = None
        """This is the error of the last probe, if it failed."""
        self._outside: list[HealthProblem] = []

    def look(self) -> None:
        """Start a background health check of the machine and the database, unless one is still running."""
        if self._asked_s is None:
            self._asked_s = time.monotonic()
            try:
                self._probe_thread = start_thread(self._probe, name="duckraft-health-question", daemon=True)
            except Error as error:
                self._answer, self._asked_s = error, None

    def close(self) -> None:
        """Wait a limited time for the running probe, which must not use the database after that is closed."""
        if self._probe_thread is not None:
            self._probe_thread.join(SLOW_S)

    def state(self, status: Status, *, is_full: bool, slack_s: float = 0.0) -> tuple[int, tuple[str, ...]]:
        """Return the health score, from 0 (unusable) to 100, and the descriptions of the problems.

        `is_full` means that the replica is waiting for disk space. `slack_s` comes from `FailureDetector.slack_s`.
        """
        # Read these once, since the probe may finish at any time.
        ailments, asked_s = list(self._outside), self._asked_s
        if asked_s is not None and time.monotonic() - asked_s > SLOW_S + slack_s:
            ailments.append((80, "the database or its disk is not responding"))
        elif (error := self._answer) is not None:
            ailments.append((80, f"the database returns errors: {error.message}"))
        if status.failure is not None:
            ailments.append((100, f"the Raft log has stopped: {status.failure}"))
        if is_full:
            ailments.append((100, "there is no room for changes"))
        ailments += [
            (100, f"shard {number} cannot accept writes: {store.failure.message}")
            for number, store in list(self._gateway.transactions.stores.items())
            if store.failure is not None
        ]
        return max(0, 100 - sum(cost for cost, _ in ailments)), tuple(what for _, what in ailments)

    def _probe(self) -> None:
        """Check the machine and run a trivial query, and store any problems for the health score."""
        try:
            self._outside = host_health_problems(self._gateway)
            with self._gateway.internal_connection(about_rows=False) as connection:
                duck.rows(connection, "SELECT 42")
            self._answer = None
        except Error as error:
            self._answer = error
        finally:
            self._asked_s = None
