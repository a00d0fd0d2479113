"""A warm upsert takes the same few calls for any number of rows, by every way in, and in both dialects.

Run it with `-s` to see the counts.
"""

import itertools
import socket
import sys
import threading
from collections import Counter
from contextlib import closing, contextmanager
from functools import cache
from typing import NamedTuple

import psycopg
import pytest

import duckraft
from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.proxy.api.connection import ApiConnection
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.shell.commands import run_command
from duckraft.shell.interpreter import Interpreter
from duckraft.shell.output import Output
from duckraft.shell.settings import Settings
from tests.engine.cluster.distributed.in_process import InProcess
from tests.proxy.api.client import Api
from tests.proxy.lines.test_connection import Client
from tests.proxy.server_thread import serving

FEW, MANY = 50, 5000
_RUNS = 5
_SERIALS = itertools.count()
_TABLE = (
    "CREATE TABLE orders (tenant INT, id BIGINT, amount INT, status TEXT, made TIMESTAMP,"
    " PRIMARY KEY (tenant, id)) SHARD BY HASH (tenant)"
)
_DUCKDB_CALLS = {one.__code__ for one in (duck._execute, duck.arrow_stream, duck.relation, duck.parse)}


class Calls(NamedTuple):
    """`python` counts the calls that duckraft's code makes or gets, and `duckdb` those that run or bind a query."""

    python: int
    duckdb: int


class Profiler:
    """A `Profiler` counts the calls of this thread, and of those that start in its block to run statements."""

    def __init__(self):
        self._counts = Counter()

    def __enter__(self):
        threading.setprofile(self._start)
        sys.setprofile(self._note)
        return self

    def __exit__(self, *_):
        sys.setprofile(None)
        threading.setprofile(None)

    def _start(self, *_):
        serves = threading.current_thread().name.startswith(
            ("server", "duckraft-worker", "duckraft-statement")
        )
        sys.setprofile(self._note if serves else None)

    def _note(self, frame, event, _):
        if event in ("call", "c_call") and frame.f_code.co_filename.startswith(duckraft.__path__[0]):
            self._counts["python"] += 1
            if (
                event == "call"
                and frame.f_code in _DUCKDB_CALLS
                and frame.f_lineno == frame.f_code.co_firstlineno
            ):
                self._counts["duckdb"] += 1

    def warm_calls(self, run, count):
        """Return the fewest calls of an upsert: the first ones plan, and one after a flush reads its rows again."""
        found = []
        for _ in range(_RUNS):
            sql = upsert(count)
            self._counts.clear()
            run(sql)
            found.append(Calls(self._counts["python"], self._counts["duckdb"]))
        return Calls(*map(min, zip(*found, strict=True)))


@cache
def _template(count):
    rows = ", ".join(f"({at % 97}, {at}, 1, 'paid {at} #', '2026-01-02 03:04:05')" for at in range(count))
    action = "UPDATE SET amount = orders.amount + excluded.amount"
    return f"INSERT INTO orders VALUES {rows} ON CONFLICT (tenant, id) DO {action}"


def upsert(count):
    """Return a statement that adds one to some rows, in a text that no cache has seen."""
    return _template(count).replace("#", str(next(_SERIALS)))


@contextmanager
def embedded(database):
    with database.session() as session:
        yield session.execute


@contextmanager
def shell(database):
    settings = Settings(quiet=True)
    with closing(Interpreter(database, settings, Output(settings), None, run_command)) as interpreter:
        yield interpreter.run_text


@contextmanager
def line_protocol(database):
    with (
        serving(database, LinesConnection) as server,
        closing(Client(socket.create_connection(("127.0.0.1", server.port)))) as client,
    ):

        def run(sql):
            client.send({"sql": sql})
            assert "end" in client.read()

        client.read()  # This is the greeting.
        yield run


@contextmanager
def postgresql_protocol(database):
    with (
        serving(database, PostgresConnection) as server,
        psycopg.connect(host="127.0.0.1", port=server.port, user="duckraft", autocommit=True) as connection,
    ):
        yield connection.execute


@contextmanager
def http(database):
    with (
        serving(database, ApiConnection) as server,
        closing(Api("127.0.0.1", server.port, timeout=120)) as client,
    ):
        yield client.rows


WAYS = embedded, shell, line_protocol, postgresql_protocol, http


def measure(profiler, database, way, dialect):
    """Return the calls for few and for many rows, after checking that all upserts have had their effect."""
    with way(database) as run, database.session() as session:
        run(f"SET dialect = '{dialect}'")
        before = session.execute("SELECT coalesce(sum(amount), 0) FROM orders").fetchall()[0][0]
        few, many = profiler.warm_calls(run, FEW), profiler.warm_calls(run, MANY)
        assert session.execute("SELECT sum(amount) FROM orders").fetchall() == [
            (before + _RUNS * (FEW + MANY),)
        ]
    print(f"{way.__name__}, {dialect}: {FEW} rows {few}, {MANY} rows {many}")
    return few, many


@pytest.mark.usefixtures("rows_stay_pending")
def test_calls_depend_on_neither_the_rows_nor_the_way_in():
    with Profiler() as profiler, Database.open(shards=4, threads=1) as database:
        database.session().execute(_TABLE)
        found = {
            (way.__name__, dialect): measure(profiler, database, way, dialect)
            for way in WAYS
            for dialect in ("duckdb", "postgresql")
        }
    cheapest = min(few.python for few, _ in found.values())
    for way, (few, many) in found.items():
        assert many.python <= 1.2 * few.python, way
        assert few.python < 1.5 * cheapest, way
        assert few.python <= 3500, way
        assert few.duckdb == many.duckdb == 2, way


@pytest.mark.usefixtures("rows_stay_pending")
def test_calls_on_groups_do_not_depend_on_the_rows():
    with (
        Profiler() as profiler,
        Database.open(shards=2, threads=1) as east,
        Database.open(shards=2, threads=1) as west,
        Database.open(shards=2, threads=1) as home,
    ):
        home.gateway.groups = InProcess({"east": east, "west": west})
        home.session().execute(f"{_TABLE} ON GROUPS (east, west)")
        for _ in range(20):  # The first commits in a group read its table of decisions.
            home.session().execute(upsert(FEW))
        few, many = measure(profiler, home, embedded, "duckdb")
    assert many.python <= 1.2 * few.python
    assert few.python <= 9000
    assert few.duckdb == many.duckdb == 3
