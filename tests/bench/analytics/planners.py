"""This command times the exchange stage on attached shards, to show what the split stage saves."""

from __future__ import annotations

import statistics

import click

from duckraft.engine.database import Database
from duckraft.engine.executor.queries.planner_environment import SessionEnvironment
from duckraft.engine.executor.queries.queries import plan_uncached
from duckraft.engine.planner.distributed.environment import ExchangeContext
from duckraft.engine.planner.distributed.operators import UnsupportedError
from duckraft.engine.planner.distributed.planner import plan_bound
from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import EMBEDDED
from tests.bench.harness.meters import timed
from tests.comparisons.analytics.dashboard.data import workload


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


@benchmark(runs=3, in_process=True)
@click.option("--shards", default=4)
def planners(bench, shards):
    """Time planning the dashboard queries on local tables, from their syntax and from DuckDB's bound plan."""
    shop, queries = workload(0.01), []
    stages = {EMBEDDED.variant("from syntax"): plan_uncached, EMBEDDED.variant("bound"): _plan_bound}
    with Database.open(shards=shards) as database, database.session() as session:
        shop.load_sharded(session.execute)
        for name, query in shop.queries.items():
            try:
                for plan in stages.values():
                    plan(session.context, query.sql, query.parameters)
                queries.append(query)
            except UnsupportedError as error:
                click.echo(f"{name} has no bound plan: {error}", err=True)
        for stage in bench.turns(stages):
            times_s = [timed(stages[stage], session.context, one.sql, one.parameters) for one in queries]
            bench.record(f"median of {len(queries)} queries", stage, 1000 * statistics.median(times_s), "ms")
