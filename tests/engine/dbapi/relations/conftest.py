"""These fixtures provide the same two tables in a sharded database and in plain DuckDB."""

from __future__ import annotations

from collections.abc import Iterator

import duckdb
import pytest

from duckraft.engine.dbapi import Connection, connect

TABLES = """
CREATE TABLE t (k INTEGER PRIMARY KEY, g INTEGER, v VARCHAR);
INSERT INTO t SELECT range, nullif(range * 7 % 5, 3), 'v' || (range * 11 % 13) FROM range(40);
CREATE TABLE u (k INTEGER PRIMARY KEY, w INTEGER);
INSERT INTO u SELECT range * 2, range FROM range(30)
"""


@pytest.fixture(scope="module")
def con() -> Iterator[Connection]:
    with connect(shards=3) as connection:
        connection.execute(TABLES)
        yield connection


@pytest.fixture(scope="module")
def plain() -> Iterator[duckdb.DuckDBPyConnection]:
    with duckdb.connect() as connection:
        connection.execute(TABLES)
        yield connection
