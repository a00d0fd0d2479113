"""A script interleaves several sessions, whose results, errors and lock waits are recorded.

    # Each of two transactions reads a row and then updates it.
    T1: BEGIN
    T2: BEGIN
    T1: SELECT * FROM item WHERE id = 1
    T2: SELECT * FROM item WHERE id = 1
    T1: UPDATE item SET value = 11 WHERE id = 1
    T2: UPDATE item SET value = 12 WHERE id = 1
    T1: COMMIT
    T2: COMMIT
    anomaly: T1 COMMIT then T2 COMMIT

The next line starts once every statement has finished or waits for a lock. A blocked session's lines are queued until
it gets its lock. Waits are read from the lock table, never guessed from timing. Each `anomaly` line is a forbidden
sequence of outcomes, and any one of them counts as an anomaly.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Protocol

from duckraft.engine.errors import Error
from duckraft.engine.gateway.results.result import Result
from duckraft.engine.transactions.locks import LockInfo

from .history import Level

WAITS = "waits"

_POLL_S = 0.002
_TIMEOUT_S = 60.0


@dataclass(frozen=True, slots=True)
class Step:
    """A step is one statement of one session."""

    session: str
    sql: str


@dataclass(frozen=True, slots=True)
class Event:
    """An event is a statement's outcome: its rows, its command tag, `ERROR` with an SQLSTATE, or a lock wait."""

    session: str
    sql: str
    outcome: str


EventPattern = tuple[tuple[str, str], ...]
"""This is a sequence of (session, outcome) pairs to look for among the events."""


@dataclass(frozen=True, slots=True)
class Script:
    """A script has `steps` in the order in which they are sent, and the `anomalies` that must not occur."""

    steps: tuple[Step, ...]
    anomalies: tuple[EventPattern, ...]

    @classmethod
    def parse(cls, text: str) -> Script:
        """Parse a script's text. Raises ValueError for a line that is neither a step nor an anomaly."""
        steps: list[Step] = []
        anomalies: list[EventPattern] = []
        for line in text.splitlines():
            name, colon, rest = line.partition(": ")
            if not colon:
                raise ValueError(f"not a line of a script: {line!r}")
            if name == "anomaly":
                parts = (part.partition(" ") for part in rest.split(" then "))
                anomalies.append(tuple((session, outcome) for session, _, outcome in parts))
            else:
                steps.append(Step(name, rest))
        return cls(tuple(steps), tuple(anomalies))

    def happened(self, events: Sequence[Event]) -> bool:
        """Return whether the events contain one of the script's forbidden sequences of outcomes."""
        return any(_was_seen(anomaly, events) for anomaly in self.anomalies)


def _was_seen(pattern: EventPattern, events: Sequence[Event]) -> bool:
    left = iter(events)
    return all(
        any(event.session == session and outcome in event.outcome for event in left)
        for session, outcome in pattern
    )


def transcript(events: Sequence[Event]) -> str:
    """Format the events one per line, with their outcomes aligned."""
    width = max(len(event.sql) for event in events)
    return "\n".join(f"{event.session}: {event.sql:<{width}}  -> {event.outcome}" for event in events)


class SqlSession(Protocol):
    """This protocol is the subset of a session that scripts use."""

    def execute(self, sql: str) -> Result:
        """Run one statement."""
        ...

    def cancel(self) -> None:
        """Stop the statement that is running."""
        ...

    def close(self) -> None:
        """End the session."""
        ...


def play(
    script: Script, level: Level, connect: Callable[[], SqlSession], locks: Callable[[], list[LockInfo]]
) -> list[Event]:
    """Run a script at this isolation level, and return its events.

    `connect` opens a session, and `locks` returns the locks that are currently held or awaited. Raises TimeoutError if
    a session stays blocked.
    """
    with _actors(script, connect) as actors:
        return _Scheduler(actors, locks).play(script.steps, level)


@dataclass(slots=True)
class _Actor:
    """An actor is a session with its thread, its running statement and its queued statements."""

    name: str
    session: SqlSession
    thread: ThreadPoolExecutor
    sql: str = ""
    running: Future[str] | None = None
    told_to_wait: bool = False
    held: list[str] = field(default_factory=list)

    def start(self) -> None:
        """Send the next statement."""
        self.sql = self.held.pop(0)
        self.told_to_wait = False
        self.running = self.thread.submit(_outcome, self.session, self.sql)


@contextmanager
def _actors(script: Script, connect: Callable[[], SqlSession]) -> Iterator[dict[str, _Actor]]:
    names = dict.fromkeys(step.session for step in script.steps)
    actors = {name: _Actor(name, connect(), ThreadPoolExecutor(1)) for name in names}
    try:
        yield actors
    finally:
        for actor in actors.values():
            actor.session.cancel()
        for actor in actors.values():
            actor.thread.shutdown()
            actor.session.close()


class _Scheduler:
    """This class schedules the steps of one script run, and records the events."""

    def __init__(self, actors: dict[str, _Actor], locks: Callable[[], list[LockInfo]]) -> None:
        self._actors = actors
        self._locks = locks
        self._events: list[Event] = []

    def play(self, steps: Sequence[Step], level: Level) -> list[Event]:
        """Run all steps, deferring those of blocked sessions, and return the events. Raises TimeoutError."""
        for step in steps:
            sql = f"BEGIN ISOLATION LEVEL {level.sql}" if step.sql == "BEGIN" else step.sql
            self._actors[step.session].held.append(sql)
            self._advance()
        waiting = [actor.name for actor in self._actors.values() if actor.running is not None]
        if waiting:
            raise TimeoutError(f"{', '.join(waiting)} wait when all is over:\n{transcript(self._events)}")
        return self._events

    def _advance(self) -> None:
        """Run queued statements one at a time, until every session is blocked or has none left."""
        while ready := [actor for actor in self._actors.values() if actor.running is None and actor.held]:
            ready[0].start()
            self._wait_until_quiescent()
            self._record_event(ready[0])
            for actor in self._actors.values():
                self._record_event(actor)

    def _wait_until_quiescent(self) -> None:
        """Wait until every statement has finished, or waits for a lock that only a later step can release."""
        begun = time.monotonic()
        while running := [
            actor.running
            for actor in self._actors.values()
            if actor.running is not None and not actor.running.done()
        ]:
            if len(_blocked_sessions(self._locks())) == len(running):
                return
            wait(running, _POLL_S, FIRST_COMPLETED)
            if time.monotonic() - begun > _TIMEOUT_S:
                names = ", ".join(
                    f"{actor.name}: {actor.sql}" for actor in self._actors.values() if actor.running
                )
                raise TimeoutError(
                    f"neither done nor waiting for a lock: {names}\n{transcript(self._events)}"
                )

    def _record_event(self, actor: _Actor) -> None:
        """Record an event if a session's statement has finished, or has just begun to wait for a lock."""
        if actor.running is None:
            return
        if actor.running.done():
            self._events.append(Event(actor.name, actor.sql, actor.running.result()))
            actor.running = None
        elif not actor.told_to_wait:
            self._events.append(Event(actor.name, actor.sql, WAITS))
            actor.told_to_wait = True


def outcome_of(result: Result) -> str:
    """Format a result's rows, or else its command tag, as scripts write them. Raises errors.Error."""
    if not result.columns:
        return result.tag
    return " ".join(f"({', '.join(map(str, row))})" for row in result.fetchall()) or "no rows"


def _outcome(session: SqlSession, sql: str) -> str:
    try:
        return outcome_of(session.execute(sql))
    except Error as error:
        return f"ERROR {error.sqlstate}"


def _blocked_sessions(locks: Sequence[LockInfo]) -> set[str]:
    """Return the sessions that wait for a lock, or none during a deadlock, since one is about to be aborted."""
    session_of = {line.owner: line.session for line in locks}
    waits_for: dict[str, set[str]] = {}
    for line in locks:
        if not line.granted:
            waits_for.setdefault(line.session, set()).update(session_of[owner] for owner in line.blockers)
    left = dict(waits_for)
    while ends := [session for session, others in left.items() if others.isdisjoint(left)]:
        for session in ends:
            del left[session]
    return set() if left else set(waits_for)


def read_level(text: str) -> Level | None:
    """Parse the name of an isolation level, or return None for any other text."""
    return next((level for level in Level if str(level) == text), None)
