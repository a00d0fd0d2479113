"""Alerts are sent to a real local webhook server that accepts them, fails temporarily, or hangs."""

from __future__ import annotations

import queue
import time
from dataclasses import replace

import pytest

from duckraft.engine.catalog.alert_rules import Level
from duckraft.engine.monitoring.alerts import outbox, webhook
from duckraft.engine.monitoring.alerts.states import AlertEvent, AlertEventKind
from duckraft.engine.monitoring.alerts.webhook import Origin, Webhook, _request, payload, post
from duckraft.engine.session import Session
from tests.engine.monitoring.alerts.receiver import receiver

SOON_S = 20.0
FIRED = AlertEvent(
    1_700_000_000.5, "Lag", Level.ERROR, AlertEventKind.FIRED, "7", "behind: 7", 1_699_999_970.0
)


def test_the_payload_has_the_alertmanager_format() -> None:
    over = AlertEvent(
        1_700_000_060.0, "Lag", Level.ERROR, AlertEventKind.RESOLVED, None, "behind: 7", 1_699_999_970.0
    )
    message = payload([FIRED, over])
    assert (message["version"], message["status"]) == ("4", "firing")
    assert message["alerts"] == [
        {
            "status": "firing",
            "labels": {"alertname": "Lag", "severity": "error", "job": "duckraft"},
            "annotations": {"summary": "behind: 7", "event": "fired", "value": "7"},
            "startsAt": "2023-11-14T22:12:50Z",
            "endsAt": "0001-01-01T00:00:00Z",
            "generatorURL": "",
            "fingerprint": "lag",
        },
        {
            "status": "resolved",
            "labels": {"alertname": "Lag", "severity": "error", "job": "duckraft"},
            "annotations": {"summary": "behind: 7", "event": "resolved"},
            "startsAt": "2023-11-14T22:12:50Z",
            "endsAt": "2023-11-14T22:14:20Z",
            "generatorURL": "",
            "fingerprint": "lag",
        },
    ]
    assert payload([over])["status"] == "resolved"


def test_each_alert_is_a_group_of_its_cluster() -> None:
    message = payload([FIRED], Origin("pond", "n1"))
    assert message["groupKey"] == '{}:{alertname="Lag", cluster="pond"}'
    assert message["groupLabels"] == {"alertname": "Lag", "cluster": "pond"}
    labels = {"alertname": "Lag", "severity": "error", "job": "duckraft", "cluster": "pond"}
    assert message["commonLabels"] == message["alerts"][0]["labels"] == labels
    assert message["commonAnnotations"]["summary"] == "behind: 7"


def test_per_node_alerts_have_separate_group_keys() -> None:
    first, second = (
        payload([replace(FIRED, name="no_primary")], Origin("pond", node)) for node in ("n1", "n2")
    )
    assert first["commonLabels"]["instance"] == "n1"
    assert first["groupKey"] != second["groupKey"]


def test_a_recovered_receiver_gets_the_latest_state_of_each_alert_separately(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(outbox, "INITIAL_BACKOFF_S", 0.1)
    now = time.time()
    with receiver([500, 200]) as (url, received):
        sender = Webhook(lambda: url, lambda *_: None)
        sender.notify(replace(FIRED, at=now))
        assert received.get(timeout=SOON_S)["status"] == "firing"
        sender.notify(replace(FIRED, at=now, name="other"))
        sender.notify(replace(FIRED, at=now, event=AlertEventKind.RESOLVED))
        told = [received.get(timeout=SOON_S) for _ in range(2)]
        sender.close()
    found = {one["commonLabels"]["alertname"]: (one["status"], len(one["alerts"])) for one in told}
    assert found == {"other": ("firing", 1), "Lag": ("resolved", 1)}


def test_a_failed_delivery_is_retried_and_recorded_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(outbox, "INITIAL_BACKOFF_S", 0.01)
    noted: queue.Queue[str] = queue.Queue()
    event = AlertEvent(time.time(), "lag", Level.ERROR, AlertEventKind.FIRED, None, "behind", 0.0)
    with receiver([500, 503, 200]) as (url, received):
        sender = Webhook(lambda: url, lambda _, why: noted.put(why))
        sender.notify(event)
        for _ in range(3):
            assert received.get(timeout=SOON_S)["alerts"][0]["labels"]["alertname"] == "lag"
        sender.close()
        assert received.empty()
    why = noted.get(timeout=SOON_S)
    assert why.startswith(
        f"could not deliver to {url.removesuffix('/secret')}, will retry: server returned 500"
    )
    assert noted.empty()


def test_a_hanging_webhook_blocks_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(webhook, "_CLOSE_TIMEOUT_S", 0.0)
    with receiver([0]) as (url, _):
        sender = Webhook(lambda: url, lambda *_: None)
        began_s = time.monotonic()
        for _ in range(100):
            sender.notify(FIRED)
        sender.close()
        assert time.monotonic() - began_s < 5
        assert post(url, [FIRED], timeout_s=0.05) == "timed out"


@pytest.mark.parametrize(
    ("answers", "failure"),
    [([404], "server returned 404 Not Found"), ([302], "server returned 302 Found"), ([204], "")],
)
def test_only_a_success_response_counts_as_delivery(answers: list[int], failure: str) -> None:
    with receiver(answers) as (url, _):
        assert post(url, [FIRED]) == failure


def test_a_refused_connection_is_a_failure() -> None:
    assert post("http://127.0.0.1:1/", [FIRED]) == "Connection refused"


def test_credentials_in_the_url_are_used_to_authenticate() -> None:
    sent = _request("https://ada:s%3Acret@pond.example:8443/alerts?a=1", b"")
    assert sent.get_header("Authorization") == "Basic YWRhOnM6Y3JldA=="
    assert sent.full_url == "https://pond.example:8443/alerts?a=1"


def test_a_test_alert_reports_the_webhook_response(session: Session) -> None:
    with receiver([200, 200, 500]) as (url, received):
        session.execute(f"SET GLOBAL alert_webhook = '{url}'")
        told = [("log", "written"), ("callbacks", "0 called")]
        assert session.execute("TEST ALERT lock_wait").fetchall() == [
            *told,
            (url.removesuffix("/secret"), "taken"),
        ]
        assert [received.get(timeout=SOON_S)["status"] for _ in range(2)] == ["firing", "resolved"]
        (*_, (_, result)) = session.execute("TEST ALERT lock_wait").fetchall()
        assert result.startswith("server returned 500")
        session.execute("RESET GLOBAL alert_webhook")
        assert session.execute("TEST ALERT lock_wait").fetchall() == told
