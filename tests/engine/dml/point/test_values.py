"""Rows that are flushed to DuckDB later are converted and validated as if inserted immediately."""

from __future__ import annotations

import math
from datetime import date, datetime
from decimal import Decimal
from typing import Any
from uuid import UUID

import duckdb
import pytest

from duckraft.engine.errors import Error
from duckraft.engine.session import Session

pytestmark = pytest.mark.sql

ROUNDS = 5
VALUES: dict[str, list[Any]] = {
    "TINYINT": [127, -128, 128, 1.5, "7", True],
    "INTEGER": [2**31 - 1, -(2**31), 2**31, "x"],
    "BIGINT": [2**63 - 1, -(2**63), 0, 2**63],
    "DOUBLE": [0.1, 1e300, math.inf, -0.0, 2**53 + 1, "0.5"],
    "DECIMAL(12,3)": [
        7,
        Decimal("1.5"),
        Decimal("-999999999.999"),
        Decimal("1E+3"),
        Decimal("0.0005"),
        10**9,
        1.25,
    ],
    "VARCHAR": ["", "it's", "ü漢", "x" * 5000, 7, 1.50, Decimal("7.50")],
    "BOOLEAN": [True, False, 1, "yes"],
    "DATE": [date(1, 1, 1), date(9999, 12, 31), "2026-01-02", "never"],
    "TIMESTAMP": [
        *(datetime(2026, 1, 2, 3, 4, 5, 678901), datetime(1969, 12, 31), "2026-01-02 03:04:05"),
        *("2026-01-02 24:00:00", "2026-01-00 24:00:00"),
    ],
    "UUID": [UUID(int=7), UUID(int=2**128 - 1), "00000000-0000-0000-0000-000000000007"],
    "BLOB": [b"", b"\0\xff", b"x" * 5000],
}


@pytest.mark.parametrize("kind", VALUES)
def test_value_conversion_matches_duckdb(plain_cursor, session: Session, kind: str) -> None:
    table = f"CREATE TABLE t (id INTEGER PRIMARY KEY, v {kind}, w {kind} NOT NULL)"
    session.execute(f"{table} SHARD BY HASH (id) SHARDS 2")
    plain_cursor.execute(f"DROP TABLE IF EXISTS t; {table}")
    given = [None, *VALUES[kind]]
    number = 0
    for _ in range(ROUNDS):
        for value in given:
            row = [number, value, VALUES[kind][0] if number % 5 else value]
            number += 1
            outcomes = []
            for execute, error in ((session.execute, Error), (plain_cursor.execute, duckdb.Error)):
                try:
                    execute("INSERT INTO t VALUES (?, ?, ?)", row)
                except error:  # type: ignore[misc]
                    outcomes.append("refused")
                else:
                    outcomes.append("taken")
            assert outcomes[0] == outcomes[1], row
    asked = "SELECT id, v, w FROM t ORDER BY id"
    assert session.execute(asked).fetchall() == plain_cursor.execute(asked).fetchall()


@pytest.mark.slow
def test_literals_are_read_as_duckdb_reads_them(session: Session) -> None:
    session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v VARCHAR) SHARD BY HASH (id) SHARDS 2")
    texts = ["'it''s'", "007.50", "12", "1e3", "'7'", "NULL", "upper('a')", "-5"]
    for number in range(ROUNDS * len(texts)):
        session.execute(f"INSERT INTO t VALUES ({number}, {texts[number % len(texts)]})")
    found = session.execute("SELECT v, count(*) FROM t GROUP BY v ORDER BY v").fetchall()
    with duckdb.connect() as plain:
        parts = " UNION ALL ".join(f"SELECT CAST({text} AS VARCHAR) AS v" for text in texts)
        expected = plain.execute(f"SELECT v, {ROUNDS} FROM ({parts}) ORDER BY v").fetchall()
    assert found == expected


@pytest.mark.parametrize(
    "columns",
    [
        "id INTEGER PRIMARY KEY, v INTEGER CHECK (v < 5)",
        "id INTEGER PRIMARY KEY, v INTEGER NOT NULL",
        "id INTEGER, v INTEGER",
        "id INTEGER PRIMARY KEY, v INTEGER DEFAULT 4",
        "id INTEGER PRIMARY KEY, v INTEGER, w INTEGER GENERATED ALWAYS AS (v + 1)",
    ],
)
def test_table_constraints_are_enforced(session: Session, columns: str) -> None:
    session.execute(f"CREATE TABLE t ({columns}) SHARD BY HASH (id) SHARDS 2")
    with duckdb.connect() as plain:
        plain.execute(f"CREATE TABLE t ({columns})")
        for number in range(ROUNDS * 6):
            for sql, values in (
                ("INSERT INTO t (id, v) VALUES (?, ?)", [2 * number, [None, 4, 7][number % 3]]),
                ("INSERT INTO t (id) VALUES (?)", [2 * number + 1]),
            ):
                outcomes = []
                for execute, error in ((session.execute, Error), (plain.execute, duckdb.Error)):
                    try:
                        execute(sql, values)
                    except error:  # type: ignore[misc]
                        outcomes.append("refused")
                    else:
                        outcomes.append("taken")
                assert outcomes[0] == outcomes[1]
        asked = "SELECT * FROM t ORDER BY id"
        assert session.execute(asked).fetchall() == plain.execute(asked).fetchall()


def test_a_check_that_names_no_column_is_not_a_key(session: Session) -> None:
    session.execute("CREATE TABLE t (level INT CHECK (true)) SHARD BY HASH (level) SHARDS 1")
    for level in (7, 8, 9):
        session.execute(f"INSERT INTO t VALUES ({level})")
    assert session.execute("FROM t ORDER BY level").fetchall() == [(7,), (8,), (9,)]
