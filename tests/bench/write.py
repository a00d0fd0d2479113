"""This benchmark measures small durable writes.

It compares single-row inserts from one and from many sessions with a plain DuckDB file, and two-shard transactions with
single-shard ones.
"""

from __future__ import annotations

import itertools
import statistics
import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import click
import duckdb

from duckraft.engine.database import Database

from . import accounts
from .measure import median_and_p99_us, time_interleaved
from .sessions import RunStats, Work, run_concurrently

_INSERT = "INSERT INTO account VALUES (?, ?, ?)"
_ADD = "UPDATE account SET balance = balance + 1 WHERE id = ?"
_KEYS = 64


def run(shards: int, sessions: int, rows: int, runs: int) -> dict[int, tuple[float, float]]:
    """Print the throughput of single-row inserts and the latency of transactions.

    Return the median inserts per second as (DuckDB, duckraft), by number of sessions.
    """
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder:
        plain = duckdb.connect(str(Path(folder) / "one.duckdb"))
        try:
            with Database.open(Path(folder) / "sharded", shards=shards) as database:
                plain.execute(accounts.DEFINITION)
                database.session().execute(f"{accounts.DEFINITION} SHARD BY HASH (id) SHARDS {shards}")
                numbers = itertools.count()
                rates = {
                    many: _inserts(plain, database, numbers, many, rows, runs)
                    for many in dict.fromkeys((1, sessions))
                }
                _transactions(database, shards, rows)
                return rates
        finally:
            plain.close()


def _inserts(
    plain: duckdb.DuckDBPyConnection,
    database: Database,
    numbers: itertools.count[int],
    sessions: int,
    rows: int,
    runs: int,
) -> tuple[float, float]:
    """Time single-row inserts in autocommit mode, and return the inserts per second as (DuckDB, duckraft)."""

    def insert(execute: Callable[..., object]) -> Work:
        def work() -> None:
            number = next(numbers)
            execute(_INSERT, [number, f"owner {number}", number % 1000])

        return work

    sides: Mapping[str, Sequence[Work]] = {
        "DuckDB": [insert(plain.cursor().execute) for _ in range(sessions)],
        "duckraft": [insert(database.session().execute) for _ in range(sessions)],
    }
    each = max(1, rows // sessions)
    results: dict[str, list[RunStats]] = {name: [] for name in sides}
    for turn in range(runs + 1):
        for name, works in sides.items():
            stats = run_concurrently(works, each)
            if turn:  # The first turn only warms up.
                results[name].append(stats)
    click.echo(f"{_INSERT}, {each} times from each of {sessions} sessions, median of {runs} runs in turn:\n")
    rates = {name: statistics.median(stats.rate for stats in found) for name, found in results.items()}
    times = {name: [took for stats in found for took in stats.took_s] for name, found in results.items()}
    for name, line in zip(rates, median_and_p99_us(times).splitlines(), strict=True):
        cpu_us = statistics.median(stats.cpu_s / len(stats.took_s) for stats in results[name]) * 1e6
        click.echo(f"{line}   {rates[name]:8.0f} a second   processors {cpu_us:7.0f} µs each")
    click.echo(f"\nratio {rates['duckraft'] / rates['DuckDB']:.2f} × DuckDB's rate\n")
    return rates["DuckDB"], rates["duckraft"]


def _transactions(database: Database, shards: int, rows: int) -> None:
    """Print the latency of transactions that update two rows, on one shard and on two."""
    session = database.session()
    keys = [f"({10**9 + number}, 'somebody', 0)" for number in range(_KEYS * shards)]
    session.execute(f"INSERT INTO account VALUES {', '.join(keys)}")
    by_shard: dict[int, list[int]] = {}
    table = database.catalog.table("main", "account")
    assert table is not None
    for number in range(10**9, 10**9 + _KEYS * shards):
        by_shard.setdefault(table.strategy.shard_of((number,)), []).append(number)
    one, other, *_ = by_shard.values()

    def change(first: Sequence[int], second: Sequence[int]) -> Work:
        pairs = itertools.cycle(zip(first, second, strict=False))

        def work() -> None:
            session.execute("BEGIN")
            for key in next(pairs):
                session.execute(_ADD, [key])
            session.execute("COMMIT")

        return work

    contenders = {"one shard": change(one, one[1:]), "two shards": change(one, other)}
    time_interleaved(contenders, max(1, rows // 20))
    times = time_interleaved(contenders, max(2, rows // 4))
    click.echo(f"BEGIN, twice {_ADD}, COMMIT; one session, {max(2, rows // 4)} times in turn:\n")
    click.echo(median_and_p99_us(times))
    medians = [statistics.median(values) for values in times.values()]
    click.echo(f"\nratio {medians[1] / medians[0]:.2f} × the time of one shard")
