"""Statements are accepted in forms that DuckDB can parse, and in those that it prints."""

from __future__ import annotations

import duckdb
import pytest

from duckraft.engine.errors import ProgrammingError
from duckraft.proxy.quack.statements import Scan, parse_scan, to_duckraft_syntax
from tests.proxy.quack.client import Client


@pytest.mark.parametrize(
    ("sql", "own"),
    [
        ("CALL duckraft('KILL SESSION ''s1''');", "KILL SESSION 's1'"),
        ("/* c */ from Duckraft($$SAVEPOINT a$$)", "SAVEPOINT a"),
        (
            "CREATE TABLE t(k INT) PARTITIONED BY (k) WITH (shards = 4)",
            "CREATE TABLE t(k INT) SHARD BY HASH (k) SHARDS 4",
        ),
        ("CREATE TABLE t(k INT) WITH ('shards'=4);", "CREATE TABLE t(k INT) SHARDS 4 ;"),
        (
            "create or replace table s.t with (reference = true) as from u",
            "create or replace table s.t REFERENCE as from u",
        ),
        ("CREATE TABLE t(k INT) WITH (reference = false)", "CREATE TABLE t(k INT)"),
        (
            "CREATE TABLE IF NOT EXISTS t(k INT) PARTITIONED BY (k) WITH (colocate_with = 's.u')",
            'CREATE TABLE IF NOT EXISTS t(k INT) SHARD BY HASH (k) COLOCATE WITH "s"."u"',
        ),
        ("ALTER TABLE t SET (shards = 8)", "ALTER TABLE t SHARDS 8"),
        ("ALTER TABLE t SET PARTITIONED BY (a, b)", "ALTER TABLE t SHARD BY HASH (a, b)"),
        (
            "INSERT INTO main.t (a, b) (VALUES (1, ')'), (2, 'x'))",
            "INSERT INTO main.t (a, b) VALUES (1, ')'), (2, 'x')",
        ),
        (
            "INSERT INTO t (VALUES (1)) ON CONFLICT DO NOTHING",
            "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING",
        ),
        ("SELECT list_reduce(l, (lambda x, y: (x + y)))", "SELECT list_reduce(l, lambda x, y: (x + y) )"),
    ],
)
def test_duckdb_compatible_syntax_is_translated_to_duckraft_syntax(sql: str, own: str) -> None:
    assert len(duckdb.extract_statements(sql)) == 1
    assert to_duckraft_syntax(sql).split() == own.split()


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE TABLE t (k INT) WITH (fillfactor = 70) SHARD BY HASH (k)",
        "CREATE TABLE t AS WITH shards AS (SELECT 1) FROM shards",
        "CREATE TABLE t (k INT",
        "ALTER TABLE t SET SCHEMA s",
        "ALTER TABLE",
        "FROM duckraft.shards",
        "INSERT INTO t SELECT * FROM (VALUES (1))",
        "INSERT INTO t (VALUES (1) LIMIT 1) UNION ALL (VALUES (2))",
        "SELECT f((lambda , b)), ', (lambda x: 1)'",
    ],
)
def test_other_statements_stay_as_they_are(sql: str) -> None:
    assert to_duckraft_syntax(sql) == sql


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CALL duckraft(1)", "42601"),
        ("FROM duckraft('SHOW SHARDS') WHERE true", "42601"),
        ("CREATE TABLE t (k INT) WITH (shards = 'many')", "22023"),
        ("ALTER TABLE t SET (shards = 2, color = 'red')", "22023"),
        ("CREATE TABLE t (k INT) WITH (shards = 2, colocate_with = 'u; DROP TABLE u')", "22023"),
    ],
)
def test_invalid_forms_are_reported(sql: str, sqlstate: str) -> None:
    with pytest.raises(ProgrammingError) as raised:
        to_duckraft_syntax(sql)
    assert raised.value.sqlstate == sqlstate
    assert raised.value.hint


def test_scans_are_distinguished_from_other_queries() -> None:
    assert parse_scan('SELECT #3, #1 FROM s."a ""b"') == Scan(("s", 'a "b'), (3, 1))
    assert parse_scan("SELECT NULL::BOOLEAN FROM t") == Scan(("t",), ())
    assert parse_scan("SELECT #1 FROM t WHERE (i > 3)") is None


@pytest.mark.slow
def test_duckdb_compatible_syntax_can_shard_and_reshard_tables(client: Client) -> None:
    client("CREATE TABLE u (k INTEGER) PARTITIONED BY (k) WITH (shards = 3)")
    client("ALTER TABLE u SET (shards = 2)")
    assert ("main", "u", "hash", ["k"], 2) in [row[:5] for row in client("CALL duckraft('SHOW TABLES')")]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "rows"),
    [
        ("SELECT count_star() FROM main.t WHERE ((i = 1) AND (s ~~ 'a%') AND (s !~~* 'B'))", [(1,)]),
        ("""SELECT "system".main."add"(i, 1) FROM main.t WHERE (i = CAST('2' AS INTEGER))""", [(3,)]),
        (
            "SELECT CASE  WHEN ((a.i = 3)) THEN (b.s) END FROM t AS a , t AS b WHERE ((a.i = b.i) AND (a.i = 3))",
            [("c",)],
        ),
        ("SELECT list_transform(list_value(i), (lambda x: (x + 1))) FROM main.t WHERE (i = 1)", [([2],)]),
    ],
)
def test_printed_queries_go_to_one_shard(client: Client, sql: str, rows: list[tuple[object, ...]]) -> None:
    assert client(sql) == rows
    assert client(f"EXPLAIN {sql}")[0][0].startswith("Route")


@pytest.mark.slow
def test_a_printed_insert_takes_defaults(client: Client) -> None:
    assert client("INSERT INTO main.t (i, s) (VALUES (4, DEFAULT)) RETURNING i, s") == [(4, None)]
