"""These benchmarks time operations at two sizes, to find those that grow faster than their job.

The large table is that of `live`, loaded from Parquet. Each figure is also given as a multiple of the smallest size's.
"""

from __future__ import annotations

import itertools
import random
import statistics
from datetime import timedelta

import click

from duckraft.engine.retry import until
from duckraft.engine.types import quote_string
from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import DUCKDB, SERVER, Contestant
from tests.bench.harness.meters import peak_mb, timed
from tests.bench.harness.waits import TIMEOUT_S, wait_for_replicas, wait_until
from tests.bench.live.orders import BATCH_ROWS, DAYS, INSERT, ON_CONFLICT, Orders, plain_duckdb
from tests.bench.live.variants import ROLLUP

_LAYOUT = "SHARD BY HASH (tenant) SORTED BY (tenant, created)"
_UPSERTS, _REPEATS, _EXPIRED_DAYS = 60, 10, DAYS // 10
_POLL_S = 0.05
_PARTS = ("restart", "operations")

_rows_option = click.option(
    "--rows", "sizes", multiple=True, default=(5_000_000, 50_000_000), type=click.IntRange(min=100_000)
)


@click.group()
def growth():
    """Time operations at several sizes."""


@growth.add_command
@benchmark(runs=1)
@_rows_option
@click.option("--part", "parts", multiple=True, default=_PARTS, type=click.Choice(_PARTS))
def rows(bench, sizes, parts):
    """Load and sort the table beside DuckDB, kill the server, and run the operations that read every row."""
    files = {size: _parquet(bench, size) for size in sorted(sizes)}
    for one in bench.turns(bench.contestants(DUCKDB, SERVER)):
        measure = _sort_in_duckdb if one == DUCKDB else _on_server
        _compare(
            bench,
            one,
            "rows",
            {size: measure(bench, one, Orders(size), files[size], parts) for size in files},
        )


@growth.add_command
@benchmark(runs=1)
@_rows_option
def replicas(bench, sizes):
    """Add two replicas to a loaded node, and kill it."""
    files = {size: _parquet(bench, size) for size in sorted(sizes)}
    for one in bench.turns(bench.contestants(Contestant("cluster", nodes=2))):
        _compare(
            bench, one, "rows", {size: _on_cluster(bench, one, Orders(size), files[size]) for size in files}
        )


@growth.add_command
@benchmark(runs=1)
@click.option("--tables", "sizes", multiple=True, default=(50, 500), type=click.IntRange(min=_REPEATS))
def tables(bench, sizes):
    """Start a server with many small tables, query them and change them."""
    for one in bench.turns(bench.contestants(SERVER)):
        _compare(bench, one, "tables", {size: _among_tables(bench, one, size) for size in sorted(sizes)})


def _compare(bench, contestant, noun, figures_by_size):
    """Record the figures that each size yields with their values and units, and their ratios to the first size's."""
    first = {}
    for size, figures in figures_by_size.items():
        for figure, value, unit in figures:
            bench.record(f"{figure}, {size:,} {noun}", contestant, value, unit)
            if figure in first:
                bench.record(f"{figure}, growth to {size:,}", contestant, value / first[figure], "times")
            first.setdefault(figure, value)


def _parquet(bench, size):
    """Write the rows in the order of their times, and return the file's quoted name."""
    file = quote_string(str(bench.enter_context(bench.scratch()) / "orders.parquet"))
    with plain_duckdb() as connection:
        connection.execute(f"COPY ({Orders(size).select()}) TO {file}")
    return file


def _sort_in_duckdb(bench, contestant, _orders, file, _parts):
    with bench.embed(contestant, memory_limit="4GB") as worker:
        load = f"CREATE TABLE orders AS FROM {file} ORDER BY tenant, created; CHECKPOINT"
        yield "sorted load", timed(worker.execute, load), "s"


def _on_server(bench, contestant, orders, file, parts):
    with bench.serve(contestant) as deployment:
        node = deployment.cluster["n1"]
        yield from _load(deployment, orders, file)
        yield "peak memory of the load", peak_mb(node.process_id), "MB"
        if "restart" in parts:
            upserts = iter(_upserts(orders))
            with deployment.target.connect() as connection:
                times_s = [timed(connection.execute, next(upserts)) for _ in range(_UPSERTS)]
            yield "first upsert", times_s[0], "s"
            yield "warm upsert", 1000 * statistics.median(times_s[_UPSERTS // 2 :]), "ms"
            yield "from SIGKILL to an upsert", timed(_restart, deployment, node.kill, next(upserts)), "s"
            node.stop()
            yield "from a clean stop to an upsert", timed(_restart, deployment, node.kill, next(upserts)), "s"
            _check(bench, contestant, node, orders)
        if "operations" in parts:
            with bench.scratch() as folder:
                yield from _operations(deployment, orders, folder)


def _on_cluster(bench, contestant, orders, file):
    with bench.serve(contestant, failure_timeout=None) as deployment:
        cluster, upserts = deployment.cluster, _upserts(orders)
        yield (
            "sorted load",
            sum(value for _, value, _ in itertools.islice(_load(deployment, orders, file), 2)),
            "s",
        )
        yield "the replica's lag after it", timed(wait_for_replicas, deployment), "s"
        yield (
            "adding a replica",
            timed(cluster.grow, 1, TIMEOUT_S) + timed(wait_for_replicas, deployment),
            "s",
        )
        with deployment.target.connect() as connection:
            for sql in upserts[:_UPSERTS]:
                connection.execute(sql)
        wait_for_replicas(deployment)
        (killed := cluster.primary()).kill()
        yield "election", timed(until, lambda: cluster.primary() is not killed, TIMEOUT_S, _POLL_S), "s"
        successor = cluster.primary()
        with deployment.at(successor.name).connect() as connection:
            yield "first upsert after a failover", timed(connection.execute, upserts[-1]), "s"
        _check(bench, contestant, successor, orders)


def _load(deployment, orders, file):
    with deployment.target.connect() as connection:
        connection.execute(f"CREATE TABLE orders ({orders.columns}, PRIMARY KEY (tenant, id)) {_LAYOUT}")
        copy_s = timed(connection.execute, f"COPY orders FROM {file} (FORMAT parquet)")
        optimize_s = timed(connection.execute, "OPTIMIZE TABLE orders")
    yield "COPY", copy_s, "s"
    yield "OPTIMIZE TABLE", optimize_s, "s"
    yield "sorted load", copy_s + optimize_s, "s"


def _upserts(orders):
    """Return statements that each change stored rows, chosen at random."""
    numbers = random.Random(0).sample(range(orders.rows), (_UPSERTS + 2) * BATCH_ROWS)
    texts = orders.values(numbers)
    starts = range(0, len(texts), BATCH_ROWS)
    return [INSERT + ", ".join(texts[first : first + BATCH_ROWS]) + ON_CONFLICT for first in starts]


def _restart(deployment, end, statement):
    end()
    deployment.cluster["n1"].start()
    deployment.cluster.wait_until_healthy(TIMEOUT_S)
    with deployment.target.connect() as connection:
        connection.execute(statement)


def _check(bench, contestant, node, orders):
    ((count,),) = node.ask("SELECT count(*) FROM orders")
    bench.check(contestant, count == orders.rows, f"upserts of stored keys have left {count:,} rows")


def _operations(deployment, orders, folder):
    with deployment.target.connect(dialect=None) as connection:

        def ask(sql):
            return connection.execute(sql).fetchall()

        def run(sql):
            return timed(connection.execute, sql)

        connection.execute(_upserts(orders)[0])
        yield "CHECKPOINT after an upsert", run("CHECKPOINT"), "s"
        yield "ADD COLUMN", run("ALTER TABLE orders ADD COLUMN priority INT DEFAULT 0"), "s"
        yield "CREATE INDEX", run("CREATE INDEX by_customer ON orders (customer)"), "s"
        yield "first read by the index", run("SELECT count(*) FROM orders WHERE customer = 7"), "s"
        yield "building a rollup", run(ROLLUP), "s"
        connection.execute("DROP MATERIALIZED VIEW daily")
        archive_s = run(f"SET GLOBAL archive = {quote_string(str(folder))}")
        is_backed_up = "SELECT last_backup_at IS NOT NULL FROM duckraft.archive"
        yield "backup", archive_s + timed(wait_until, ask, is_backed_up), "s"
        connection.execute("RESET GLOBAL archive")
        connection.execute("ALTER TABLE orders SET SORTED BY (customer, created)")
        yield "OPTIMIZE TABLE for another sort key", run("OPTIMIZE TABLE orders"), "s"
        ((now,),) = ask("SELECT localtimestamp")
        ttl_s = (now - orders.start - timedelta(days=_EXPIRED_DAYS)).total_seconds()
        run(f"ALTER TABLE orders SET (ttl = '{ttl_s:.0f} seconds', ttl_column = 'created')")
        fewer = "SELECT count(*) <= {} FROM orders"
        wait_until(ask, fewer.format(orders.rows - 1), _POLL_S)
        left = orders.rows - orders.rows * _EXPIRED_DAYS // DAYS
        yield "a TTL's pass over a tenth", timed(wait_until, ask, fewer.format(left), 0.5), "s"


def _among_tables(bench, contestant, count):
    def median_ms(template, numbers=range(_REPEATS)):
        return 1000 * statistics.median(timed(connection.execute, template.format(at)) for at in numbers)

    create = "CREATE TABLE t{} (id BIGINT PRIMARY KEY, kind TEXT, amount INT) SHARD BY HASH (id)"
    with bench.serve(contestant) as deployment:
        node = deployment.cluster["n1"]
        with deployment.target.connect(dialect=None) as connection:
            for at in range(count):
                connection.execute(create.format(at))
                connection.execute(f"INSERT INTO t{at} SELECT i, 'k' || i % 9, i FROM range(1000) numbers(i)")
            yield "query", median_ms("SELECT kind, sum(amount) FROM t{} GROUP BY kind"), "ms"
            yield "CREATE TABLE", median_ms(create, range(count, count + _REPEATS)), "ms"
            yield "ADD COLUMN", median_ms("ALTER TABLE t{} ADD COLUMN note TEXT"), "ms"
            yield "CREATE INDEX", median_ms("CREATE INDEX i{0} ON t{0} (amount)"), "ms"
            yield "DROP TABLE", median_ms("DROP TABLE t{}", range(count, count + _REPEATS)), "ms"
            connection.execute("CHECKPOINT")
            connection.execute("UPDATE t0 SET amount = 0")
            yield "CHECKPOINT after an update", 1000 * timed(connection.execute, "CHECKPOINT"), "ms"
        node.stop()
        yield (
            "from a clean stop to a query",
            timed(_restart, deployment, node.kill, "SELECT count(*) FROM t0"),
            "s",
        )
