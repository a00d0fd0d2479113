"""This benchmark measures how long statements and background jobs wait while random DDL changes their table."""

from __future__ import annotations

import itertools
import random
import time
from collections import Counter
from contextlib import ExitStack
from datetime import UTC, datetime
from functools import partial

import click
import psycopg

from tests.bench.harness.bench import benchmark, layouts_option
from tests.bench.harness.meters import Loop, run_for

_TENANTS, _STAYING_ROWS, _BATCH_ROWS = 200, 20_000, 2000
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
_PACES = (
    ("ddl", {"pause_s": 3}),
    *[("scan", {"pause_s": 0.2})] * 2,
    ("dashboard", {"pause_s": 0.1}),
    ("show_jobs", {"pause_s": 1}),
    ("insert", {"pause_s": 0.2}),
    ("copy", {"period_s": 2}),
    *[("transaction", {"pause_s": 0.1})] * 2,
)
"""Each client has an action. Only the producer makes up for lost time, as one that reads from a queue would."""


def _create(connection, on):
    connection.execute(
        "CREATE TABLE events (tenant INTEGER, id BIGINT, created TIMESTAMPTZ, amount INTEGER, ver INTEGER,"
        f" details JSON, PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant){on} SORTED BY (tenant, created)"
    )
    connection.execute(
        f"INSERT INTO events SELECT i % {_TENANTS}, i, now() + INTERVAL 1 DAY, i % 1000, 0, '{{}}'"
        f" FROM range({_STAYING_ROWS}) AS numbers(i)"
    )
    connection.execute("ALTER TABLE events SET (ttl = '30 seconds', ttl_column = 'created')")
    for name, query in _VIEWS.items():
        connection.execute(f"CREATE INCREMENTAL MATERIALIZED VIEW {name} AS {query}")


class _Clients:
    """Each action runs on a connection to a random node. `errors` counts failures by action and SQLSTATE."""

    def __init__(self, seed):
        self._random, self._ids = random.Random(seed), itertools.count(_STAYING_ROWS)
        self._applied, self._began_at = [False] * len(_DDL), time.time()
        self.errors, self.job_age_s = Counter(), 0.0

    def attempt(self, action, connections):
        try:
            getattr(self, action)(self._random.choice(connections))
        except psycopg.Error as error:
            self.errors[action, error.sqlstate] += 1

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
        now, ids = datetime.now(UTC).isoformat(), list(itertools.islice(self._ids, _BATCH_ROWS))
        with connection.cursor().copy("COPY events (tenant, id, created, amount) FROM STDIN") as copy:
            copy.write("".join(f"{id_ % _TENANTS}\t{id_}\t{now}\t{id_ % 1000}\n" for id_ in ids))

    def _update(self, connection):
        id_ = self._random.randrange(_STAYING_ROWS)
        connection.execute(
            f"UPDATE events SET amount = amount + 1 WHERE tenant = {id_ % _TENANTS} AND id = {id_}"
        )

    def transaction(self, connection):
        with connection.transaction():
            self._update(connection)
            time.sleep(self._random.uniform(0, 0.5))
            self._update(connection)

    def show_jobs(self, connection):
        for job in connection.cursor(row_factory=psycopg.rows.namedtuple_row).execute("SHOW JOBS"):
            ended_at = job.last_run_at.timestamp() + job.duration_s if job.last_run_at else self._began_at
            self.job_age_s = max(self.job_age_s, time.time() - ended_at)


@benchmark(runs=1)
@layouts_option("groups")
@click.option("--seconds", default=600)
@click.option("--seed", default=0)
def ddl(bench, layouts, seconds, seed):
    """Run random DDL concurrently with readers, writers, a TTL and two incremental views."""
    for one in bench.turns(bench.contestants(*layouts)):
        with bench.serve(one, memory_limit="2GB") as deployment, ExitStack() as stack:
            _run(bench, one, deployment, stack, _Clients(seed), seconds)


def _run(bench, contestant, deployment, stack, clients, seconds):
    def connect(name):
        connection = stack.enter_context(deployment.at(name).connect(dialect=None))
        connection.execute("SET statement_timeout = '60s'")
        return connection

    _create(connection := connect("n1"), deployment.target.on)
    loops = [
        (action, Loop(partial(clients.attempt, action, [*map(connect, deployment.cluster.nodes)]), **pace))
        for action, pace in _PACES
    ]
    run_for(seconds, [loop for _, loop in loops])
    for action in dict(_PACES):
        latencies_s = [latency_s for name, loop in loops if name == action for latency_s in loop.latencies_s]
        bench.record(f"{action}: attempts", contestant, len(latencies_s))
        bench.record(f"{action}: longest wait", contestant, max(latencies_s), "s")
    for (action, sqlstate), count in clients.errors.items():
        bench.record(f"{action}: errors {sqlstate}", contestant, count)
    bench.record("longest time without a job's success", contestant, clients.job_age_s, "s")
    connection.execute("ALTER TABLE events RESET (ttl)")
    connection.execute("SET view_rewrite = off")
    for name, query in _VIEWS.items():
        is_right = sorted(connection.execute(f"FROM {name}")) == sorted(connection.execute(query))
        bench.check(contestant, is_right, f"{name} differs from its query")
