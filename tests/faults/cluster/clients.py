"""These client sessions reconnect after node failures, and report whether each statement's outcome is known.

They implement the `Store` of `tests.faults.isolation`, so that its workloads run on a cluster as on an embedded
database.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence
from contextlib import suppress

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.types import Parameters, Row
from duckraft.proxy.client import RemoteDatabase, RemoteSession, connect_remote
from tests.faults.isolation.clients import Execute
from tests.faults.isolation.history import Level

_PAUSE_S = 0.01
"""This is the pause between two connection attempts."""

NODE_FAILURE_SQLSTATES = frozenset({"08001", "08006", "08007", "40003", "53100", "57P01", "57P03"})
"""Node failures cause these SQLSTATEs: unreachable, connection lost, outcome unknown, disk full, shutdown, no primary.
"""


class ReconnectingSession:
    """This session connects to one of several nodes, and to the next one after it loses its connection.

    `wait_s` limits the search for a reachable node, which then raises TimeoutError. With 0, the error of the first
    attempt is raised.
    """

    def __init__(self, urls: Sequence[str], wait_s: float) -> None:
        self._urls = itertools.cycle(urls)
        self._wait_s = wait_s
        self._database: RemoteDatabase | None = None
        self._session: RemoteSession | None = None

    def execute(self, sql: str, parameters: Parameters = None) -> list[Row]:
        """Run one statement and return its rows. Raises errors.Error.

        A lost connection ends the transaction. `outcome_known` is accurate even then: the transaction was rolled back,
        unless its COMMIT was in flight.
        """
        is_rollback = sql == "ROLLBACK"
        if is_rollback and (self._session is None or not self._session.in_transaction):
            return []  # The transaction ended with its connection, or never began.
        session = self.session()
        was_in_transaction = session.in_transaction
        try:
            result = session.execute(sql, parameters)
            return result.fetchall() if result.columns else []
        except Error as error:
            if session.closed:
                self.close()
                if is_rollback:
                    return []
                if was_in_transaction and sql != "COMMIT":
                    error.outcome_known = True
            raise

    def session(self) -> RemoteSession:
        """Return the current session, connecting if there is none. Raises OperationalError or TimeoutError."""
        return self._session or self._connect()

    def close(self) -> None:
        """Disconnect. The next statement reconnects."""
        if self._database is not None:
            self._database.close()
        self._database = self._session = None

    def _connect(self) -> RemoteSession:
        deadline = time.monotonic() + self._wait_s
        while True:
            try:
                self._database = connect_remote(next(self._urls))
                self._session = self._database.session()
                return self._session
            except OperationalError as error:
                self.close()
                if not self._wait_s:
                    raise
                if time.monotonic() > deadline:  # A workload would retry a database error forever.
                    raise TimeoutError(f"no node has answered for {self._wait_s:g} s") from error
            time.sleep(_PAUSE_S)


class RemoteStore:
    """This `Store` connects to the nodes at the given URLs, and assigns new sessions to them round robin."""

    def __init__(self, urls: Sequence[str], wait_s: float) -> None:
        self._urls = urls
        self._wait_s = wait_s
        self._sessions: list[ReconnectingSession] = []

    def connect(self) -> Execute:
        """Create a reconnecting session, and return its `execute` method."""
        first = len(self._sessions) % len(self._urls)
        session = ReconnectingSession([*self._urls[first:], *self._urls[:first]], self._wait_s)
        self._sessions.append(session)
        return session.execute

    def begin(self, level: Level) -> str:
        """Return the BEGIN statement for an isolation level."""
        return f"BEGIN ISOLATION LEVEL {level.sql}"

    def retryable(self, level: Level) -> frozenset[str]:
        """Return the SQLSTATEs to retry: node failures, deadlocks and serialization failures, as after a failover."""
        return NODE_FAILURE_SQLSTATES | {"40001", "40P01"}

    def has_savepoints(self, level: Level) -> bool:
        """Return whether workloads may use savepoints at this isolation level: at all but REPEATABLE READ."""
        return level is not Level.REPEATABLE_READ

    def close(self) -> None:
        """Close all sessions. No thread may use them."""
        for session in self._sessions:
            with suppress(Error):
                session.close()
