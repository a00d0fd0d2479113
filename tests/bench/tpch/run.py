"""This benchmark alternates TPC-H between duckraft and a plain DuckDB file, in one process with equal threads."""

from __future__ import annotations

import math
import statistics
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
import duckdb

from duckraft.engine.database import Database
from duckraft.engine.gateway.results.result import Result
from tests.bench.answers import Answer, difference, ordering
from tests.bench.measure import time_interleaved

from . import data


@dataclass(frozen=True, slots=True)
class Comparison:
    """This compares query times. `medians_s` maps each query's name to its (DuckDB, duckraft) median seconds.

    `agreed` says whether all results were equal, and is True if they were not compared.
    """

    medians_s: Mapping[str, tuple[float, float]]
    agreed: bool

    @property
    def ratios(self) -> dict[str, float]:
        """Return each query's time divided by plain DuckDB's."""
        return {name: duckraft_s / duckdb_s for name, (duckdb_s, duckraft_s) in self.medians_s.items()}

    @property
    def mean(self) -> float:
        """Return the geometric mean of the queries' time ratios."""
        return statistics.geometric_mean(self.ratios.values())

    @property
    def totals_s(self) -> tuple[float, float]:
        """Return the sums of the median query times as (DuckDB, duckraft)."""
        duckdb_s, duckraft_s = (math.fsum(side) for side in zip(*self.medians_s.values(), strict=True))
        return duckdb_s, duckraft_s


def run(
    scale: float, shards: int, threads: int, runs: int, queries: Sequence[int], check: bool, folder: Path
) -> Comparison:
    """Load TPC-H into duckraft and plain DuckDB, time the queries, and print and return the comparison."""
    files = data.generate(scale, folder)
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place:
        plain = duckdb.connect(str(Path(place) / "one.duckdb"), config={"threads": threads})
        try:
            with Database.open(Path(place) / "sharded", shards=shards, threads=threads) as database:
                session = database.session()
                data.load(plain.execute, data.plain_schema(), files)
                plain.execute("CHECKPOINT")
                data.load(session.execute, data.schema(), files)
                click.echo(_conditions(scale, shards, threads, runs))
                return measure(plain, session.execute, runs, data.queries(queries), check)
        finally:
            plain.close()


def plain_answer(connection: duckdb.DuckDBPyConnection, sql: str) -> Answer:
    """Run a query in plain DuckDB, and return its column names and rows."""
    rows = connection.execute(sql).fetchall()
    return Answer(tuple(column[0] for column in connection.description or ()), tuple(rows))


def sharded_answer(execute: Callable[[str], Result], sql: str) -> Answer:
    """Run a query in duckraft, and return its column names and rows."""
    result = execute(sql)
    return Answer(tuple(column.name for column in result.columns), tuple(result.fetchall()))


def _conditions(scale: float, shards: int, threads: int, runs: int) -> str:
    return (
        f"TPC-H, scale {scale:g}: one DuckDB file against {shards} shards, {threads} threads each, "
        f"medians of {runs} runs in turn.\n"
        "Both start each measurement warm: one run before it fills their buffer pools and the system's page cache.\n"
        "Results are cached nowhere; every run reads its tables and gives all its rows to Python.\n"
    )


def measure(
    plain: duckdb.DuckDBPyConnection,
    execute: Callable[[str], Result],
    runs: int,
    queries: Mapping[str, str],
    check: bool,
) -> Comparison:
    """Time queries alternately in plain DuckDB and duckraft, and print and return the comparison.

    `execute` runs SQL in duckraft, and `queries` maps names to SQL. With `check`, the results are compared too.
    """
    medians: dict[str, tuple[float, float]] = {}
    agreed = True
    width = max(len(name) for name in ("query", *queries))
    click.echo(f"{'query':>{width}} {'DuckDB':>10} {'duckraft':>10} {'ratio':>6}")
    for name, sql in queries.items():
        contenders: dict[str, Callable[[], Answer]] = {
            "plain": partial(plain_answer, plain, sql),
            "sharded": partial(sharded_answer, execute, sql),
        }
        expected, got = contenders["plain"](), contenders["sharded"]()
        wrong = difference(expected, got, ordering(sql, expected.names)) if check else None
        times = time_interleaved(contenders, runs)
        duckdb_s, duckraft_s = medians[name] = (
            statistics.median(times["plain"]),
            statistics.median(times["sharded"]),
        )
        line = f"{name:>{width}} {duckdb_s * 1e3:7.1f} ms {duckraft_s * 1e3:7.1f} ms {duckraft_s / duckdb_s:6.2f}"
        click.echo(line + (f"  WRONG: {wrong}" if wrong else ""))
        agreed = agreed and wrong is None
    comparison = Comparison(medians, agreed)
    duckdb_s, duckraft_s = comparison.totals_s
    click.echo(f"\ngeometric mean of the ratios {comparison.mean:.3f}")
    click.echo(
        f"total {duckdb_s * 1e3:.1f} ms against {duckraft_s * 1e3:.1f} ms, ratio {duckraft_s / duckdb_s:.3f}"
    )
    return comparison
