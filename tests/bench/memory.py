"""This benchmark finds the lowest `memory_limit` for a sort, join, grouping and load, in duckraft and DuckDB.

Each attempt runs in a new process, which reports its row count and peak resident memory. The limit is found by
bisection, in steps of 15%. Near that limit, success depends on thread scheduling.

As a program it is one attempt: `python -m tests.bench.memory SIDE FOLDER WORK LIMIT_MB THREADS`.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import click
import duckdb

from .measure import peak_mb

WORKLOADS = {
    "sort": "SELECT * FROM events ORDER BY note",
    "join": "SELECT a.note, b.note FROM events a JOIN events b ON a.id = b.parent",
    "grouping": "SELECT note, count(*) FROM events GROUP BY note",
    "load": "COPY loaded FROM '{folder}/events.parquet'",
}
"""Each statement returns or loads as many rows as the table has."""

_PLAIN, _SHARDED = "DuckDB", "duckraft"
_COLUMNS = "(id BIGINT, parent BIGINT, note VARCHAR)"
_ROWS = "SELECT range AS id, (hash(range) % {rows})::BIGINT AS parent, md5(range::VARCHAR) AS note FROM range({rows})"
_LIMITS_MB = tuple(round(16 * 1.15**step) for step in range(31))
_BATCH_ROWS = 10_000
_OUT_OF_MEMORY = 3
"""An attempt that runs out of memory exits with this status."""


@dataclass(frozen=True, slots=True)
class MemoryRequirement:
    """This is the lowest sufficient `memory_limit`, and the peak resident memory under it."""

    limit_mb: int
    peak_mb: float

    def __str__(self) -> str:
        return f"{self.limit_mb:5} MB {self.peak_mb:6.0f} MB"


def run(
    rows: int, shards: int, threads: int, works: Sequence[str]
) -> dict[str, tuple[MemoryRequirement, MemoryRequirement]]:
    """Print and return the memory that plain DuckDB and duckraft need for each workload."""
    needs: dict[str, tuple[MemoryRequirement, MemoryRequirement]] = {}
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place:
        folder = Path(place)
        _prepare(folder, rows, shards)
        click.echo(
            f"{rows:,} rows of 3 columns on disk: one DuckDB file against {shards} shards, {threads} threads each."
        )
        click.echo("The least memory_limit, and the peak of resident memory with it.\n")
        click.echo(f"{'':8} {_PLAIN:>18} {_SHARDED:>18} {'ratio':>6}")
        for work in works:
            one, many = needs[work] = (
                _find_min_limit(_PLAIN, folder, work, threads, rows),
                _find_min_limit(_SHARDED, folder, work, threads, rows),
            )
            click.echo(f"{work:8} {one} {many} {many.limit_mb / one.limit_mb:6.2f}")
    return needs


def _prepare(folder: Path, rows: int, shards: int) -> None:
    """Create the Parquet file, and for each system one database with its rows and one with an empty table."""
    file = folder / "events.parquet"
    with duckdb.connect() as plain:
        plain.execute(f"COPY ({_ROWS.format(rows=rows)}) TO '{file}'")
    for side, clause in ((_PLAIN, ""), (_SHARDED, f"SHARD BY HASH (id) SHARDS {shards}")):
        with _opened(side, folder / "empty") as execute:
            execute(f"CREATE TABLE loaded {_COLUMNS} {clause}")
        with _opened(side, folder / "full") as execute:
            execute(f"CREATE TABLE events {_COLUMNS} {clause}")
            execute(f"COPY events FROM '{file}'")


def _find_min_limit(side: str, folder: Path, work: str, threads: int, rows: int) -> MemoryRequirement:
    """Find a workload's lowest sufficient `memory_limit` by bisection, and return it with the peak memory.

    Raises RuntimeError if no limit suffices, or the row count is wrong.
    """
    low, high, need = 0, len(_LIMITS_MB), None
    while low < high:
        middle = (low + high) // 2
        arguments = [side, str(folder), work, str(_LIMITS_MB[middle]), str(threads)]
        done = subprocess.run(
            [sys.executable, "-m", "tests.bench.memory", *arguments], stdout=subprocess.PIPE, check=False
        )
        if done.returncode == _OUT_OF_MEMORY:
            low = middle + 1
            continue
        done.check_returncode()
        count, peak = json.loads(done.stdout)
        if count != rows:
            raise RuntimeError(f"{work}, {side}: {count} rows instead of {rows}")
        high, need = middle, MemoryRequirement(_LIMITS_MB[middle], peak)
    if need is None:
        raise RuntimeError(f"{work}, {side}: {_LIMITS_MB[-1]} MB are not enough")
    return need


@contextmanager
def _opened(side: str, folder: Path, **limits: Any) -> Iterator[Callable[[str], Any]]:
    """Open the DuckDB or duckraft database in a folder, and yield its `execute` function."""
    folder.mkdir(exist_ok=True)
    if side == _PLAIN:
        with duckdb.connect(str(folder / "one.duckdb"), config=limits) as plain:
            yield plain.execute
    else:
        from duckraft.engine.database import Database  # Imported late: DuckDB's memory must exclude it.

        with Database.open(folder / "sharded", **limits) as database:
            yield database.session().execute


def _attempt(side: str, folder: Path, work: str, limit_mb: int, threads: int) -> int:
    """Run one workload under a memory limit, and return how many rows it returned or loaded."""
    sql, limits = WORKLOADS[work].format(folder=folder), {"memory_limit": f"{limit_mb}MB", "threads": threads}
    if work == "load":
        with tempfile.TemporaryDirectory(dir=folder) as place:
            shutil.copytree(folder / "empty", place, dirs_exist_ok=True)
            with _opened(side, Path(place), **limits) as execute:
                execute(sql)
                return int(execute("SELECT count(*) FROM loaded").fetchall()[0][0])
    with _opened(side, folder / "full", **limits) as execute:
        result = execute(sql)
        return sum(map(len, iter(lambda: result.fetchmany(_BATCH_ROWS), [])))


def _main(side: str, folder: str, work: str, limit_mb: str, threads: str) -> None:
    try:
        count = _attempt(side, Path(folder), work, int(limit_mb), int(threads))
    except Exception as error:
        # If a commit or checkpoint runs out of memory, only the message shows it.
        if any(words in str(error) for words in ("Out of Memory", "to allocate", "not allocate", "to pin")):
            sys.exit(_OUT_OF_MEMORY)
        raise
    print(json.dumps([count, peak_mb()]))


if __name__ == "__main__":
    _main(*sys.argv[1:])
