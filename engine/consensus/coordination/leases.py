"""Leases expire by a clock that commands advance, so all replicas expire them at the same log position.

A *keeper* (the leader) measures time and proposes numbered ticks. A tick carries the time from when the keeper saw its
previous tick applied until it proposed this one. Keepers also have numbers, which grow with the term. A keeper that
does not know the outcome of a tick continues under the next number. Only the highest keeper counts, its first tick only
takes over, and each of its ticks counts once. No interval is therefore counted twice, even with stale keepers or late
or duplicated ticks. Time is not counted while a tick is in flight or there is no leader.

The TTL of a granted or renewed lease starts at the next tick that counts or takes over. Starting at the previous tick
would expire it too early, since the owner's request may have come later.

The clock is never ahead of real time as the keeper measures it, so a lease lives at least for its TTL. `keyspace.py`
deletes the keys of expired leases.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from typing import Any

from ...lazy import dataclass

_TICKS = 5
"""This many ticks are due per TTL, because a TTL only starts at the next tick."""


@dataclass(slots=True)
class _LeaseState:
    """A `_LeaseState` has the TTL, the expiry and the attached keys of one live lease."""

    ttl_ms: int
    ends_ms: int | None
    """The lease expires at this time on the lease clock. None means that the next tick sets it."""
    keys: set[bytes] = field(default_factory=set)


class Leases:
    """`Leases` holds the live leases, their keys and the lease clock."""

    def __init__(self) -> None:
        self.clock_ms = 0
        self._keeper = 0
        self._tick = 0
        self._last = 0
        self._held: dict[int, _LeaseState] = {}

    def grant(self, ttl_ms: int) -> int:
        """Create a lease and return its ID, which has never been used before."""
        self._last += 1
        self._held[self._last] = _LeaseState(ttl_ms, None)
        return self._last

    def renew(self, lease: int) -> bool:
        """Restart the TTL of a lease. Return whether the lease exists."""
        held = self._held.get(lease)
        if held is None:
            return False
        held.ends_ms = None
        return True

    def end(self, lease: int) -> list[bytes] | None:
        """Remove a lease and return its sorted keys, or None if it does not exist."""
        held = self._held.pop(lease, None)
        return None if held is None else sorted(held.keys)

    def has(self, lease: int) -> bool:
        """Return whether the lease exists."""
        return lease in self._held

    def tick_due_ms(self) -> int | None:
        """Return the milliseconds until the clock must advance to expire leases promptly, or None without any."""
        parts = [held.ttl_ms // _TICKS for held in self._held.values()]
        end_ms = self.next_end_ms()
        return min(parts if end_ms is None else [*parts, end_ms - self.clock_ms], default=None)

    def move(self, key: bytes, old: int, new: int) -> None:
        """Move a key from lease `old` to lease `new`, where 0 means no lease."""
        if old in self._held:
            self._held[old].keys.discard(key)
        if new:
            self._held[new].keys.add(key)

    def tick(self, keeper: int, number: int, elapsed_ms: int) -> list[int]:
        """Advance the lease clock, and return the IDs of the expired leases in order, without removing them.

        This also starts the TTL of new and renewed leases. A repeated tick, or one from a former leader, is ignored.
        """
        if keeper == self._keeper and number == self._tick + 1:
            self.clock_ms += max(0, elapsed_ms)
        elif keeper <= self._keeper:
            return []
        self._keeper, self._tick = keeper, number
        expired = []
        for lease, held in self._held.items():
            if held.ends_ms is None:
                held.ends_ms = self.clock_ms + held.ttl_ms
            elif held.ends_ms <= self.clock_ms:
                expired.append((held.ends_ms, lease))
        return [lease for _, lease in sorted(expired)]

    def next_end_ms(self) -> int | None:
        """Return the earliest expiry on the lease clock, or None if no tick has set one yet."""
        return min((held.ends_ms for held in self._held.values() if held.ends_ms is not None), default=None)

    def fields(self) -> list[object]:
        """Return the clock and each lease's TTL and expiry, without its keys, as JSON values for a snapshot."""
        held = [[lease, each.ttl_ms, each.ends_ms] for lease, each in sorted(self._held.items())]
        return [self.clock_ms, self._keeper, self._tick, self._last, held]

    @classmethod
    def from_fields(cls, fields: list[Any], keys: Iterable[tuple[bytes, int]]) -> Leases:
        """Rebuild the leases from a snapshot's JSON values. `keys` pairs each leased key with its lease ID."""
        leases = cls()
        leases.clock_ms, leases._keeper, leases._tick, leases._last, held = fields
        leases._held = {lease: _LeaseState(ttl_ms, ends_ms) for lease, ttl_ms, ends_ms in held}
        for key, lease in keys:
            leases.move(key, 0, lease)
        return leases
