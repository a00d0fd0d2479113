"""The simulations are built on virtual time and seeded randomness.

The seed determines the whole run. Nothing sleeps, so a virtual hour takes only as long as its events. Other modules
define the machines, faults and invariants.
"""

from __future__ import annotations

import heapq
import itertools
import random
from collections.abc import Callable

Action = Callable[[], None]


class Violation(AssertionError):  # noqa: N818  (it is no error of the program's, but what the simulation looks for)
    """An invariant of the simulation was violated."""


class Events:
    """`Events` is a queue of actions at virtual times, in seconds. Simultaneous actions run in scheduling order."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.now_s = 0.0
        self._queue: list[tuple[float, int, Action]] = []
        self._count = itertools.count()

    def after(self, delay_s: float, action: Action) -> None:
        """Schedule an action after a virtual delay."""
        heapq.heappush(self._queue, (self.now_s + delay_s, next(self._count), action))

    def run(self, until_s: float) -> None:
        """Run all actions scheduled up to `until_s`, and advance the virtual clock to that time."""
        while self._queue and self._queue[0][0] <= until_s:
            self.now_s, _, action = heapq.heappop(self._queue)
            action()
        self.now_s = until_s

    def chance(self, probability: float) -> bool:
        """Return True with this probability. A probability of 0 draws no number, so it does not affect later draws."""
        return probability > 0 and self.rng.random() < probability
