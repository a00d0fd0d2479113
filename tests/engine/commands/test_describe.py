"""A statement's parameters and result columns are described before it runs."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import ProgrammingError
from duckraft.engine.session import Session

pytestmark = pytest.mark.sql("embedded", "distributed")


def _fill(session: Session) -> None:
    session.execute(
        "CREATE TABLE t (id BIGINT PRIMARY KEY, n VARCHAR, d DATE, x DECIMAL(10, 2), l INTEGER[])"
    )


@pytest.fixture
def database(database_with: Callable[..., Database]) -> Database:
    return database_with(_fill)


@pytest.mark.parametrize(
    ("sql", "types"),
    [
        ("SELECT * FROM t WHERE id = $1", ["BIGINT"]),
        ("SELECT * FROM t WHERE id = ?", ["BIGINT"]),
        ("SELECT * FROM t WHERE d BETWEEN $2 AND $1 LIMIT $3", ["DATE", "DATE", "BIGINT"]),
        ("INSERT INTO t VALUES ($1, $2, $3, $4, $5)", ["BIGINT", "VARCHAR", "DATE", "DECIMAL(10,2)", "INTEGER[]"]),
        ("UPDATE t SET x = $2 WHERE id = $1", ["BIGINT", "DECIMAL(10,2)"]),
        ("DELETE FROM t WHERE id IN ($1, $2)", ["BIGINT", "BIGINT"]),
        ("UPDATE main.t SET x = $1 WHERE main.t.d > $2", ["DECIMAL(10,2)", "DATE"]),
        ("INSERT INTO t AS o (id) VALUES ($1) ON CONFLICT (id) DO UPDATE SET d = $2", ["BIGINT", "DATE"]),
        ("MERGE INTO t USING t AS s ON t.id = s.id WHEN MATCHED THEN UPDATE SET l = $1", ["INTEGER[]"]),
        ("SELECT $1", ["VARCHAR"]),
        ("SELECT $1 + 1, upper($2)", ["BIGINT", "VARCHAR"]),
        ("SELECT $2, id FROM t WHERE d = $1", ["DATE", "VARCHAR"]),
        ("SELECT $1::DATE", ["DATE"]),
        ("SELECT n FROM t WHERE d = ANY($1) AND x <> ALL ( $2 )", ["DATE[]", "DECIMAL(38,18)[]"]),
        ("SELECT n FROM t WHERE id = any($2) AND n > $1 AND $3 = any(l)", ["VARCHAR", "BIGINT[]", "INTEGER"]),
        ("SELECT id FROM t WHERE d > now() - $1", ["INTERVAL"]),
        ("SELECT $1::STRUCT(a INTEGER)[], $2::STRUCT(a INTEGER)[][], $3::JSON[]", ["JSON", "JSON", "JSON[]"]),
    ],
)  # fmt: skip
def test_a_parameters_type_is_inferred_from_its_context(session: Session, sql: str, types: list[str]) -> None:
    assert list(session.describe(sql).parameters) == types


def test_the_declared_type_applies_when_none_is_inferred(session: Session) -> None:
    described = session.describe("SELECT $1, $2 FROM t WHERE id = $3", ["INTEGER", None, None])
    assert described.parameters == ("INTEGER", "VARCHAR", "BIGINT")
    assert described.columns is not None
    assert [column.type for column in described.columns] == ["INTEGER", "VARCHAR"]
    assert session.execute(described.sql, [1, "a", 5]).fetchall() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "columns"),
    [
        ("SELECT id, x AS y FROM t WHERE n = $1", [("id", "BIGINT"), ("y", "DECIMAL(10,2)")]),
        ("SELECT count(*) AS c FROM t FOR UPDATE", [("c", "BIGINT")]),
        ("INSERT INTO t (id) VALUES ($1)", []),
        ("INSERT INTO t (id) VALUES ($1) RETURNING id, n", [("id", "BIGINT"), ("n", "VARCHAR")]),
        ("UPDATE t AS o SET n = $1 WHERE o.id = 1 RETURNING o.d", [("d", "DATE")]),
        ("DELETE FROM t WHERE id = 1 RETURNING l", [("l", "INTEGER[]")]),
        ("WITH a AS (SELECT 1 AS id) SELECT id FROM a", [("id", "INTEGER")]),
        ("CREATE TABLE u (id INTEGER)", []),
        ("BEGIN", []),
        ("EXPLAIN ANALYZE INSERT INTO t (id) VALUES (7)", [("plan", "VARCHAR")]),
        ("EXPLAIN (ANALYZE, FORMAT json) DELETE FROM t", [("plan", "JSON")]),
        ("SELECT pg_advisory_lock(7)", [("pg_advisory_lock", "VARCHAR")]),
        ("SELECT pg_try_advisory_lock($1) AS mine", [("mine", "BOOLEAN")]),
        ("PREPARE p AS SELECT 1", []),
    ],
)
def test_columns_are_described_without_execution(
    session: Session, sql: str, columns: list[tuple[str, str]]
) -> None:
    described = session.describe(sql)
    assert described.columns is not None
    assert [(column.name, column.type) for column in described.columns] == columns
    assert session.execute("SELECT count(*) FROM duckdb_tables()").fetchall() == [(1,)]


@pytest.mark.parametrize(
    "sql", ["SHOW TABLES", "EXPLAIN ROUTE SELECT id FROM t", "PRAGMA version", "CALL pragma_version()"]
)
def test_some_statements_have_unknown_columns_until_executed(session: Session, sql: str) -> None:
    assert session.describe(sql).columns is None


def test_a_prepared_statement_is_described_without_execution(session: Session) -> None:
    session.execute("PREPARE a AS INSERT INTO t (id, n) VALUES ($1, $2) RETURNING n, id")
    session.execute("PREPARE b AS SELECT n FROM t WHERE id = $key")
    for sql, columns in (
        ("EXECUTE a(1, 'x')", ["n", "id"]),
        ("EXECUTE b(key := 1)", ["n"]),
        ("DEALLOCATE a", []),
        ("EXECUTE missing", []),
    ):
        told = session.describe(sql).columns
        assert told is not None
        assert [column.name for column in told] == columns
    assert session.execute("SELECT count(*) FROM t").fetchall() == [(0,)]
    session.execute("PREPARE b AS SELECT id FROM t")
    assert [column.name for column in session.describe("EXECUTE b(key := 1)").columns or ()] == ["id"]
    with session.database.session() as other:
        assert other.describe("EXECUTE b(key := 1)").columns == ()


def test_a_describe_error_does_not_abort_the_transaction(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("INSERT INTO t (id) VALUES (1)")
    with pytest.raises(ProgrammingError, match="nowhere"):
        session.describe("SELECT * FROM nowhere WHERE a = $1")
    session.execute("COMMIT")
    assert session.execute("SELECT id FROM t").fetchall() == [(1,)]


def test_temporary_tables_are_seen(session: Session) -> None:
    session.execute("CREATE TEMP TABLE mine (a INTEGER)")
    assert session.describe("SELECT a FROM mine WHERE a = $1").parameters == ("INTEGER",)


def test_a_named_parameter_is_refused(session: Session) -> None:
    with pytest.raises(ProgrammingError, match="named parameter"):
        session.describe("SELECT $a")


@pytest.mark.slow
@pytest.mark.parametrize("sql", ["SELECT * FROM t WHERE id = $²", "SELECT * FROM t WHERE id = $\x11"])
def test_unusual_characters_after_a_dollar_are_not_parameter_numbers(session: Session, sql: str) -> None:
    with pytest.raises(ProgrammingError):
        session.describe(sql, ["BIGINT", "INTEGER"])
    with pytest.raises(ProgrammingError):
        session.execute(sql, [1])


@pytest.mark.parametrize("number", ["0", "65536", "9" * 5000])
def test_the_parameter_limit_matches_the_protocols(session: Session, number: str) -> None:
    with pytest.raises(ProgrammingError, match="there is no parameter") as raised:
        session.describe(f"SELECT ${number}")
    assert raised.value.sqlstate == "42P02"


def test_skipped_parameter_numbers_cost_nothing(session: Session) -> None:
    assert len(session.describe("SELECT $1, $65535").parameters) == 65535


@pytest.mark.slow
@pytest.mark.internals
def test_unconstrained_parameters_need_only_one_probe(
    session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    explained: list[str] = []

    def execute(connection: duck.Connection, sql: str, *more: Any) -> Any:
        if sql.startswith("EXPLAIN"):
            explained.append(sql)
        return run(connection, sql, *more)

    run = duck.execute
    monkeypatch.setattr(duck, "execute", execute)
    described = session.describe(f"SELECT {', '.join(f'${number}' for number in range(1, 31))}")
    assert described.parameters == ("VARCHAR",) * 30
    assert len(explained) == 1


def test_descriptions_of_long_statements_are_not_cached(session: Session) -> None:
    short = "SELECT 1 AS a"
    assert session.describe(short) is session.describe(short)
    long = f"SELECT '{'x' * 20_000}' AS a"
    assert session.describe(long) is not session.describe(long)
