"""This benchmark has a DuckDB 1.5.5 client read and insert rows over Quack, on duckraft's and DuckDB's servers.

Their runs alternate. Each server has its own process, and both use the same disk. DUCKRAFT_QUACK_PYTHON names the
client's Python interpreter.
"""

from __future__ import annotations

import socket
import statistics
import tempfile
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import click

from duckraft.engine.database import Database
from tests.clients.quack_client import RealDuckDB

from .measure import time_interleaved
from .server_process import served

_COLUMNS = "(id BIGINT, amount DOUBLE, name VARCHAR)"
_ROWS = "SELECT i AS id, i * 1.25::DOUBLE AS amount, 'value ' || i AS name FROM range({}) AS numbers(i)"
_SUMS = "SELECT count(*), sum(id), sum(amount), sum(strlen(name)) FROM {}"
_READS = {
    "read and summed": _SUMS,
    "read into a table": "CREATE OR REPLACE TABLE here AS FROM {}",
}
_TOKEN = "bench"
_READ_RATIO = 1.5


def run(shards: int, rows: int, runs: int) -> bool:
    """Print the times, and return whether all rows were correct and reads met their latency goal."""
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder, ExitStack() as stack:
        client = stack.enter_context(RealDuckDB())
        client.attach(_start_duckraft(stack, Path(folder) / "sharded", shards, rows), _TOKEN, name="duckraft")
        client.attach(_start_duckdb(stack, Path(folder) / "plain.duckdb", rows), _TOKEN, name="duckdb")
        client(f"CREATE TABLE own AS {_ROWS.format(rows)}")
        click.echo(
            f"{rows:,} rows of {_COLUMNS}; duckraft has {shards} shards; medians of {runs} reads, one insert"
        )
        ratios = [_compare(client, what, sql.format("{}.wide"), runs) for what, sql in _READS.items()]
        _compare(client, "inserted", "INSERT INTO {}.filled FROM own", 1)
        sums = {
            tuple(client(_SUMS.format(table)))
            for table in ("own", "duckraft.wide", "duckraft.filled", "duckdb.wide", "duckdb.filled")
        }
    click.echo("all rows are right" if len(sums) == 1 else f"the rows differ: {sums}")
    return len(sums) == 1 and max(ratios) <= _READ_RATIO


def _start_duckraft(stack: ExitStack, path: Path, shards: int, rows: int) -> int:
    with Database.open(path, shards=shards) as database:
        session = database.session()
        for table in ("wide", "filled"):
            session.execute(f"CREATE TABLE {table} {_COLUMNS} SHARD BY HASH (id)")
        session.execute(f"INSERT INTO wide {_ROWS.format(rows)}")
    return stack.enter_context(served(path, protocol="quack")).port


def _start_duckdb(stack: ExitStack, path: Path, rows: int) -> int:
    server = stack.enter_context(RealDuckDB(path))
    for table in ("wide", "filled"):
        server(f"CREATE TABLE {table} {_COLUMNS}")
    server(f"INSERT INTO wide {_ROWS.format(rows)}")
    server("CHECKPOINT")
    port = _free_port()
    server(f"CALL quack_serve('quack:127.0.0.1:{port}', token => '{_TOKEN}')")
    return port


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def _compare(client: RealDuckDB, what: str, sql: str, runs: int) -> float:
    """Time a statement on both servers, print the medians, and return duckraft's time divided by DuckDB's."""
    times = time_interleaved(
        {name: partial(client, sql.format(name)) for name in ("duckraft", "duckdb")}, runs
    )
    ours, theirs = map(statistics.median, times.values())
    click.echo(
        f"{what:<18} duckraft {ours * 1000:7.0f} ms   DuckDB {theirs * 1000:7.0f} ms   {ours / theirs:5.2f} ×"
    )
    return ours / theirs
