"""HTTP requests are throttled per address, so that a client in a tight loop costs the database little."""

from __future__ import annotations

REQUESTS_PER_S = 10.0
BURST = 40
"""A burst is enough to load the monitoring page and its assets in a few tabs."""
MAX_DELAY_S = 2.0
"""The delay is capped, because a health probe may share its address with a client that never pauses."""
_MAX_ADDRESSES = 1000


class Throttle:
    """This rate limiter stores one timestamp for each recently active address."""

    def __init__(self) -> None:
        self._due_s: dict[str, float] = {}

    def wait_s(self, address: str, now_s: float) -> float:
        """Count an HTTP request against its address's rate limit, and return the seconds to delay its response."""
        if len(self._due_s) > _MAX_ADDRESSES:
            self._due_s = {known: due_s for known, due_s in self._due_s.items() if due_s > now_s}
        due_s = max(now_s, self._due_s.get(address, 0.0)) + 1 / REQUESTS_PER_S
        due_s = self._due_s[address] = min(due_s, now_s + BURST / REQUESTS_PER_S + MAX_DELAY_S)
        return max(0.0, due_s - now_s - BURST / REQUESTS_PER_S)
