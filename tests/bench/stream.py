"""This benchmark streams a result that is far larger than the memory limit.

Each read runs in a new process, which reports its own peak memory, including what DuckDB uses.

As a program, it does one read: `python -m tests.bench.stream DIRECTORY WAY MEMORY_LIMIT SQL`.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.engine.dbapi import Connection
from duckraft.engine.types import Row

from .measure import peak_mb

BATCH_ROWS = 10_000

_TABLE = "CREATE TABLE events (id BIGINT, value DOUBLE, kind VARCHAR) SHARD BY HASH (id)"
_ROWS = "INSERT INTO events SELECT range, range * 0.5, 'kind ' || range % 1000 FROM range({rows})"
READINGS = (
    ("as it lies", "SELECT * FROM events"),
    ("sorted", "SELECT * FROM events ORDER BY value DESC"),
)
"""Each entry is a name and a query that returns all rows of the table."""


@dataclass(frozen=True, slots=True)
class ReadStats:
    """These are the measurements of reading one result. `total` is the sum of its first column."""

    rows: int
    total: int
    seconds: float
    first_row_s: float
    peak_mb: float


def run(rows: int, shards: int, memory_limit: str, most_mb: int) -> bool:
    """Create a table, stream it in several ways, and return whether peak memory always stayed under the limit."""
    with tempfile.TemporaryDirectory(prefix="duckraft-stream-") as folder:
        directory = str(Path(folder) / "database")
        with Database.open(directory, shards=shards, memory_limit=memory_limit) as database:
            session = database.session()
            session.execute(_TABLE)
            session.execute(_ROWS.format(rows=rows))
        click.echo(f"{rows:,} rows of 3 columns in {shards} shards on disk, memory_limit {memory_limit}:\n")
        passed = True
        for name, sql in READINGS:
            for interface in ("session", "dbapi"):
                reading = read_in_subprocess(directory, interface, memory_limit, sql)
                if (reading.rows, reading.total) != (rows, rows * (rows - 1) // 2):
                    raise RuntimeError(f"{name}, {interface}: not the rows of the table, but {reading}")
                passed = passed and reading.peak_mb < most_mb
                click.echo(
                    f"{name:10}  {interface:7}  peak {reading.peak_mb:6.0f} MB   {reading.seconds:6.1f} s"
                    f"   {reading.rows / reading.seconds / 1e6:5.2f} M rows/s   first row {reading.first_row_s:6.2f} s"
                )
    click.echo(f"\nthe process {'stayed' if passed else 'did not stay'} under {most_mb} MB")
    return passed


def read_in_subprocess(*arguments: str) -> ReadStats:
    """Stream one result in a new process, given this module's command-line arguments, and return the measurements."""
    command = [sys.executable, "-m", "tests.bench.stream", *arguments]
    done = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True)
    return ReadStats(**json.loads(done.stdout))


def _read(directory: str, interface: str, memory_limit: str, sql: str) -> ReadStats:
    """Read a query's whole result through the `session` or the `dbapi` interface, and return the measurements."""
    start = time.perf_counter()
    rows = total = 0
    first_row_s = 0.0
    with Database.open(directory, memory_limit=memory_limit) as database:
        for batch in _batches(database, interface, sql):
            first_row_s = first_row_s or time.perf_counter() - start
            rows += len(batch)
            total += sum(row[0] for row in batch)
    return ReadStats(rows, total, time.perf_counter() - start, first_row_s, peak_mb())


def _batches(database: Database, interface: str, sql: str) -> Iterator[list[Row]]:
    if interface == "session":
        result = database.session().execute(sql)
        while batch := result.fetchmany(BATCH_ROWS):
            yield batch
    else:
        cursor = Connection(database).cursor().execute(sql)
        while batch := cursor.fetchmany(BATCH_ROWS):
            yield batch


if __name__ == "__main__":
    print(json.dumps(asdict(_read(*sys.argv[1:5]))))
