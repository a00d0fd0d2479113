"""These fixtures provide a table distributed over three groups, and a plain DuckDB with the same table."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.cluster.distributed import bank as banks
from tests.engine.cluster.distributed.in_process import InProcess

COLUMNS = "(id BIGINT PRIMARY KEY, v INTEGER, s VARCHAR, d DECIMAL(10, 2), ts TIMESTAMP DEFAULT '2026-01-01')"
FILL = "INSERT INTO t (id, v, s, d) SELECT i, i % 10, 'x' || i, i / 4 FROM range(1000) r(i)"
GROUPS = ("east", "west", "north")


@pytest.fixture
def groups() -> Iterator[dict[str, Database]]:
    databases = {name: Database.open(None, shards=2) for name in GROUPS}
    yield databases
    for database in databases.values():
        database.close()


@pytest.fixture
def home(tmp_path: Path, groups: dict[str, Database]) -> Iterator[Database]:
    with Database.open(tmp_path / "home", shards=2) as database:
        database.gateway.groups = InProcess(groups)
        yield database


@pytest.fixture
def session(home: Database) -> Session:
    session = home.session()
    session.execute(f"CREATE TABLE t {COLUMNS} SHARD BY HASH (id) ON GROUPS (east, WEST, north)")
    session.execute(FILL)
    return session


@pytest.fixture
def plain() -> duckdb.DuckDBPyConnection:
    connection = duckdb.connect()
    connection.execute(f"CREATE TABLE t {COLUMNS}")
    connection.execute(FILL)
    return connection


@pytest.fixture
def bank() -> Iterator[Database]:
    with banks.bank() as database:
        yield database
