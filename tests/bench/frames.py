"""This benchmark compares pandas and Arrow transfers of duckraft, embedded and served, with in-process DuckDB."""

from __future__ import annotations

import statistics
import tempfile
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import duckdb

import duckraft

from .measure import time_interleaved
from .server_process import served

MAX_RATIO = 1.3
"""The embedded database may take this many times as long as DuckDB to return a pandas frame."""
MAX_SERVER_RATIO = 3.0
"""A server may take this many times as long as DuckDB to return an Arrow table."""
_ROWS = "SELECT range AS id, range * 1.5::DOUBLE AS amount, 'name ' || range % 1000 AS name FROM range({})"


def run(rows: int, shards: int, runs: int) -> bool:
    """Print the median transfer times and their ratios to DuckDB, and return whether both ratio goals are met."""
    with (
        tempfile.TemporaryDirectory() as folder,
        served(Path(folder, "served"), protocol="lines") as server,
        duckdb.connect(Path(folder, "plain.duckdb")) as plain,
        duckraft.connect(Path(folder, "embedded")) as embedded,
        duckraft.connect(f"duckraft://{server.host}:{server.port}") as remote,
    ):
        sides = {"DuckDB": plain, "embedded": embedded, "server": remote}
        for connection in sides.values():
            layout = "" if connection is plain else f"SHARD BY HASH (id) SHARDS {shards}"
            connection.execute(f"CREATE TABLE t {layout} AS {_ROWS.format(rows)}")
            connection.execute("CHECKPOINT")
        frame = plain.execute("FROM t").df()
        print(f"{rows:,} rows of three columns, {shards} shards; medians of {runs} runs")
        pandas = _compare("to pandas", sides, lambda one: len(one.execute("FROM t").df()), rows, runs)
        arrow = _compare("to Arrow", sides, lambda one: len(one.sql("FROM t").to_arrow_table()), rows, runs)
        _compare("join a frame", sides, partial(_join, frame), rows, runs)
    return pandas["embedded"] <= MAX_RATIO and arrow["server"] <= MAX_SERVER_RATIO


def _join(frame: Any, connection: Any) -> int:
    return connection.execute("SELECT count(*) FROM t JOIN frame USING (id, name)").fetchall()[0][0]


def _compare(
    what: str, sides: dict[str, Any], count: Callable[[Any], int], rows: int, runs: int
) -> dict[str, float]:
    """Time an operation on each connection, print the medians, and return each one's ratio to DuckDB's."""
    for name, connection in sides.items():
        if count(connection) != rows:
            raise RuntimeError(f"{what}: {name} has not all rows")
    times = time_interleaved({name: partial(count, connection) for name, connection in sides.items()}, runs)
    medians = {name: statistics.median(values) for name, values in times.items()}
    cells = (f"{name} {s * 1000:6.0f} ms ({s / medians['DuckDB']:.2f} ×)" for name, s in medians.items())
    print(f"{what:<13} {'   '.join(cells)}")
    return {name: median / medians["DuckDB"] for name, median in medians.items()}
