"""Telling a web server of alerts: JSON as Prometheus' Alertmanager sends it, which many receivers take.

Each alert is a group of its own, with a message of its own.

Promises: whoever tells never waits, whatever the receiver does. What it does not take is sent again (`outbox.py`).
Leaves to others: which address it is (a setting).
"""

from __future__ import annotations

import json
import logging
import threading
import time
from base64 import b64encode
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from http.client import HTTPException
from typing import Any
from urllib.error import HTTPError, URLError
from urllib.parse import unquote_to_bytes, urlsplit
from urllib.request import HTTPRedirectHandler, Request, build_opener

from ...errors import Error
from ...threads import start_thread
from .builtin import OF_EACH_NODE
from .outbox import Outbox
from .states import AlertEvent, Happening

TIMEOUT_S, TEST_TIMEOUT_S = 10.0, 3.0
_LAST_S = 1.0
"""How long what still waits when the database closes may take."""
_NOT_YET = "0001-01-01T00:00:00Z"
"""What Alertmanager writes where an alert has not ended."""

_GROUPED_BY = ("alertname", "cluster", "instance")

log = logging.getLogger("duckraft.alerts")


@dataclass(frozen=True, slots=True)
class Origin:
    """Who tells of an alert: the node of a cluster; both are empty without one."""

    cluster: str = ""
    node: str = ""


class _StaysThere(HTTPRedirectHandler):
    """A POST that is sent elsewhere would become a GET, which tells nobody anything: it is a failure."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        return None


class Webhook:
    """Safe for threads. url: of the receiver now; empty for none. undelivered: told when it begins to take nothing."""

    def __init__(
        self,
        url: Callable[[], str],
        undelivered: Callable[[AlertEvent, str], None],
        origin: Callable[[], Origin] = Origin,
    ) -> None:
        self._url = url
        self._origin = origin
        self._undelivered = undelivered
        self._outbox = Outbox()
        self._changed = threading.Condition()
        self._closing = False
        self._thread: threading.Thread | None = None

    def tell(self, event: AlertEvent) -> None:
        """Have an event sent."""
        if not self._url():
            return
        with self._changed:
            if self._closing:
                return
            self._outbox.add(event)
            self._changed.notify()
            if self._thread is None:
                with suppress(Error):  # The next event tries again, and this one waits for it.
                    self._thread = start_thread(self._run, name="duckraft-webhook", daemon=True)

    def close(self) -> None:
        """Send what waits, if that does not take long, and nothing after it. Closing twice is fine."""
        with self._changed:
            self._closing = True
            self._changed.notify()
        if self._thread is not None:
            self._thread.join(_LAST_S)

    def _run(self) -> None:
        while (event := self._next()) is not None:
            url = self._url()
            # If there is none any more, that is all to be done.
            failure = post(url, [event], origin=self._origin()) if url else ""
            with self._changed:
                if not failure:
                    self._outbox.taken((event,))
                is_first = failure != "" and self._outbox.refused(time.time())
            if is_first:
                self._undelivered(event, f"could not deliver to {place_of(url)}, will retry: {failure}")

    def _next(self) -> AlertEvent | None:
        """Wait for something to send; None when there will be nothing any more."""
        with self._changed:
            while True:
                if given_up := self._outbox.give_up(time.time()):
                    log.error(
                        "discarded %d alert events that could not be delivered to the webhook", given_up
                    )
                events = self._outbox.due(time.time())
                if events:
                    return events[0]
                if self._closing:
                    return None
                self._changed.wait(self._outbox.rest_s(time.time()))


def post(
    url: str, events: Sequence[AlertEvent], timeout_s: float = TIMEOUT_S, origin: Origin = Origin()
) -> str:
    """Send events to a receiver, as one message. Returns why that has failed; empty if it has not."""
    body = json.dumps(payload(events, origin)).encode()
    try:
        request = _request(url, body)
        with build_opener(_StaysThere).open(request, timeout=timeout_s):
            return ""
    except HTTPError as error:
        with error:
            return f"server returned {error.code} {error.reason}"
    except URLError as error:
        return (error.reason.strerror if isinstance(error.reason, OSError) else None) or str(error.reason)
    except (OSError, HTTPException, ValueError) as error:
        return str(error) or type(error).__name__


def _request(url: str, body: bytes) -> Request:
    """A POST. A user and a password in the address go as HTTP Basic; urllib would take them for a part of the host."""
    headers = {"Content-Type": "application/json", "User-Agent": "duckraft"}
    who, _, host = urlsplit(url).netloc.rpartition("@")
    if who:
        headers["Authorization"] = f"Basic {b64encode(unquote_to_bytes(who)).decode()}"
    return Request(urlsplit(url)._replace(netloc=host).geturl(), body, headers)


def test(url: str, event: AlertEvent, origin: Origin = Origin()) -> str:  # noqa: PT028
    """Send an event that is over at once, under a name of its own. Returns why that has failed; empty if it has not."""
    fired = replace(event, name=f"{event.name} (test)")
    over = replace(fired, event=Happening.RESOLVED)
    return post(url, [fired], TEST_TIMEOUT_S, origin) or post(url, [over], TEST_TIMEOUT_S, origin)


def payload(events: Sequence[AlertEvent], origin: Origin = Origin()) -> dict[str, Any]:
    """The message that Alertmanager would send of these alerts as one group, in version 4 of its format."""
    alerts = [_alert(event, origin) for event in events]
    is_firing = any(alert["status"] == "firing" for alert in alerts)
    labels = _common([alert["labels"] for alert in alerts])
    grouped_by = {name: labels[name] for name in _GROUPED_BY if name in labels}
    return {
        "version": "4",
        "groupKey": f"{{}}:{{{', '.join(f'{name}={json.dumps(value)}' for name, value in grouped_by.items())}}}",
        "truncatedAlerts": 0,
        "status": "firing" if is_firing else "resolved",
        "receiver": "duckraft",
        "groupLabels": grouped_by,
        "commonLabels": labels,
        "commonAnnotations": _common([alert["annotations"] for alert in alerts]),
        "externalURL": "",
        "alerts": alerts,
    }


def _common(found: Sequence[dict[str, str]]) -> dict[str, str]:
    """What all of these have."""
    return {name: value for name, value in found[0].items() if all(one.get(name) == value for one in found)}


def _alert(event: AlertEvent, origin: Origin) -> dict[str, Any]:
    is_over = event.event is Happening.RESOLVED
    labels = {"alertname": event.name, "severity": event.level.value, "job": "duckraft"}
    if origin.cluster:
        labels["cluster"] = origin.cluster
    # Of the others the next primary tells that they are over, which must be the same alert.
    is_of_node = origin.node != "" and event.name.lower() in OF_EACH_NODE
    if is_of_node:
        labels["instance"] = origin.node
    annotations = {"summary": event.message, "event": event.event.value}
    return {
        "status": "resolved" if is_over else "firing",
        "labels": labels,
        "annotations": annotations if event.value is None else annotations | {"value": event.value},
        "startsAt": _moment(event.began_at),
        "endsAt": _moment(event.at) if is_over else _NOT_YET,
        "generatorURL": "",
        "fingerprint": event.name.lower() + (f"@{origin.node}" if is_of_node else ""),
    }


def _moment(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat().replace("+00:00", "Z")


def place_of(url: str) -> str:
    """The address without what may be secret in it."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
