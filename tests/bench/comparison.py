"""A workload's queries are timed alternately on duckraft and on DuckDB, and their results are compared.

An untimed first run of each query warms up both sides and supplies the results. On replication groups, network traffic
and the coordinator's peak memory are measured too. A query that fails is reported and left out of the totals.
"""

from __future__ import annotations

import statistics
import tempfile
from collections.abc import Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click
import duckdb

from duckraft.engine.errors import Error
from tests.faults.cluster.processes import Cluster

from .answers import Answer, difference, differs_only_in_ties, ordering, without_limit
from .deployment import COORDINATOR, Deployment, Layout, open_embedded, open_groups, open_plain
from .group_cluster import processes
from .measure import peak_mb, reset_peak, time_interleaved
from .traffic import loopback_bytes
from .workload import Query, Workload


@dataclass(frozen=True, slots=True)
class Usage:
    """These are the resources that one run of a query uses in a cluster.

    `moved_bytes` is all loopback traffic, including headers, heartbeats and the result. `peak_mb` is the peak resident
    memory of the coordinator's process.
    """

    moved_bytes: int
    peak_mb: float


@dataclass(frozen=True, slots=True)
class Measurement:
    """These are a query's median times on DuckDB and on duckraft.

    `usage` is None for an embedded database. `wrong` describes how the results differ, if they do.
    """

    plain_s: float
    sharded_s: float
    usage: Usage | None
    wrong: str | None = None

    def __str__(self) -> str:
        line = f"{self.plain_s * 1e3:9.1f} ms {self.sharded_s * 1e3:9.1f} ms {self.sharded_s / self.plain_s:7.2f}"
        if (usage := self.usage) is not None:
            line += f" {usage.moved_bytes / 1e6:10.2f} MB {usage.peak_mb:7.0f} MB"
        return line + (f"  WRONG: {self.wrong}" if self.wrong else "")


def run(workload: Workload, layout: Layout, runs: int, keep: Path | None) -> bool:
    """Print each query's times and the totals, and return whether all queries ran and matched DuckDB's results.

    `keep` is a directory that retains the loaded databases for the next run, or None for a temporary one.
    """
    opener = open_embedded if layout.nodes is None else open_groups
    width = max(len(name) for name in ("query", *workload.queries))
    measured: dict[str, Measurement] = {}
    with ExitStack() as stack:
        root = keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="duckraft-bench-")))
        plain = stack.enter_context(open_plain(workload, layout, root))
        deployment = stack.enter_context(opener(workload, layout, root))
        click.echo(
            f"{workload.name}: {layout}, {layout.threads} threads, warm, medians of {runs} runs in turn\n"
        )
        more = "" if layout.nodes is None else f" {'moved':>13} {'peak RSS':>10}"
        click.echo(f"{'query':>{width}} {'DuckDB':>12} {'duckraft':>12} {'ratio':>7}{more}")
        for name, query in workload.queries.items():
            try:
                measured[name] = _measure(plain, deployment, query, runs)
                click.echo(f"{name:>{width}} {measured[name]}")
            except (Error, duckdb.Error) as error:
                first_line = str(error).partition("\n")[0]
                click.echo(f"{name:>{width}} FAILED: {first_line}")
    if measured:
        _print_totals(measured, width)
    failed = [name for name in workload.queries if name not in measured]
    wrong = [name for name, each in measured.items() if each.wrong]
    click.echo(f"failed: {', '.join(failed) or 'none'}; wrong answers: {', '.join(wrong) or 'none'}")
    return not failed and not wrong


def plain_answer(plain: duckdb.DuckDBPyConnection, query: Query) -> Answer:
    """Run a query on plain DuckDB, and return its column names and rows."""
    rows = plain.execute(query.sql, query.parameters).fetchall()
    return Answer(tuple(column[0] for column in plain.description or ()), tuple(rows))


def sharded_answer(deployment: Deployment, query: Query) -> Answer:
    """Run a query on duckraft, and return its column names and rows."""
    result = deployment.execute(query.sql, query.parameters)
    return Answer(tuple(column.name for column in result.columns), tuple(result.fetchall()))


def check(plain: duckdb.DuckDBPyConnection, query: Query, got: Answer) -> str | None:
    """Run a query on plain DuckDB, and describe how a given result differs, or return None if it is correct."""
    expected = plain_answer(plain, query)
    ordered_by = ordering(query.sql, expected.names)
    wrong = difference(expected, got, ordered_by)
    unlimited = without_limit(query.sql, expected.names) if wrong and not query.parameters else None
    if unlimited and differs_only_in_ties(expected, got, plain_answer(plain, Query(unlimited)), ordered_by):
        return None
    return wrong


def _measure(
    plain: duckdb.DuckDBPyConnection, deployment: Deployment, query: Query, runs: int
) -> Measurement:
    cluster = deployment.cluster
    if cluster is not None:
        reset_peak(_coordinator_pid(cluster))
    wrong = check(plain, query, sharded_answer(deployment, query))
    before = 0 if cluster is None else loopback_bytes()
    contenders = {
        "plain": partial(plain_answer, plain, query),
        "sharded": partial(sharded_answer, deployment, query),
    }
    times = time_interleaved(contenders, runs)
    usage = None
    if cluster is not None:
        usage = Usage((loopback_bytes() - before) // runs, peak_mb(_coordinator_pid(cluster)))
    return Measurement(statistics.median(times["plain"]), statistics.median(times["sharded"]), usage, wrong)


def _coordinator_pid(cluster: Cluster) -> int:
    return processes(cluster, COORDINATOR)[0]


def _print_totals(measured: Mapping[str, Measurement], width: int) -> None:
    every = measured.values()
    usages = [each.usage for each in every if each.usage is not None]
    usage = None
    if usages:
        usage = Usage(sum(each.moved_bytes for each in usages), max(each.peak_mb for each in usages))
    total = Measurement(sum(each.plain_s for each in every), sum(each.sharded_s for each in every), usage)
    click.echo(f"{'sum':>{width}} {total}\n")
    mean = statistics.geometric_mean(each.sharded_s / each.plain_s for each in every)
    click.echo(f"ratio of the sums {total.sharded_s / total.plain_s:.3f}; geometric mean {mean:.3f}")
    behind_s, name = max((each.sharded_s - each.plain_s, name) for name, each in measured.items())
    click.echo(f"furthest behind DuckDB: {name}, by {behind_s:.3f} s")
    if usage is not None:
        click.echo(f"bytes moved between processes: {usage.moved_bytes / 1e6:.1f} MB")
        click.echo(f"peak memory of the coordinator: {usage.peak_mb:.0f} MB")
