"""This benchmark measures the cost of cross-shard unique and foreign keys, against a table that has neither."""

from __future__ import annotations

import statistics
import tempfile
import time
from collections.abc import Callable
from functools import partial
from itertools import count
from pathlib import Path

import click

from duckraft.engine.database import Database
from duckraft.engine.session import Session

from .measure import Times, time_interleaved

_TABLES = {
    "plain": "email VARCHAR, team INTEGER",
    "unique_key": "email VARCHAR UNIQUE, team INTEGER",
    "foreign_key": "email VARCHAR, team INTEGER REFERENCES teams",
}
_TEAMS = 1000
_BATCH_ROWS = 10_000
_LOOK_UPS = 20
_STATEMENTS_PER_RUN = 100
"""One timed run has this many statements, so that one table's key probes do not flush another's buffered rows."""


def run(shards: int, rows: int, runs: int, iterations: int) -> None:
    """Print each table's median load, insert and lookup times, and their ratios to the plain table's."""
    click.echo(
        f"A directory with {shards} shards, tables of {rows:,} rows that are sharded by their primary key.\n"
    )
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place,
        Database.open(Path(place) / "keys", shards=shards) as database,
        database.session() as session,
    ):
        session.execute("CREATE TABLE teams (id INTEGER PRIMARY KEY)")
        session.execute(f"INSERT INTO teams FROM range({_TEAMS})")
        loads: Times = {name: [] for name in _TABLES}
        for _ in range(runs):
            for name, columns in _TABLES.items():
                session.execute(f"CREATE OR REPLACE TABLE {name} (id BIGINT PRIMARY KEY, {columns})")
                session.execute("CHECKPOINT")
                start = time.perf_counter()
                session.execute(_load(name, 0, rows))
                loads[name].append(time.perf_counter() - start)
        _print("load of all rows", loads)
        ids = count(rows, _BATCH_ROWS)
        batches = _each(lambda name: session.execute(_load(name, next(ids), _BATCH_ROWS)))
        _print(f"load of {_BATCH_ROWS:,} more", time_interleaved(batches, runs))
        turns, ids = iterations // _STATEMENTS_PER_RUN, count(next(ids))
        _print(
            "single insert",
            time_interleaved(_each(lambda name: _insert(session, name, ids)), turns),
            _STATEMENTS_PER_RUN,
        )
        _print(
            "look-up by email", time_interleaved(_each(lambda name: _look_up(session, name)), runs), _LOOK_UPS
        )


def _each(work: Callable[[str], object]) -> dict[str, Callable[[], object]]:
    return {name: partial(work, name) for name in _TABLES}


def _load(table: str, first: int, rows: int) -> str:
    values = f"i, hash(i) || '@example.org', i % {_TEAMS}"
    return f"INSERT INTO {table} SELECT {values} FROM range({first}, {first + rows}) AS r(i)"


def _insert(session: Session, table: str, ids: count[int]) -> None:
    for _ in range(_STATEMENTS_PER_RUN):
        number = next(ids)
        session.execute(
            f"INSERT INTO {table} VALUES (?, ?, ?)", [number, f"{number}@example.org", number % _TEAMS]
        )


def _look_up(session: Session, table: str) -> None:
    for (email,) in session.execute(
        f"SELECT hash(i) || '@example.org' FROM range({_LOOK_UPS}) AS r(i)"
    ).fetchall():
        session.execute(f"SELECT id FROM {table} WHERE email = ?", [email]).fetchall()


def _print(what: str, times: Times, statements: int = 1) -> None:
    medians = {name: statistics.median(values) / statements for name, values in times.items()}
    cells = (f"{name} {one * 1000:.3f} ms ({one / medians['plain']:.2f})" for name, one in medians.items())
    click.echo(f"{what + ':':<22}{'   '.join(cells)}")
