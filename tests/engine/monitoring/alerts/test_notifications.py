"""Alerts go to the log and to callbacks, which may fail, hang or unsubscribe."""

from __future__ import annotations

import logging
import queue
import threading

import pytest

from duckraft.engine.catalog.alert_rules import Level
from duckraft.engine.monitoring.alerts import notifications
from duckraft.engine.monitoring.alerts.notifications import Notifications
from duckraft.engine.monitoring.alerts.states import AlertEvent, AlertEventKind

SOON_S = 20.0


def notified(url: str = "") -> Notifications:
    return Notifications(lambda: url, lambda *_: None)


def event(number: int = 1, happening: AlertEventKind = AlertEventKind.FIRED) -> AlertEvent:
    return AlertEvent(number, f"a{number}", Level.ERROR, happening, None, "why", number)


def test_a_failing_callback_receives_the_next_event(caplog: pytest.LogCaptureFixture) -> None:
    told, heard = notified(), queue.Queue[AlertEvent]()

    def callback(one: AlertEvent) -> None:
        heard.put(one)
        raise ValueError("not today")

    told.on_alert(callback)
    told.notify(event(1))
    told.notify(event(2))
    told.close()
    assert [heard.get(timeout=SOON_S).name for _ in range(2)] == ["a1", "a2"]
    assert "callback for alert a1 failed" in caplog.text


def test_a_hanging_callback_blocks_nothing(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(notifications, "MAX_QUEUED", 2)
    monkeypatch.setattr(notifications, "_CLOSE_TIMEOUT_S", 0.0)
    told, heard = notified(), queue.Queue[AlertEvent]()
    is_called, hangs = threading.Event(), threading.Event()

    def hang(_: AlertEvent) -> None:
        is_called.set()
        hangs.wait()

    told.on_alert(hang)
    told.on_alert(heard.put)
    for number in range(4):
        told.notify(event(number))
        assert heard.get(timeout=SOON_S).name == f"a{number}"
        assert is_called.wait(SOON_S)
    told.close()
    hangs.set()
    assert "callback is busy and was not notified of alert a3" in caplog.text


def test_an_unsubscribed_callback_receives_nothing() -> None:
    told, heard = notified(), queue.Queue[AlertEvent]()
    leave = told.on_alert(heard.put)
    leave()
    leave()
    told.notify(event())
    told.close()
    assert heard.empty()


def test_the_log_has_the_level_of_the_alert(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "duckraft.alerts")
    told = notified()
    told.notify(event())
    told.notify(event(happening=AlertEventKind.RESOLVED))
    assert [(one.levelname, one.getMessage()) for one in caplog.records] == [
        ("ERROR", "alert a1 fired: why"),
        ("INFO", "alert a1 resolved: why"),
    ]
