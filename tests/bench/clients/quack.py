"""This benchmark has a DuckDB 1.5.5 client read and insert rows over Quack, on duckraft's and DuckDB's servers.

Each server has its own process, and both use the same disk. DUCKRAFT_QUACK_PYTHON names the client's interpreter.
"""

from __future__ import annotations

import socket

import click

from duckraft.proxy.node.ports import free_ports
from tests.bench.harness.bench import benchmark
from tests.bench.harness.contestants import DUCKDB, SERVER
from tests.bench.harness.meters import timed
from tests.clients.quack_client import RealDuckDB

_COLUMNS = "(id BIGINT, amount DOUBLE, name VARCHAR)"
_ROWS = "SELECT i AS id, i * 1.25::DOUBLE AS amount, 'value ' || i AS name FROM range({}) AS numbers(i)"
_SUMS = "SELECT count(*), sum(id), sum(amount), sum(strlen(name)) FROM {}"
_READS = {"read and summed": _SUMS, "read into a table": "CREATE OR REPLACE TABLE here AS FROM {}"}
_TOKEN = "bench"


@benchmark(runs=21)
@click.option("--rows", default=1_000_000, type=click.IntRange(min=1))
@click.option("--shards", default=4)
def quack(bench, rows, shards):
    """Read a table repeatedly and insert it once, compared with DuckDB's own server."""
    client = bench.enter_context(RealDuckDB())
    client(f"CREATE TABLE own AS {_ROWS.format(rows)}")
    names = {one: f"server{at}" for at, one in enumerate(bench.contestants(DUCKDB, SERVER))}
    for one, name in names.items():
        client.attach(_start(bench, one, rows, shards), _TOKEN, name=name)
    for figure, sql in _READS.items():
        for one in bench.turns(names):
            bench.record(figure, one, 1000 * timed(client, sql.format(f"{names[one]}.wide")), "ms")
    for one, name in names.items():
        bench.record("inserted", one, 1000 * timed(client, f"INSERT INTO {name}.filled FROM own"), "ms")
        sums = {tuple(client(_SUMS.format(table))) for table in ("own", f"{name}.wide", f"{name}.filled")}
        bench.check(one, len(sums) == 1, f"the rows differ: {sums}")


def _start(bench, contestant, rows, shards):
    """Start a Quack server with a full and an empty table, and return its port."""
    if contestant.is_peer:
        with socket.socket() as probe:  # DuckDB's server cannot bind a port that `free_ports` has reserved.
            probe.bind(("127.0.0.1", 0))
            port = probe.getsockname()[1]
        ask, layout = (
            bench.enter_context(RealDuckDB(bench.enter_context(bench.scratch()) / "plain.duckdb")),
            "",
        )
        ask(f"CALL quack_serve('quack:127.0.0.1:{port}', token => '{_TOKEN}')")
    else:
        (port,) = free_ports(1)
        served = bench.serve(contestant, shards=shards, options=["--quack", f"127.0.0.1:{port}"])
        ask, layout = bench.enter_context(served).cluster["n1"].ask, "SHARD BY HASH (id)"
    for table in ("wide", "filled"):
        ask(f"CREATE TABLE {table} {_COLUMNS} {layout}")
    ask(f"INSERT INTO wide {_ROWS.format(rows)}")
    ask("CHECKPOINT")
    return port
