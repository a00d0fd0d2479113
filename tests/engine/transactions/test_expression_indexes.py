"""A row for which the index of a legacy table cannot be evaluated is refused before it is logged."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.engine.transactions.expression_indexes import expression_indexes
from tests.engine.gateway.support import contents, error_of, rows

TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, s VARCHAR) SHARD BY HASH (id)"
INDEX = "CREATE INDEX i ON t ((CAST(s AS INTEGER)))"


def is_refused(database: Database, session: Session, *statements: str) -> Error:
    """Check that the last statement fails, changes nothing and leaves the shards usable."""
    before = contents(database)
    for statement in statements[:-1]:
        session.execute(statement).fetchall()
    error = error_of(session, statements[-1])
    assert contents(database) == before
    assert all(store.failure is None for store in database.gateway.transactions.stores.values())
    return error


@pytest.fixture(autouse=True)
def table(session: Session, legacy: None) -> None:
    """Create table t with rows 0 to 9, whose strings are numeric."""
    session.execute(TABLE)
    session.execute(INDEX)
    session.execute("INSERT INTO t SELECT range, range FROM range(10)")


@pytest.mark.slow_except(4)
@pytest.mark.parametrize(
    "change",
    [
        "INSERT INTO t VALUES (30, 'abc')",
        "INSERT INTO t VALUES (30, '1'), (31, '2'), (32, '3'), (33, 'abc')",
        "INSERT INTO t SELECT range, if(range = 99, 'abc', '1') FROM range(20, 100)",
        "INSERT INTO t VALUES (3, 'abc') ON CONFLICT (id) DO UPDATE SET s = excluded.s",
        "INSERT OR REPLACE INTO t VALUES (3, 'abc')",
        "INSERT INTO t VALUES (30, 'abc') RETURNING id",
        "UPDATE t SET s = 'abc' WHERE id = 3",
        "UPDATE t SET s = s || 'abc' WHERE id > 5",
        "UPDATE t SET id = 30, s = 'abc' WHERE id = 3",
        "MERGE INTO t USING (SELECT 3 AS id) AS u ON t.id = u.id WHEN MATCHED THEN UPDATE SET s = 'abc'",
        "MERGE INTO t USING (SELECT 30 AS id) AS u ON t.id = u.id WHEN NOT MATCHED THEN INSERT VALUES (30, 'abc')",
    ],
)
def test_every_change_is_refused_with_the_error_of_the_expression(
    database: Database, session: Session, change: str
) -> None:
    for _ in range(3):  # From the second one on, the shape of the statement may be known.
        error = is_refused(database, session, change)
        assert (error.sqlstate, "abc'" in error.message, '"i"' in str(error.hint)) == ("22P02", True, True)
    is_refused(database, session, "BEGIN", change, "COMMIT")
    session.execute("INSERT INTO t VALUES (30, '30')")


def test_a_file_is_refused(database: Database, session: Session, tmp_path: Path) -> None:
    file = tmp_path / "rows.csv"
    file.write_text("30,1\n31,abc\n")
    assert is_refused(database, session, f"COPY t FROM '{file}'").sqlstate == "22P02"


def test_a_transaction_commits_once_its_bad_rows_are_fixed_or_undone(session: Session) -> None:
    for statement in (
        "BEGIN",
        "INSERT INTO t VALUES (30, 'abc'), (31, 'abc')",
        "UPDATE t SET s = '30' WHERE id = 30",
        "DELETE FROM t WHERE id = 31",
        "COMMIT",
    ):
        session.execute(statement)
    assert rows(session, "SELECT id FROM t WHERE CAST(s AS INTEGER) = 30") == [(30,)]


def test_a_row_that_a_foreign_key_changes_is_refused(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE")
    session.execute("CREATE TABLE c (p INT REFERENCES p (id) ON DELETE SET NULL) REFERENCE")
    session.execute("CREATE INDEX j ON c ((CAST(coalesce(CAST(p AS VARCHAR), 'none') AS INTEGER)))")
    session.execute("INSERT INTO p VALUES (1)")
    session.execute("INSERT INTO c VALUES (1)")
    assert "'none'" in is_refused(database, session, "DELETE FROM p").message


def test_session_settings_are_ignored_and_preserved(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE d (id INT PRIMARY KEY, v INT)")
    session.execute("CREATE INDEX j ON d ((10 // v))")
    session.execute("SET error_on_division_by_zero = false")
    for k in range(3):
        assert is_refused(database, session, f"INSERT INTO d VALUES ({k}, 0)").sqlstate == "22012"
    session.execute("CREATE TABLE e (id INT, v INT)")
    session.execute("INSERT INTO e SELECT range, 1 // 0 FROM range(10)")
    assert rows(session, "SELECT count(*), count(v) FROM e") == [(10, 0)]


def test_a_column_may_be_called_rowid(database: Database, session: Session) -> None:
    session.execute('CREATE SCHEMA "S"')
    session.execute('CREATE TABLE "S"."W x" (rowid INT, "s ""." VARCHAR) SHARD BY HASH (rowid)')
    session.execute('CREATE INDEX "I ." ON "S"."W x" (rowid, ("s "".":: INT))')
    session.execute("""INSERT INTO "S"."W x" VALUES (1, '1')""")
    assert is_refused(database, session, """INSERT INTO "S"."W x" VALUES (1, 'abc')""").sqlstate == "22P02"


@pytest.mark.parametrize(
    "alteration", ["ALTER v TYPE TINYINT", "ALTER v TYPE BIGINT USING (2147483647 + v)::INT"]
)
def test_alter_is_rejected_if_its_rows_cannot_be_indexed(
    database: Database, session: Session, alteration: str
) -> None:
    session.execute("CREATE TABLE a (id INT PRIMARY KEY, v INT)")
    session.execute("CREATE INDEX j ON a ((CAST(v + 1 AS TINYINT)))")
    session.execute("INSERT INTO a VALUES (1, 126)")
    session.execute("DROP INDEX j")
    session.execute("CREATE INDEX j ON a ((v + 1))")
    session.execute("UPDATE a SET v = 127")
    before = database.catalog
    assert is_refused(database, session, f"ALTER TABLE a {alteration}").sqlstate == "22003"
    assert database.catalog == before
    session.execute("INSERT INTO a VALUES (2, 127)")


@pytest.mark.shared_database
@pytest.mark.parametrize(
    ("keys", "may_fail"),
    [
        ("s", False),
        ("id, s", False),
        ("(lower(s))", False),
        ("(trim(upper(s))), id", False),
        ("(f.d)", False),
        ("(CAST(s AS INTEGER))", True),
        ("(id + 1)", True),
        ("(-id)", True),
        ("(s IS NULL)", True),
        ("(abs(id))", True),
        ("(lower(s)), (abs(id))", True),
        ("(s[1])", True),
    ],
)
def test_only_expressions_that_may_fail_cost_anything(duck_cursor, keys: str, may_fail: bool) -> None:
    duck_cursor.execute("DETACH DATABASE IF EXISTS duckraft_s0")
    duck_cursor.execute("ATTACH ':memory:' AS duckraft_s0")
    duck_cursor.execute("CREATE TABLE duckraft_s0.t (id INT, s VARCHAR, f STRUCT(d INT))")
    duck_cursor.execute(f"CREATE INDEX i ON duckraft_s0.t ({keys})")
    assert len(expression_indexes(duck_cursor)) == may_fail


@pytest.mark.slow
def test_rejected_rows_are_absent_after_reopening(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database, database.session() as session:
        session.execute(TABLE)
        session.execute(INDEX)
        session.execute("INSERT INTO t VALUES (1, '1')")
        error_of(session, "INSERT INTO t VALUES (3, 'abc')")
        error_of(session, "INSERT INTO t SELECT range, 'abc' FROM range(10, 20)")
        session.execute("INSERT INTO t VALUES (2, '2')")
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    with Database.open(tmp_path / "killed") as database, database.session() as session:
        assert rows(session, "FROM t ORDER BY id") == [(1, "1"), (2, "2")]
