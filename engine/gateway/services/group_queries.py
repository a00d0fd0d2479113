"""Runs one statement on several replication groups concurrently.

Calls return within `timeout_s` even if some groups do not respond, and the wait can be canceled.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from ... import interruption
from ...errors import Error, OperationalError
from ...threads import start_thread
from ...types import Row
from .sessions import Client

if TYPE_CHECKING:
    from .cluster import PrimarySession
    from .groups import Groups

TIMEOUT_S = 1.0
"""This is the timeout for status queries. System tables are unavailable during the wait."""
_POLL_S = 0.05


class _GroupQuery:
    """This queries one group in its own thread. `answer` holds the rows or the error."""

    def __init__(self, groups: Groups, group: str, sql: str, timeout_s: float) -> None:
        self.answer: Sequence[Row] | Error = OperationalError(
            f'the group "{group}" did not respond within {timeout_s:g} s',
            sqlstate="57P03",
            hint="SHOW GROUPS lists the reachable nodes.",
            retryable=True,
        )
        self._groups = groups
        self._group = group
        self._sql = sql
        self._timeout_s = timeout_s
        self._session: PrimarySession | None = None
        self._is_abandoned = False
        self._lock = threading.Lock()
        self._thread = start_thread(self._run, name=f"asking {group}", daemon=True)

    def wait(self, until_s: float) -> None:
        """Wait for the answer until the monotonic time `until_s`. Raises QueryCanceledError."""
        while self._thread.is_alive() and (left_s := until_s - time.monotonic()) > 0:
            interruption.check()
            self._thread.join(min(left_s, _POLL_S))

    def give_up(self) -> None:
        """Abandon the query and close its session."""
        with self._lock:
            self._is_abandoned = True
            session = self._session
        if self._thread.is_alive() and session is not None:
            with suppress(Error):
                session.close()  # Otherwise the thread would keep waiting for a stalled process.

    def _run(self) -> None:
        """Run the statement in a new session on the group, and store its rows or error in `answer`."""
        try:
            session = self._groups.open_session(self._group, Client(), self._timeout_s)
            try:
                with self._lock:
                    self._session = session
                    is_abandoned = self._is_abandoned
                if not is_abandoned:
                    self.answer = session.execute(self._sql).fetchall()
            finally:
                session.close()
        except Error as error:
            if not self._is_abandoned:  # A late error only says that the session was closed.
                self.answer = error


def query_groups(
    groups: Groups, names: Iterable[str], sql: str, timeout_s: float
) -> Mapping[str, Sequence[Row] | Error]:
    """Run a statement in replication groups concurrently, and map each to its rows or error.

    Raises QueryCanceledError.
    """
    until_s = time.monotonic() + timeout_s
    queries = {name: _GroupQuery(groups, name, sql, timeout_s) for name in dict.fromkeys(names)}
    try:
        for query in queries.values():
            query.wait(until_s)
    finally:
        for query in queries.values():
            query.give_up()
    return {name: query.answer for name, query in queries.items()}


def query_group(groups: Groups, name: str, sql: str, timeout_s: float) -> Sequence[Row]:
    """Run a statement in one group and return its rows. Raises errors.Error."""
    answer = query_groups(groups, [name], sql, timeout_s)[name]
    if isinstance(answer, Error):
        raise answer
    return answer


def query_available_groups(
    groups: Groups | None, names: Iterable[str], sql: str, timeout_s: float = TIMEOUT_S
) -> Mapping[str, Sequence[Row]]:
    """Return a query's rows by group name, omitting groups that fail or time out."""
    answers = {} if groups is None else query_groups(groups, names, sql, timeout_s)
    return {name: answer for name, answer in answers.items() if not isinstance(answer, Error)}
