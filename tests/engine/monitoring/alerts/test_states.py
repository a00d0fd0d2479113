"""These tests check when an alert fires, resolves and notifies. No test uses a real clock."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from duckraft.engine.catalog.alert_rules import AlertRule, Level
from duckraft.engine.monitoring.alerts.states import (
    AlertEvent,
    AlertEventKind,
    AlertState,
    Evaluation,
    State,
    next_state,
)

RULE = AlertRule("lag", "(SELECT max(lag_s) FROM duckraft.replicas) > 5", 30_000, Level.ERROR, "behind")
TRUE, FALSE, BROKEN = Evaluation(True, "7"), Evaluation(False, "1"), Evaluation(error="no such table")


def after(
    looks: Iterable[tuple[float, Evaluation]], rule: AlertRule = RULE, silent: range = range(0)
) -> tuple[list[State], list[AlertEvent]]:
    """Return the states and notifications after evaluations at these times. `silent` is when the alert is silenced."""
    state: AlertState | None = None
    states, events = [], []
    for now, look in looks:
        state, event = next_state(rule, state, look, now, is_silenced=int(now) in silent)
        states.append(state.state)
        events += [] if event is None else [event]
    return states, events


def test_an_alert_fires_once_after_its_duration_and_resolves_once() -> None:
    looks = [(0, FALSE), (10, TRUE), (39, TRUE), (40, TRUE), (50, TRUE), (60, FALSE), (70, FALSE)]
    states, events = after(looks)
    assert states == ["ok", "pending", "pending", "firing", "firing", "ok", "ok"]
    assert events == [
        AlertEvent(40, "lag", Level.ERROR, AlertEventKind.FIRED, "7", "behind: 7", began_at=10),
        AlertEvent(60, "lag", Level.ERROR, AlertEventKind.RESOLVED, "1", "behind: 7", began_at=10),
    ]


def test_an_alert_without_a_duration_fires_immediately() -> None:
    states, events = after([(1, TRUE)], replace(RULE, for_ms=0))
    assert (states, [event.event for event in events]) == (["firing"], ["fired"])


def test_an_alert_that_clears_while_pending_is_not_reported() -> None:
    looks = [(0, TRUE), (20, FALSE), (25, TRUE), (50, TRUE), (54, FALSE)]
    assert after(looks) == (["pending", "ok", "pending", "pending", "ok"], [])


def test_an_evaluation_failure_is_reported_once() -> None:
    states, events = after([(0, BROKEN), (1, BROKEN), (2, FALSE)])
    assert states == ["failing", "failing", "ok"]
    assert [(event.event, event.message) for event in events] == [("failed", "no such table")]


def test_an_alert_does_not_fire_again_after_evaluation_failures() -> None:
    states, events = after([(0, TRUE), (30, TRUE), (40, BROKEN), (50, TRUE), (60, BROKEN), (70, FALSE)])
    assert states == ["pending", "firing", "failing", "firing", "failing", "ok"]
    told = [event.event for event in events if event.event is not AlertEventKind.FAILED]
    assert told == ["fired", "resolved"]


def test_an_evaluation_failure_restarts_the_pending_period() -> None:
    assert after([(0, TRUE), (20, BROKEN), (31, TRUE)])[0] == ["pending", "failing", "pending"]


def test_an_alert_that_fires_and_resolves_while_silenced_is_not_reported() -> None:
    states, events = after([(0, TRUE), (30, TRUE), (40, FALSE)], silent=range(100))
    assert (states, events) == (["pending", "firing", "ok"], [])


def test_an_alert_still_firing_is_reported_when_its_silence_ends() -> None:
    _, events = after([(0, TRUE), (30, TRUE), (60, TRUE), (70, FALSE)], silent=range(60))
    assert [(event.at, event.event) for event in events] == [(60, "fired"), (70, "resolved")]


def test_a_reported_alert_resolves_even_while_silenced() -> None:
    _, events = after([(0, TRUE), (30, TRUE), (40, FALSE)], silent=range(35, 100))
    assert [event.event for event in events] == ["fired", "resolved"]


def test_setting_the_clock_back_only_extends_the_wait() -> None:
    states, events = after([(1000, TRUE), (10, TRUE), (40, TRUE)])
    assert (states[-1], [event.at for event in events]) == ("firing", [40])


@pytest.mark.parametrize(
    ("rule", "look", "message"),
    [
        (RULE, Evaluation(True), "behind"),
        (replace(RULE, message="{value} s behind"), TRUE, "7 s behind"),
        (replace(RULE, message="{value} s behind"), Evaluation(True), "… s behind"),
        (replace(RULE, message=""), TRUE, f"{RULE.condition}: 7"),
        (RULE, BROKEN, "no such table"),
    ],
)
def test_the_message_says_what_is_wrong(rule: AlertRule, look: Evaluation, message: str) -> None:
    assert next_state(rule, None, look, 0)[0].message == message


@pytest.mark.slow
@given(st.lists(st.tuples(st.integers(-5, 40), st.sampled_from([TRUE, FALSE, BROKEN]), st.booleans())))
def test_fired_and_resolved_events_always_alternate(steps: list[tuple[int, Evaluation, bool]]) -> None:
    state, now, told = None, 1000, []
    for later, look, is_silenced in steps:
        now += later
        state, event = next_state(RULE, state, look, now, is_silenced=is_silenced)
        if event is not None and event.event is not AlertEventKind.FAILED:
            told.append(event.event)
    assert told == [AlertEventKind.FIRED, AlertEventKind.RESOLVED] * (len(told) // 2) + [
        AlertEventKind.FIRED
    ] * (len(told) % 2)
