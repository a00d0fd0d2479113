"""Unique keys without the shard key can be declared, listed, altered and exported."""

from __future__ import annotations

from pathlib import Path

import duckdb
import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

COLUMNS = (
    "(id INT, club INT, mail VARCHAR UNIQUE, gone TIMESTAMPTZ,"
    " PRIMARY KEY (id), CONSTRAINT pair UNIQUE (mail, gone))"
)
KEYS = (
    "SELECT constraint_type, constraint_text, constraint_column_names, constraint_column_indexes"
    " FROM duckdb_constraints() ORDER BY ALL"
)


def fill(session: Session) -> None:
    session.execute(f"CREATE TABLE t {COLUMNS} SHARD BY HASH (club)")
    session.execute("INSERT INTO t VALUES (1, 1, 'a', NULL), (2, 2, 'B', NULL), (3, 3, 'b', now())")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def unique_key_names(database: Database) -> list[str]:
    return [key.name for key in database.catalog.listed_table("main", "t").unique_keys]


@pytest.mark.parametrize(
    "sql",
    [
        KEYS,
        "DESCRIBE t",
        "PRAGMA table_info('t')",
        "SELECT has_primary_key, index_count FROM duckdb_tables()",
        "SELECT constraint_type FROM information_schema.table_constraints ORDER BY ALL",
    ],
)
def test_catalog_views_list_unique_keys_as_duckdb_does(session: Session, sql: str) -> None:
    with duckdb.connect() as plain:
        assert rows(session, sql) == plain.execute(f"CREATE TABLE t {COLUMNS}; {sql}").fetchall()


def test_a_primary_key_stays_not_null(session: Session) -> None:
    assert error_of(session, "INSERT INTO t (club) VALUES (1)").sqlstate == "23502"
    assert error_of(session, "ALTER TABLE t ALTER id DROP NOT NULL").sqlstate == "42P16"
    assert error_of(session, "ALTER TABLE t ADD PRIMARY KEY (mail)").sqlstate == "42P16"
    session.execute("ALTER TABLE t DROP CONSTRAINT t_pkey")
    assert error_of(session, "ALTER TABLE t ADD PRIMARY KEY (mail, gone)").sqlstate == "23502"
    session.execute("ALTER TABLE t ADD PRIMARY KEY (mail)")
    assert error_of(session, "INSERT INTO t (id) VALUES (9)").sqlstate == "23502"


def test_a_partial_index_covers_only_matching_rows(session: Session) -> None:
    assert error_of(session, "CREATE UNIQUE INDEX live ON t (lower(mail))").sqlstate == "23505"
    session.execute("CREATE UNIQUE INDEX live ON t (lower(mail) DESC) WHERE gone IS NULL")
    session.execute("ALTER TABLE t RENAME gone TO left_at")
    session.execute("ALTER TABLE t RENAME mail TO email")
    assert error_of(session, "UPDATE t SET left_at = NULL").violated.constraint == "live"
    upsert = "INSERT INTO t VALUES (9, 9, 'A', NULL) ON CONFLICT (lower(email)) WHERE left_at IS NULL"
    assert rows(session, f"{upsert} DO UPDATE SET club = 7 RETURNING id, club") == [(1, 7)]
    assert rows(session, f"{upsert} DO NOTHING RETURNING id") == []


def test_keys_are_dropped_with_their_columns_and_can_be_renamed(database: Database, session: Session) -> None:
    session.execute("CREATE UNIQUE INDEX live ON t (id) WHERE gone IS NULL")
    session.execute("ALTER TABLE t ADD COLUMN badge INT CONSTRAINT once UNIQUE")
    session.execute("ALTER TABLE t DROP COLUMN gone")
    session.execute("ALTER TABLE t RENAME CONSTRAINT once TO badges")
    assert unique_key_names(database) == ["t_mail_key", "t_pkey", "badges"]
    assert rows(session, "FROM duckdb_indexes()") == []
    assert error_of(session, "ALTER TABLE t ALTER mail TYPE VARCHAR USING lower(mail)").sqlstate == "23505"


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("ALTER TABLE t ADD UNIQUE (nosuch)", "42703"),
        ("ALTER TABLE t ADD CONSTRAINT pair UNIQUE (id)", "42710"),
        ("ALTER TABLE t ADD UNIQUE (id) AND MORE", "42601"),
        ("ALTER TABLE t ADD COLUMN list INT[] UNIQUE", "42804"),
        ("CREATE UNIQUE INDEX i ON t (id) WHERE nosuch", "42703"),
        ("CREATE UNIQUE INDEX i ON t (id) WHERE random() < 1", "0A000"),
        ("CREATE UNIQUE INDEX i ON t ((gone::DATE))", "0A000"),
        ("CREATE TABLE c (mail VARCHAR REFERENCES t (gone))", "42830"),
        ("INSERT INTO t (id) VALUES (1) ON CONFLICT DO UPDATE SET club = 1", "42000"),
    ],
)
def test_invalid_ddl_changes_nothing(database: Database, session: Session, sql: str, sqlstate: str) -> None:
    before = database.catalog.tables
    error = error_of(session, sql)
    assert error.sqlstate == sqlstate, error.message
    assert database.catalog.tables == before


@pytest.mark.slow
@pytest.mark.internals
def test_unique_keys_survive_an_export_that_duckdb_can_also_read(
    database: Database, session: Session, tmp_path: Path
) -> None:
    session.execute("CREATE UNIQUE INDEX live ON t (lower(mail)) WHERE gone IS NULL")
    session.execute("CREATE UNIQUE INDEX whole ON t (id, mail)")
    session.execute("ALTER TABLE t ADD CONSTRAINT later UNIQUE (club) DEFERRABLE INITIALLY DEFERRED")
    session.execute("CREATE TABLE c (mail VARCHAR REFERENCES t (mail) ON UPDATE SET DEFAULT)")
    session.execute(f"EXPORT DATABASE '{tmp_path}'")
    with Database.open() as other, other.session() as there:
        there.execute(f"IMPORT DATABASE '{tmp_path}'")
        assert sorted(unique_key_names(other)) == sorted(unique_key_names(database))
        assert (
            other.catalog.table("main", "c").foreign_keys == database.catalog.table("main", "c").foreign_keys
        )
    with duckdb.connect() as plain, pytest.raises(duckdb.ConstraintException):
        plain.execute(f"IMPORT DATABASE '{tmp_path}'; INSERT INTO t (id, mail) VALUES (9, 'a')")
