"""This benchmark runs pgbench and sysbench on PostgreSQL, and on one server, three replicas and two groups.

Eight clients use prepared statements, after a warm-up that is as long as a run. The layouts run one after the other,
each alternating with PostgreSQL. The workload `count` compares the latency of count(*) with plain DuckDB's.
"""

from __future__ import annotations

import re
import shutil
import statistics
import subprocess
from contextlib import ExitStack
from functools import partial

import click

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.contestants import DUCKDB, POSTGRESQL
from tests.bench.harness.meters import timed

from .pgbench import pgbench_rate, run_pgbench

_COUNT, _COUNTS_PER_RUN = "SELECT count(*) FROM pgbench_accounts", 100


def _sysbench(dsn, *arguments):
    target = [f"--pgsql-{part.replace('dbname', 'db')}" for part in dsn.split()]
    command = ["sysbench", "oltp_read_write", "--db-driver=pgsql", "--table-size=100000", *target, *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise click.ClickException(f"sysbench failed: {done.stdout[-1000:]}")
    return done.stdout


def _sysbench_rate(dsn, seconds):
    output = _sysbench(dsn, "--threads=8", f"--time={seconds}", "run")
    return float(re.search(r"transactions: +\d+ +\(([\d.]+)", output)[1])


_RATES = {
    "tpcb": pgbench_rate,
    "select": lambda dsn, seconds: pgbench_rate(dsn, seconds, "-S"),
    "sysbench": _sysbench_rate,
}
WORKLOADS = ("count", *_RATES)


@benchmark(runs=3)
@click.argument("workloads", nargs=-1, type=click.Choice(WORKLOADS))
@layouts_option("server", "replicas", "groups")
@click.option("--scale", default=10, help="pgbench's, in 100,000 accounts.")
@click.option("--seconds", default=10, help="Of each run and each warm-up.")
@click.option("--memory-limit", default="4GB", help="The row cache gets an eighth.")
def oltp(bench, workloads, layouts, scale, seconds, memory_limit):
    """Run pgbench and sysbench with warm caches, compared with PostgreSQL."""
    workloads = workloads or WORKLOADS
    if "sysbench" in workloads and not shutil.which("sysbench"):
        raise click.ClickException("sysbench is not installed; install it, or name the other workloads")
    reference = bench.enter_context(bench.serve(POSTGRESQL))
    _load(reference, scale, workloads)
    for layout in layouts:
        with ExitStack() as stack:
            ours = {}
            for one in bench.contestants(layout):
                ours[one] = stack.enter_context(bench.serve(one, shards=4, memory_limit=memory_limit))
                _load(ours[one], scale, workloads)
            if "count" in workloads:
                _time_counts(bench, ours, scale)
            dsns = {one: deployment.target.dsn for one, deployment in {POSTGRESQL: reference, **ours}.items()}
            for name in filter(_RATES.__contains__, workloads):
                for dsn in dsns.values():
                    _RATES[name](dsn, seconds)
                for one in bench.turns(dsns):
                    bench.record(
                        f"{name} on {layout}", one, _RATES[name](dsns[one], seconds), "transactions/s"
                    )


def _load(deployment, scale, workloads):
    target = deployment.target
    if deployment.groups:
        deployment.cluster["n1"].ask("SET CLUSTER replicas = 1")
    run_pgbench(target.dsn, "-i", "-q", "-I", "dtpGv", "-s", scale)
    keys = {f"pgbench_{name}": f"{name[0]}id" for name in ("accounts", "tellers", "branches")}
    if "sysbench" in workloads:
        _sysbench(target.dsn, "prepare")
        keys["sbtest1"] = "id"
    if deployment.groups:
        _distribute(target, keys)


def _distribute(target, keys):
    """Move the tables into both groups: without SHARD BY, they are in the metadata group."""
    with target.connect(dialect=None) as connection:
        for table, key in (keys | {"pgbench_history": "aid"}).items():
            connection.execute(f"CREATE TABLE moved SHARD BY HASH ({key}){target.on} AS FROM {table}")
            connection.execute(f"DROP TABLE {table}")
            connection.execute(f"ALTER TABLE moved RENAME TO {table}")
            if table in keys:
                connection.execute(f"ALTER TABLE {table} ADD PRIMARY KEY ({key})")
        if "sbtest1" in keys:
            connection.execute("CREATE INDEX k_1 ON sbtest1 (k)")


def _time_counts(bench, deployments, scale):
    with ExitStack() as stack:
        plain = stack.enter_context(bench.embed(DUCKDB, ":memory:"))
        plain.execute(f"CREATE TABLE pgbench_accounts AS FROM range({scale * 100_000})")
        clients = {
            one: stack.enter_context(each.target.connect(dialect=None)) for one, each in deployments.items()
        }
        timers = {one: partial(timed, client.execute) for one, client in clients.items()}
        timers = {DUCKDB: lambda sql: plain.time(sql)[0], **timers}
        for size in ("16MB", "0"):
            for client in clients.values():
                client.execute(f"SET GLOBAL result_cache_size = '{size}'")
            for one in bench.turns(timers):
                median_s = statistics.median(timers[one](_COUNT) for _ in range(_COUNTS_PER_RUN))
                bench.record(f"count(*), result cache {size}", one, 1000 * median_s, "ms")
