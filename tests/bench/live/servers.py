"""These databases speak PostgreSQL's protocol: PostgreSQL, duckraft on loopback, and a user's own cluster."""

from __future__ import annotations

import itertools
from contextlib import contextmanager
from functools import partial

import click
import psutil
import psycopg

from duckraft.engine.types import quote_string
from tests.bench.harness.waits import wait_for_replicas
from tests.faults.cluster.deployments import processes

from .orders import TENANTS

SCHEMA = "live_benchmark"
_PRIMARY_KEY, _FOREIGN_KEY = "PRIMARY KEY (tenant, id)", "FOREIGN KEY (tenant) REFERENCES tenants (id)"
_FILL_TENANTS = f"INSERT INTO tenants SELECT i FROM generate_series(0, {TENANTS + 1}) AS numbers(i)"


def _execute(connection, sql, parameters=None):
    cursor = connection.execute(sql, parameters or None, prepare=parameters is not None)
    return cursor.fetchall() if cursor.pgresult.nfields else []


class _Server:
    """Sessions go to the `targets` in turn, and begin with the statements in `setup`."""

    is_embedded = False

    def __init__(self, targets, setup):
        self._targets, self._setup = targets, setup
        self._turns = itertools.cycle(targets)

    def run(self, *statements):
        """Run statements in a new session on the first target, and return the rows of the last."""
        with self._connect(self._targets[0]) as connection:
            return [_execute(connection, sql) for sql in statements][-1]

    @contextmanager
    def client(self, dialect="postgresql"):
        with self._connect(next(self._turns), dialect) as connection:
            yield partial(_execute, connection)

    def gauges(self):
        return {}

    @contextmanager
    def _connect(self, target, dialect="postgresql"):
        with target.connect(dialect) as connection:
            for sql in self._setup:
                connection.execute(sql)
            yield connection

    def _copy(self, file):
        self.run(f"COPY orders FROM {quote_string(str(file))} (FORMAT csv)")


class PostgreSQL(_Server):
    """This `Database` has an index for the queries of one tenant, and another for those of all."""

    SETTINGS = (
        "shared_buffers=2GB",
        "work_mem=128MB",
        "max_wal_size=4GB",
        "jit=off",
        "random_page_cost=1.1",
        "plan_cache_mode=force_custom_plan",
    )

    def __init__(self, deployment):
        super().__init__([deployment.target], ())

    def load(self, orders, folder):
        self.run(
            "CREATE TABLE tenants (id INT PRIMARY KEY)",
            _FILL_TENANTS,
            f"CREATE TABLE orders ({orders.columns})",
        )
        self._copy(orders.csv(folder))
        self.run(
            "SET maintenance_work_mem = '1GB'",
            f"ALTER TABLE orders ADD {_PRIMARY_KEY}, ADD {_FOREIGN_KEY}",
            "CREATE INDEX ON orders (tenant, created)",
            "CREATE INDEX ON orders USING brin (created)",
            "VACUUM ANALYZE",
            "CHECKPOINT",
        )

    def reset(self, orders):
        self.run(f"DELETE FROM orders WHERE {orders.is_new}", "VACUUM ANALYZE", "CHECKPOINT")


class _Duckraft(_Server):
    def load(self, orders, folder):
        self._create("tenants", "(id INT PRIMARY KEY) REFERENCE")
        self.run(_FILL_TENANTS)
        layout = "SHARD BY HASH (tenant) SORTED BY (tenant, created)"
        self._create("orders", f"({orders.columns}, {_PRIMARY_KEY}, {_FOREIGN_KEY}) {layout}")
        self._copy(orders.csv(folder))
        self.run("OPTIMIZE TABLE orders")
        self.settle()

    def reset(self, orders):
        self.run(f"DELETE FROM orders WHERE {orders.is_new}", "OPTIMIZE TABLE orders")
        self.settle()

    def settle(self):
        """Finish the work that earlier statements have left behind."""

    def _create(self, table, definition):
        self.run(f"CREATE TABLE {table} {definition}")


class Local(_Duckraft):
    """This `Database` is a server or a cluster that the benchmark has started. Its clients use all nodes."""

    def __init__(self, stack, deployment, has_replicas, setup):
        super().__init__([deployment.at(name) for name in deployment.cluster.nodes], setup)
        self._deployment = deployment
        self._primary = stack.enter_context(deployment.target.connect()) if has_replicas else None

    def settle(self):
        self.run("CHECKPOINT")
        if self._primary:
            wait_for_replicas(self._deployment)

    def gauges(self):
        cluster = self._deployment.cluster
        used = [
            psutil.Process(one).memory_info() for name in cluster.nodes for one in processes(cluster, name)
        ]
        found = {
            ("resident memory", "MB"): sum(one.rss for one in used) / 1e6,
            ("memory without mapped files", "MB"): sum(one.rss - one.shared for one in used) / 1e6,
        }
        if self._primary:
            lags = "SELECT max(lag_s), max(position) - min(applied) FROM duckraft.replicas"
            ((lag_s, unapplied),) = _execute(self._primary, lags)
            found |= {("replication lag", "s"): lag_s or 0, ("unapplied log", "entries"): unapplied or 0}
        return found


class Own(_Duckraft):
    """This `Database` is a new schema in a user's cluster. `stack` drops each object that was created, and no other."""

    def __init__(self, stack, target, setup):
        super().__init__([target], [*setup, "SET result_cache = off", f"SET search_path = {SCHEMA}"])
        self._stack, outside = stack, _Server([target], ())
        try:
            outside.run(f"CREATE SCHEMA {SCHEMA}")
        except psycopg.Error as error:
            raise click.ClickException(
                f"cannot create the schema {SCHEMA}, so nothing was changed: {error}"
            ) from error
        stack.callback(outside.run, f"DROP SCHEMA {SCHEMA}")

    def _create(self, table, definition):
        super()._create(f"{SCHEMA}.{table}", definition)
        self._stack.callback(self.run, f"DROP TABLE {SCHEMA}.{table}")

    def _copy(self, file):
        with (
            self._connect(self._targets[0]) as connection,
            connection.cursor().copy(f"COPY {SCHEMA}.orders FROM STDIN (FORMAT csv)") as copy,
            file.open("rb") as source,
        ):
            while block := source.read(1 << 20):
                copy.write(block)
