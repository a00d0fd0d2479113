"""This benchmark alternates analytical queries on a snowflake schema between duckraft and a plain DuckDB file."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path

import click
import duckdb

from duckraft.engine.database import Database
from tests.bench.tpch.run import Comparison, measure

from . import data

SCALE = 1.0


def run(scale: float, shards: int, threads: int, runs: int, names: Sequence[str]) -> Comparison:
    """Time the named queries, or all if none is named, on both databases. Print and return the comparison."""
    queries = {name: sql for name, sql in data.queries().items() if name in names or not names}
    with (
        tempfile.TemporaryDirectory(prefix="duckraft-bench-") as place,
        duckdb.connect(str(Path(place) / "one.duckdb"), config={"threads": threads}) as plain,
        Database.open(Path(place) / "sharded", shards=shards, threads=threads) as database,
    ):
        session = database.session()
        data.generate(plain, scale)
        data.copy(plain, session.execute, Path(place))
        click.echo(
            f"Snowflake schema, scale {scale:g}: one DuckDB file against {shards} shards, {threads} threads each, "
            f"medians of {runs} runs in turn, warm.\n"
        )
        return measure(plain, session.execute, runs, queries, True)
