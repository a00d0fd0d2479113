"""Foreign keys of reference tables are validated, and follow schema changes."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import error_of, rows

pytestmark = pytest.mark.sql

KEYS = """SELECT table_name, constraint_name, constraint_text, constraint_column_names, referenced_table,
    referenced_column_names FROM duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY' ORDER BY ALL"""


@pytest.fixture(autouse=True)
def tables(session: Session) -> None:
    """Create `p` and `c`, which references it, with one row each."""
    session.execute("SET default_table_strategy = 'reference'")
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, name VARCHAR UNIQUE, a INT, CHECK ((a > 0)))")
    session.execute("CREATE TABLE c (id INT PRIMARY KEY, p_id INT REFERENCES p)")
    session.execute("INSERT INTO p VALUES (1, 'one', 1)")
    session.execute("INSERT INTO c VALUES (1, 1)")


def test_catalog_views_list_the_key(session: Session) -> None:
    assert rows(session, KEYS) == [
        ("c", "c_p_id_fkey", "FOREIGN KEY (p_id) REFERENCES p(id)", ["p_id"], "p", ["id"])
    ]
    assert rows(session, "SELECT sql FROM duckdb_tables() WHERE table_name = 'c'") == [
        ("CREATE TABLE c(id INTEGER PRIMARY KEY, p_id INTEGER, FOREIGN KEY (p_id) REFERENCES p(id));",)
    ]


@pytest.mark.slow
@pytest.mark.internals
def test_a_key_persists(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db") as database:
        session = database.session()
        session.execute("CREATE TABLE p (id INT PRIMARY KEY) REFERENCE")
        session.execute("CREATE TABLE c (p_id INT REFERENCES p DEFERRABLE INITIALLY DEFERRED) REFERENCE")
        catalog = database.catalog
    with Database.open(tmp_path / "db") as database:
        assert database.catalog.tables == catalog.tables
        session = database.session()
        assert len(rows(session, KEYS)) == 1
        assert error_of(session, "INSERT INTO c VALUES (1)").sqlstate == "23503"


@pytest.mark.parametrize(
    ("columns", "sqlstate"),
    [
        ("x INT REFERENCES nosuch", "42P01"),
        ("x INT REFERENCES p (nosuch)", "42703"),
        ("x INT, FOREIGN KEY (y) REFERENCES p", "42703"),
        ("x INT REFERENCES p (a)", "42830"),
        ("x INT REFERENCES p (id, a)", "42830"),
        ("x VARCHAR REFERENCES p", "42804"),
        ("x INT REFERENCES p MATCH FULL", "0A000"),
        ("x INT REFERENCES p ON DELETE", "42601"),
        ("x INT CONSTRAINT k REFERENCES p, y INT CONSTRAINT k REFERENCES p", "42710"),
    ],
)
def test_an_invalid_key_fails_with_an_error_position(
    database: Database, session: Session, columns: str, sqlstate: str
) -> None:
    session.execute("CREATE TABLE sharded (id INT PRIMARY KEY) SHARD BY HASH (id)")
    before = database.catalog
    error = error_of(session, f"CREATE TABLE t ({columns})")
    assert error.sqlstate == sqlstate, error.message
    assert error.position is not None or sqlstate == "42710"
    assert database.catalog == before


def test_keys_follow_renames(session: Session) -> None:
    for sql in (
        "ALTER TABLE p RENAME id TO number",
        "ALTER TABLE p RENAME TO parents",
        "ALTER TABLE c RENAME p_id TO parent",
        "ALTER TABLE c RENAME TO children",
    ):
        session.execute(sql)
    assert rows(session, KEYS) == [
        (
            "children",
            "c_p_id_fkey",
            "FOREIGN KEY (parent) REFERENCES parents(number)",
            ["parent"],
            "parents",
            ["number"],
        )
    ]
    assert error_of(session, "DELETE FROM parents").sqlstate == "23503"
    assert error_of(session, "INSERT INTO children VALUES (2, 2)").sqlstate == "23503"


def test_keys_are_added_and_dropped(session: Session) -> None:
    session.execute("ALTER TABLE c ADD COLUMN other INT CONSTRAINT o REFERENCES p (id) DEFERRABLE")
    session.execute("ALTER TABLE p ADD CONSTRAINT best FOREIGN KEY (a) REFERENCES c (id)")
    assert error_of(session, "UPDATE c SET other = 5").sqlstate == "23503"
    assert error_of(session, "UPDATE p SET a = 5").sqlstate == "23503"
    session.execute("ALTER TABLE p DROP CONSTRAINT best")
    session.execute("UPDATE p SET a = 5")
    error = error_of(session, "ALTER TABLE p ADD FOREIGN KEY (a) REFERENCES c")
    assert (error.sqlstate, error.detail) == ("23503", 'Key (a)=(5) is not present in table "c".')
    assert error_of(session, "ALTER TABLE c ADD x INT DEFAULT 7 REFERENCES p").sqlstate == "23503"
    session.execute("ALTER TABLE c DROP COLUMN other")
    assert [name for _, name, *_ in rows(session, KEYS)] == ["c_p_id_fkey"]
    assert error_of(session, "ALTER TABLE p DROP CONSTRAINT p_pkey").sqlstate == "2BP01"


@pytest.mark.parametrize(
    "sql",
    [
        "DROP TABLE p",
        "ALTER TABLE p DROP COLUMN id",
        "CREATE OR REPLACE TABLE p (id INT)",
    ],
)
def test_objects_that_a_key_depends_on_cannot_be_dropped(
    database: Database, session: Session, sql: str
) -> None:
    before = database.catalog
    assert error_of(session, sql).sqlstate == "2BP01"
    assert database.catalog == before


def test_a_key_column_can_change_type_if_the_key_still_holds(session: Session) -> None:
    assert error_of(session, "ALTER TABLE c ALTER COLUMN p_id TYPE VARCHAR").sqlstate == "42804"
    assert error_of(session, "ALTER TABLE c ALTER p_id TYPE BIGINT USING p_id + 50").sqlstate == "23503"
    assert error_of(session, "ALTER TABLE p ALTER id TYPE BIGINT USING id + 50").sqlstate == "23503"
    session.execute("ALTER TABLE p ALTER id TYPE BIGINT")
    assert error_of(session, "DELETE FROM p").sqlstate == "23503"


@pytest.mark.parametrize("what", ["COLUMN id", "CONSTRAINT p_pkey"])
def test_cascade_drops_a_key_with_its_referenced_object(session: Session, what: str) -> None:
    session.execute("ALTER TABLE p ADD COLUMN more INT")
    session.execute(f"ALTER TABLE p DROP {what} CASCADE")
    assert rows(session, KEYS) == []


def test_a_key_is_dropped_with_its_referenced_table(session: Session) -> None:
    session.execute("DROP TABLE p CASCADE")
    assert rows(session, KEYS) == []
    session.execute("INSERT INTO c VALUES (2, 2)")


@pytest.mark.slow
def test_tables_that_refer_to_each_other_are_defined_and_exported(session: Session, tmp_path: Path) -> None:
    session.execute("UPDATE p SET a = 1")
    session.execute("ALTER TABLE p ADD CONSTRAINT best FOREIGN KEY (a) REFERENCES c DEFERRABLE")
    asked = "SELECT sql FROM duckraft.definitions ORDER BY position"
    definitions = rows(session, asked)
    session.execute(f"EXPORT DATABASE '{tmp_path}/export'")
    session.execute("DROP TABLE p, c")
    for (sql,) in definitions:
        session.execute(sql)
    assert rows(session, asked) == definitions
    session.execute("DROP TABLE p, c")
    session.execute(f"IMPORT DATABASE '{tmp_path}/export'")
    assert sorted(rows(session, asked)) == sorted(definitions)
    assert rows(session, "SELECT count(*) FROM c JOIN p ON p_id = p.id") == [(1,)]
