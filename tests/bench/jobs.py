"""These benchmarks check that no statement freezes under DDL, and that background jobs keep up under load."""

from __future__ import annotations

import itertools
import random
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

import click
import psycopg

from .keyed_table import LAYOUTS, connect, deployed

_TENANTS, _STAYING_ROWS, _BATCH_ROWS = 200, 20_000, 2000
_WAIT_GOAL_S, _JOB_GOAL_S = 10, 60
_VIEWS = {
    "by_tenant": "SELECT tenant, count(*) AS n, sum(amount) AS total FROM events GROUP BY 1",
    "by_amount": "SELECT amount % 10 AS digit, count(*) AS n FROM events GROUP BY 1",
}
_ALTER = "ALTER TABLE events "
_DDL = [
    (_ALTER + "ALTER ver TYPE BIGINT", _ALTER + "ALTER ver TYPE INTEGER"),
    (_ALTER + "ADD COLUMN note INTEGER", _ALTER + "DROP COLUMN note"),
    (_ALTER + "ALTER amount SET NOT NULL", _ALTER + "ALTER amount DROP NOT NULL"),
    (_ALTER + "ALTER ver SET DEFAULT 1", _ALTER + "ALTER ver DROP DEFAULT"),
    (_ALTER + "ADD CONSTRAINT positive CHECK (amount >= 0)", _ALTER + "DROP CONSTRAINT positive"),
    (_ALTER + "RENAME details TO extra", _ALTER + "RENAME extra TO details"),
    ("CREATE INDEX by_id ON events (id)", "DROP INDEX by_id"),
    ("CREATE TABLE other (id INTEGER PRIMARY KEY)", "DROP TABLE other"),
]
"""Each pair is a change and its inverse."""


def _create(connection, on, ttl_s, views):
    connection.execute(
        "CREATE TABLE events (tenant INTEGER, id BIGINT, created TIMESTAMPTZ, amount INTEGER, ver INTEGER,"
        f" details JSON, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant){on} SORTED BY (tenant, created)"
    )
    connection.execute(
        f"INSERT INTO events SELECT i % {_TENANTS}, i, now() + INTERVAL 1 DAY, i % 1000, 0, '{{}}'"
        f" FROM range({_STAYING_ROWS}) AS numbers(i)"
    )
    connection.execute(f"ALTER TABLE events SET (ttl = '{ttl_s} seconds', ttl_column = 'created')")
    for name in views:
        connection.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW {name} AS {_VIEWS[name]}")


class _Clients:
    """`_Clients` runs actions in loops on all nodes, and records their latencies and errors by name."""

    def __init__(self, cluster, seed, batch_rows=_BATCH_ROWS):
        self._batch_rows = batch_rows
        self._cluster, self._random = cluster, random.Random(seed)
        self._ids = itertools.count(_STAYING_ROWS)
        self._applied = [False] * len(_DDL)
        self.latencies_s, self.errors = defaultdict(list), Counter()
        self.job_age_s = self.job_lag_s = self.lateness_s = 0.0
        self._began_at = time.time()

    def run(self, seconds, actions):
        """Repeat each (action, period in seconds) in a thread of its own, and print the results."""
        is_over = threading.Event()
        with ThreadPoolExecutor(len(actions)) as pool:
            loops = [pool.submit(self._repeat, action, period_s, is_over) for action, period_s in actions]
            time.sleep(seconds)
            is_over.set()
        for loop in loops:
            loop.result()
        for name, latencies_s in sorted(self.latencies_s.items()):
            click.echo(f"  {name:12} {len(latencies_s):6} times, longest {max(latencies_s):.1f} s")
        for (name, sqlstate, message), count in sorted(self.errors.items()):
            click.echo(f"  {name}: {count} x {sqlstate} {message}")

    def _repeat(self, action, period_s, is_over):
        connections = [connect(self._cluster, name) for name in self._cluster.nodes]
        for connection in connections:
            connection.execute("SET statement_timeout = '60s'")
        due_s = time.monotonic()
        while not is_over.wait(due_s - time.monotonic()):
            began_s = time.monotonic()
            try:
                action(self._random.choice(connections))
            except psycopg.Error as error:
                self.errors[action.__name__, error.sqlstate or "", str(error).splitlines()[0][:100]] += 1
            self.latencies_s[action.__name__].append(time.monotonic() - began_s)
            # Only the producer makes up for lost time, as one that reads from a queue would.
            due_s = (due_s if action == self.copy else time.monotonic()) + period_s
        for connection in connections:
            connection.close()

    def ddl(self, connection):
        at = self._random.randrange(len(_DDL))
        connection.execute(_DDL[at][self._applied[at]])
        self._applied[at] ^= True

    def scan(self, connection):
        queries = ["SELECT max(id) FROM events", *(f"FROM {name}" for name in _VIEWS)]
        connection.execute(self._random.choice(queries)).fetchall()

    def dashboard(self, connection):
        tenant = self._random.randrange(_TENANTS)
        connection.execute(f"SELECT max(amount) FROM events WHERE tenant = {tenant}").fetchall()

    def insert(self, connection):
        rows = ", ".join(f"({id_ % _TENANTS}, {id_}, now(), 1)" for id_ in itertools.islice(self._ids, 10))
        connection.execute(f"INSERT INTO events (tenant, id, created, amount) VALUES {rows}")

    def copy(self, connection):
        now, ids = datetime.now(UTC).isoformat(), list(itertools.islice(self._ids, self._batch_rows))
        with connection.cursor().copy("COPY events (tenant, id, created, amount) FROM STDIN") as copy:
            copy.write("".join(f"{id_ % _TENANTS}\t{id_}\t{now}\t{id_ % 1000}\n" for id_ in ids))

    def update(self, connection):
        id_ = self._random.randrange(_STAYING_ROWS)
        connection.execute(
            f"UPDATE events SET amount = amount + 1 WHERE tenant = {id_ % _TENANTS} AND id = {id_}"
        )

    def transaction(self, connection):
        with connection.transaction():
            self.update(connection)
            time.sleep(self._random.uniform(0, 0.5))
            self.update(connection)

    def show_jobs(self, connection):
        for job in connection.cursor(row_factory=psycopg.rows.namedtuple_row).execute("SHOW JOBS"):
            ended_at = job.last_run_at.timestamp() + job.duration_s if job.last_run_at else self._began_at
            self.job_age_s = max(self.job_age_s, time.time() - ended_at)
            self.job_lag_s = max(self.job_lag_s, job.lag_s or 0)

    def oldest_row(self, connection):
        (age_s,) = connection.execute("SELECT epoch(now()) - epoch(min(created)) FROM events").fetchone()
        self.lateness_s = max(self.lateness_s, age_s - _JOB_GOAL_S)


@click.group()
def jobs():
    """Check that statements and background jobs keep going under load."""


@jobs.command()
@click.option("--layout", default="groups", show_default=True, type=click.Choice(LAYOUTS))
@click.option("--seconds", default=600, show_default=True)
@click.option("--seed", default=0, show_default=True)
def ddl(layout, seconds, seed):
    """Run random DDL concurrently with readers, writers, a TTL and two incremental views."""
    with deployed(layout, "2GB") as (cluster, on), connect(cluster) as connection:
        _create(connection, on, 30, _VIEWS)
        clients = _Clients(cluster, seed)
        readers = [(clients.scan, 0.2), (clients.scan, 0.2), (clients.dashboard, 0.1), (clients.show_jobs, 1)]
        writers = [
            (clients.insert, 0.2),
            (clients.copy, 2),
            (clients.transaction, 0.1),
            (clients.transaction, 0.1),
        ]
        clients.run(seconds, [(clients.ddl, 3), *readers, *writers])
        connection.execute("ALTER TABLE events RESET (ttl)")
        connection.execute("SET view_rewrite = off")
        for name, query in _VIEWS.items():
            assert sorted(connection.execute(f"FROM {name}")) == sorted(connection.execute(query)), name
        (deadlocks,) = connection.execute(
            "SELECT count(*) FROM duckraft.all_deadlocks WHERE victim"
        ).fetchone()
    longest_s = max(map(max, clients.latencies_s.values()))
    click.echo(f"longest wait {longest_s:.1f} s (goal {_WAIT_GOAL_S}); at least {deadlocks} deadlocks broken")
    click.echo(
        f"longest time without a job's success {clients.job_age_s:.1f} s (goal {_JOB_GOAL_S}); views are right"
    )


@jobs.command()
@click.option("--layout", default="groups", show_default=True, type=click.Choice(LAYOUTS))
@click.option("--seconds", default=240, show_default=True)
@click.option("--rows-per-s", default=20_000, show_default=True)
@click.option("--batch-rows", default=20_000, show_default=True)
@click.option("--view/--no-view", default=True, show_default=True, help="Whether the table has a rollup.")
def ttl(layout, seconds, rows_per_s, batch_rows, view):
    """COPY rows at a steady rate into a table with a one-minute TTL, during updates and dashboard queries."""
    with deployed(layout, "2GB") as (cluster, on), connect(cluster) as connection:
        _create(connection, on, _JOB_GOAL_S, ["by_tenant"] * view)
        clients = _Clients(cluster, 0, batch_rows)
        producers = [(clients.copy, 4 * batch_rows / rows_per_s)] * 4
        others = [
            (clients.update, 0.5),
            (clients.dashboard, 0.5),
            (clients.show_jobs, 1),
            (clients.oldest_row, 2),
        ]
        clients.run(seconds, producers + others)
    failed = sum(count for (name, *_), count in clients.errors.items() if name == "copy")
    rate = (len(clients.latencies_s["copy"]) - failed) * batch_rows / seconds
    click.echo(
        f"{rate:,.0f} rows/s arrived; the TTL was at most {clients.lateness_s:.1f} s late (goal {_JOB_GOAL_S}),"
        f" and the largest lag in SHOW JOBS was {clients.job_lag_s:.1f} s"
    )
