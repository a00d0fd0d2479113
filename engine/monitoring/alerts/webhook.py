"""Alerts are posted to a webhook in the widely supported JSON format of Prometheus's Alertmanager.

Each alert is a separate group and message. The sender never blocks on the receiver, and failed deliveries are retried
(`outbox.py`). The URL comes from a setting.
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
from .builtin import PER_NODE_RULES
from .outbox import Outbox
from .states import AlertEvent, AlertEventKind

TIMEOUT_S, TEST_TIMEOUT_S = 10.0, 3.0
_CLOSE_TIMEOUT_S = 1.0
"""Shutdown waits at most this long for queued events."""
_NO_END_TIME = "0001-01-01T00:00:00Z"
"""Alertmanager uses this end time for an alert that is still firing."""

_GROUPED_BY = ("alertname", "cluster", "instance")

log = logging.getLogger("duckraft.alerts")


@dataclass(frozen=True, slots=True)
class Origin:
    """An `Origin` names the cluster and node that send an alert. Both are empty outside a cluster."""

    cluster: str = ""
    node: str = ""


class _NoRedirects(HTTPRedirectHandler):
    """This handler treats redirects as failures, because a redirected POST becomes a GET without the payload."""

    def redirect_request(self, *_: Any, **__: Any) -> None:
        """Refuse the redirect, so that urllib raises HTTPError."""
        return


class Webhook:
    """A `Webhook` sends events in the background and is thread-safe.

    `url` returns the current URL, or an empty string. `undelivered` is called when delivery starts to fail.
    """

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

    def notify(self, event: AlertEvent) -> None:
        """Queue an event for delivery."""
        if not self._url():
            return
        with self._changed:
            if self._closing:
                return
            self._outbox.add(event)
            self._changed.notify()
            if self._thread is None:
                with suppress(Error):  # The event stays queued, and the next one retries the thread.
                    self._thread = start_thread(self._run, name="duckraft-webhook", daemon=True)

    def close(self) -> None:
        """Wait briefly for queued events to be sent, and stop. This is idempotent."""
        with self._changed:
            self._closing = True
            self._changed.notify()
        if self._thread is not None:
            self._thread.join(_CLOSE_TIMEOUT_S)

    def _run(self) -> None:
        """Post queued events one at a time until shutdown, retrying failures and reporting the first of a series."""
        while (event := self._next()) is not None:
            url = self._url()
            # If the URL has been removed, the event counts as delivered.
            failure = post(url, [event], origin=self._origin()) if url else ""
            with self._changed:
                if not failure:
                    self._outbox.taken((event,))
                is_first = failure != "" and self._outbox.refused(time.time())
            if is_first:
                self._undelivered(event, f"could not deliver to {redacted_url(url)}, will retry: {failure}")

    def _next(self) -> AlertEvent | None:
        """Wait for the next event to send, or return None at shutdown."""
        with self._changed:
            while True:
                if expired := self._outbox.give_up(time.time()):
                    log.error("discarded %d alert events that could not be delivered to the webhook", expired)
                events = self._outbox.due(time.time())
                if events:
                    return events[0]
                if self._closing:
                    return None
                self._changed.wait(self._outbox.rest_s(time.time()))


def post(
    url: str, events: Sequence[AlertEvent], timeout_s: float = TIMEOUT_S, origin: Origin = Origin()
) -> str:
    """Post events as one message. Return the reason for a failure, or an empty string on success."""
    body = json.dumps(payload(events, origin)).encode()
    try:
        request = _request(url, body)
        with build_opener(_NoRedirects).open(request, timeout=timeout_s):
            return ""
    except HTTPError as error:
        with error:
            return f"server returned {error.code} {error.reason}"
    except URLError as error:
        return (error.reason.strerror if isinstance(error.reason, OSError) else None) or str(error.reason)
    except (OSError, HTTPException, ValueError) as error:
        return str(error) or type(error).__name__


def _request(url: str, body: bytes) -> Request:
    """Build a POST. Credentials in the URL become HTTP Basic, since urllib would read them as the host."""
    headers = {"Content-Type": "application/json", "User-Agent": "duckraft"}
    credentials, _, host = urlsplit(url).netloc.rpartition("@")
    if credentials:
        headers["Authorization"] = f"Basic {b64encode(unquote_to_bytes(credentials)).decode()}"
    return Request(urlsplit(url)._replace(netloc=host).geturl(), body, headers)


def test(url: str, event: AlertEvent, origin: Origin = Origin()) -> str:  # noqa: PT028
    """Post a test alert to a webhook as fired and then as resolved. Return the reason for a failure, or ""."""
    fired = replace(event, name=f"{event.name} (test)")
    resolved = replace(fired, event=AlertEventKind.RESOLVED)
    return post(url, [fired], TEST_TIMEOUT_S, origin) or post(url, [resolved], TEST_TIMEOUT_S, origin)


def payload(events: Sequence[AlertEvent], origin: Origin = Origin()) -> dict[str, Any]:
    """Return the Alertmanager version 4 message for these events as one group."""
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
    """Return the items that all the dictionaries share."""
    return {
        name: value
        for name, value in found[0].items()
        if all(mapping.get(name) == value for mapping in found)
    }


def _alert(event: AlertEvent, origin: Origin) -> dict[str, Any]:
    """Convert an event to one entry in the `alerts` list of an Alertmanager message."""
    is_resolved = event.event is AlertEventKind.RESOLVED
    labels = {"alertname": event.name, "severity": event.level.value, "job": "duckraft"}
    if origin.cluster:
        labels["cluster"] = origin.cluster
    # Cluster-wide alerts have no node label, because the next primary must be able to resolve them.
    is_of_node = origin.node != "" and event.name.lower() in PER_NODE_RULES
    if is_of_node:
        labels["instance"] = origin.node
    annotations = {"summary": event.message, "event": event.event.value}
    return {
        "status": "resolved" if is_resolved else "firing",
        "labels": labels,
        "annotations": annotations if event.value is None else annotations | {"value": event.value},
        "startsAt": _iso_timestamp(event.began_at),
        "endsAt": _iso_timestamp(event.at) if is_resolved else _NO_END_TIME,
        "generatorURL": "",
        "fingerprint": event.name.lower() + (f"@{origin.node}" if is_of_node else ""),
    }


def _iso_timestamp(seconds: float) -> str:
    """Format Unix seconds as an ISO 8601 timestamp in UTC that ends in `Z`."""
    return datetime.fromtimestamp(seconds, UTC).isoformat().replace("+00:00", "Z")


def redacted_url(url: str) -> str:
    """Return only a URL's scheme, host and port, because the rest may contain secrets."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}"
