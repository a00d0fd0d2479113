"""This benchmark times the Django, SQLAlchemy, Alembic, dbt and pandas tests on `duckraft serve` and PostgreSQL.

Both servers store their files in the system's temporary directory and fsync each commit. Their runs alternate, each on
a new database. A step's time includes starting the tool, if it is a program, and checking its results.
"""

from __future__ import annotations

import statistics
import tempfile
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import click
import pytest
from psycopg.conninfo import conninfo_to_dict

from tests.clients.tools.every import TOOLS
from tests.clients.tools.place import DIALECT, Place
from tests.proxy import postgresql

from .pgbench import MISSING
from .server_process import served


def run(names: Sequence[str], shards: int, runs: int) -> None:
    """Print each step's median seconds on PostgreSQL and duckraft, and their ratio."""
    if not postgresql.is_installed():
        raise click.ClickException(MISSING)
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder, ExitStack() as stack:
        path = Path(folder)
        port = int(str(conninfo_to_dict(stack.enter_context(postgresql.private_server()))["port"]))
        ours = stack.enter_context(served(path / "sharded", ["--shards", str(shards)]))
        sides = (
            Place("127.0.0.1", port, "postgres", "postgres", "", path),
            Place(ours.host, ours.port, "postgres", "postgres", DIALECT, path),
        )
        click.echo(f"{'':38}{'PostgreSQL':>12}{'duckraft':>12}{'ratio':>8}")
        for name in names:
            try:
                _compare(name, sides, runs)
            except pytest.skip.Exception as missing:
                click.echo(f"{name:12}{missing}")


def _compare(name: str, sides: tuple[Place, Place], runs: int) -> None:
    took_s: dict[str, dict[Place, list[float]]] = defaultdict(lambda: defaultdict(list))
    for _ in range(runs):
        for side in sides:
            steps = dict(_timed(name, side))
            for step, seconds in {**steps, "all": sum(steps.values())}.items():
                took_s[step][side].append(seconds)
    for step, found in took_s.items():
        theirs, ours = (statistics.median(found[side]) for side in sides)
        click.echo(f"{name:12}{step:26}{theirs:10.2f} s{ours:10.2f} s{ours / theirs:8.1f}")


def _timed(name: str, server: Place) -> Iterator[tuple[str, float]]:
    server.rows("CREATE DATABASE bench")
    place = replace(server, database="bench", folder=Path(tempfile.mkdtemp(dir=server.folder)))
    try:
        place.rows("SELECT count(*) FROM pg_class")  # A database is opened for its first client.
        start = time.perf_counter()
        for step in TOOLS[name](place):
            yield step, time.perf_counter() - start
            start = time.perf_counter()
    finally:
        server.rows("DROP DATABASE bench WITH (FORCE)")
