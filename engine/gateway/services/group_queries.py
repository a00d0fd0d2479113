"""One question to several groups of nodes at the same time.

Promises: the answers are there after `timeout_s`, but for those of groups that have given none, which hold nobody up.
A statement that waits for them can be cancelled.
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
"""For what only tells of groups. System tables are not to be had meanwhile."""
_STEP_S = 0.05


class _Question:
    """One to a group, asked in a thread of its own. answer: its rows, or why there are none."""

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
        self._is_late = False
        self._lock = threading.Lock()
        self._thread = start_thread(self._run, name=f"asking {group}", daemon=True)

    def wait(self, until_s: float) -> None:
        """For the answer, until this moment of the monotonic clock. Raises QueryCanceledError."""
        while self._thread.is_alive() and (left_s := until_s - time.monotonic()) > 0:
            interruption.check()
            self._thread.join(min(left_s, _STEP_S))

    def give_up(self) -> None:
        """Nobody waits for the answer any more."""
        with self._lock:
            self._is_late = True
            session = self._session
        if self._thread.is_alive() and session is not None:
            with suppress(Error):
                session.close()  # Who waits for a process that does not run would wait on.

    def _run(self) -> None:
        try:
            session = self._groups.open_session(self._group, Client(), self._timeout_s)
            try:
                with self._lock:
                    self._session = session
                    is_late = self._is_late
                if not is_late:
                    self.answer = session.execute(self._sql).fetchall()
            finally:
                session.close()
        except Error as error:
            if not self._is_late:  # Else it tells no more than that the session was closed.
                self.answer = error


def answers_of(
    groups: Groups, names: Iterable[str], sql: str, timeout_s: float
) -> Mapping[str, Sequence[Row] | Error]:
    """The rows of a statement in each of these groups, or why there are none. Raises QueryCanceledError."""
    until_s = time.monotonic() + timeout_s
    questions = {name: _Question(groups, name, sql, timeout_s) for name in dict.fromkeys(names)}
    try:
        for question in questions.values():
            question.wait(until_s)
    finally:
        for question in questions.values():
            question.give_up()
    return {name: question.answer for name, question in questions.items()}


def answer_of(groups: Groups, name: str, sql: str, timeout_s: float) -> Sequence[Row]:
    """The rows of a statement in one group. Raises errors.Error."""
    answer = answers_of(groups, [name], sql, timeout_s)[name]
    if isinstance(answer, Error):
        raise answer
    return answer


def ask_groups(
    groups: Groups | None, names: Iterable[str], sql: str, timeout_s: float = TIMEOUT_S
) -> Mapping[str, Sequence[Row]]:
    """The rows of a query in each of these groups that answers in time, by its name."""
    answers = {} if groups is None else answers_of(groups, names, sql, timeout_s)
    return {name: answer for name, answer in answers.items() if not isinstance(answer, Error)}
