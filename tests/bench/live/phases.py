"""A phase, such as `live.busy`, is a mix of queries in one stage of the table's life."""

from __future__ import annotations

import itertools
import random
import time
import uuid
from collections.abc import Sequence
from contextlib import ExitStack, nullcontext
from dataclasses import dataclass

from tests.bench.harness.meters import Loop, running, watching_processors

from .orders import INSERT, NEW_ROWS
from .panels import COUNT, MIXES
from .profiles import profiled
from .traffic import CLIENTS, producing, read, record_calls, recorder

PHASES = [f"{stage}.{mix}" for stage in ("quiet", "live", "aged", "writer") for mix in MIXES]
_UPDATED_KEYS = 100_000


@dataclass(frozen=True)
class Schedule:
    """A phase with writes lasts `live_s`, and the other durations are in proportion."""

    phases: Sequence[str]
    live_s: float

    @property
    def warm_up_s(self) -> float:
        return self.live_s / 5

    @property
    def quiet_s(self) -> float:
        return self.live_s * 2 / 5

    @property
    def lead_s(self) -> float:
        """Return the time for which the producers run before the first live phase."""
        return self.live_s * 2 / 3

    def of(self, stage: str) -> list[str]:
        return [phase for phase in self.phases if phase.startswith(f"{stage}.")]


def measure(bench, contestant, database, orders, script, schedule, reader, *, profiles) -> int:
    """Run the phases on a loaded table, check its row count, and return the number of inserted rows."""

    def run(phase, seconds):
        record = recorder(bench, contestant, phase)
        profile = profiled(record, lambda: len(latencies_s), is_embedded=database.is_embedded)
        with profile if profiles else nullcontext(), watching_processors(record):
            latencies_s, took_s = read(clients, MIXES[phase.partition(".")[2]].draw, seconds)
            record_calls(record, latencies_s, took_s)
        return took_s

    with ExitStack() as stack:
        clients, inserted = [reader(stack.enter_context(database.client())) for _ in range(CLIENTS)], 0
        read(clients, MIXES["any"].draw, schedule.warm_up_s)
        for phase in schedule.of("quiet"):
            run(phase, schedule.quiet_s)
        if schedule.of("live") or schedule.of("aged"):
            with producing(database, script) as producers:
                time.sleep(schedule.lead_s)
                for phase in schedule.of("live"):
                    with producers.watched(recorder(bench, contestant, phase)):
                        run(phase, schedule.live_s)
            inserted += NEW_ROWS * sum(producers.batches)
        for phase in schedule.of("aged"):
            run(phase, schedule.quiet_s)
        owner = stack.enter_context(database.client())
        if schedule.of("writer"):
            writer = _Writer(owner, orders)
            for phase in schedule.of("writer"):
                with running([Loop(writer.write)]):  # This builds the key maps.
                    time.sleep(schedule.warm_up_s)
                with running([writes := Loop(writer.write)]):
                    took_s = run(phase, schedule.live_s)
                record_calls(
                    recorder(bench, contestant, f"{phase}, writes"), writes.latencies_s, took_s, "writes/s"
                )
            inserted += writer.inserted
        found, expected = int(owner(COUNT)[0][0]), orders.rows + inserted
    bench.check(contestant, found == expected, f"the table has {found} rows instead of {expected}")
    return inserted


class _Writer:
    """This client updates a random row and inserts one by turns, each in a transaction of its own."""

    def __init__(self, client, orders):
        self._client, self._has_uuid, self.inserted = client, orders.has_uuid, 0
        numbers = random.Random(0).choices(range(orders.rows), k=_UPDATED_KEYS)
        self._keys = itertools.cycle(orders.paid(numbers, "tenant, id"))
        (self._newest,) = orders.paid([orders.rows], "* EXCLUDE (tenant, id)")
        self._turns = itertools.cycle([self._update, self._insert])

    def write(self):
        next(self._turns)()

    def _update(self):
        self._client("UPDATE orders SET amount = amount + 1 WHERE tenant = %s AND id = %s", next(self._keys))

    def _insert(self):
        tenant, _ = next(self._keys)
        key = uuid.uuid4() if self._has_uuid else (1 << 40) + self.inserted
        self._client(f"{INSERT}(%s, %s, %s, %s, %s, %s, %s, %s)", (tenant, key, *self._newest))
        self.inserted += 1
