"""A sweep runs a simulation for consecutive seeds, in one process or several, until it finds a violation.

`__main__.py` provides the command line and chooses the simulation.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass
from enum import Enum
from typing import Protocol

from .events import Violation

_SEEDS_PER_CHUNK = 20
"""A worker gets this many seeds at a time."""


class Simulated(Protocol):
    """This is the interface of one simulation run."""

    @property
    def counts(self) -> Counter[str]:
        """Return how often each kind of event occurred."""
        ...

    def run(self) -> None:
        """Run the simulation to its end. Raises Violation."""
        ...


@dataclass(frozen=True, slots=True)
class Result:
    """A `Result` is the outcome of one run, or of all up to `seed`. `violation` describes any broken invariant."""

    seed: int
    counts: Counter[str]
    violation: str | None = None


def run_seed(simulated: Callable[..., Simulated], bug: Enum | None, seed: int) -> Result:
    """Run the simulation for one seed, and return its event counts and any violation."""
    simulation = simulated(seed, bug)
    violation = None
    try:
        simulation.run()
    except Violation as found:
        violation = str(found)
    return Result(seed, simulation.counts + Counter(simulations=1), violation)


def sweep(
    run_one: Callable[[int], Result], first: int, count: int | None, seconds: float | None, workers: int
) -> Result:
    """Run seeds from `first` until `count`, `seconds` or a violation is reached, and return the combined result.

    `run_one` runs one seed, and must be picklable if there are several workers.
    """
    end_s = None if seconds is None else time.monotonic() + seconds
    end = None if count is None else first + count
    counts: Counter[str] = Counter()
    seed = first
    with ProcessPoolExecutor(workers) as pool:  # The pool starts no process until it gets work.
        while True:
            stop = seed + (1 if workers == 1 else workers * _SEEDS_PER_CHUNK)
            seeds = range(seed, stop if end is None else min(stop, end))
            for result in (
                map(run_one, seeds) if workers == 1 else pool.map(run_one, seeds, chunksize=_SEEDS_PER_CHUNK)
            ):
                counts += result.counts
                if result.violation is not None:
                    return Result(result.seed, counts, result.violation)
            seed = seeds.stop
            if seed == end or (end_s is not None and time.monotonic() >= end_s):
                return Result(seed - 1, counts)
