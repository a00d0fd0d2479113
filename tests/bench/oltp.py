"""This benchmark runs pgbench and sysbench on PostgreSQL, and on one server, three replicas and two groups.

Each workload runs on PostgreSQL and on duckraft in turn, with prepared statements, after a warm-up of equal length. CPU
time is that of all duckraft processes. Round trips are pairs of TCP data segments between them, Raft's included.
"""

from __future__ import annotations

import os
import re
import shutil
import statistics
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager, suppress
from pathlib import Path

import click
import duckdb
import psycopg

from tests.faults.cluster.processes import Cluster, node
from tests.proxy import postgresql

from .group_cluster import FAILURE_TIMEOUT, wait_for_groups
from .measure import time_interleaved
from .pgbench import MISSING, parse_tps, pgbench
from .server_process import served

CLIENTS = "8"
DEPLOYMENTS = ("server", "replicas", "groups")
_REPORT = """
    SELECT (SELECT sum(total) FROM (SELECT sum(abalance) AS total FROM pgbench_accounts GROUP BY bid) AS a),
        (SELECT sum(tbalance) FROM pgbench_tellers), (SELECT sum(bbalance) FROM pgbench_branches)
"""
"""This query's three sums are equal unless it sees only part of a transaction."""


def _tpcb(address, seconds, *options):
    return [parse_tps(pgbench("-n", "-M", "prepared", "-c", CLIENTS, "-T", str(seconds), *options, address))]


def _mixed(address, seconds):
    """Run TPC-B while another session repeats a report query, and return the throughput of both."""
    with ThreadPoolExecutor(1) as pool, psycopg.connect(address, autocommit=True) as connection:
        writing, took_s = pool.submit(_tpcb, address, seconds), []
        while not writing.done():
            began = time.perf_counter()
            sums = connection.execute(_REPORT).fetchone()
            took_s.append(time.perf_counter() - began)
            if len(set(sums)) > 1:
                raise click.ClickException(f"a report saw half a transaction: {sums}")
        return [*writing.result(), 1 / statistics.median(took_s)]


def _sysbench(address, *arguments):
    target = [f"--pgsql-{part.replace('dbname', 'db')}" for part in address.split()]
    command = ["sysbench", "oltp_read_write", "--db-driver=pgsql", "--table-size=100000", *target, *arguments]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode:
        raise click.ClickException(f"sysbench failed: {done.stdout[-1000:]}")
    return [float(rate) for rate in re.findall(r"transactions: +\d+ +\(([\d.]+)", done.stdout)]


WORKLOADS = {
    "tpcb": _tpcb,
    "select": lambda address, seconds: _tpcb(address, seconds, "-S"),
    "mixed": _mixed,
    "sysbench": lambda address, seconds: _sysbench(
        address, f"--threads={CLIENTS}", f"--time={seconds}", "run"
    ),
}


def _descendants(pid):
    children = []
    for file in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(OSError):
            children += file.read_text().split()
    return [one for child in children for one in (child, *_descendants(child))]


def _counters(address):
    """Return the time, the CPU seconds of the deployment, and the messages that its processes have sent each other."""
    ticks, ours = 0, set()
    for pid in _descendants(os.getpid()):
        with suppress(OSError):
            if "python" in Path(f"/proc/{pid}/exe").resolve().name:
                ticks += sum(
                    map(int, Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13])
                )
                ours.add(pid)
    now_s, port = time.monotonic(), re.search(r"port=(\d+)", address)[1]
    sockets = subprocess.check_output(["ss", "-tinpO", f"sport != :{port}"], text=True)
    sent = re.findall(r"pid=(\d+).*data_segs_out:(\d+)", sockets)
    return now_s, ticks / os.sysconf("SC_CLK_TCK"), sum(int(count) for pid, count in sent if pid in ours)


def _measure(workload, reference, address, seconds):
    """Run a workload on PostgreSQL and then on duckraft, and return a tuple for each throughput that it reports.

    A tuple has the ratio, duckraft's and PostgreSQL's rates, and duckraft's CPU ms and round trips per transaction.
    """
    theirs = workload(reference, seconds)
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(workload, address, seconds)
        wait([run], 0.15 * seconds)
        before = _counters(address)
        wait([run], 0.7 * seconds)
        elapsed_s, cpu_s, messages = (
            now - then for now, then in zip(_counters(address), before, strict=True)
        )
        ours = run.result()
    count = ours[0] * elapsed_s
    return [
        (rate / base, rate, base, 1000 * cpu_s / count, messages / 2 / count)
        for rate, base in zip(ours, theirs, strict=True)
    ]


def _count_rows(address, scale, runs, cache_size):
    """Describe the median latency of count(*), compared with plain DuckDB on the same number of rows."""
    query = "SELECT count(*) FROM pgbench_accounts"
    with duckdb.connect(config={"threads": 2}) as plain, psycopg.connect(address, autocommit=True) as client:
        plain.execute(f"CREATE TABLE pgbench_accounts AS FROM range({scale * 100_000})")
        sides = {
            "ours": lambda: client.execute(query).fetchall(),
            "plain": lambda: plain.execute(query).fetchall(),
        }
        client.execute(f"SET GLOBAL result_cache_size = '{cache_size}'")
        times = time_interleaved(sides, 100 * runs)
    ours_s, plain_s = (statistics.median(times[side]) for side in sides)
    return f"{ours_s / plain_s:.1f} times DuckDB ({1000 * ours_s:.1f}/{1000 * plain_s:.2f} ms)"


@contextmanager
def _deployed(kind, memory_limit):
    """Start a server, three replicas or two groups, and yield the libpq connection string."""
    resources = ["--shards", "4", "--threads", "2", "--memory-limit", memory_limit]
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder:
        if kind == "server":
            with served(Path(folder, "data"), resources) as server:
                yield server.address
                click.echo(f"server: {server.resident_bytes() >> 20} MiB resident", err=True)
            return
        nodes = 3 if kind == "replicas" else 2
        with Cluster(
            Path(folder), nodes, lambda place: [*node(place), *resources], failure_timeout=FAILURE_TIMEOUT
        ) as cluster:
            primary = cluster.primary()
            if kind == "groups":
                for name in cluster.nodes:
                    primary.ask(f"CREATE REPLICATION GROUP on_{name} ON NODES ({name})")
                primary.ask("SET CLUSTER replicas = 1")
                wait_for_groups(cluster)
            host, port = primary.place.postgres.split(":")
            yield f"host={host} port={port} user=test dbname=test"


def _load(address, scale, workloads, kind=""):
    pgbench("-i", "-q", "-I", "dtpGv", "-s", str(scale), address)
    keys = {f"pgbench_{name}": f"{name[0]}id" for name in ("accounts", "tellers", "branches")}
    if "sysbench" in workloads:
        _sysbench(address, "prepare")
        keys["sbtest1"] = "id"
    if kind == "groups":
        _distribute(address, keys)


def _distribute(address, keys):
    """Move the tables into both groups: without SHARD BY, they are in the metadata group."""
    with psycopg.connect(address, autocommit=True) as connection:
        for table, key in (keys | {"pgbench_history": "aid"}).items():
            connection.execute(
                f"CREATE TABLE moved SHARD BY HASH ({key}) ON GROUPS (on_n1, on_n2) AS FROM {table}"
            )
            connection.execute(f"DROP TABLE {table}")
            connection.execute(f"ALTER TABLE moved RENAME TO {table}")
            if table in keys:
                connection.execute(f"ALTER TABLE {table} ADD PRIMARY KEY ({key})")
        if "sbtest1" in keys:
            connection.execute("CREATE INDEX k_1 ON sbtest1 (k)")


@click.command()
@click.argument("workloads", nargs=-1, type=click.Choice(list(WORKLOADS)))
@click.option("--on", "deployments", multiple=True, type=click.Choice(DEPLOYMENTS), default=DEPLOYMENTS)
@click.option("--scale", default=10, show_default=True, help="pgbench's, in 100,000 accounts.")
@click.option("--seconds", default=10, show_default=True, help="Of each run and each warm-up.")
@click.option("--runs", default=3, show_default=True, help="Their medians are reported.")
@click.option("--memory-limit", default="4GB", show_default=True, help="The row cache gets an eighth.")
def oltp(workloads, deployments, scale, seconds, runs, memory_limit):
    """Run pgbench and sysbench, and print duckraft's throughput relative to PostgreSQL's."""
    if not (shutil.which("pgbench") and shutil.which("sysbench") and postgresql.is_installed()):
        raise click.ClickException(f"{MISSING}; and `apt install sysbench`")
    workloads = workloads or list(WORKLOADS)
    with postgresql.private_server() as reference:
        _load(reference, scale, workloads)
        for kind in deployments:
            with _deployed(kind, memory_limit) as address:
                _load(address, scale, workloads, kind)
                for size in ("16MB", "0"):
                    click.echo(
                        f"{kind}, count(*), result cache {size}: {_count_rows(address, scale, runs, size)}"
                    )
                for name in workloads:
                    for one in (reference, address):
                        WORKLOADS[name](one, seconds)
                    measured = [_measure(WORKLOADS[name], reference, address, seconds) for _ in range(runs)]
                    for row, figures in zip((name, "its reports"), zip(*measured, strict=True), strict=False):
                        ratio, rate, base, cpu_ms, trips = map(statistics.median, zip(*figures, strict=True))
                        costs = f", {cpu_ms:.2f} ms of CPU, {trips:.1f} round trips" * (row == name)
                        click.echo(f"{kind}, {row}: {ratio:.3f} ({rate:.0f}/{base:.0f}){costs}")
