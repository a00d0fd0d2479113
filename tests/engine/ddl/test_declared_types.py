"""Columns keep their declared types across schema changes and restarts."""

from __future__ import annotations

from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session


def declared(session: Session, name: str = "t") -> dict[str, str]:
    """Return the declared types of a table's columns."""
    table = session.context.gateway.find_table((name,))
    assert table is not None
    return {column.name: column.declared for column in table.columns if column.declared}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("sql", "after"),
    [
        ("ALTER TABLE t RENAME a TO z", {"z": "varchar(5)", "b": "numeric"}),
        ("ALTER TABLE t DROP COLUMN a", {"b": "numeric"}),
        ("ALTER TABLE t ALTER a TYPE VARCHAR(9)", {"a": "varchar(9)", "b": "numeric"}),
        ("ALTER TABLE t ALTER a TYPE TEXT", {"b": "numeric"}),
        ("ALTER TABLE t ALTER b TYPE DOUBLE", {"a": "varchar(5)"}),
        ("ALTER TABLE t ALTER b SET DEFAULT 1", {"a": "varchar(5)", "b": "numeric"}),
        ("ALTER TABLE t ADD COLUMN c BIT(3)", {"a": "varchar(5)", "b": "numeric", "c": "bit(3)"}),
        ("ALTER TABLE t ADD PRIMARY KEY (k)", {"a": "varchar(5)", "b": "numeric"}),
        ("CREATE OR REPLACE TABLE t SHARD BY HASH (k) AS FROM t", {"a": "varchar(5)", "b": "numeric"}),
        ("CREATE OR REPLACE TABLE t (a TEXT)", {}),
    ],
)
def test_a_type_stays_with_its_column(tmp_path: Path, sql: str, after: dict[str, str]) -> None:
    with Database.open(tmp_path / "db", shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, a VARCHAR(5), b postgresql.numeric)")
        session.execute("INSERT INTO t VALUES (1, 'a', 0.00001234)")
        session.execute(sql)
        assert declared(session) == after
    with Database.open(tmp_path / "db") as database, database.session() as session:
        assert declared(session) == after


@pytest.mark.slow
def test_declared_types_follow_their_table() -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, a VARCHAR(5))")
        session.execute("ALTER TABLE t RENAME TO u")
        assert declared(session, "u") == {"a": "varchar(5)"}


def test_an_invalid_type_fails_with_an_error_position() -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        sql = "CREATE TABLE t (a postgresql.numeric, b NOSUCHTYPE)"
        with pytest.raises(Exception, match="NOSUCHTYPE") as caught:
            session.execute(sql)
        assert getattr(caught.value, "position", None) == sql.index("NOSUCHTYPE") + 1


_COLUMNS = """k INTEGER PRIMARY KEY, a VARCHAR(5) NOT NULL, b postgresql.numeric DEFAULT (1 + 1), c postgresql.jsonb[],
    d postgresql.timestamptz(3), e DECIMAL(5, 1), f postgresql.bit"""
_DECLARED = {"a": "varchar(5)", "b": "numeric", "c": "jsonb[]", "d": "timestamptz(3)", "f": "bit(1)"}


@pytest.mark.slow
def test_an_export_includes_declared_types(tmp_path: Path) -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute(f"CREATE TABLE t ({_COLUMNS})")
        session.execute("INSERT INTO t (k, a) VALUES (1, 'a')")
        assert declared(session) == _DECLARED
        session.execute(f"EXPORT DATABASE '{tmp_path}/export'")
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute(f"IMPORT DATABASE '{tmp_path}/export'")
        assert declared(session) == _DECLARED
    with duckdb.connect() as plain:
        plain.execute(f"IMPORT DATABASE '{tmp_path}/export'")
        assert plain.execute("SELECT k, a, b FROM t").fetchall() == [(1, "a", 2)]


@pytest.mark.slow
def test_generated_ddl_includes_declared_types() -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute(f"CREATE TABLE t ({_COLUMNS})")
        ((sql,),) = session.execute("SELECT sql FROM duckraft.definitions WHERE kind = 'table'").fetchall()
        session.execute("DROP TABLE t")
        session.execute(sql)
        assert declared(session) == _DECLARED


@pytest.mark.slow
@pytest.mark.parametrize(
    ("query", "after"),
    [
        ("SELECT * FROM t WHERE k > 0", {"a": "varchar(5)", "b": "numeric"}),
        ("SELECT a AS z, b a, k + 1 AS b FROM t", {"z": "varchar(5)", "a": "numeric"}),
        ("SELECT a || '!' AS a FROM t", {}),
        ("SELECT 'a' AS a", {}),
    ],
)
def test_a_copied_column_has_the_type_of_its_source(query: str, after: dict[str, str]) -> None:
    with Database.open(None, shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INTEGER, a VARCHAR(5), b postgresql.numeric)")
        session.execute(f"CREATE TABLE u AS {query}")
        assert declared(session, "u") == after
