"""This benchmark drives `duckraft serve` with real PostgreSQL clients.

It measures point reads, large results, and many idle or busy connections. Runs that are compared alternate.
"""

from __future__ import annotations

import random
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import click
import duckdb
import psycopg

from duckraft.engine.database import Database
from tests.proxy import postgresql

from . import accounts
from .measure import time_interleaved
from .pgbench import parse_tps, pgbench
from .server_process import ServerProcess, served
from .sessions import run_concurrently

_SHARDS = 4
_ROWS = 100_000
_MILLION = 1_000_000
_CLIENTS = 8
_POINT = f"\\set id random(0, {_ROWS - 1})\nSELECT balance FROM account WHERE id = :id;\n"
_LOOKUP = "SELECT balance FROM account WHERE id = $1"
_CONSTANT = "SELECT 1;\n"
_WIDE = {"numbers": "id, name, amount", "moments": "id, name, stamp"}
_MILLION_ROWS = """CREATE TABLE wide AS SELECT i::INTEGER AS id, 'value ' || i AS name, (i * 1.25)::FLOAT8 AS amount,
    TIMESTAMP '2020-01-01 00:00:00' + i * INTERVAL '1 second' AS stamp"""

_POINT_RATIO, _CONSTANT_RATIO, _WIDE_RATIO, _IDLE_BYTES = 0.8, 20.0, 1.5, 100_000


def run(runs: int, seconds: float, idle: int, crowd: int, minute: bool) -> bool:
    """Print the results, compared with plain DuckDB and PostgreSQL, and return whether all goals were met."""
    with tempfile.TemporaryDirectory(prefix="duckraft-bench-") as folder, ExitStack() as stack:
        path = Path(folder)
        _create_database(path / "sharded")
        server = stack.enter_context(
            served(path / "sharded", ["--max-connections", str(max(idle, crowd) + 50)])
        )
        passed = _lookups(server, path, runs, seconds)
        passed &= _many_rows(server, runs)
        passed &= _idle_connections(server, idle)
        if minute:
            passed &= _busy_connections(server, crowd, 60.0)
    return passed


def _create_database(path: Path) -> None:
    with Database.open(path, shards=_SHARDS) as database:
        session = database.session()
        accounts.fill(session.execute, f"{accounts.DEFINITION} SHARD BY HASH (id)", _ROWS)
        session.execute(f"{_MILLION_ROWS} FROM range({_MILLION}) AS numbers (i)")


# Point reads: pgbench compared with threads that run a cached DuckDB statement


def _lookups(server: ServerProcess, folder: Path, runs: int, seconds: float) -> bool:
    plain = duckdb.connect(str(folder / "plain.duckdb"))
    try:
        accounts.fill(plain.execute, accounts.DEFINITION, _ROWS)
        alone = [_lookup(plain.cursor()) for _ in range(_CLIENTS)]
        rates: dict[str, list[float]] = {"DuckDB": [], "point": [], "constant": []}
        _pgbench(server, folder, _POINT, 1.0)
        for _ in range(runs):
            rates["DuckDB"].append(run_concurrently(alone, None, seconds).rate)
            rates["point"].append(_pgbench(server, folder, _POINT, seconds))
            rates["constant"].append(_pgbench(server, folder, _CONSTANT, seconds))
    finally:
        plain.close()
    one, point, constant = (statistics.median(values) for values in rates.values())
    click.echo(f"{_LOOKUP}, {_ROWS} rows, medians of {runs} runs of {seconds:g} s:")
    click.echo(f"  DuckDB's cached statement, {_CLIENTS} threads     {one:9.0f} a second")
    click.echo(f"  pgbench, {_CLIENTS} clients, prepared             {point:9.0f} a second")
    click.echo(f"  pgbench, {_CLIENTS} clients, prepared, SELECT 1   {constant:9.0f} a second")
    passed = _check_goal("point select", point / one, _POINT_RATIO, at_least=True)
    return _check_goal("constant select", constant / one, _CONSTANT_RATIO, at_least=True) and passed


def _lookup(cursor: duckdb.DuckDBPyConnection) -> Callable[[], object]:
    statement = cursor.extract_statements(_LOOKUP)[0]
    keys = random.Random(1)
    return lambda: cursor.execute(statement, [keys.randrange(_ROWS)]).fetchall()


def _pgbench(server: ServerProcess, folder: Path, script: str, seconds: float) -> float:
    """Run a pgbench script with prepared statements, and return its transactions per second."""
    file = folder / "script.sql"
    file.write_text(script)
    command = ["-n", "-M", "prepared", "-c", str(_CLIENTS), "-T", str(max(1, round(seconds)))]
    return parse_tps(pgbench(*command, "-f", str(file), server.address))


# Large results: psql against both servers


def _many_rows(server: ServerProcess, runs: int) -> bool:
    if not postgresql.is_installed():
        click.echo("a million rows: there is no PostgreSQL here to compare with")
        return True
    passed = True
    with postgresql.private_server() as other:
        with psycopg.connect(other, autocommit=True) as connection:
            filled = f"{_MILLION_ROWS} FROM generate_series(0, {_MILLION - 1}) AS numbers (i)"
            connection.execute(filled.encode())
            connection.execute("VACUUM ANALYZE wide")
        servers = {"PostgreSQL": other, "duckraft": server.address}
        click.echo(f"{_MILLION} rows of three columns to psql, medians of {runs} runs:")
        for name, columns in _WIDE.items():
            sql = f"SELECT {columns} FROM wide"
            texts = [_psql(address, f"{sql} WHERE id % 1000 = 0 ORDER BY id") for address in servers.values()]
            times = time_interleaved({one: _reader(address, sql) for one, address in servers.items()}, runs)
            theirs, ours = (statistics.median(values) for values in times.values())
            click.echo(f"  {columns}: PostgreSQL {theirs:.2f} s, duckraft {ours:.2f} s")
            passed &= _check_goal(name, ours / theirs, _WIDE_RATIO, at_least=False)
            if texts[0] != texts[1]:
                click.echo("  but the rows differ")
                passed = False
    return passed


def _reader(address: str, sql: str) -> Callable[[], object]:
    return lambda: _psql(address, sql, discard=True)


def _psql(address: str, sql: str, *, discard: bool = False) -> str:
    command = ["psql", "-X", "-q", "-A", "-t", *(["-o", "/dev/null"] if discard else []), "-c", sql, address]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


# Many connections


def _idle_connections(server: ServerProcess, count: int) -> bool:
    with _connections(server, 20):
        pass  # Warm up, so that one-time allocations are not counted.
    before = server.resident_bytes()
    with _connections(server, count):
        each = (server.resident_bytes() - before) / count
    click.echo(f"{count} idle connections that have run a query each:")
    return _check_goal("kB each", each / 1000, _IDLE_BYTES / 1000, at_least=False)


@contextmanager
def _connections(server: ServerProcess, count: int) -> Iterator[list[psycopg.Connection]]:
    with ExitStack() as stack:
        opened = [stack.enter_context(psycopg.connect(server.address, autocommit=True)) for _ in range(count)]
        for number, connection in enumerate(opened):
            connection.execute("SELECT balance FROM account WHERE id = %s", [number]).fetchall()
        yield opened


@dataclass(slots=True)
class _Client:
    """This is one client of the mixed workload, with its count of completed operations."""

    connection: psycopg.Connection
    choices: random.Random
    done: int = 0

    def work(self) -> None:
        """Run one random operation of the mixed workload. Raises psycopg.Error, or RuntimeError for a wrong result."""
        key = self.choices.randrange(_ROWS)
        kind = self.choices.random()
        execute = self.connection.execute
        if kind < 0.7:
            (found,) = execute("SELECT id FROM account WHERE id = %s", [key]).fetchall()
            if found != (key,):
                raise RuntimeError(f"the row of {key} is {found}")
        elif kind < 0.85:
            if execute("SELECT 1").fetchall() != [(1,)]:
                raise RuntimeError("1 is not 1")
        elif kind < 0.95:
            execute("UPDATE account SET balance = balance + 1 WHERE id = %s", [key])
        elif kind < 0.99:
            with self.connection.transaction():
                execute("UPDATE account SET balance = balance - 1 WHERE id = %s", [key])
                execute("SELECT balance FROM account WHERE id = %s", [key]).fetchall()
        elif len(execute("SELECT id, name, stamp FROM wide LIMIT 3000").fetchall()) != 3000:
            raise RuntimeError("rows are missing")
        self.done += 1


def _busy_connections(server: ServerProcess, count: int, seconds: float) -> bool:
    """Run a mixed workload on many connections, and return whether it had no errors, starvation or leaks."""
    with _connections(server, 20):
        pass
    _run_mixed_load(server, count, min(10.0, seconds))  # Warm up: what threads keep for reuse is not a leak.
    before = _resource_usage(server)
    clients, errors = _run_mixed_load(server, count, seconds)
    after = _wait_for_cleanup(server, before)
    done = [client.done for client in clients]
    click.echo(f"{count} connections, mixed load, {seconds:g} s: {sum(done) / seconds:.0f} a second,")
    click.echo(f"  {min(done)} to {max(done)} each, {len(errors)} errors {errors[:3]}")
    click.echo(f"  before and after: {before[0]} and {after[0]} descriptors, {before[1]} and {after[1]} sessions,"
               f" {before[2] / 1e6:.0f} and {after[2] / 1e6:.0f} MB")  # fmt: skip
    grown = after[2] - before[2]
    return not errors and after[:2] == before[:2] and min(done) > 0 and grown < max(50e6, 0.2 * before[2])


def _run_mixed_load(server: ServerProcess, count: int, seconds: float) -> tuple[list[_Client], list[str]]:
    """Run the mixed workload from threads that each cycle through some connections; return (clients, errors)."""
    errors: list[str] = []
    threads = 50
    with ExitStack() as stack:
        clients = [
            _Client(
                stack.enter_context(psycopg.connect(server.address, autocommit=True)), random.Random(number)
            )
            for number in range(count)
        ]
        end = time.monotonic() + seconds

        def work(mine: list[_Client]) -> None:
            try:
                while time.monotonic() < end:
                    for client in mine:
                        client.work()
            except Exception as error:
                errors.append(f"{type(error).__name__}: {error}")

        crowd = [threading.Thread(target=work, args=(clients[at::threads],)) for at in range(threads)]
        for thread in crowd:
            thread.start()
        for thread in crowd:
            thread.join()
    return clients, errors


def _resource_usage(server: ServerProcess) -> tuple[int, int, int]:
    """Return the server's (open file descriptors, sessions, resident bytes)."""
    with psycopg.connect(server.address, autocommit=True) as connection:
        found = connection.execute("SELECT count(*) FROM duckraft.sessions").fetchone()
        assert found is not None
        return server.descriptors(), found[0], server.resident_bytes()


def _wait_for_cleanup(
    server: ServerProcess, before: tuple[int, int, int], timeout_s: float = 20.0
) -> tuple[int, int, int]:
    """Wait until the server's descriptor and session counts are as before, or time out; return its resource usage.

    The server closes connections shortly after its clients do.
    """
    end = time.monotonic() + timeout_s
    while (now := _resource_usage(server))[:2] != before[:2] and time.monotonic() < end:
        time.sleep(0.1)
    return now


def _check_goal(name: str, value: float, bound: float, *, at_least: bool) -> bool:
    """Print a measurement with its goal, and return whether it meets the goal."""
    passed = value >= bound if at_least else value <= bound
    click.echo(
        f"  {name}: {value:.2f}, {'≥' if at_least else '≤'} {bound:g} wanted{'' if passed else ': NOT SO'}"
    )
    return passed
