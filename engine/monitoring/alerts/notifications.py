"""Telling of alerts: the log, callbacks of the program, and a webhook.

Promises: whoever tells never waits, whatever those do who hear of it. Each callback hears of everything in order, in a
thread of its own; one that is busy for long misses what comes meanwhile beyond a bound, and the log says so.
Leaves to others: what is told (`board.py`).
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
from .states import AlertEvent, Happening

if TYPE_CHECKING:
    from .webhook import Origin, Webhook

Callback = Callable[[AlertEvent], object]

WAITING = 1000
"""How many events may wait for one callback."""
_LAST_S = 1.0
"""How long those that still wait when the database closes may take."""
_LEVELS = {
    Level.INFO: logging.INFO,
    Level.WARNING: logging.WARNING,
    Level.ERROR: logging.ERROR,
    Level.CRITICAL: logging.CRITICAL,
}

log = logging.getLogger("duckraft.alerts")


class Notifications:
    """Safe for threads. webhook_url: of the webhook now; empty for none. undelivered: told when it takes nothing."""

    def __init__(
        self, webhook_url: Callable[[], str], undelivered: Callable[[AlertEvent, str], None]
    ) -> None:
        self._webhook_url = webhook_url
        self._undelivered = undelivered
        self.origin: Callable[[], Origin] | None = None
        """Tells who this is; set by a node of a cluster."""
        self._webhook: Webhook | None = None
        self._callbacks: list[_Courier] = []
        self._lock = threading.Lock()

    def on_alert(self, callback: Callback) -> Callable[[], None]:
        """Have a callback hear of everything from now on, until what this returns is called."""
        courier = _Courier(callback)
        with self._lock:
            self._callbacks.append(courier)

        def stop() -> None:
            with self._lock, suppress(ValueError):
                self._callbacks.remove(courier)
            courier.close()

        return stop

    def tell(self, event: AlertEvent) -> None:
        """Something has happened."""
        level = logging.INFO if event.event is Happening.RESOLVED else _LEVELS[event.level]
        about = {"alert": event.name, "level": event.level.value}
        log.log(level, "alert %s %s: %s", event.name, event.event, event.message, extra=about)
        with self._lock:
            couriers = list(self._callbacks)
        for courier in couriers:
            courier.give(event)
        if event.event in (Happening.FIRED, Happening.RESOLVED) and self._webhook_url():
            self._sender().tell(event)

    def test(self, event: AlertEvent) -> list[tuple[str, str]]:
        """Tell of an event now. Returns who was told, and what came of it."""
        self.tell(event)
        told = [("log", "written"), ("callbacks", f"{len(self._callbacks)} called")]
        if url := self._webhook_url():
            from .webhook import Origin, place_of, test  # Late: it needs a whole HTTP client.

            told.append((place_of(url), test(url, event, (self.origin or Origin)()) or "taken"))
        return told

    def _sender(self) -> Webhook:
        with self._lock:
            if self._webhook is None:
                from .webhook import Origin, Webhook

                self._webhook = Webhook(self._webhook_url, self._undelivered, self.origin or Origin)
            return self._webhook

    def close(self) -> None:
        """Tell nobody any more. Closing twice is fine."""
        with self._lock:
            couriers, self._callbacks = self._callbacks, []
        for courier in couriers:
            courier.close()
        if self._webhook is not None:
            self._webhook.close()


class _Courier:
    """Brings events to one callback."""

    def __init__(self, callback: Callback) -> None:
        self._callback = callback
        self._waiting: queue.Queue[AlertEvent | None] = queue.Queue(WAITING)
        self._thread = start_thread(self._run, name="duckraft-alert-callback", daemon=True)

    def give(self, event: AlertEvent) -> None:
        """An event to bring."""
        try:
            self._waiting.put_nowait(event)
        except queue.Full:
            log.warning("callback is busy and was not notified of alert %s", event.name)

    def close(self) -> None:
        """Bring what waits, if that does not take long, and nothing after it."""
        with suppress(queue.Full):
            self._waiting.put_nowait(None)
        if threading.current_thread() is not self._thread:
            self._thread.join(_LAST_S)

    def _run(self) -> None:
        while (event := self._waiting.get()) is not None:
            try:
                self._callback(event)
            except Exception:  # It is the program's, and the next event may be one that it can deal with.
                log.exception("callback for alert %s failed", event.name)
