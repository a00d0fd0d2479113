"""The audit log records a remote user's statements by the objects that they use, not by their first keyword."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.access.masking import masked
from duckraft.engine.database import Database

from .conftest import SessionFactory, refused


@pytest.fixture
def file(tmp_path: Path) -> str:
    """Create a file with a few rows, and return its name for use in SQL."""
    path = tmp_path / "f.csv"
    path.write_text("id,word\n7,x\n8,y\n")
    return f"'{path}'"


def recorded(database: Database) -> list[str]:
    return [entry["statement"] for entry in database.gateway.access.audit.entries()]


@pytest.mark.slow_except(5)
@pytest.mark.parametrize(
    "statement",
    [
        "FROM {file}",
        "WITH a AS (FROM read_csv({file})) SELECT * FROM a",
        "CREATE TABLE made AS FROM {file}",
        "CREATE TEMP TABLE made AS FROM {file}",
        "INSERT INTO orders SELECT id, 1 FROM read_csv({file})",
        "INSERT INTO orders VALUES ((SELECT max(id) FROM {file}), 1)",
        "UPDATE orders SET total = (SELECT max(id) FROM {file}) WHERE id = 1",
        "DELETE FROM orders WHERE id IN (SELECT id FROM {file})",
        "MERGE INTO orders USING (FROM {file}) AS f ON f.id = orders.id WHEN MATCHED THEN DELETE",
        "PIVOT {file} ON word USING count(*)",
        "SUMMARIZE {file}",
        "EXPLAIN ANALYZE FROM {file}",
        "SET VARIABLE a = 1 + (SELECT max(id) FROM {file})",
        "CREATE TYPE words_of_file AS ENUM (SELECT word FROM {file})",
        "CREATE VIEW of_file AS FROM {file}",
        "CREATE MACRO of_file() AS TABLE FROM {file}",
        "CREATE MACRO of_file(a) AS (SELECT max(id) + a FROM {file})",
        "SELECT * FROM duckdb_secrets()",
        "SET slow_query_values = 'masked'",
        "CALL enable_logging()",
        "CALL checkpoint()",
    ],
)
def test_external_access_is_audited(
    database: Database, as_user: SessionFactory, file: str, statement: str
) -> None:
    sql = statement.format(file=file)
    assert refused(as_user("ada"), sql) == ""
    assert recorded(database)[-1] == masked(sql)


@pytest.mark.parametrize(
    ("made", "sql"),
    [
        ("CREATE VIEW v AS FROM {file}; CREATE VIEW w AS FROM v", "SELECT word FROM w"),
        ("CREATE TEMP VIEW v AS FROM {file}", "SELECT word FROM v"),
        ("CREATE MACRO v() AS TABLE FROM {file}", "FROM v()"),
        ("CREATE TEMP MACRO v() AS TABLE FROM {file}", "FROM v()"),
        ("CREATE MACRO v(a) AS (SELECT max(id) + a FROM {file})", "SELECT v(total) FROM orders WHERE id = 1"),
        ("CREATE TEMP TABLE orders AS SELECT 1 AS id", "SELECT * FROM orders, {file}"),
    ],
)
def test_indirect_external_access_is_audited_each_time(
    database: Database, as_user: SessionFactory, file: str, made: str, sql: str
) -> None:
    session = as_user("ada")
    for statement in made.format(file=file).split("; "):
        session.execute(statement)
    sql = sql.format(file=file)
    before = len(recorded(database))
    for _ in range(3):
        assert refused(session, sql) == ""
    assert recorded(database)[before:] == [sql] * 3


def test_a_prepared_statement_is_recorded_when_it_runs(
    database: Database, as_user: SessionFactory, file: str
) -> None:
    session = as_user("ada")
    session.execute(f"PREPARE p AS SELECT word FROM {file} WHERE id = $1")
    assert session.execute("EXECUTE p(7)").fetchall() == [("x",)]
    assert recorded(database)[-1] == f"SELECT word FROM {file} WHERE id = $1"


@pytest.mark.slow
def test_ordinary_reads_and_writes_are_not_audited(database: Database, as_user: SessionFactory) -> None:
    session = as_user("ada")
    before = len(recorded(database))
    for sql in (
        "SELECT * FROM orders",
        "SELECT word, first_word() FROM told",
        "INSERT INTO orders VALUES (3, 1), (4, 2)",
        "UPDATE orders SET total = total + 1",
        "CREATE TEMP TABLE mine AS FROM orders",
        "SELECT * FROM mine, words()",
        "CREATE TABLE copied AS FROM orders",
        "PIVOT orders ON total IN (1, 2) USING count(*)",
        "SUMMARIZE orders",
        "EXPLAIN ANALYZE SELECT * FROM orders",
        "SHOW SESSIONS",
        "SELECT * FROM duckdb_settings()",
        "SET VARIABLE a = (SELECT max(id) FROM orders)",
    ):
        assert refused(session, sql) == ""
    assert recorded(database)[before:] == []
