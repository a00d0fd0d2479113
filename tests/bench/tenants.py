"""This benchmark compares multi-tenant dashboards on a sorted table with PostgreSQL's index on (tenant, time)."""

from __future__ import annotations

import random
import statistics
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import partial

import click
import psycopg

from tests.proxy.postgresql import running_server

from . import overload
from .keyed_table import LAYOUTS, LOAD_ROWS, START, connect, deployed

PARTS = ("throughput", "policy", "growth", "aging", "checkpoint", "view", "overload")
CLIENTS, WRITES_PER_S, _WRITERS = 8, 200, 8
UPSERTED_ROWS_PER_S, _UPSERT_ROWS, _UPSERTERS = 5000, 500, 2
_SHARE_ON_GROUPS, _SHARE_WITH_POLICY = 0.75, 0.8
"""A goal is reduced to these shares."""
_MEMORY = "4GB"
_ROUNDS = 3
_SPAN, _MONTH = timedelta(days=90), timedelta(days=30)
_QUIET_S = 30
TABLE = (
    "CREATE TABLE event (tenant INTEGER, id BIGINT, created TIMESTAMP, page TEXT, visitor INTEGER, amount INTEGER,"
    " PRIMARY KEY (tenant, id))"
)
_POLICY = (
    "CREATE ROLE dashboard",
    "GRANT SELECT ON event TO dashboard",
    "CREATE POLICY own ON event USING (tenant = current_setting('app.tenant')::INTEGER)",
    "ALTER TABLE event ENABLE ROW LEVEL SECURITY",
)
_LAST_MONTH = "FROM event WHERE tenant = %s AND created >= TIMESTAMP '{}'"
QUERIES = (
    f"SELECT date_trunc('day', created), count(*), sum(amount) {_LAST_MONTH} GROUP BY 1 ORDER BY 1",
    f"SELECT page, count(*) {_LAST_MONTH} GROUP BY 1 ORDER BY 2 DESC, 1 LIMIT 10",
    f"SELECT count(DISTINCT visitor) {_LAST_MONTH}",
    "SELECT id, created, page FROM event WHERE tenant = %s ORDER BY created DESC, id DESC LIMIT 20",
)


@dataclass(frozen=True)
class Events:
    """This is the event table in one database.

    `rows` counts the events of the first 90 days, `age` is the time from the start to the latest event, and `on` is the
    table's placement clause.
    """

    connect: Callable[[], psycopg.Connection]
    rows: int
    tenants: int
    age: timedelta = _SPAN
    on: str = ""

    def run(self, *statements):
        with self.connect() as connection:
            for sql in statements:
                connection.execute(sql)

    def load(self, start, end, step):
        """Insert events in time order. Of 2,000 tenants, the largest has 475 times the rows of the smallest."""
        share = "CAST(i * 2654435761 % 4294967296 AS FLOAT8) / 4294967296"
        created = (
            f"TIMESTAMP '{START}' + i * INTERVAL '{_SPAN // self.rows // timedelta.resolution} microseconds'"
        )
        tenant = f"floor({self.tenants} * power({share}, 3))"
        values = f"{tenant}, i, {created}, '/page/' || 100 + i * 31 % 499, i * 17 % 99991, i % 97"
        for first in range(start, end, step):
            numbers = f"generate_series({first}::BIGINT, {min(first + step, end) - 1})"
            self.run(f"INSERT INTO event SELECT {values} FROM {numbers} AS numbers(i)")

    def answers(self):
        with self.connect() as connection:
            return [self._query(connection, sql, one) for sql in QUERIES for one in (0, self.tenants - 1)]

    def _query(self, connection, sql, tenant):
        given = None if tenant is None else [tenant]
        return connection.execute(sql.format(START + self.age - _MONTH), given, prepare=True).fetchall()

    def ask(self, connection):
        """Run a random dashboard query for a random tenant."""
        self._query(connection, random.choice(QUERIES), random.randrange(self.tenants))

    def _loaded_key(self):
        number = random.randrange(self.rows)
        return int(self.tenants * (number * 2654435761 % 2**32 / 2**32) ** 3), number

    def _new_key(self):
        return random.randrange(self.tenants), 1 << 62 | random.getrandbits(62)

    def write(self, connection):
        """Update a random row, or just as often insert one."""
        if random.getrandbits(1):
            sql, key = (
                "UPDATE event SET amount = amount + 1 WHERE tenant = %s AND id = %s",
                self._loaded_key(),
            )
        else:
            sql = f"INSERT INTO event VALUES (%s, %s, TIMESTAMP '{START + self.age}', '/page/100', 1, 1)"
            key = self._new_key()
        connection.execute(sql, key, prepare=True)

    def upsert(self, connection):
        """Upsert a batch in which half of the keys are random rows, and half are new."""
        keys = sorted({draw() for draw in (self._loaded_key, self._new_key) * (_UPSERT_ROWS // 2)})
        sql = (
            f"INSERT INTO event SELECT tenant, id, TIMESTAMP '{START + self.age}', '/page/100', 1, 1"
            " FROM unnest(%b::INTEGER[], %b::BIGINT[]) AS batch (tenant, id)"
            " ON CONFLICT (tenant, id) DO UPDATE SET amount = event.amount + excluded.amount"
        )
        connection.execute(sql, [*map(list, zip(*keys, strict=True))], prepare=True)

    def count_latest(self, connection):
        """Run a count that needs the latest writes of every shard."""
        connection.execute(f"SELECT count(*) FROM event WHERE id >= {1 << 62}").fetchall()

    def scan(self, connection):
        connection.execute("SELECT page, count(*), sum(amount) FROM event GROUP BY 1").fetchall()

    def compacted_rows(self):
        with self.connect() as connection:
            sql = "SELECT sum(value) FROM duckraft.metrics WHERE name = 'duckraft_compaction_rows_total'"
            return connection.execute(sql).fetchone()[0]


class PooledEvents(Events):
    """A connection pool sets the tenant before each query, which leaves the filter to a policy."""

    def _query(self, connection, sql, tenant):
        connection.execute(f"SET app.tenant = {tenant}", prepare=False)
        return super()._query(connection, _without_tenant(sql), None)


class RequestEvents(Events):
    """Each request is a transaction that assumes a role and sets its tenant, as PostgREST's does."""

    def _query(self, connection, sql, tenant):
        with connection.transaction():
            connection.execute("SET LOCAL ROLE dashboard", prepare=False)
            connection.execute(f"SET LOCAL app.tenant = {tenant}", prepare=False)
            return super()._query(connection, _without_tenant(sql), None)


def _without_tenant(sql):
    return sql.replace("tenant = %s AND ", "").replace("WHERE tenant = %s ", "")


_DASHBOARDS = [(Events.ask, 0)] * CLIENTS
_WRITES = [(Events.write, _WRITERS / WRITES_PER_S)] * _WRITERS
_UPSERTS = [(Events.upsert, _UPSERTERS * _UPSERT_ROWS / UPSERTED_ROWS_PER_S)] * _UPSERTERS
SCENARIOS = {
    "alone": ([], 2.0),
    "beside writes": (_WRITES, 1.7),
    "beside scans": ([(Events.scan, 0)], 1.5),
    "beside upserts": (_UPSERTS, 1.0),
}
"""Each scenario has its other sessions, and a server's goal as a multiple of PostgreSQL's throughput."""


@dataclass
class Tally:
    """This accumulates the readers' latencies and rates over several runs, and the other sessions' statement count."""

    seconds: float = 0
    latencies_ms: list[float] = field(default_factory=list)
    rates: list[float] = field(default_factory=list)
    others: int = 0

    @property
    def rate(self):
        return statistics.median(self.rates)

    def __str__(self):
        cuts = statistics.quantiles(self.latencies_ms, n=100)
        background = f", the others {self.others / self.seconds:.1f}/s" if self.others else ""
        return f"{self.rate:.0f} queries/s, median {cuts[49]:.1f} ms, 99th percentile {cuts[98]:.0f} ms{background}"


@contextmanager
def _measuring(events, tally, others, readers=_DASHBOARDS):
    """Run reader and background sessions, each at its own interval, during the block, and record their results."""
    sessions, is_over = readers + others, threading.Event()

    def repeat(connection, session):
        (work, period_s), latencies_ms = session, []
        while not is_over.wait(max(0, started_s + period_s * len(latencies_ms) - time.perf_counter())):
            began_s = time.perf_counter()
            work(events, connection)
            latencies_ms.append(1000 * (time.perf_counter() - began_s))
        return latencies_ms

    with ExitStack() as stack, ThreadPoolExecutor(len(sessions)) as pool:
        connections = [stack.enter_context(events.connect()) for _ in sessions]
        started_s = time.perf_counter()
        runs = pool.map(repeat, connections, sessions)
        try:
            yield
        finally:
            is_over.set()
        took_s = time.perf_counter() - started_s
        results = list(runs)
    tally.seconds += took_s
    tally.rates.append(sum(map(len, results[: len(readers)])) / took_s)
    tally.latencies_ms += [one for result in results[: len(readers)] for one in result]
    tally.others += sum(map(len, results[len(readers) :]))


def _side_by_side(tables, others, seconds):
    """Measure the dashboards on each table in alternating rounds, and return the statistics of each.

    An unmeasured first round warms the caches and builds the key maps.
    """
    tallies = [Tally() for _ in tables]
    for turn in range(1 + _ROUNDS):
        for events, tally in zip(tables, tallies, strict=True):
            with _measuring(events, tally if turn else Tally(), others):
                time.sleep(seconds / _ROUNDS)
    return tallies


@contextmanager
def _postgresql(rows, tenants):
    """Start PostgreSQL, and yield its loaded event table. As in duckraft, the whole table fits in the cache."""
    settings = [f"shared_buffers={_MEMORY}", "work_mem=64MB", "max_wal_size=16GB", "jit=off"]
    with running_server(settings) as server:
        events = Events(partial(psycopg.connect, server.address, autocommit=True), rows, tenants)
        events.run(TABLE)
        events.load(0, rows, LOAD_ROWS)
        events.run("CREATE INDEX ON event (tenant, created)", "VACUUM ANALYZE event", "CHECKPOINT", *_POLICY)
        yield events


@contextmanager
def _duckraft(layout, rows, tenants):
    with deployed(layout, _MEMORY) as (cluster, on):
        events = Events(partial(connect, cluster), rows, tenants, on=on)
        events.run(f"{TABLE} SORTED BY (tenant, created) SHARD BY HASH (tenant){on}")
        began_s = time.perf_counter()
        events.load(0, rows, LOAD_ROWS)
        loaded_s = time.perf_counter()
        events.run("OPTIMIZE TABLE event", *_POLICY)
        click.echo(
            f"{layout}, {rows:,} rows: load {loaded_s - began_s:.0f} s, OPTIMIZE {time.perf_counter() - loaded_s:.0f} s"
        )
        yield events


def _throughput(layout, ours, theirs, answers, seconds):
    """Print the median of three runs for each scenario, without and with a policy. `answers` precede all writes."""
    plain = [ours, theirs]
    restricted = [RequestEvents(one.connect, one.rows, one.tenants) for one in plain]
    if ours.answers() != answers or restricted[0].answers() != answers:
        raise click.ClickException(f"{layout}: the answers differ from PostgreSQL's")
    for name, (others, goal) in SCENARIOS.items():
        for tables, kind, share in ((plain, "", 1), (restricted, ", with a policy", _SHARE_WITH_POLICY)):
            own, other = _side_by_side(tables, others, seconds)
            wanted = goal * share * (1 if layout == "server" else _SHARE_ON_GROUPS)
            click.echo(
                f"{layout}, {name}{kind}: {own.rate / other.rate:.2f} of PostgreSQL (goal {wanted:.2f}); {own}"
            )
            click.echo(f"  PostgreSQL: {other}")


def _policy(layout, plain, seconds):
    def connect_restricted():
        connection = plain.connect()
        connection.execute("SET ROLE dashboard")
        return connection

    pooled = PooledEvents(connect_restricted, plain.rows, plain.tenants)
    if pooled.answers() != plain.answers():
        raise click.ClickException(f"{layout}: the policy gives other answers")
    own, other = _side_by_side([pooled, plain], [], seconds)
    click.echo(f"{layout}, SET and a policy: {own.rate / other.rate:.2f} of a WHERE (goal 0.8); {own}")
    click.echo(f"  with a WHERE: {other}")


def _view(layout, events, runs=200):
    """Print how a view changes each query's latency, against a session in the same run that ignores views."""
    events.run(
        "CREATE INCREMENTAL MATERIALIZED VIEW hourly SORTED BY (tenant) AS"
        " SELECT tenant, date_trunc('hour', created), count(*), sum(amount) FROM event GROUP BY ALL"
    )
    with events.connect() as aware, events.connect() as plain:
        plain.execute("SET view_rewrite = off")
        for name, tenants in (("any tenant", events.tenants), ("the largest", 1)):
            ratios = []
            for sql in QUERIES:
                latencies_s = {aware: [], plain: []}
                for tenant in random.choices(range(tenants), k=runs):
                    for connection in random.sample([aware, plain], 2):
                        began_s = time.perf_counter()
                        events._query(connection, sql, tenant)
                        latencies_s[connection].append(time.perf_counter() - began_s)
                ratios.append(
                    f"{statistics.median(latencies_s[aware]) / statistics.median(latencies_s[plain]):.2f}"
                )
            click.echo(f"{layout}, latency of each query with a view, {name}: {', '.join(ratios)} (goal 1.1)")


def _growth(small, seconds):
    with _duckraft("server", 10 * small.rows, 10 * small.tenants) as large:
        before, after = _side_by_side([small, large], [], seconds)
    ratio = statistics.median(after.latencies_ms) / statistics.median(before.latencies_ms)
    click.echo(
        f"server, ten times the tenants and rows: {ratio:.2f} times the median latency (goal 2); {after}"
    )


def _aging(fresh, seconds):
    rows, added = fresh.rows, fresh.rows // 10
    with _duckraft("server", rows, fresh.tenants) as loaded:
        aged, optimized = replace(loaded, age=1.1 * _SPAN), loaded.compacted_rows()
        aged.run("UPDATE event SET amount = amount + 1 WHERE id % 10 = 0")
        aged.load(rows, rows + added, 10_000)
        compacted = None
        while compacted != (compacted := aged.compacted_rows()):
            time.sleep(_QUIET_S)
        before, after = _side_by_side([fresh, aged], [], seconds)
    click.echo(f"server, aged: {after.rate / before.rate:.2f} of a fresh load (goal 0.8); {after}")
    click.echo(
        f"  uncompressed bytes that compaction wrote per byte loaded: {(compacted - optimized) / added:.2f};"
        f" for the first load, with OPTIMIZE: {optimized / rows:.2f}"
    )


def _checkpoint(layout, events):
    """Print the read latency during point writes, a bulk load into the same shards, and a checkpoint.

    The load has one row of 1 kB for every 20 events.
    """
    count, body = events.rows // 20, " || ".join(f"sha256((i * 16 + {at})::TEXT)" for at in range(16))
    readers = [(Events.ask, 0.02), (Events.count_latest, 0.1)]
    events.run(f"CREATE TABLE document (id BIGINT, body TEXT) SHARD BY HASH (id){events.on}")
    with _measuring(events, Tally(), _WRITES, readers):
        time.sleep(5)
    with _measuring(events, tally := Tally(), _WRITES, readers):
        events.run(f"INSERT INTO document SELECT i, {body} FROM range({count}) AS r(i)", "CHECKPOINT")
    click.echo(
        f"{layout}, load and checkpoint of {count / 1e6:.1f} GB in {tally.seconds:.0f} s:"
        f" slowest read {max(tally.latencies_ms) / 1000:.2f} s (goal 1); {tally}"
    )


@click.command("tenants")
@click.argument("parts", nargs=-1, type=click.Choice(PARTS))
@click.option("--layout", "layouts", multiple=True, default=LAYOUTS, type=click.Choice(LAYOUTS))
@click.option("--rows", default=20_000_000, show_default=True)
@click.option("--tenants", default=2000, show_default=True)
@click.option("--seconds", default=12.0, show_default=True, help="For each scenario.")
def tenants_command(parts, layouts, rows, tenants, seconds):
    """Benchmark multi-tenant dashboards on a sorted table. Growth and aging are measured on a server."""
    parts = set(parts or PARTS)
    with ExitStack() as stack:
        theirs = stack.enter_context(_postgresql(rows, tenants)) if "throughput" in parts else None
        answers = theirs and theirs.answers()
        for layout in layouts:
            if parts <= ({"overload"} if layout == "server" else {"overload", "growth", "aging"}):
                continue
            with _duckraft(layout, rows, tenants) as ours:
                if theirs is not None:
                    _throughput(layout, ours, theirs, answers, seconds)
                if "policy" in parts:
                    _policy(layout, ours, seconds)
                if layout == "server" and "growth" in parts:
                    _growth(ours, seconds)
                if layout == "server" and "aging" in parts:
                    _aging(ours, seconds)
                if "checkpoint" in parts:
                    _checkpoint(layout, ours)
                if "view" in parts:
                    _view(layout, ours)
    if "overload" in parts:
        overload.run(seconds=seconds)
