"""These benchmarks time sets of analytical queries on duckraft and on a plain DuckDB file, with equal threads.

An untimed first run of each query warms the caches, and its result is compared with DuckDB's. No result is cached, and
every run hands all its rows to Python. A query that fails is a fault, and is left out of the totals.
"""

from __future__ import annotations

import statistics
from collections import defaultdict
from functools import partial

import click

from tests.bench.harness.bench import THREADS, benchmark
from tests.bench.harness.contestants import DUCKDB, EMBEDDED, Contestant, in_groups
from tests.bench.harness.waits import wait_for_replicas
from tests.bench.harness.worker import WorkerError
from tests.comparisons.analytics.answers import Answer, check
from tests.comparisons.analytics.tpch import data as tpch_data

from .snowflake import data as snowflake_data
from .tpcds import data as tpcds_data

_AT_LEAST_ONE = click.IntRange(min=1)


def _shared_options(function):
    """Add the scale, and the options that `_compare` takes."""
    for option in (
        click.option("--threads", default=THREADS, help="Of each database."),
        click.option("--shards", default=4, help="Of each table in each group."),
        click.option("--cluster", type=_AT_LEAST_ONE, help="Run on so many replicas of one group."),
        click.option("--replicas", default=1, type=_AT_LEAST_ONE, help="Nodes of each group of --nodes."),
        click.option("--nodes", type=_AT_LEAST_ONE, help="Distribute the tables over so many nodes."),
        click.option(
            "--dialect", default="duckdb", type=click.Choice(["duckdb", "postgresql"]), help="Of the queries."
        ),
        click.option("--scale", default=1.0, help="The scale factor."),
    ):
        function = option(function)
    return function


def _queries_option(known):
    def parse(_context, _option, text):
        number = click.IntRange(known[0], known[-1])
        return [number(word) for word in text.split(",")] if text else list(known)

    return click.option("--queries", callback=parse, help="Such as 1,6,12. The default is all.")


@benchmark(runs=5)
@_queries_option(tpch_data.QUERY_NUMBERS)
@_shared_options
def tpch(bench, queries, scale, **layout):
    """Time the 22 queries of TPC-H, embedded by default."""
    _compare(bench, tpch_data.workload(tpch_data.generate(scale), queries), **layout)


@benchmark(runs=5)
@_queries_option(tpcds_data.QUERY_NUMBERS)
@_shared_options
def tpcds(bench, queries, scale, **layout):
    """Time the 99 queries of TPC-DS, embedded by default."""
    _compare(bench, tpcds_data.workload(scale, queries), **layout)


@benchmark(runs=5)
@click.argument("names", nargs=-1, type=click.Choice(list(snowflake_data.queries())), metavar="[QUERY]...")
@_shared_options
def snowflake(bench, names, scale, **layout):
    """Time analytical queries on a snowflake schema, embedded by default."""
    folder = bench.enter_context(bench.scratch())
    _compare(bench, snowflake_data.workload(scale, names or snowflake_data.queries(), folder), **layout)


def _compare(bench, workload, nodes, replicas, cluster, dialect, **resources):
    if nodes and cluster:
        raise click.UsageError("--nodes and --cluster exclude each other")
    layout = in_groups(nodes, replicas) if nodes else EMBEDDED
    if cluster:
        layout = Contestant(f"{cluster} replicas", nodes=cluster)
    workers = {one: _loaded(bench, one, workload, resources) for one in bench.contestants(DUCKDB, layout)}
    times_ms = {one: defaultdict(list) for one in workers}
    for name, query in workload.queries.items():
        # The other dialect has other column names and types than DuckDB, so the results are checked in DuckDB's.
        _set_dialect(workers, "duckdb")
        if _warm_up(bench, workers, name, query):
            for worker in _set_dialect(workers, dialect) if dialect != "duckdb" else ():
                _answer(worker, query)
            for one in bench.turns(workers):
                took_ms = 1000 * workers[one].time(query.sql, query.parameters)[0]
                times_ms[one][name].append(took_ms)
                bench.record(name, one, took_ms, "ms")
    for one, by_query in times_ms.items():
        for run_ms in zip(*by_query.values(), strict=True):
            bench.record("sum", one, sum(run_ms), "ms")
            bench.record("geometric mean", one, statistics.geometric_mean(run_ms), "ms")


def _set_dialect(workers, dialect):
    """Set the dialect of duckraft's workers, and return them."""
    own = [worker for one, worker in workers.items() if not one.is_peer]
    for worker in own:
        worker.execute(f"SET dialect = '{dialect}'")
    return own


def _loaded(bench, contestant, workload, resources):
    """Start a contestant, load the workload, and return a worker for its queries."""
    if contestant.nodes:
        deployment = bench.enter_context(bench.serve(contestant, **resources))
        # Replicas are queried through a follower, and groups through the first node.
        name = "n1" if contestant.groups else f"n{min(contestant.nodes, 2)}"
        worker, groups = bench.enter_context(bench.connect(contestant, deployment, name)), deployment.groups
    else:
        worker, groups = bench.enter_context(bench.embed(contestant, **resources)), ()
    if contestant.is_peer:
        workload.load_plain(worker.execute)
    else:
        workload.load_sharded(worker.execute, groups)
    worker.execute("CHECKPOINT")
    if contestant.nodes > 1:  # Applying the load would compete with the queries.
        wait_for_replicas(deployment)
    return worker


def _warm_up(bench, workers, name, query):
    """Run a query on every contestant, check its results, and return whether all could run it."""
    for one, worker in workers.items():
        try:
            got = _answer(worker, query)
        except WorkerError as error:
            bench.fail(one, [f"{name} failed: {str(error).splitlines()[0]}"])
            return False
        if not one.is_peer and (wrong := check(partial(_answer, workers[DUCKDB]), query, got)):
            bench.fail(one, [f"{name} is wrong: {wrong}"])
    return True


def _answer(worker, query):
    names, rows = worker.answer(query.sql, query.parameters)
    return Answer(names, tuple(rows))
