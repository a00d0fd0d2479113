"""Clients of nodes that fail: sessions that connect again, and say of each statement what is known of its outcome.

They are a `Store` of `tests.isolation`, so that its workloads run on a cluster as on an embedded database.
"""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence
from contextlib import suppress

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.types import Parameters, Row
from duckraft.proxy.client import RemoteDatabase, RemoteSession, connect_remote
from tests.isolation.clients import Execute
from tests.isolation.history import Level

_PAUSE_S = 0.01
"""Between two attempts to connect."""

LOST = frozenset({"08001", "08006", "08007", "40003", "53100", "57P01", "57P03"})
"""What a client is told when nodes fail: not reached, lost, outcome unknown, disk full, shutting down, no primary."""


class Roaming:
    """A session at one of several nodes; when its connection is lost, the next one is at the next of them.

    wait_s: how long to look for a node that answers, before a TimeoutError; 0 for one attempt, and its error.
    """

    def __init__(self, urls: Sequence[str], wait_s: float) -> None:
        self._urls = itertools.cycle(urls)
        self._wait_s = wait_s
        self._database: RemoteDatabase | None = None
        self._session: RemoteSession | None = None

    def execute(self, sql: str, parameters: Parameters = None) -> list[Row]:
        """Run one statement. Raises errors.Error; a transaction whose connection is lost is over.

        `outcome_known` is right even then: what was not committed by a COMMIT that was under way, is undone.
        """
        is_rollback = sql == "ROLLBACK"
        if is_rollback and (self._session is None or not self._session.in_transaction):
            return []  # It went with its connection, or never began.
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
        """The present one; a new one if there is none. Raises OperationalError, TimeoutError."""
        return self._session or self._connect()

    def close(self) -> None:
        """Hang up. The next statement connects again."""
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
                if (
                    time.monotonic() > deadline
                ):  # No error of the database, which a workload would try again for ever.
                    raise TimeoutError(f"no node has answered for {self._wait_s:g} s") from error
            time.sleep(_PAUSE_S)


class Remote:
    """The nodes at these URLs, as a `Store`. Its sessions begin at one after the other."""

    def __init__(self, urls: Sequence[str], wait_s: float) -> None:
        self._urls = urls
        self._wait_s = wait_s
        self._sessions: list[Roaming] = []

    def connect(self) -> Execute:
        """A new session."""
        first = len(self._sessions) % len(self._urls)
        session = Roaming([*self._urls[first:], *self._urls[:first]], self._wait_s)
        self._sessions.append(session)
        return session.execute

    def begin(self, level: Level) -> str:
        """`BEGIN ISOLATION LEVEL …`."""
        return f"BEGIN ISOLATION LEVEL {level.sql}"

    def retryable(self, level: Level) -> frozenset[str]:
        """Deadlocks and serialization failures, of which one is the loss of the primary; and `LOST`."""
        return LOST | {"40001", "40P01"}

    def has_savepoints(self, level: Level) -> bool:
        """All but those on a snapshot."""
        return level is not Level.REPEATABLE_READ

    def close(self) -> None:
        """Close all sessions. No thread may use them."""
        for session in self._sessions:
            with suppress(Error):
                session.close()
