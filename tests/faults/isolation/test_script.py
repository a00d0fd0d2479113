"""Multi-session scripts run against fake sessions that only take locks."""

from __future__ import annotations

import pytest

from duckraft.engine.gateway.results.result import Result
from duckraft.engine.transactions.lock_manager import Locks
from duckraft.engine.transactions.locks import Mode

from . import script
from .history import Level
from .script import Event, Script, play, transcript


class FakeSession:
    """This session implements `LOCK name` and `UNLOCK`, and echoes other statements."""

    def __init__(self, locks: Locks, name: str) -> None:
        self.locks = locks
        self.name = name

    def execute(self, sql: str) -> Result:
        word, _, rest = sql.partition(" ")
        if word == "LOCK":
            self.locks.acquire(self.name, ("advisory", rest), Mode.EXCLUSIVE)
        elif word == "UNLOCK":
            self.locks.release_all(self.name)
        return Result((), sql)

    def cancel(self) -> None:
        self.locks.kill(self.name)

    def close(self) -> None:
        self.locks.release_all(self.name)


def run_script(text: str) -> list[Event]:
    locks = Locks()
    names = iter("abc")
    return play(
        Script.parse(text), Level.SERIALIZABLE, lambda: FakeSession(locks, next(names)), locks.snapshot
    )


def test_a_blocked_session_resumes_when_the_lock_is_released() -> None:
    events = run_script("T1: LOCK x\nT2: LOCK x\nT1: UNLOCK\nT2: UNLOCK")
    assert transcript(events).splitlines() == [
        "T1: LOCK x  -> LOCK x",
        "T2: LOCK x  -> waits",
        "T1: UNLOCK  -> UNLOCK",
        "T2: LOCK x  -> LOCK x",
        "T2: UNLOCK  -> UNLOCK",
    ]


def test_the_steps_of_a_blocked_session_are_queued() -> None:
    events = run_script("T1: LOCK x\nT2: LOCK x\nT2: UNLOCK\nT1: SELECT\nT1: UNLOCK")
    assert [(event.session, event.outcome) for event in events] == [
        ("T1", "LOCK x"),
        ("T2", "waits"),
        ("T1", "SELECT"),
        ("T1", "UNLOCK"),
        ("T2", "LOCK x"),
        ("T2", "UNLOCK"),
    ]


def test_a_deadlock_victim_gets_an_error_and_the_other_session_continues() -> None:
    events = run_script("T1: LOCK x\nT2: LOCK y\nT1: LOCK y\nT2: LOCK x\nT2: UNLOCK\nT1: SELECT\nT1: UNLOCK")
    assert [(event.session, event.outcome) for event in events] == [
        ("T1", "LOCK x"),
        ("T2", "LOCK y"),
        ("T1", "waits"),
        ("T2", "ERROR 40P01"),
        ("T2", "UNLOCK"),
        ("T1", "LOCK y"),
        ("T1", "SELECT"),
        ("T1", "UNLOCK"),
    ]


def test_sessions_unblocked_together_are_reported_in_order() -> None:
    events = run_script("T1: LOCK x\nT1: LOCK y\nT3: LOCK x\nT2: LOCK y\nT1: UNLOCK\nT2: UNLOCK\nT3: UNLOCK")
    assert [event.session for event in events] == ["T1", "T1", "T3", "T2", "T1", "T3", "T2", "T2", "T3"]


def test_the_level_is_put_into_begin() -> None:
    assert [event.outcome for event in run_script("T1: BEGIN\nT1: COMMIT")] == [
        "BEGIN ISOLATION LEVEL SERIALIZABLE",
        "COMMIT",
    ]


def test_a_session_that_waits_for_ever_is_an_error() -> None:
    with pytest.raises(TimeoutError, match="T2 wait when all is over"):
        run_script("T1: LOCK x\nT2: LOCK x")


def test_a_statement_that_neither_ends_nor_waits_for_a_lock_is_an_error(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(script, "_TIMEOUT_S", 0.01)
    locks = Locks()
    with pytest.raises(TimeoutError, match="neither done nor waiting"):
        play(
            Script.parse("T1: LOCK x\nT2: LOCK x"),
            Level.SERIALIZABLE,
            iter([FakeSession(locks, "a"), FakeSession(locks, "b")]).__next__,
            list,
        )


def test_an_anomaly_matches_only_if_its_events_are_in_order() -> None:
    anomaly = Script.parse("T1: SELECT\nanomaly: T1 (1, 12) then T2 COMMIT\nanomaly: T1 nothing")
    seen = [Event("T1", "SELECT", "(1, 12) (2, 20)"), Event("T2", "COMMIT", "COMMIT")]
    assert anomaly.happened(seen)
    assert not anomaly.happened(seen[::-1])
    assert not anomaly.happened(seen[:1])
    assert not anomaly.happened([seen[0], Event("T2", "COMMIT", "ROLLBACK")])


def test_an_invalid_script_line_is_rejected() -> None:
    with pytest.raises(ValueError, match="not a line of a script"):
        Script.parse("T1 SELECT")
