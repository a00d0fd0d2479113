"""What waits for a webhook, and when it is tried again. It has no clock, no thread and no network.

Promises: of each alert the latest that is to be told waits, and nothing before it: a receiver that was away hears how
things are. It is asked again after 1, 2, 4, … seconds, and then every minute. What it has not taken within an hour is
given up, and so is the oldest of more than a thousand.
Leaves to others: sending (`webhook.py`).
"""

from __future__ import annotations

from ...cache import BoundedCache
from .states import AlertEvent

WAITING = 1000
FIRST_S, LONGEST_S = 1.0, 60.0
"""How long to wait after the first failure, and at most."""
GIVE_UP_S = 3600.0


class Outbox:
    """One thread at a time. Times are in seconds since 1970, as those of events."""

    def __init__(self) -> None:
        self._waiting: BoundedCache[str, AlertEvent] = BoundedCache(WAITING)
        """By the keys of the alerts, the oldest first."""
        self._failures = 0
        self._next_at = 0.0

    def add(self, event: AlertEvent) -> None:
        """Something to send."""
        self._waiting[event.name.lower()] = event

    def give_up(self, now: float) -> int:
        """Forget what has waited for too long. Returns how many events."""
        old = [key for key, event in self._waiting.items() if event.at < now - GIVE_UP_S]
        for key in old:
            del self._waiting[key]
        return len(old)

    def due(self, now: float) -> tuple[AlertEvent, ...]:
        """What to send now; nothing if nothing waits, or it is too early to ask again."""
        return tuple(self._waiting.values()) if now >= self._next_at else ()

    def rest_s(self, now: float) -> float | None:
        """How long there is nothing to do; None: until something is added."""
        return max(0.0, self._next_at - now) if self._waiting else None

    def taken(self, sent: tuple[AlertEvent, ...]) -> None:
        """The receiver has taken this."""
        self._failures, self._next_at = 0, 0.0
        for event in sent:
            if self._waiting.get(event.name.lower()) == event:
                del self._waiting[event.name.lower()]

    def refused(self, now: float) -> bool:
        """The receiver has not taken it. Returns whether it took what it got before."""
        self._next_at = now + min(FIRST_S * 2**self._failures, LONGEST_S)
        self._failures += 1
        return self._failures == 1
