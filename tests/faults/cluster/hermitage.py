"""The Hermitage scripts (`tests/faults/isolation/hermitage`) run repeatedly on a cluster whose nodes fail.

A client cannot tell there whether a statement waits for a lock or for a primary. Statements are therefore awaited only
up to the first that another session can block. Each later one is sent after a short timeout. If a statement was merely
slow, the sessions interleave differently than the script intends, but its anomaly is forbidden all the same.

Every script runs at every isolation level, including those that allow its anomaly. Observing the anomaly there shows
that it would be detected at the other levels too.
"""

from __future__ import annotations

import random
import threading
import time
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack
from itertools import product

from duckraft.engine.errors import Error
from tests.faults.isolation.clients import Execute, transaction
from tests.faults.isolation.history import Level
from tests.faults.isolation.script import Event, Script, Step, outcome_of, transcript
from tests.faults.isolation.test_hermitage import FILES, PREVENTED_FROM
from tests.support.golden import read_cases

from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession
from .processes import WAIT_TIMEOUT_S

TABLE = (
    "CREATE TABLE item (id INTEGER PRIMARY KEY, value INTEGER)"
    " SHARD BY RANGE (id) (VALUES LESS THAN (2), VALUES LESS THAN (4), MAXVALUE)"
)
_STEP_TIMEOUT_S = 0.5
_CONFLICTS = frozenset({"40001", "40P01"})
_SKIPPED = "not sent"


class HermitageRunner:
    """This runs the scripts on the nodes at these URLs, which must have the table. `wrong` lists the violations."""

    def __init__(self, urls: Sequence[str], seed: int) -> None:
        self._urls = urls
        self._random = random.Random(seed)
        self._scripts = {path.stem: Script.parse(read_cases(path)[0].command) for path in FILES}
        self._played: Counter[tuple[str, Level]] = Counter()
        self._allowed = self._disturbed = 0
        self.wrong: list[str] = []

    def __str__(self) -> str:
        return (
            f"{self._played.total()} plays of {len(self._played)} of the {len(self._scripts) * len(Level)} pairs of a"
            f" script and a level, {self._disturbed} lost a node or a primary, {self._allowed} showed an anomaly that"
            " their level allows"
        )

    def run_until(self, stop: threading.Event) -> None:
        """Run scripts in random order until the event is set. Raises errors.Error if no fault explains an error."""
        turns = list(product(self._scripts, Level))
        while True:
            self._random.shuffle(turns)
            for name, level in turns:
                if stop.is_set():
                    return
                self.play(name, level)

    def play(self, name: str, level: Level) -> None:
        """Run the named Hermitage script at an isolation level, and record unexpected errors and forbidden
        anomalies."""
        events = self._events(self._scripts[name], level)
        self._played[name, level] += 1
        errors = {one.outcome.removeprefix("ERROR ") for one in events if one.outcome.startswith("ERROR ")}
        self._disturbed += not errors.isdisjoint(NODE_FAILURE_SQLSTATES)
        if errors - NODE_FAILURE_SQLSTATES - _CONFLICTS:
            self.wrong.append(f"{name} at {level} has met an error:\n{transcript(events)}")
        if self._scripts[name].happened(events):
            if level >= PREVENTED_FROM[name]:
                self.wrong.append(f"{name} has happened at {level}:\n{transcript(events)}")
            else:
                self._allowed += 1

    def _events(self, script: Script, level: Level) -> list[Event]:
        events: list[Event] = []
        with ExitStack() as stack:
            names = sorted({step.session for step in script.steps})
            actors = {name: _ScriptSession(self._connect(stack), level, events) for name in names}
            threads = {name: stack.enter_context(ThreadPoolExecutor(1)) for name in names}
            _reset_rows(self._connect(stack).execute)
            sent: list[Future[None]] = []
            is_contended = False
            for count, step in enumerate(script.steps, 1):
                is_contended = is_contended or may_wait(script.steps[:count])
                sent.append(threads[step.session].submit(actors[step.session].take, step))
                wait(sent, _STEP_TIMEOUT_S if is_contended else None)
            for one in sent:
                one.result(WAIT_TIMEOUT_S)
        return events

    def _connect(self, stack: ExitStack) -> ReconnectingSession:
        session = ReconnectingSession(self._random.sample(self._urls, len(self._urls)), WAIT_TIMEOUT_S)
        stack.callback(session.close)
        return session


def may_wait(steps: Sequence[Step]) -> bool:
    """Return whether an earlier step of another session may block the last step, because one of the two writes."""
    *before, last = steps
    return _uses_rows(last) and any(
        step.session != last.session and _uses_rows(step) and (_is_write(step) or _is_write(last))
        for step in before
    )


def _is_write(step: Step) -> bool:
    return step.sql.startswith(("INSERT", "UPDATE", "DELETE"))


def _uses_rows(step: Step) -> bool:
    return _is_write(step) or step.sql.startswith("SELECT")


class _ScriptSession:
    """This is one session of a script. It appends the outcome of each statement to `events`."""

    def __init__(self, session: ReconnectingSession, level: Level, events: list[Event]) -> None:
        self._session = session
        self._level = level
        self._events = events
        self._has_failed = False

    def take(self, step: Step) -> None:
        """Run a step and record its outcome. After an error, skip it, since it might run outside the transaction."""
        sql = f"BEGIN ISOLATION LEVEL {self._level.sql}" if step.sql == "BEGIN" else step.sql
        outcome = _SKIPPED if self._has_failed else self._outcome(sql)
        self._events.append(Event(step.session, sql, outcome))

    def _outcome(self, sql: str) -> str:
        try:
            return outcome_of(self._session.session().execute(sql))
        except Error as error:
            self._has_failed = True
            self._session.close()
            return f"ERROR {error.sqlstate}"


def _reset_rows(execute: Execute) -> None:
    """Reset the table's rows, at SERIALIZABLE so that this follows any in-doubt transaction of the last script."""

    def work() -> None:
        execute("DELETE FROM item")
        execute("INSERT INTO item VALUES (1, 10), (2, 20)")

    ends_at = time.monotonic() + WAIT_TIMEOUT_S
    while (error := transaction(execute, "BEGIN ISOLATION LEVEL SERIALIZABLE", work)) is not None:
        if error.sqlstate not in NODE_FAILURE_SQLSTATES | _CONFLICTS or time.monotonic() > ends_at:
            raise error
