"""This command times the exchange stage on attached shards, to show what the split stage saves."""

from __future__ import annotations

import statistics
import time
from functools import partial

import click

from duckraft.engine.database import Database
from duckraft.engine.executor.queries.planner_environment import SessionEnvironment
from duckraft.engine.executor.queries.queries import plan_uncached
from duckraft.engine.planner.distributed.environment import ExchangeContext
from duckraft.engine.planner.distributed.operators import UnsupportedError
from duckraft.engine.planner.distributed.planner import plan_bound

from .dashboard import data
from .dashboard.queries import QUERIES

_RUNS = 3


class _RowCounts:
    """These statistics take no samples, which favors the bound planner."""

    def __init__(self, gateway):
        self.rows = lambda table: sum(
            gateway.statistics.rows(table, at) for at in range(table.strategy.shard_count)
        )
        self.selectivity = self.distinct = self.source_rows = lambda *_: None


def _plan_bound(context, sql, parameters):
    catalog = context.gateway.catalog
    environment = SessionEnvironment(context, catalog, catalog.default_shards, [sql])
    exchanges = ExchangeContext(environment, _RowCounts(context.gateway), with_estimates=False)
    plan_bound(sql, parameters, exchanges, catalog.version)


def _best_ms(run):
    times_ms = []
    for _ in range(_RUNS):
        began_s = time.perf_counter()
        run()
        times_ms.append(1000 * (time.perf_counter() - began_s))
    return min(times_ms)


@click.command("planners")
@click.option("--shards", default=4, show_default=True)
def planners_command(shards):
    """Time planning the dashboard queries on local tables, from their syntax and from DuckDB's bound plan."""
    with Database.open(shards=shards) as database, database.session() as session:
        data.workload(0.01).load_sharded(session.execute)
        pairs = []
        for name, query in QUERIES.items():
            arguments = session.context, query.sql, query.parameters
            try:
                pairs.append([_best_ms(partial(plan, *arguments)) for plan in (plan_uncached, _plan_bound)])
            except UnsupportedError as error:
                click.echo(f"{name} has no bound plan: {error}")
    syntax_ms, bound_ms = map(statistics.median, zip(*pairs, strict=True))
    click.echo(
        f"{len(pairs)} queries, {shards} shards: median {syntax_ms:.1f} ms from syntax, {bound_ms:.1f} ms bound"
    )
