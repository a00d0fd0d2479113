"""This benchmark measures result cache hits and misses, and what a plan gains from its first run's row counts."""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable
from functools import partial

import click

from duckraft.engine.database import Database
from duckraft.engine.planner.estimates import Estimates
from duckraft.engine.session import Session

from .measure import time_interleaved

CACHED_QUERIES = {
    "a sum by group": "SELECT kind, sum(v) FROM t GROUP BY kind",
    "a row by its key": "SELECT v FROM t WHERE id = 7",
    "10,000 rows": "SELECT id, v FROM t WHERE id < 10000",
}
FEEDBACK_QUERIES = {
    "few groups of an expression": ("auto", "SELECT v % 7, sum(id), avg(v) FROM t GROUP BY 1"),
    "a streamed join": (
        "streamed",
        "SELECT a.id, b.id FROM t a JOIN t b ON a.v = b.v WHERE a.kind = 0 AND b.kind > 0",
    ),
}


def run(shards: int, rows: int, runs: int) -> None:
    """Print each query's median latency and CPU time in ms, by cache outcome or by first and second plan."""
    with Database.open(shards=shards) as database:
        session = database.session()
        session.execute("CREATE TABLE t (id BIGINT, v BIGINT, kind INTEGER) SHARD BY HASH (id)")
        session.execute(f"INSERT INTO t SELECT i, i + 1, i % 10000 = 0 FROM range({rows}) r(i)")
        click.echo(f"{rows:,} rows in {shards} shards, medians of {runs} runs: ms (ms of processor time)\n")
        for name, sql in CACHED_QUERIES.items():
            _print_timings(name, _cache_variants(database, sql), runs)
        session.execute("RESET result_cache_size")
        for name, (binding, sql) in FEEDBACK_QUERIES.items():
            session.execute(f"SET duckraft_binding = '{binding}'")
            _print_timings(name, _plan_variants(session, sql), runs)


def _rows(session: Session, sql: str) -> None:
    session.execute(sql).fetchall()


def _cache_variants(database: Database, sql: str) -> dict[str, Callable[[], None]]:
    """Return functions that run a query with the result cache off, as a cache miss, and as a hit."""
    on, off = database.session(), database.session()
    on.execute("SET result_cache_size = '256MB'")
    off.execute("SET result_cache = off")
    cache = database.gateway.result_cache
    assert cache is not None

    def miss() -> None:
        size_bytes = cache.size_bytes
        cache.resize(0)
        cache.resize(size_bytes)
        _rows(on, sql)

    return {"off": partial(_rows, off, sql), "miss": miss, "hit": partial(_rows, on, sql)}


def _plan_variants(session: Session, sql: str) -> dict[str, Callable[[], None]]:
    """Return functions that replan and run a query, one without and one with the estimates of earlier runs."""
    known, learned = session.database.gateway.statistics, Estimates()

    def planned_with(estimates: Callable[[], Estimates]) -> None:
        known.estimates = estimates()
        session.database.gateway.derived.clear()
        with session.database.session() as new_session:
            new_session.context.settings.binding = session.context.settings.binding
            _rows(new_session, sql)

    return {"first plan": partial(planned_with, Estimates), "second": partial(planned_with, lambda: learned)}


def _print_timings(name: str, contenders: dict[str, Callable[[], None]], runs: int) -> None:
    wall, cpu = time_interleaved(contenders, runs), time_interleaved(contenders, runs, time.process_time)
    figures = (
        f"{one} {statistics.median(wall[one]) * 1000:.2f} ({statistics.median(cpu[one]) * 1000:.2f})"
        for one in contenders
    )
    click.echo(f"{name:<28}  {'   '.join(figures)}")
