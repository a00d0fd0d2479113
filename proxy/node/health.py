"""How well a node can serve, of several signs: its disk, its memory, its database, the pace of its threads.

A node that answers its neighbours but cannot run a statement is not well. Each ailment takes something off a hundred.

Promises: nobody waits here for a disk or a database that hangs.
Leaves to others: what follows from it (`office.py`, `events.py`).
"""

from __future__ import annotations

import threading
import time

from duckraft.engine.admin.measurements.machine import Ailment, ailments_of_machine
from duckraft.engine.consensus.raft.driver import Status
from duckraft.engine.errors import Error
from duckraft.engine.gateway.gateway import Gateway
from duckraft.engine.storage import duck
from duckraft.engine.threads import start_thread

SLOW_S = 2.0
"""A trivial question to the database that takes so long means that it cannot serve."""


class Health:
    """That of one node."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._asked_s: float | None = None
        """Since when the disk or the database owes an answer."""
        self._question: threading.Thread | None = None
        self._answer: Error | None = None
        """What the database said the last time, if that was an error."""
        self._outside: list[Ailment] = []

    def look(self) -> None:
        """Look at the machine, and ask the database something, unless that is still being done."""
        if self._asked_s is None:
            self._asked_s = time.monotonic()
            try:
                self._question = start_thread(self._ask, name="duckraft-health-question", daemon=True)
            except Error as error:
                self._answer, self._asked_s = error, None

    def close(self) -> None:
        """Wait for the answer, but not for ever: nothing may use the database when it is closed."""
        if self._question is not None:
            self._question.join(SLOW_S)

    def state(self, status: Status, *, is_full: bool, slack_s: float = 0.0) -> tuple[int, tuple[str, ...]]:
        """From 0, of no use, to 100; and what is wrong.

        is_full: whether the replica waits for room on its disk. slack_s: as `FailureDetector.slack_s`.
        """
        ailments, asked_s = list(self._outside), self._asked_s  # Once: the answer may come at any moment.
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

    def _ask(self) -> None:
        try:
            self._outside = ailments_of_machine(self._gateway)
            with self._gateway.asking(about_rows=False) as connection:
                duck.rows(connection, "SELECT 42")
            self._answer = None
        except Error as error:
            self._answer = error
        finally:
            self._asked_s = None
