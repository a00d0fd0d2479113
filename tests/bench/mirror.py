"""These benchmarks mirror a local PostgreSQL: lag, faults, the initial copy, a huge transaction and TPC-H."""

from __future__ import annotations

import os
import random
import re
import statistics
import tempfile
import time
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import click
import duckdb
import psutil
import psycopg

from duckraft.engine.types import quote_string
from duckraft.proxy.client import connect_remote
from tests.engine.cdc.mirror.publisher import Publisher
from tests.faults.cluster import migrations
from tests.faults.cluster import mirror as support
from tests.faults.cluster.operations import operated_cluster
from tests.faults.cluster.processes import WAIT_TIMEOUT_S, alone, node
from tests.proxy.postgresql import running_server

from .tpch import data as tpch_data

LAG_S, GROUPS_LAG_S, COPY_RATIO = 2.0, 3.0, 1.5
_SCALE, _SECONDS = 10, 60
_KILLS, _FAILOVERS = 20, 5
_GIGABYTE_SCALE = 75
"""pgbench_accounts then has 1.0 GB, without its index."""
_LARGE_ROWS = 5_000_000
_TPCH_KEYS = {
    "part": "p_partkey",
    "supplier": "s_suppkey",
    "partsupp": "ps_partkey, ps_suppkey",
    "customer": "c_custkey",
    "orders": "o_orderkey",
    "lineitem": "l_orderkey, l_linenumber",
    "nation": "n_nationkey",
    "region": "r_regionkey",
}
_UUID_ROWS = 50_000_000
_TPCH_INDEXES = ("lineitem (l_partkey, l_suppkey)", "orders (o_custkey)")
"""Without these indexes, PostgreSQL needs hours for the correlated subqueries."""


@contextmanager
def cluster_of(nodes, replicas=1, memory_limit="4GB"):
    """Start one server, or several nodes with two replication groups, and yield their `Operator`."""

    def program(place):
        options = ["--memory-limit", memory_limit, "--threads", "2", "--shards", "4" if nodes == 1 else "2"]
        return [*(alone if nodes == 1 else node)(place), *options, "--allow-files"]

    with (
        tempfile.TemporaryDirectory() as folder,
        operated_cluster(Path(folder), nodes, program, crashes=False, detached=True) as operator,
    ):
        if 1 < nodes <= 3:
            operator.form_groups(replicas)
        yield operator
        assert not operator.cluster.bugs(), operator.cluster.bugs()


def describe_deployment(operator):
    groups = operator.ask("SELECT count(*), max(len(nodes)) FROM duckraft.groups")[0]
    nodes = len(operator.cluster.nodes)
    return f"{groups[0]} groups of {groups[1]} on {nodes} nodes" if nodes > 1 else "one server"


def _transactions(server):
    return Publisher(server.address).run("SELECT count(*) FROM pgbench_history")[0][0]


def _verdict(operator, server, readings):
    """Print and return whether the mirror's checksums match PostgreSQL's, and all reads saw equal sums."""
    differing = support.differing_tables(operator.cluster["n1"], server.address)
    checksums = f"checksums DIFFER in {', '.join(differing)}" if differing else "checksums equal"
    click.echo(f"  {len(readings.unequal)} of {len(readings.sums)} readings had unequal sums; {checksums}")
    return not differing and not readings.unequal


@contextmanager
def _on_cores(half):
    """Pin processes that start in the block to the first (0) or second (1) half of the cores, or to all (None)."""
    cores = sorted(os.sched_getaffinity(0))
    middle = len(cores) // 2
    os.sched_setaffinity(0, {0: cores[:middle], 1: cores[middle:]}.get(half, cores))
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


def _lag(nodes, *, is_apart=False):
    """Measure the mirror's lag under pgbench, and return whether it meets its goal and the data is correct.

    With `is_apart`, PostgreSQL and duckraft have separate cores, as if on two machines.
    """
    with ExitStack() as stack:
        with _on_cores(1 if is_apart else None):
            operator = stack.enter_context(cluster_of(nodes))
        with _on_cores(0 if is_apart else None):
            server = stack.enter_context(running_server(support.SETTINGS))
            support.initialize(server.address, _SCALE)
            (pgbench := stack.enter_context(ExitStack())).enter_context(
                support.running_pgbench(server.address)
            )
        time.sleep(5)
        first, alone_rate, began_s = operator.cluster["n1"], _transactions(server) / 5, time.monotonic()
        support.subscribe(first, server.address)
        with support.reading(first) as readings:
            _catch_up(first)
            caught_up_s, skipped, before = (
                time.monotonic() - began_s,
                len(readings.lags_s),
                _transactions(server),
            )
            time.sleep(_SECONDS)
            rate = (_transactions(server) - before) / _SECONDS
        pgbench.close()
        lags_s, goal_s = readings.lags_s[skipped:], LAG_S if nodes == 1 else GROUPS_LAG_S
        p99_s = statistics.quantiles(lags_s, n=100, method="inclusive")[-1]
        click.echo(
            f"pgbench into {describe_deployment(operator)}, on {'separate' if is_apart else 'shared'} cores: {rate:.0f}"
            f" transactions/s ({alone_rate:.0f} before the subscription), caught up after {caught_up_s:.1f} s\n"
            f"  lag for {_SECONDS} s from then: median {statistics.median(lags_s):.2f} s,"
            f" 99th percentile {p99_s:.2f} s (goal {goal_s:g})"
        )
        return _verdict(operator, server, readings) and p99_s <= goal_s


def _catch_up(first):
    """Wait until the lag that the initial copy has caused stops shrinking."""
    before_s = float("inf")
    while (lag_s := support.wait(first).lag_s) < before_s:
        before_s = lag_s


def _faults(nodes):
    """Mirror pgbench through SIGKILLs and failovers, and return whether the data stays correct."""
    faults = ["publisher", "primary", "publisher", "any"] * (_KILLS // 4) + ["failover"] * _FAILOVERS * (
        nodes > 1
    )
    random.shuffle(faults)
    with running_server(support.SETTINGS) as server, cluster_of(nodes) as operator:
        support.initialize(server.address, _SCALE)
        cluster, first = operator.cluster, operator.cluster["n1"]
        with support.running_pgbench(server.address), support.reading(first) as readings:
            support.subscribe(first, server.address)
            for turn, fault in enumerate(faults):
                time.sleep(random.uniform(1, 6))
                if fault == "failover":
                    operator.ask("FAILOVER")
                    continue
                random_node = random.choice(list(cluster.nodes.values()))
                victim = {"publisher": server, "any": random_node}.get(fault) or cluster.primary()
                victim.kill()
                victim.start()
                operator.wait_until_complete()
                if turn % 5 == 4:  # Otherwise all faults might hit the initial copy.
                    support.wait(first)
        failovers = faults.count("failover")
        click.echo(
            f"pgbench into {describe_deployment(operator)} with {_KILLS} SIGKILLs and {failovers} failovers:"
            f" {_transactions(server)} transactions"
        )
        return _verdict(operator, server, readings)


def _migrations(nodes):
    with running_server(support.SETTINGS) as server, cluster_of(nodes) as operator:
        counts, tables = migrations.trial(operator, server, 300, pause_s=0.6, kill_every_s=20)
        click.echo(
            f"into {describe_deployment(operator)}: {dict(counts)},"
            f" {counts['wrong']} wrong readings; tables: {dict(tables)}"
        )
    return (counts["wrong"], tables["equal"], tables["different"]) == (0, migrations.LIVE_TABLES, 0)


def _random_updates(nodes):
    """Print the mirror's lag under random updates of a large table, and return whether both sums match.

    The table's UUID keys are the hashes of the numbers up to `_UUID_ROWS`.
    """
    settings = (*support.SETTINGS, "max_wal_size=4GB", "maintenance_work_mem=1GB")
    with running_server(settings) as server, cluster_of(nodes, memory_limit="1GB") as operator:
        publisher, first = Publisher(server.address), operator.cluster["n1"]
        publisher.run(
            f"CREATE TABLE t AS SELECT md5(g::text)::uuid AS id, 0 AS n FROM generate_series(1, {_UUID_ROWS}) g;"
            "ALTER TABLE t ADD PRIMARY KEY (id); CREATE PUBLICATION p FOR TABLE t"
        )
        began_s = time.monotonic()
        support.subscribe(first, server.address)
        support.wait(first, 3600)
        click.echo(f"copy of {_UUID_ROWS:,} rows with a UUID key: {time.monotonic() - began_s:.0f} s")
        script = server.data.with_name("update.sql")
        script.write_text(
            f"\\set g random(1, {_UUID_ROWS})\nUPDATE t SET n = n + 1 WHERE id = md5(:g::text)::uuid;"
        )
        lags_s = []
        with support.running_pgbench(server.address, "--rate", "1000", "--file", str(script)):
            for _ in range(2 * _SECONDS):
                time.sleep(1)
                lags_s += first.ask("SELECT lag_s FROM duckraft.subscriptions")[0]
        support.wait(first)
        ((mirror_sum,),), ((source_sum,),) = (
            first.ask("SELECT sum(n) FROM t"),
            publisher.run("SELECT sum(n) FROM t"),
        )
        click.echo(
            f"  {source_sum / len(lags_s):.0f} random updates/s: median lag {statistics.median(lags_s):.1f} s,"
            f" longest {max(lags_s):.1f} s, last {lags_s[-1]:.1f} s;"
            f" sums {'equal' if mirror_sum == source_sum else 'DIFFER'}"
        )
    return mirror_sum == source_sum


def _copy(nodes):
    """Time the initial copy against PostgreSQL's own subscriber, and return whether it is correct and fast enough."""
    with running_server(support.SETTINGS) as server:
        support.initialize(server.address, _GIGABYTE_SCALE)
        publisher = Publisher(server.address)
        publisher.run("CHECKPOINT")
        ((size,),) = publisher.run("SELECT pg_table_size('pgbench_accounts')")
        with running_server() as other:
            support.initialize(other.address, 1)
            subscriber = Publisher(other.address)
            subscriber.run(f"TRUNCATE {', '.join(support.TABLES)}")
            began_s = time.monotonic()
            subscriber.run(f"CREATE SUBSCRIPTION s CONNECTION {quote_string(server.address)} PUBLICATION p")
            while subscriber.run("SELECT 1 FROM pg_subscription_rel WHERE srsubstate NOT IN ('f', 's', 'r')"):
                time.sleep(0.1)
            theirs_s = time.monotonic() - began_s
        with cluster_of(nodes) as operator:
            began_s, first = time.monotonic(), operator.cluster["n1"]
            support.subscribe(first, server.address)
            support.wait(first)
            ours_s, differing = time.monotonic() - began_s, support.differing_tables(first, server.address)
            click.echo(
                f"initial copy of {size / 1e9:.2f} GB into {describe_deployment(operator)}:"
                f" {ours_s:.1f} s, PostgreSQL's subscriber"
                f" {theirs_s:.1f} s: {ours_s / theirs_s:.2f} times (goal {COPY_RATIO:g});"
                f" checksums {'DIFFER' if differing else 'equal'}"
            )
    return not differing and ours_s <= COPY_RATIO * theirs_s


def _large(nodes):
    """Mirror a huge INSERT, UPDATE and DELETE with little memory, and return whether the checksums match."""
    statements = {
        "INSERT": f"INSERT INTO t SELECT g, 0, md5(g::text) FROM generate_series(1, {_LARGE_ROWS}) g",
        "UPDATE": "UPDATE t SET n = id % 7",
        "DELETE": "DELETE FROM t",
    }
    with running_server(support.SETTINGS) as server, cluster_of(nodes, memory_limit="256MB") as operator:
        publisher, first = Publisher(server.address), operator.cluster["n1"]
        publisher.run("CREATE TABLE t (id int PRIMARY KEY, n int, v text); CREATE PUBLICATION p FOR TABLE t")
        support.subscribe(first, server.address)
        support.wait(first)
        click.echo(
            f"one transaction of {_LARGE_ROWS} rows into {describe_deployment(operator)}, memory_limit 256 MB:"
        )
        for verb, sql in statements.items():
            publisher.run(sql)
            began_s = time.monotonic()
            support.wait(first)
            took_s, peak_mb = time.monotonic() - began_s, _peak_mb(operator.cluster.primary().process_id)
            differing = support.differing_tables(first, server.address, {"t": "id, n, v"})
            checksums = "DIFFER" if differing else "equal"
            click.echo(
                f"  {verb} applied in {took_s:.0f} s, peak memory so far {peak_mb} MB, checksums {checksums}"
            )
            if differing:
                return False
    return True


def _peak_mb(process_id):
    status = Path(f"/proc/{process_id}/status").read_text()
    return int(status.partition("VmHWM:")[2].split()[0]) // 1000


def _tpch(nodes):
    memory = f"shared_buffers={psutil.virtual_memory().total // 8 >> 20}MB"
    with running_server((*support.SETTINGS, memory, "work_mem=128MB", "max_wal_size=8GB")) as server:
        _load_tpch(server.address)
        with (
            cluster_of(nodes) as operator,
            psycopg.connect(server.address, autocommit=True) as source,
            connect_remote((first := operator.cluster["n1"]).place.url_for(WAIT_TIMEOUT_S)) as database,
        ):
            began_s, session = time.monotonic(), database.session()
            support.subscribe(first, server.address)
            support.wait(first)
            click.echo(
                f"TPC-H scale 1 into {describe_deployment(operator)}: copied in {time.monotonic() - began_s:.0f} s"
            )
            times_s, agree = {session: [], source: []}, True
            for query in _tpch_queries():
                counts = set()
                for side, found in times_s.items():
                    side.execute(query).fetchall()
                    began_s = time.monotonic()
                    counts.add(len(side.execute(query).fetchall()))
                    found.append(time.monotonic() - began_s)
                agree &= len(counts) == 1
    ours_s, theirs_s = map(sum, times_s.values())
    click.echo(
        f"  22 queries, second runs: mirror {ours_s:.1f} s, PostgreSQL {theirs_s:.1f} s"
        f" ({theirs_s / ours_s:.1f} times); row counts {'equal' if agree else 'DIFFER'}"
    )
    return agree


def _tpch_queries():
    """Return the TPC-H queries in SQL that both PostgreSQL and duckraft accept."""
    queries = tpch_data.queries(tpch_data.QUERY_NUMBERS).values()
    return [re.sub(r"INTERVAL (\d+)", r"INTERVAL '\1'", query) for query in queries]


def _load_tpch(address):
    folder = tpch_data.generate(1, tpch_data.default_folder(1))
    with psycopg.connect(address, autocommit=True) as connection:
        connection.execute(tpch_data.plain_schema())
        for table, key in _TPCH_KEYS.items():
            with (
                tempfile.NamedTemporaryFile() as file,
                connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT csv)") as copy,
            ):
                duckdb.read_parquet(str(tpch_data.file(table, folder))).write_csv(
                    file.name, header=False, use_tmp_file=False
                )
                while text := file.read(1 << 20):
                    copy.write(text)
            connection.execute(f"ALTER TABLE {table} ADD PRIMARY KEY ({key})")
        for sql in (*(f"CREATE INDEX ON {one}" for one in _TPCH_INDEXES), "VACUUM ANALYZE", "CHECKPOINT"):
            connection.execute(sql)
        connection.execute("CREATE PUBLICATION p FOR ALL TABLES")


PARTS = {
    "lag": _lag,
    "lag-apart": partial(_lag, is_apart=True),
    "faults": _faults,
    "migrations": _migrations,
    "random-updates": _random_updates,
    "copy": _copy,
    "large": _large,
    "tpch": _tpch,
}


@click.command()
@click.argument("parts", nargs=-1, type=click.Choice(list(PARTS)))
@click.option(
    "--nodes",
    type=click.Choice(["1", "2", "4"]),
    default="1",
    show_default=True,
    help="One server, two groups of one replica, or two groups of three.",
)
def mirror(parts, nodes):
    """Mirror a real PostgreSQL; exit 1 if a goal is missed."""
    met = [PARTS[part](int(nodes)) for part in parts or PARTS]
    raise SystemExit(0 if all(met) else 1)
