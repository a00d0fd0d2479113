"""These benchmarks mirror a local PostgreSQL, and measure the mirror's lag and the speed of TPC-H on it."""

from __future__ import annotations

import re
import statistics
import tempfile
import time
from contextlib import contextmanager

import click
import duckdb
import psutil

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.contestants import POSTGRESQL
from tests.bench.harness.meters import percentile, timed
from tests.bench.harness.waits import TIMEOUT_S
from tests.comparisons.analytics.tpch import data as tpch_data
from tests.faults.cluster import mirror as mirroring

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
_TPCH_INDEXES = ("lineitem (l_partkey, l_suppkey)", "orders (o_custkey)")
"""Without these indexes, PostgreSQL needs hours for the correlated subqueries."""


@click.group()
def mirror():
    """Mirror a real PostgreSQL, which shares the cores."""


@contextmanager
def _publisher_and_mirror(bench, contestant, *settings, memory_limit="4GB"):
    """Start PostgreSQL and duckraft, and yield the former's target and the latter's deployment."""
    with (
        bench.serve(POSTGRESQL, postgresql_settings=(*mirroring.SETTINGS, *settings)) as publisher,
        bench.serve(contestant, memory_limit=memory_limit, forms_groups=True, detached=True) as deployment,
    ):
        yield publisher.target, deployment


def _copy(node, publisher):
    mirroring.subscribe(node, publisher.dsn)
    mirroring.wait(node, 2 * TIMEOUT_S)


@benchmark(runs=1)
@layouts_option("server")
@click.option("--scale", default=10, help="pgbench's, in 100,000 accounts.")
@click.option("--seconds", default=60)
def lag(bench, layouts, scale, seconds):
    """Measure the lag under pgbench at full rate, and check that every read sees whole transactions."""
    for one in bench.turns(bench.contestants(*layouts)):
        with _publisher_and_mirror(bench, one) as (publisher, deployment):
            node = deployment.cluster["n1"]
            mirroring.initialize(publisher.dsn, scale)
            with mirroring.running_pgbench(publisher.dsn):
                bench.record("pgbench alone", one, _pgbench_rate(publisher, 5), "transactions/s")
                mirroring.subscribe(node, publisher.dsn)
                with mirroring.reading(node) as readings:
                    bench.record("caught up after", one, timed(_catch_up, node), "s")
                    skipped = len(readings.lags_s)
                    bench.record("pgbench mirrored", one, _pgbench_rate(publisher, seconds), "transactions/s")
            for percent in (50, 99):
                bench.record(f"lag: p{percent}", one, percentile(readings.lags_s[skipped:], percent), "s")
            bench.check(one, not readings.unequal, f"{len(readings.unequal)} readings had unequal sums")
            bench.fail(one, [f"{name} differs" for name in mirroring.differing_tables(node, publisher.dsn)])


def _pgbench_rate(publisher, seconds):
    count = "SELECT count(*) FROM pgbench_history"
    ((before,),) = publisher.query(count)
    time.sleep(seconds)
    return (publisher.query(count)[0][0] - before) / seconds


def _catch_up(node):
    """Wait until the lag that the initial copy has caused stops shrinking."""
    before_s = float("inf")
    while (lag_s := mirroring.wait(node).lag_s) < before_s:
        before_s = lag_s


@benchmark(runs=1, name="random-updates")
@layouts_option("server")
@click.option("--rows", default=50_000_000)
@click.option("--seconds", default=120)
def random_updates(bench, layouts, rows, seconds):
    """Measure the lag under 1,000 random updates a second of a table with a UUID key, with a memory limit of 1 GB."""
    settings, total = ("max_wal_size=4GB", "maintenance_work_mem=1GB"), "SELECT sum(n) FROM t"
    script = bench.enter_context(bench.scratch()) / "update.sql"
    script.write_text(f"\\set g random(1, {rows})\nUPDATE t SET n = n + 1 WHERE id = md5(:g::text)::uuid;")
    for one in bench.turns(bench.contestants(*layouts)):
        with _publisher_and_mirror(bench, one, *settings, memory_limit="1GB") as (publisher, deployment):
            node, lags_s = deployment.cluster["n1"], []
            with publisher.connect() as connection:
                connection.execute(
                    f"CREATE TABLE t AS SELECT md5(g::text)::uuid AS id, 0 AS n FROM generate_series(1, {rows}) g;"
                    "ALTER TABLE t ADD PRIMARY KEY (id); CREATE PUBLICATION p FOR TABLE t"
                )
            bench.record("initial copy", one, timed(_copy, node, publisher), "s")
            with mirroring.running_pgbench(publisher.dsn, "--rate", "1000", "--file", str(script)):
                for _ in range(seconds):
                    time.sleep(1)
                    lags_s += node.ask("SELECT lag_s FROM duckraft.subscriptions")[0]
            mirroring.wait(node)
            bench.check(one, node.ask(total) == publisher.query(total), "the sums differ")
            bench.record("updates", one, publisher.query(total)[0][0] / seconds, "rows/s")
            bench.record("lag: median", one, statistics.median(lags_s), "s")
            bench.record("lag: longest", one, max(lags_s), "s")
            bench.record("lag: last", one, lags_s[-1], "s")


@benchmark(runs=1)
@layouts_option("server")
@click.option("--scale", default=1.0, help="The scale factor.")
def tpch(bench, layouts, scale):
    """Time the second execution of each TPC-H query, on PostgreSQL and on its mirror."""
    memory = f"shared_buffers={psutil.virtual_memory().total // 8 >> 20}MB"
    # Both accept a quoted interval.
    queries = [
        re.sub(r"INTERVAL (\d+)", r"INTERVAL '\1'", tpch_data.query(at).sql) for at in tpch_data.QUERY_NUMBERS
    ]
    for one in bench.turns(bench.contestants(*layouts)):
        with (
            _publisher_and_mirror(bench, one, memory, "work_mem=128MB", "max_wal_size=8GB") as (
                publisher,
                deployment,
            ),
            publisher.connect() as source,
            bench.connect(one, deployment) as worker,
        ):
            _load_tpch(source, tpch_data.generate(scale))
            bench.record("initial copy", one, timed(_copy, deployment.cluster["n1"], publisher), "s")
            theirs_s = ours_s = 0.0
            for sql in queries:
                bench.check(
                    one, source.execute(sql).rowcount == len(worker.execute(sql)), f"row counts differ: {sql}"
                )
                theirs_s += timed(source.execute, sql)
                ours_s += worker.time(sql)[0]
            bench.record("22 queries", POSTGRESQL, theirs_s, "s")
            bench.record("22 queries", one, ours_s, "s")


def _load_tpch(connection, folder):
    for name, table in tpch_data.tables().items():
        connection.execute(table.create)
        with (
            tempfile.NamedTemporaryFile() as file,
            connection.cursor().copy(f"COPY {name} FROM STDIN (FORMAT csv)") as copy,
        ):
            rows = duckdb.read_parquet(str(tpch_data.file(name, folder)))
            rows.write_csv(file.name, header=False, use_tmp_file=False)
            while text := file.read(1 << 20):
                copy.write(text)
        connection.execute(f"ALTER TABLE {name} ADD PRIMARY KEY ({_TPCH_KEYS[name]})")
    for sql in (*(f"CREATE INDEX ON {one}" for one in _TPCH_INDEXES), "VACUUM ANALYZE", "CHECKPOINT"):
        connection.execute(sql)
    connection.execute("CREATE PUBLICATION p FOR ALL TABLES")


for command in (lag, random_updates, tpch):
    mirror.add_command(command)
