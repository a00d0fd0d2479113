"""The outbox queues webhook events and schedules retries. No test uses a real clock."""

from __future__ import annotations

from dataclasses import replace

import pytest

from duckraft.engine.catalog.alert_rules import Level
from duckraft.engine.monitoring.alerts import outbox
from duckraft.engine.monitoring.alerts.outbox import Outbox
from duckraft.engine.monitoring.alerts.states import AlertEvent, AlertEventKind


def event(at: float) -> AlertEvent:
    return AlertEvent(at, f"a{at:g}", Level.ERROR, AlertEventKind.FIRED, None, "why", at)


@pytest.fixture
def waiting() -> Outbox:
    found = Outbox()
    for at in (1, 2):
        found.add(event(at))
    return found


def test_events_added_during_a_send_stay_queued(waiting: Outbox) -> None:
    sent = waiting.due(now=3)
    assert sent == (event(1), event(2))
    waiting.add(event(3))
    waiting.taken(sent)
    assert waiting.due(now=3) == (event(3),)
    waiting.taken((event(3),))
    assert (waiting.due(now=3), waiting.rest_s(now=3)) == ((), None)


def test_a_failing_receiver_is_retried_with_backoff(waiting: Outbox) -> None:
    now, rests = 10.0, []
    for attempt in range(9):
        assert waiting.refused(now) is (attempt == 0)
        assert waiting.due(now) == ()
        rest_s = waiting.rest_s(now)
        assert rest_s is not None
        rests.append(rest_s)
        now += rest_s
        assert len(waiting.due(now)) == 2
    assert rests == [1, 2, 4, 8, 16, 32, 60, 60, 60]
    waiting.taken(waiting.due(now))
    assert waiting.refused(now) is True


def test_undelivered_events_expire_after_an_hour(waiting: Outbox) -> None:
    assert waiting.give_up(now=3601) == 0
    assert waiting.give_up(now=3601.5) == 1
    assert waiting.due(now=3602) == (event(2),)


def test_only_the_latest_event_of_an_alert_is_queued(waiting: Outbox) -> None:
    sent, over = event(1), replace(event(1), at=3, event=AlertEventKind.RESOLVED)
    waiting.add(over)
    assert waiting.due(now=3) == (event(2), over)
    waiting.taken((sent,))
    assert waiting.due(now=3) == (event(2), over)


def test_memory_is_bounded(waiting: Outbox) -> None:
    for at in range(3, 2000):
        waiting.add(event(at))
    assert len(waiting.due(now=2000)) == outbox.MAX_QUEUED


def test_the_backoff_survives_any_number_of_failures(waiting: Outbox) -> None:
    for _ in range(2000):
        waiting.refused(now=3)
    assert waiting.due(now=3 + outbox.MAX_BACKOFF_S) == (event(1), event(2))
