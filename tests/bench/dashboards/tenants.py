"""This benchmark compares multi-tenant dashboards on a sorted table with PostgreSQL's index on (tenant, time).

The whole table fits in either cache. The layouts run one after the other, each alternating with PostgreSQL.
"""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from functools import partial

import click

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.contestants import POSTGRESQL
from tests.bench.harness.meters import Loop, percentile, run_for, timed

from .events import POLICY, UPSERT_ROWS, Events

CLIENTS, WRITES_PER_S, UPSERTED_ROWS_PER_S = 8, 200, 5000
_POSTGRESQL_SETTINGS = ("shared_buffers=4GB", "work_mem=64MB", "max_wal_size=16GB", "jit=off")
SCENARIOS = {
    "alone": [],
    "beside writes": [(Events.write, 8 / WRITES_PER_S)] * 8,
    "beside scans": [(Events.scan, 0)],
    "beside upserts": [(Events.upsert, 2 * UPSERT_ROWS / UPSERTED_ROWS_PER_S)] * 2,
}
"""Each scenario has the work and the period of its other sessions."""


@benchmark(runs=3)
@layouts_option("server", "groups")
@click.option("--rows", default=20_000_000)
@click.option("--tenants", default=2000)
@click.option("--seconds", default=12.0, help="For all runs of a scenario together.")
def tenants(bench, layouts, rows, tenants, seconds):
    """Measure the throughput of eight dashboards, with a filter and with a policy, alone and beside other work."""

    def start(stack, contestant):
        deployment = stack.enter_context(bench.serve(contestant, postgresql_settings=_POSTGRESQL_SETTINGS))
        events = Events(deployment.target, rows, tenants)
        bench.record("load", contestant, timed(events.create), "s")
        events.run(*POLICY)
        return events

    reference = start(bench, POSTGRESQL)
    answers = reference.answers()
    for layout in layouts:
        with ExitStack() as stack:
            plain = {one: start(stack, one) for one in bench.contestants(layout)}
            for one, events in plain.items():
                is_right = events.answers() == replace(events, uses_policy=True).answers() == answers
                bench.check(one, is_right, "the answers differ from PostgreSQL's")
            plain = {POSTGRESQL: reference, **plain}
            restricted = {one: replace(events, uses_policy=True) for one, events in plain.items()}
            for name, others in SCENARIOS.items():
                _compare(bench, f"{layout}, {name}", plain, others, seconds / bench.runs)
                _compare(bench, f"{layout}, {name}, policy", restricted, others, seconds / bench.runs)


def _compare(bench, figure, tables, others, seconds):
    for events in tables.values():  # This warms the caches and builds the key maps.
        _run(events, others, seconds)
    for one in bench.turns(tables):
        readers, background = _run(tables[one], others, seconds)
        latencies_ms = [1000 * latency_s for reader in readers for latency_s in reader.latencies_s]
        bench.record(figure, one, sum(reader.rate for reader in readers), "queries/s")
        for percent in (50, 99):
            bench.record(f"{figure}: p{percent}", one, percentile(latencies_ms, percent), "ms")
        if background:
            bench.record(f"{figure}: others", one, sum(loop.rate for loop in background), "statements/s")


def _run(events, others, seconds):
    """Run the dashboards and the other sessions for some time, and return the loops of each kind."""
    with ExitStack() as stack:
        loops = [
            Loop(partial(work, events, stack.enter_context(events.connect())), period_s)
            for work, period_s in [(Events.ask, 0)] * CLIENTS + others
        ]
        run_for(seconds, loops)
    return loops[:CLIENTS], loops[CLIENTS:]
