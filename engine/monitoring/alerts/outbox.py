"""The outbox queues webhook events and schedules retries. It has no clock, thread or network.

Only each alert's latest event is queued, so a receiver that was down gets the current state. Retries back off for 1, 2,
4, … seconds, up to a minute. Events expire after an hour, and the oldest are dropped beyond a thousand. `webhook.py`
sends them.
"""

from __future__ import annotations

from ...cache import BoundedCache
from .states import AlertEvent

MAX_QUEUED = 1000
INITIAL_BACKOFF_S, MAX_BACKOFF_S = 1.0, 60.0
"""These are the initial and maximum retry delays."""
EXPIRY_S = 3600.0


class Outbox:
    """An `Outbox` holds undelivered events. It is not thread-safe, and times are Unix seconds."""

    def __init__(self) -> None:
        self._waiting: BoundedCache[str, AlertEvent] = BoundedCache(MAX_QUEUED)
        """The queued events are keyed by alert, oldest first."""
        self._failures = 0
        self._next_at = 0.0

    def add(self, event: AlertEvent) -> None:
        """Queue an event, replacing any earlier event of the same alert."""
        self._waiting[event.name.lower()] = event

    def give_up(self, now: float) -> int:
        """Drop expired events and return their number."""
        old = [key for key, event in self._waiting.items() if event.at < now - EXPIRY_S]
        for key in old:
            del self._waiting[key]
        return len(old)

    def due(self, now: float) -> tuple[AlertEvent, ...]:
        """Return the events to send now, which are none during a backoff."""
        return tuple(self._waiting.values()) if now >= self._next_at else ()

    def rest_s(self, now: float) -> float | None:
        """Return the time until the next attempt, or None if the queue is empty."""
        return max(0.0, self._next_at - now) if self._waiting else None

    def taken(self, sent: tuple[AlertEvent, ...]) -> None:
        """Remove delivered events and reset the backoff."""
        self._failures, self._next_at = 0, 0.0
        for event in sent:
            if self._waiting.get(event.name.lower()) == event:
                del self._waiting[event.name.lower()]

    def refused(self, now: float) -> bool:
        """Schedule a retry after a failed delivery, and return whether it is the first failure in a row."""
        self._next_at = now + min(INITIAL_BACKOFF_S * 2 ** min(self._failures, 30), MAX_BACKOFF_S)
        self._failures += 1
        return self._failures == 1
