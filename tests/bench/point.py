"""This benchmark compares point reads through a session with a cached DuckDB statement on the same rows."""

from __future__ import annotations

import statistics
from itertools import count

import click
import duckdb

from duckraft.engine.database import Database

from . import accounts
from .measure import median_and_p99_us, time_interleaved


def run(shards: int, rows: int, iterations: int) -> tuple[float, float]:
    """Print the median and p99 latencies of a point read, and return the median seconds as (DuckDB, duckraft)."""
    plain = duckdb.connect()
    try:
        accounts.fill(plain.execute, accounts.DEFINITION, rows)
        statement = plain.extract_statements(accounts.SELECT)[0]
        with Database.open(shards=shards) as database:
            session = database.session()
            accounts.fill(session.execute, f"{accounts.DEFINITION} SHARD BY HASH (id)", rows)
            keys = (number * 7919 % rows for number in count())
            contenders = {
                "DuckDB, cached statement": lambda: plain.execute(statement, [next(keys)]).fetchall(),
                "duckraft, session": lambda: session.execute(accounts.SELECT, [next(keys)]).fetchall(),
            }
            time_interleaved(contenders, iterations // 10)
            times = time_interleaved(contenders, iterations)
    finally:
        plain.close()
    duckdb_s, duckraft_s = (statistics.median(values) for values in times.values())
    click.echo(f"{accounts.SELECT}, {rows} rows in memory, {shards} shards, {iterations} times in turn:\n")
    click.echo(median_and_p99_us(times))
    click.echo(f"\nratio {duckraft_s / duckdb_s:.2f}")
    return duckdb_s, duckraft_s
