"""This benchmark compares a rollup by 15 minutes with its table, for any time range in any time zone."""

from __future__ import annotations

import random
import statistics
from contextlib import ExitStack
from datetime import UTC, timedelta
from functools import partial

import click

from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import SERVER
from tests.bench.harness.meters import Loop, running, timed

from .events import START, TABLE, UPSERT_ROWS, Events

_UPSERT_PERIOD_S = 0.5
_ZONES = ("America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe")
_FILTERS = {"the largest tenant": "tenant = 0 AND", "all tenants": ""}
_WAYS = {"rollup": ("on", 4), "table": ("off", 1)}
"""Each way has its `view_rewrite` setting, and its queries per run."""
_VIEW = (
    "CREATE INCREMENTAL MATERIALIZED VIEW quarters SORTED BY (tenant, quarter) AS SELECT tenant,"
    " time_bucket(INTERVAL '15 minutes', created) AS quarter, count(*), sum(amount) FROM event GROUP BY ALL"
)
_DAILY = (
    "SELECT date_trunc('day', created), count(*), sum(amount) FROM event"
    " WHERE {} created >= %s AND created < %s GROUP BY 1 ORDER BY 1"
)


@benchmark(runs=5)
@click.option("--rows", default=20_000_000)
@click.option("--tenants", default=200)
def rollups(bench, rows, tenants):
    """Time the daily totals of any 30 days on the rollup and on the table, under 1,000 upserted rows a second."""
    for version in bench.contestants(SERVER):  # One server's upserts would disturb the other's queries.
        with bench.serve(version) as deployment, ExitStack() as stack:
            events = Events(deployment.target, rows, tenants)
            events.create(TABLE.replace("TIMESTAMP", "TIMESTAMPTZ"))
            events.run(_VIEW, "CHECKPOINT")
            writer = stack.enter_context(events.connect())
            events.upsert(writer)
            readers = {version.variant(way): stack.enter_context(events.connect()) for way in _WAYS}
            with running([upserts := Loop(partial(events.upsert, writer), _UPSERT_PERIOD_S)]):
                for zone in _ZONES:
                    for name, condition in _FILTERS.items():
                        _compare(bench, f"{zone}, {name}", readers, zone, _DAILY.format(condition))
            bench.record("upserts", version, upserts.rate * UPSERT_ROWS, "rows/s")


def _compare(bench, figure, readers, zone, sql):
    def query(reader):
        start = START.replace(tzinfo=UTC) + timedelta(days=random.uniform(0, 60))
        reader.execute(sql, [start, start + timedelta(days=30)], prepare=True).fetchall()

    for one, reader in readers.items():
        reader.execute(f"SET TimeZone = '{zone}'; SET view_rewrite = {_WAYS[one.label][0]}")
        query(reader)
    for one in bench.turns(readers):
        median_s = statistics.median(timed(query, readers[one]) for _ in range(_WAYS[one.label][1]))
        bench.record(figure, one, 1000 * median_s, "ms")
