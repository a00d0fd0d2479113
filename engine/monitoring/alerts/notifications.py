"""The alert events of `board.py` are delivered to the log, to callbacks and to a webhook.

The sender never blocks on a receiver. Each callback gets the events in order, in its own thread. If its queue
overflows, it misses events and a warning is logged.
"""

from __future__ import annotations

import logging
import queue
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING

from ...catalog.alert_rules import Level
from ...threads import start_thread
from .states import AlertEvent, AlertEventKind

if TYPE_CHECKING:
    from .webhook import Origin, Webhook

Callback = Callable[[AlertEvent], object]

MAX_QUEUED = 1000
"""Each callback's queue holds this many events."""
_CLOSE_TIMEOUT_S = 1.0
"""Shutdown waits at most this long for a callback's queued events."""
_LEVELS = {
    Level.INFO: logging.INFO,
    Level.WARNING: logging.WARNING,
    Level.ERROR: logging.ERROR,
    Level.CRITICAL: logging.CRITICAL,
}

log = logging.getLogger("duckraft.alerts")


class Notifications:
    """`Notifications` delivers alert events and is thread-safe.

    `webhook_url` returns the current URL, or an empty string. `undelivered` is called when webhook delivery starts to
    fail.
    """

    def __init__(
        self, webhook_url: Callable[[], str], undelivered: Callable[[AlertEvent, str], None]
    ) -> None:
        self._webhook_url = webhook_url
        self._undelivered = undelivered
        self.origin: Callable[[], Origin] | None = None
        """A cluster node sets this to identify itself in webhook messages."""
        self._webhook: Webhook | None = None
        self._callbacks: list[_CallbackWorker] = []
        self._lock = threading.Lock()

    def on_alert(self, callback: Callback) -> Callable[[], None]:
        """Subscribe a callback to all future events, and return a function that unsubscribes it."""
        worker = _CallbackWorker(callback)
        with self._lock:
            self._callbacks.append(worker)

        def stop() -> None:
            with self._lock, suppress(ValueError):
                self._callbacks.remove(worker)
            worker.close()

        return stop

    def notify(self, event: AlertEvent) -> None:
        """Send an event to the log and the callbacks, and to the webhook if it is `fired` or `resolved`."""
        level = logging.INFO if event.event is AlertEventKind.RESOLVED else _LEVELS[event.level]
        about = {"alert": event.name, "level": event.level.value}
        log.log(level, "alert %s %s: %s", event.name, event.event, event.message, extra=about)
        with self._lock:
            workers = list(self._callbacks)
        for worker in workers:
            worker.enqueue(event)
        if event.event in (AlertEventKind.FIRED, AlertEventKind.RESOLVED) and self._webhook_url():
            self._sender().notify(event)

    def test(self, event: AlertEvent) -> list[tuple[str, str]]:
        """Send a test event now, and return (receiver, outcome) pairs."""
        self.notify(event)
        outcomes = [("log", "written"), ("callbacks", f"{len(self._callbacks)} called")]
        if url := self._webhook_url():
            from .webhook import Origin, redacted_url, test  # Imported lazily: it loads an HTTP client.

            outcomes.append((redacted_url(url), test(url, event, (self.origin or Origin)()) or "taken"))
        return outcomes

    def _sender(self) -> Webhook:
        """Return the background webhook sender, which is created on first use."""
        with self._lock:
            if self._webhook is None:
                from .webhook import Origin, Webhook

                self._webhook = Webhook(self._webhook_url, self._undelivered, self.origin or Origin)
            return self._webhook

    def close(self) -> None:
        """Stop the callbacks and the webhook. This is idempotent."""
        with self._lock:
            workers, self._callbacks = self._callbacks, []
        for worker in workers:
            worker.close()
        if self._webhook is not None:
            self._webhook.close()


class _CallbackWorker:
    """This delivers events to one callback in a dedicated thread."""

    def __init__(self, callback: Callback) -> None:
        self._callback = callback
        self._waiting: queue.Queue[AlertEvent | None] = queue.Queue(MAX_QUEUED)
        self._thread = start_thread(self._run, name="duckraft-alert-callback", daemon=True)

    def enqueue(self, event: AlertEvent) -> None:
        """Queue an event, or drop it with a warning if the queue is full."""
        try:
            self._waiting.put_nowait(event)
        except queue.Full:
            log.warning("callback is busy and was not notified of alert %s", event.name)

    def close(self) -> None:
        """Wait briefly for queued events to be delivered, and stop."""
        with suppress(queue.Full):
            self._waiting.put_nowait(None)
        if threading.current_thread() is not self._thread:
            self._thread.join(_CLOSE_TIMEOUT_S)

    def _run(self) -> None:
        """Pass each queued event to the callback until `close`, and log the callback's exceptions."""
        while (event := self._waiting.get()) is not None:
            try:
                self._callback(event)
            except Exception:  # The callback is user code, and may succeed with the next event.
                log.exception("callback for alert %s failed", event.name)
