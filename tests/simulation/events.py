"""What every simulation is made of: virtual time and seeded randomness.

Promises: all that happens follows from the seed. Nothing sleeps; a virtual hour takes as long as its events take.
Leaves to others: machines, faults, and what must hold.
"""

from __future__ import annotations

import heapq
import itertools
import random
from collections.abc import Callable

Action = Callable[[], None]


class Violation(AssertionError):  # noqa: N818  (it is no error of the program's, but what the simulation looks for)
    """Something that must always hold does not."""


class Events:
    """Actions at virtual times, in seconds. Those of the same time happen in the order in which they were planned."""

    def __init__(self, seed: int) -> None:
        self.rng = random.Random(seed)
        self.now_s = 0.0
        self._planned: list[tuple[float, int, Action]] = []
        self._count = itertools.count()

    def after(self, delay_s: float, action: Action) -> None:
        """Plan an action."""
        heapq.heappush(self._planned, (self.now_s + delay_s, next(self._count), action))

    def run(self, until_s: float) -> None:
        """Let everything happen that is planned up to then."""
        while self._planned and self._planned[0][0] <= until_s:
            self.now_s, _, action = heapq.heappop(self._planned)
            action()
        self.now_s = until_s

    def chance(self, probability: float) -> bool:
        """True this often. A probability of 0 draws nothing, so that it changes nothing else."""
        return probability > 0 and self.rng.random() < probability
