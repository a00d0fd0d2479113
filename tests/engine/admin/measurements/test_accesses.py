"""Load tracking finds the tables and keys that a statement accesses."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import date

import pytest

from duckraft.engine.admin.measurements.accesses import AccessAnalyzer
from duckraft.engine.database import Database
from duckraft.engine.monitoring.samples import Sample


@pytest.fixture(scope="module")
def uses() -> Iterator[AccessAnalyzer]:
    with Database.open(None) as database, database.session() as session:
        session.execute(
            "CREATE TABLE t (v INT, k BIGINT) SHARD BY RANGE (k) (VALUES LESS THAN (100), MAXVALUE)"
        )
        session.execute("CREATE SCHEMA s")
        session.execute("CREATE TABLE s.two (day DATE, who VARCHAR) SHARD BY HASH (day, who)")
        yield AccessAnalyzer(database.catalog)


def found(uses: AccessAnalyzer, sql: str, parameters=None) -> list[tuple]:
    return [
        (use.table, "write" if use.is_write else "read", use.rate, use.key or use.parts)
        for use in uses.of(Sample(sql, parameters, 6, 0))
    ]


@pytest.mark.parametrize(
    ("sql", "parameters", "expected"),
    [
        ("SELECT v FROM t WHERE v = 1 AND k = 7", None, [("t", "read", 6, (7,))]),
        ("SELECT v FROM T WHERE k = ?", (8,), [("t", "read", 6, (8,))]),
        ("SELECT v FROM t WHERE k = $key FOR UPDATE", {"key": 8}, [("t", "read", 6, (8,))]),
        ("DELETE FROM t WHERE k IN (-1, 200)", None, [("t", "write", 3, (-1,)), ("t", "write", 3, (200,))]),
        ("UPDATE t SET v = ? WHERE k = ?", (1, 2), [("t", "write", 6, (2,))]),
        ("INSERT INTO t VALUES (1, 2), (3, 4)", None, [("t", "write", 3, (2,)), ("t", "write", 3, (4,))]),
        ("INSERT INTO t (k) VALUES ($1) ON CONFLICT DO NOTHING", (5,), [("t", "write", 6, (5,))]),
        (
            "INSERT INTO s.two VALUES (DATE '2026-01-02', 'a')",
            None,
            [("two", "write", 6, (date(2026, 1, 2), "a"))],
        ),
        ("FROM t WHERE k BETWEEN 5 AND 9", None, [("t", "read", 6, (5,))]),
        ("FROM t WHERE k > 150", None, [("t", "read", 6, [1])]),
        ("FROM t WHERE k = ?", (object(),), [("t", "read", 6, None)]),
        ("INSERT INTO t SELECT 1, 1 FROM s.two", None, [("t", "write", 6, None), ("two", "read", 6, None)]),
        ("INSERT INTO t VALUES (1, 2), (3, 'cut of", None, [("t", "write", 6, None)]),
        ("COPY t FROM 'file'", None, [("t", "write", 6, None)]),
        ("DROP TABLE t", None, []),
        ("SELECT 1 FROM elsewhere", None, []),
        ("SELECT ((( FROM t", None, []),
        ("", None, []),
    ],
)
def test_a_statements_tables_and_keys_are_detected(
    uses: AccessAnalyzer, sql: str, parameters, expected: list[tuple]
) -> None:
    assert found(uses, sql, parameters) == expected


def test_a_shape_is_parsed_once_and_gives_each_statement_its_own_key(
    uses: AccessAnalyzer, monkeypatch
) -> None:
    assert found(uses, "SELECT 3 FROM t WHERE k = 3 LIMIT 3") == [("t", "read", 6, (3,))]
    monkeypatch.setattr("duckraft.engine.admin.measurements.accesses.analyse", None)
    assert found(uses, "SELECT 4 FROM t WHERE k = 5 LIMIT 6") == [("t", "read", 6, (5,))]
