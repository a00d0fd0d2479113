"""`NetworkFaults` models faults, and actions at exact stream positions, between named endpoints.

It uses no sockets, clocks or threads. Those are in `links.py`.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import dataclass, field

ANY = "*"

type Action = Callable[[str, str], object]
"""An `Action` runs at a position in a stream, and gets the names of its source and target."""


@dataclass(frozen=True, slots=True)
class Direction:
    """This is the direction from one named endpoint to another. Either may be ANY."""

    source: str
    target: str

    def includes(self, other: Direction) -> bool:
        """Return whether this direction matches another, with ANY as a wildcard."""
        return self.source in (ANY, other.source) and self.target in (ANY, other.target)

    @property
    def back(self) -> Direction:
        """Return the opposite direction."""
        return Direction(self.target, self.source)


@dataclass(frozen=True, slots=True)
class Fault:
    """A `Fault` stalls traffic (`is_held`), delays it (`delay_s`), or limits it to `bytes_per_s` unless that is 0."""

    is_held: bool = False
    delay_s: float = 0.0
    bytes_per_s: float = 0.0


@dataclass(slots=True, eq=False)
class Trigger:
    """A `Trigger` runs an action at the last of `left` more matches of a byte pattern.

    With `lets_through` it runs after that match is delivered, and otherwise before. `done` is set once it has run.
    """

    way: Direction
    match: bytes
    left: int
    action: Action
    lets_through: bool
    done: threading.Event = field(default_factory=threading.Event)

    def place(self, sent: bytes, data: bytes) -> int | None:
        """Return the offset in `data` at which to count the next pattern match that ends in it, or None.

        `sent` has the bytes that preceded `data`.
        """
        overlap = min(len(sent), len(self.match) - 1)
        found = (sent[len(sent) - overlap :] + data).find(self.match)
        if found < 0:
            return None
        begin = found - overlap
        return begin + len(self.match) if self.lets_through or self.left > 1 else max(begin, 0)


class NetworkFaults:
    """This holds all active network faults and triggers."""

    def __init__(self) -> None:
        self.faults: dict[Direction, Fault] = {}
        self.triggers: list[Trigger] = []

    def is_held(self, direction: Direction) -> bool:
        """Return whether a fault stalls all traffic in this direction."""
        return any(fault.is_held for fault in self._matching_faults(direction))

    def delay_s(self, direction: Direction) -> float:
        """Return the latency that faults currently add in this direction, in seconds."""
        return max((fault.delay_s for fault in self._matching_faults(direction)), default=0.0)

    def bytes_per_s(self, direction: Direction) -> float:
        """Return the bandwidth limit in this direction, or 0 for none."""
        return min(
            (fault.bytes_per_s for fault in self._matching_faults(direction) if fault.bytes_per_s),
            default=0.0,
        )

    def next_match(self, direction: Direction, sent: bytes, data: bytes) -> tuple[int, list[Trigger]]:
        """Return how many bytes of `data` can be sent before the next pattern match, and the triggers that match.

        `sent` has the bytes that preceded `data`.
        """
        places = [
            (place, trigger)
            for trigger in self.triggers
            if trigger.way.includes(direction) and (place := trigger.place(sent, data)) is not None
        ]
        first = min((place for place, _ in places), default=len(data))
        return first, [trigger for place, trigger in places if place == first]

    def count(self, trigger: Trigger, direction: Direction) -> None:
        """Count a match of a trigger's pattern. If it is the last one, remove the trigger and run its action."""
        trigger.left -= 1
        if not trigger.left:
            self.triggers.remove(trigger)
            trigger.action(direction.source, direction.target)
            trigger.done.set()

    def _matching_faults(self, direction: Direction) -> list[Fault]:
        return [fault for place, fault in self.faults.items() if place.includes(direction)]
