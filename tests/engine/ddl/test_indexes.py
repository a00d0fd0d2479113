"""CREATE INDEX and DROP INDEX change the catalog, or all shards of a legacy table."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, error_of, rows

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    """Create the table `t` with ten rows, hash-sharded by `k`."""
    session.execute("CREATE TABLE t (k INT, v INT, w VARCHAR) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT range, range, 'x' FROM range(10)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def count(database: Database, name: str = "i") -> int:
    """Return the number of shards that have this index."""
    with database.gateway.flushed_connection() as connection:
        return len(duck.rows(connection, "FROM duckdb_indexes() WHERE index_name = ?", [name]))


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_an_index_is_on_every_shard(database: Database, session: Session) -> None:
    session.execute("CREATE INDEX i ON t (v)")
    assert count(database) == 3
    assert error_of(session, "CREATE INDEX i ON t (v)").sqlstate == "42P07"
    session.execute("CREATE INDEX IF NOT EXISTS i ON t (v)")
    session.execute("DROP INDEX i")
    assert count(database) == 0
    session.execute("DROP INDEX IF EXISTS i")
    assert database.catalog.pending is None


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_dropping_several_indexes_at_once_is_rejected(database: Database, session: Session) -> None:
    session.execute("CREATE INDEX i ON t (v)")
    session.execute("CREATE INDEX j ON t (w)")
    assert error_of(session, "DROP INDEX i, j").sqlstate == "0A000"
    assert (count(database, "i"), count(database, "j")) == (3, 3)


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_index_names_conflict_across_shards(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE u (k INT) SHARD BY HASH (k) SHARDS 1")
    session.execute("CREATE INDEX i ON u (k)")
    session.execute("CREATE INDEX IF NOT EXISTS i ON t (v)")
    assert count(database) == 1
    assert error_of(session, "CREATE INDEX i ON t (v)").sqlstate == "42P07"


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_index_names_in_different_schemas_do_not_conflict(database: Database, session: Session) -> None:
    session.execute("CREATE SCHEMA s")
    session.execute("CREATE TABLE s.t AS FROM t")
    session.execute("CREATE INDEX i ON s.t (v)")
    session.execute("CREATE INDEX i ON t (v)")
    assert count(database) == 6
    session.execute("DROP INDEX s.i")
    assert count(database) == 3


def test_a_name_is_unique_in_its_schema(session: Session) -> None:
    for sql in ("CREATE SCHEMA s", "CREATE TABLE s.t (v INT)", "CREATE TABLE u (v INT)"):
        session.execute(sql)
    for table in ("s.t", "t", "u"):
        session.execute(f"CREATE INDEX IF NOT EXISTS i ON {table} (v)")
    assert error_of(session, "CREATE INDEX i ON u (v)").sqlstate == "42P07"
    assert error_of(session, "DROP INDEX i, s.i").sqlstate == "0A000"
    session.execute("DROP INDEX s.i")
    assert rows(session, "SELECT schema_name, table_name FROM duckdb_indexes()") == [("main", "t")]


@pytest.mark.parametrize("columns", ["k", "v, k", '"K" DESC', "k, lower(w)"])
def test_a_unique_index_with_the_shard_key_is_enforced(session: Session, columns: str) -> None:
    session.execute(f"CREATE UNIQUE INDEX i ON t ({columns})")
    assert error_of(session, "INSERT INTO t VALUES (3, 3, 'X'), (20, 1, 'y')").sqlstate == "23505"
    assert rows(session, "SELECT count(*) FROM t") == [(10,)]


@pytest.mark.parametrize("columns", ["v", "w, v", "(k + v)", "abs(k)", "v, (k + 1)"])
def test_a_unique_index_without_the_shard_key_is_enforced_until_dropped(
    session: Session, columns: str
) -> None:
    session.execute(f"CREATE UNIQUE INDEX i ON t ({columns})")
    assert rows(session, "SELECT index_name FROM duckdb_indexes() WHERE is_unique") == [("i",)]
    again = "INSERT INTO t VALUES (3, 3, 'x')" if "k" in columns else "INSERT INTO t VALUES (77, 3, 'x')"
    assert error_of(session, again).violated.constraint == "i"
    session.execute("DROP INDEX i")
    session.execute(again)
    assert error_of(session, f"CREATE UNIQUE INDEX i ON t ({columns})").sqlstate == "23505"


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("CREATE UNIQUE INDEX i ON t (k)", "23505"),
        ("CREATE INDEX i ON t (nosuch)", "42703"),
        ("CREATE INDEX i ON nosuch (v)", "42P01"),
        ("CREATE INDEX ON t (v)", "0A000"),
        ("DROP INDEX nosuch", "42704"),
    ],
)
def test_an_error_changes_no_shard(database: Database, session: Session, sql: str, sqlstate: str) -> None:
    session.execute("INSERT INTO t VALUES (3, 3, 'x')")
    before, catalog = contents(database), database.catalog
    assert error_of(session, sql).sqlstate == sqlstate
    assert (contents(database), database.catalog, count(database)) == (before, catalog, 0)


def test_an_index_is_dropped_with_its_column(session: Session) -> None:
    session.execute("CREATE INDEX i ON t (v)")
    session.execute("ALTER TABLE t DROP COLUMN v")
    assert rows(session, "SELECT count(*) FROM duckdb_indexes()") == [(0,)]
    assert rows(session, "FROM t ORDER BY ALL LIMIT 1") == [(0, "x")]


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_an_index_is_evaluated_alike_for_all_sessions(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2, threads=1) as database, database.session() as session:
        session.execute("CREATE TABLE d (id INT PRIMARY KEY, v INT) SHARD BY HASH (id)")
        session.execute("INSERT INTO d SELECT range, range FROM range(10)")
        session.execute("SET error_on_division_by_zero = false")
        session.execute("SET integer_division = true")
        assert error_of(session, "CREATE INDEX j ON d ((10 // v))").sqlstate == "22012"
        session.execute("CREATE INDEX j ON d ((v / 2))")
        assert rows(session, "SELECT 7 / 2, 1 // 0") == [(3, None)]
        session.execute("UPDATE d SET v = 1 // 0 WHERE id = 0")
        session.execute("CHECKPOINT")
    with Database.open(tmp_path / "db", threads=1) as database, database.session() as session:
        session.execute("DELETE FROM d WHERE id < 5")
        assert rows(session, "SELECT id FROM d WHERE v / 2 = 3.5") == [(7,)]
