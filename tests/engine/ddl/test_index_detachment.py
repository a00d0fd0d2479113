"""A table with indexes is altered as one without, and keeps them."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import create_legacy_table, error_of, rows

pytestmark = pytest.mark.slow


def _indexes(database: Database) -> list[str]:
    """Return the indexes of all shards, as DuckDB prints them."""
    with database.gateway.flushed_connection() as connection:
        return sorted(
            {
                str(sql)
                for (sql,) in duck.rows(
                    connection, "SELECT sql FROM duckdb_indexes() WHERE database_name LIKE 'duckraft%'"
                )
            }
        )


@pytest.fixture(autouse=True)
def table(session: Session, legacy: None) -> None:
    session.execute('CREATE TABLE t (k INT PRIMARY KEY, v INT, "W x" VARCHAR)')
    session.execute("INSERT INTO t SELECT range, range, 'x' FROM range(10)")
    session.execute('CREATE INDEX "I" ON t (v, (abs(v)), "W x")')


@pytest.mark.parametrize(
    ("alteration", "index"),
    [
        ("ADD COLUMN n INT DEFAULT 5 NOT NULL", 't(v, (abs(v)), "W x")'),
        ("ALTER COLUMN v SET NOT NULL", 't(v, (abs(v)), "W x")'),
        ("RENAME TO u", 'u(v, (abs(v)), "W x")'),
        ("RENAME v TO abs", 't(abs, (abs(abs)), "W x")'),
        ('RENAME COLUMN "w X" TO w', "t(v, (abs(v)), w)"),
    ],
)
def test_indexes_are_recreated(database: Database, session: Session, alteration: str, index: str) -> None:
    session.execute(f"ALTER TABLE t {alteration}")
    assert [sql.replace("((", "(").replace("))", ")") for sql in _indexes(database)] == [
        f"CREATE INDEX I ON {index};".replace("((", "(").replace("))", ")")
    ]


def test_fields_with_the_name_of_a_column_and_comments_stay(database: Database, session: Session) -> None:
    session.execute("CREATE TABLE s (d INT, f STRUCT(d INT)) SHARD BY HASH (d)")
    session.execute("CREATE INDEX j ON s ((f.d), d)")
    session.execute("COMMENT ON INDEX j IS 'x'")
    session.execute("ALTER TABLE s RENAME d TO e")
    assert "CREATE INDEX j ON s((f.d), e);" in _indexes(database)
    assert rows(session, "SELECT comment FROM duckdb_indexes() WHERE index_name = 'j'") == [("x",)]


def test_the_change_survives_reopening(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database, database.session() as session:
        session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT)")
        session.execute("CREATE INDEX i ON t (v)")
        session.execute("INSERT INTO t SELECT range, range FROM range(10)")
        session.execute("ALTER TABLE t ADD COLUMN n INT DEFAULT 5 NOT NULL")
        session.execute("INSERT INTO t VALUES (10, 3, 6)")
    with Database.open(tmp_path / "db") as database, database.session() as session:
        assert rows(session, "SELECT k, n FROM t WHERE v = 3 ORDER BY k") == [(3, 5), (10, 6)]
        assert len(_indexes(database)) == 1


def test_an_index_stays_with_its_column(database: Database, session: Session) -> None:
    before = _indexes(database)
    session.execute("ALTER TABLE t ALTER v TYPE BIGINT")
    assert _indexes(database) == before
    session.execute("ALTER TABLE t DROP COLUMN v")
    assert _indexes(database) == []


@pytest.mark.not_slow
def test_foreign_keys_are_named_as_the_reason(session: Session) -> None:
    create_legacy_table(
        session, "CREATE TABLE child (k INT REFERENCES t (k)) SHARD BY HASH (k) COLOCATE WITH t"
    )
    error = error_of(session, "ALTER TABLE t RENAME v TO w")
    assert error.sqlstate == "2BP01"
    assert "Drop their foreign keys" in str(error.hint)


@pytest.mark.parametrize(
    ("alteration", "index", "sqlstate"),
    [
        ("ADD COLUMN r INT UNIQUE", "t_r_key", "23505"),
        ("ADD r INT DEFAULT NULL CONSTRAINT once UNIQUE", "once", "23505"),
        ("ADD COLUMN r INT UNIQUE DEFAULT 1", None, "23505"),
    ],
)
def test_a_unique_column_is_added_to_an_indexed_table(
    database: Database, session: Session, alteration: str, index: str | None, sqlstate: str
) -> None:
    session.execute("CREATE TABLE r (k INT PRIMARY KEY, v INT) REFERENCE")
    session.execute("CREATE INDEX r_v ON r (v)")
    session.execute("INSERT INTO r VALUES (1, 1), (2, 2)")
    statement = f"ALTER TABLE r {alteration}".replace("t_r_key", "r_r_key")
    if index is None:  # Two rows have the default.
        assert error_of(session, statement).sqlstate == sqlstate
        assert [column for column, *_ in rows(session, "DESCRIBE r")] == ["k", "v"]
        return
    session.execute(statement)
    session.execute("UPDATE r SET r = 7 WHERE k = 1")
    assert error_of(session, "UPDATE r SET r = 7 WHERE k = 2").sqlstate == sqlstate
    assert "CREATE INDEX r_v ON r(v);" in _indexes(database)
    assert rows(session, "SELECT index_name FROM duckdb_indexes() WHERE is_unique") == [
        (index.replace("t_r_key", "r_r_key"),)
    ]


def test_a_unique_constraint_is_added_to_an_indexed_table(session: Session) -> None:
    session.execute("ALTER TABLE t ADD CONSTRAINT pairs UNIQUE (v, k)")
    assert rows(session, "SELECT index_name FROM duckdb_indexes() WHERE is_unique") == [("pairs",)]
