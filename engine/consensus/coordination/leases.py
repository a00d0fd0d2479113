"""Leases by a clock that is part of the commands, so that every replica ends them at the same place of the log.

A *keeper* (whoever leads) measures time and says by numbered ticks how much went by between two points: from when it
saw its last tick applied until it said the next. Keepers have numbers, too, that grow with the term; a keeper that does
not know what became of a tick goes on under the next number. Only the highest keeper counts, its first tick only takes
over, and each of its ticks counts once. So no stretch of real time is counted twice, whoever else believes to be the
keeper, and however late or often a tick comes; what passes while a tick is under way, or while nobody leads, is not
counted.

A lease that was granted or kept alive runs from the next tick on that counts or takes over. From the one before it it
would end too early: the owner may have spoken after that.

Promises: the clock is never ahead of real time, as the keeper measures it. So a lease lives for its time at least.
Leaves to others: measuring, and deleting the keys of leases that are over (`keyspace.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field
from typing import Any

from ...lazy import dataclass

_TICKS = 5
"""So many come within the time of a lease: it runs from the next one on."""


@dataclass(slots=True)
class _Held:
    ttl_ms: int
    ends_ms: int | None
    """By the clock; None: the next tick says."""
    keys: set[bytes] = field(default_factory=set)


class Leases:
    """All leases that live, with their keys, and the clock."""

    def __init__(self) -> None:
        self.clock_ms = 0
        self._keeper = 0
        self._tick = 0
        self._last = 0
        self._held: dict[int, _Held] = {}

    def grant(self, ttl_ms: int) -> int:
        """A new lease; its number was never used before."""
        self._last += 1
        self._held[self._last] = _Held(ttl_ms, None)
        return self._last

    def renew(self, lease: int) -> bool:
        """Whether the lease lives; it does for its whole time from now on."""
        held = self._held.get(lease)
        if held is None:
            return False
        held.ends_ms = None
        return True

    def end(self, lease: int) -> list[bytes] | None:
        """Forget a lease; its keys in order, or None if there is no such lease."""
        held = self._held.pop(lease, None)
        return None if held is None else sorted(held.keys)

    def has(self, lease: int) -> bool:
        """Whether the lease lives."""
        return lease in self._held

    def tick_due_ms(self) -> int | None:
        """How much time may pass before the next tick, so that no lease lives much too long; None: none lives."""
        parts = [held.ttl_ms // _TICKS for held in self._held.values()]
        end_ms = self.next_end_ms()
        return min(parts if end_ms is None else [*parts, end_ms - self.clock_ms], default=None)

    def move(self, key: bytes, old: int, new: int) -> None:
        """A key that ended with lease `old` ends with `new`; 0 is none."""
        if old in self._held:
            self._held[old].keys.discard(key)
        if new:
            self._held[new].keys.add(key)

    def tick(self, keeper: int, number: int, elapsed_ms: int) -> list[int]:
        """Let time pass. The leases that are over by now, in the order of their ends; they are not yet ended."""
        if keeper == self._keeper and number == self._tick + 1:
            self.clock_ms += max(0, elapsed_ms)
        elif keeper <= self._keeper:
            return []
        self._keeper, self._tick = keeper, number
        over = []
        for lease, held in self._held.items():
            if held.ends_ms is None:
                held.ends_ms = self.clock_ms + held.ttl_ms
            elif held.ends_ms <= self.clock_ms:
                over.append((held.ends_ms, lease))
        return [lease for _, lease in sorted(over)]

    def next_end_ms(self) -> int | None:
        """When by the clock the first lease ends, of those of which a tick has said; None: there is none."""
        return min((held.ends_ms for held in self._held.values() if held.ends_ms is not None), default=None)

    def fields(self) -> list[object]:
        """All of it but the keys, as JSON can hold it."""
        held = [[lease, each.ttl_ms, each.ends_ms] for lease, each in sorted(self._held.items())]
        return [self.clock_ms, self._keeper, self._tick, self._last, held]

    @classmethod
    def from_fields(cls, fields: list[Any], keys: Iterable[tuple[bytes, int]]) -> Leases:
        """What `fields` was made of. keys: each key that has a lease, with its number."""
        leases = cls()
        leases.clock_ms, leases._keeper, leases._tick, leases._last, held = fields
        leases._held = {lease: _Held(ttl_ms, ends_ms) for lease, ttl_ms, ends_ms in held}
        for key, lease in keys:
            leases.move(key, 0, lease)
        return leases
