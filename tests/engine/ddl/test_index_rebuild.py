"""Index entries follow the current definitions of their macros, and a dropped macro does not prevent opening."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR) SHARD BY HASH (id)"
NUMBER = "MACRO number(x) AS x::INT"


@pytest.mark.slow
@pytest.mark.parametrize("first", ["CREATE OR REPLACE", "DROP MACRO number; CREATE"])
@pytest.mark.usefixtures("legacy")
def test_rows_can_be_deleted_after_an_indexed_macro_is_replaced(tmp_path: Path, first: str) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        for statement in (
            f"CREATE {NUMBER}",
            "CREATE MACRO next(x) AS number(x) + 1",
            TABLE,
            "CREATE INDEX i ON t ((next(s)))",
            "CREATE INDEX j ON t (s)",
            "COMMENT ON INDEX i IS 'x'",
            "INSERT INTO t SELECT range, range FROM range(10)",
            *f"{first} MACRO number(x) AS length(x) * 1000".split("; "),
        ):
            session.execute(statement)
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    for path in (tmp_path / "db", tmp_path / "killed"):
        with Database.open(path, threads=1) as database, database.session() as session:
            assert rows(session, "SELECT DISTINCT index_name, comment FROM duckdb_indexes() ORDER BY 1") == [
                ("i", "x"),
                ("j", None),
            ]
            session.execute("DELETE FROM t WHERE id < 5")
            assert len(rows(session, "FROM t WHERE next(s) = 1001")) == 5


@pytest.mark.usefixtures("legacy")
def test_an_index_is_dropped_if_the_new_macro_fails_on_its_rows(session: Session) -> None:
    for statement in (
        f"CREATE {NUMBER}",
        TABLE,
        "CREATE INDEX i ON t ((number(s)))",
        "INSERT INTO t VALUES (1, '1')",
    ):
        session.execute(statement)
    session.execute(f"CREATE OR REPLACE {NUMBER}")
    assert rows(session, "SELECT DISTINCT index_name FROM duckdb_indexes()") == [("i",)]
    error = error_of(session, "CREATE OR REPLACE MACRO number(x) AS x::DATE")
    assert (error.sqlstate, "dropped" in str(error.hint)) == ("22007", True)
    assert rows(session, "SELECT index_name FROM duckdb_indexes()") == []
    session.execute("DELETE FROM t")


@pytest.mark.usefixtures("legacy")
def test_an_index_stays_if_the_new_macro_is_invalid(session: Session) -> None:
    for statement in (
        f"CREATE {NUMBER}",
        TABLE,
        "CREATE INDEX i ON t ((number(s)))",
        "INSERT INTO t VALUES (1, '1')",
    ):
        session.execute(statement)
    error_of(session, "CREATE OR REPLACE MACRO number(x) AS no_such_function(x)")
    assert rows(session, "SELECT DISTINCT index_name FROM duckdb_indexes()") == [("i",)]
    assert error_of(session, "INSERT INTO t VALUES (2, 'x')").sqlstate == "22P02"


def test_a_unique_index_is_verified_when_its_macro_is_replaced(session: Session) -> None:
    for statement in (
        f"CREATE {NUMBER}",
        "CREATE TABLE t (id INT, s VARCHAR) SHARD BY HASH (id)",
        "CREATE UNIQUE INDEX i ON t (id, (number(s)))",
        "INSERT INTO t VALUES (1, '1'), (1, '2')",
    ):
        session.execute(statement)
    error_of(session, "CREATE OR REPLACE MACRO number(x) AS no_such_function(x)")
    session.execute("CREATE OR REPLACE MACRO number(x) AS x::INT % 10")
    assert error_of(session, "INSERT INTO t VALUES (1, '12')").sqlstate == "23505"
    error = error_of(session, "CREATE OR REPLACE MACRO number(x) AS length(x)")
    assert (error.sqlstate, "dropped" in str(error.hint)) == ("23505", True)
    assert rows(session, "SELECT index_name FROM duckdb_indexes()") == []


def test_a_database_opens_when_a_column_calls_a_dropped_macro(tmp_path: Path) -> None:
    macro = "CREATE MACRO following(x) AS x + 1"
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute(macro)
        session.execute(
            "CREATE TABLE g (id INT, n INT GENERATED ALWAYS AS (following(id))) SHARD BY HASH (id)"
        )
        session.execute("CREATE TABLE u AS SELECT 5 AS a")
        session.execute("CREATE VIEW v AS SELECT n FROM g")
        session.execute("INSERT INTO g VALUES (1)")
        session.execute("DROP MACRO following")
    with Database.open(tmp_path / "db", threads=1) as database, database.session() as session:
        assert rows(session, "FROM u") == [(5,)]
        assert error_of(session, "FROM g").sqlstate == "42P01"
        session.execute(macro)
        assert rows(session, "FROM v") == [(2,)]
        session.execute("DROP MACRO following")
    with Database.open(tmp_path / "db", threads=1) as database, database.session() as session:
        session.execute("DROP TABLE g")
        session.execute(macro)
        assert error_of(session, "FROM g").sqlstate == "42P01"
