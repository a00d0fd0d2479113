"""Dashboards and producers run in threads of this process. These functions run them, and record their figures."""

from __future__ import annotations

import copy
import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from random import Random

from tests.bench.harness.meters import Loop, percentile, run_for, running, timed

from .databases import Client, Database
from .orders import BATCH_ROWS, PRODUCERS

CLIENTS = 8
Record = Callable[[str, float, str], None]
"""This records a detail of a figure, with its value and its unit. An empty detail is the figure itself."""


def recorder(bench, contestant, figure: str) -> Record:
    def record(detail, value, unit):
        bench.record(f"{figure}: {detail}" if detail else figure, contestant, value, unit)

    return record


def record_calls(
    record: Record, latencies_s: Sequence[float], seconds: float, unit: str = "queries/s"
) -> None:
    """Record the throughput and the latency of the calls that were made in some time."""
    record("", len(latencies_s) / seconds, unit)
    for percent in (50, 99) if latencies_s else ():
        record(f"p{percent}", 1000 * percentile(latencies_s, percent), "ms")


def read(clients: Sequence[Client], draw: Callable, seconds: float) -> tuple[list[float], float]:
    """Run drawn queries without a pause. Return their latencies, and the seconds until the last had ended."""

    def ask(client, chance):
        client(*draw(chance))

    loops = [Loop(partial(ask, client, Random(seed))) for seed, client in enumerate(clients)]
    took_s = timed(run_for, seconds, loops)
    return [latency_s for loop in loops for latency_s in loop.latencies_s], took_s


class Script:
    """The producers' statements for `rate` rows a second, which every contestant gets from the beginning.

    Those of the first `seconds` are generated in advance, so that this takes no time from the database.
    """

    def __init__(self, upserts: Callable[[int], Iterable[str]], rate: int, seconds: float) -> None:
        self.rate, self.period_s = rate, PRODUCERS * BATCH_ROWS / rate
        self._beginnings = [itertools.tee(upserts(producer), 1)[0] for producer in range(PRODUCERS)]
        for statements in self.replay():
            list(itertools.islice(statements, math.ceil(seconds / self.period_s)))

    def replay(self) -> list[Iterator[str]]:
        """Return the statements of each producer."""
        return [copy.copy(beginning) for beginning in self._beginnings]


@dataclass(frozen=True)
class Producers:
    """The loops that together send `rate` rows a second to a database."""

    database: Database
    loops: Sequence[Loop]
    rate: int

    @property
    def batches(self) -> list[int]:
        """Return the number of batches that each producer has committed."""
        return [len(loop.latencies_s) for loop in self.loops]

    @contextmanager
    def watched(self, record: Record) -> Iterator[None]:
        """Record the share of their rate that the producers achieve during the block, and the peak of each gauge."""
        samples, before, began_s = [], self.batches, time.perf_counter()
        with running([Loop(lambda: samples.append(self.database.gauges()), pause_s=1)]):
            yield
            due = self.rate * (time.perf_counter() - began_s)
            sent = [
                one
                for loop, first in zip(self.loops, before, strict=True)
                for one in loop.latencies_s[first:]
            ]
        record("upserts", 100 * len(sent) * BATCH_ROWS / due, "% of the rate")
        if sent:
            record("longest batch", max(sent), "s")
        for name, unit in samples[0] if samples else ():
            record(f"peak {name}", max(sample[name, unit] for sample in samples), unit)


@contextmanager
def producing(database: Database, script: Script) -> Iterator[Producers]:
    """Run the producers during the block. They make up for at most a second, so a stall lowers their share."""

    def send(client, statements):
        client(next(statements))

    with ExitStack() as stack:
        loops = [
            Loop(
                partial(send, stack.enter_context(database.client()), statements),
                script.period_s,
                backlog_s=1,
            )
            for statements in script.replay()
        ]
        with running(loops):
            yield Producers(database, loops, script.rate)
