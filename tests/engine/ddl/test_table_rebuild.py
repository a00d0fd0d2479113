"""Alterations that DuckDB refuses work, and keep rows, constraints, indexes and comments."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.gateway.support import contents, create_legacy_table, error_of, rows

pytestmark = pytest.mark.sql

ASKED = """SELECT sql, comment FROM duckdb_tables() WHERE table_name = 't' UNION ALL
    SELECT sql, comment FROM duckdb_indexes() UNION ALL
    SELECT column_name, comment FROM duckdb_columns() WHERE comment IS NOT NULL"""


@pytest.fixture(params=["REFERENCE", "SHARD BY HASH (k)"], autouse=True)
def table(session: Session, request: pytest.FixtureRequest) -> None:
    """Provide the table `t`, in which DuckDB can alter hardly any column."""
    session.execute(
        "CREATE TABLE t (k INT PRIMARY KEY, a INT, b INT DEFAULT 7, c VARCHAR, UNIQUE (k, b), CHECK (a < 100),"
        f" CONSTRAINT odd CHECK (b <> 3)) {request.param}"
    )
    session.execute("CREATE INDEX t_c ON t (c)")
    session.execute("CREATE INDEX t_b ON t (b)")
    session.execute("INSERT INTO t SELECT range, range, range + 10, range FROM range(10)")
    session.execute("COMMENT ON TABLE t IS 'all'")
    session.execute("COMMENT ON COLUMN t.c IS 'letters'")


def _table(*items: str) -> tuple[str, str]:
    return (f"CREATE TABLE t({', '.join(items)});", "all")


_COLUMNS = ("k INTEGER PRIMARY KEY", "a INTEGER", "b INTEGER DEFAULT(7)", "c VARCHAR")
_KEYS = ("UNIQUE(k, b)", "CHECK((a < 100))", "CHECK((b != 3))")
_INDEXES = [("CREATE INDEX t_b ON t(b);", None), ("CREATE INDEX t_c ON t(c);", None)]


@pytest.mark.parametrize(
    ("alteration", "expected"),
    [
        (
            "DROP COLUMN a",
            [_table(*_COLUMNS[:1], *_COLUMNS[2:], _KEYS[0], _KEYS[2]), *_INDEXES, ("c", "letters")],
        ),
        ("DROP b", [_table(*_COLUMNS[:2], _COLUMNS[3], _KEYS[1]), _INDEXES[1], ("c", "letters")]),
        ("DROP c", [_table(*_COLUMNS[:3], *_KEYS), _INDEXES[0]]),
        (
            "ALTER a TYPE BIGINT",
            [_table(_COLUMNS[0], "a BIGINT", *_COLUMNS[2:], *_KEYS), *_INDEXES, ("c", "letters")],
        ),
        (
            "ALTER COLUMN c SET DATA TYPE INTEGER USING c::INTEGER + 1",
            [_table(*_COLUMNS[:3], "c INTEGER", *_KEYS), *_INDEXES, ("c", "letters")],
        ),
        ("DROP CONSTRAINT odd", [_table(*_COLUMNS, *_KEYS[:2]), *_INDEXES, ("c", "letters")]),
        ("DROP CONSTRAINT t_k_b_key", [_table(*_COLUMNS, *_KEYS[1:]), *_INDEXES, ("c", "letters")]),
        (
            "ADD COLUMN d INT DEFAULT 5 CHECK (d > 0)",
            [
                _table(*_COLUMNS, "d INTEGER DEFAULT(5)", *_KEYS, "CHECK((d > 0))"),
                *_INDEXES,
                ("c", "letters"),
            ],
        ),
        (
            "ADD CONSTRAINT more CHECK (a < k + 1)",
            [_table(*_COLUMNS, *_KEYS, "CHECK((a < (k + 1)))"), *_INDEXES, ("c", "letters")],
        ),
    ],
)
def test_a_table_is_rebuilt(
    session: Session, alteration: str, expected: list[tuple[str, str | None]]
) -> None:
    session.execute(f"ALTER TABLE t {alteration}")
    assert sorted(rows(session, ASKED), key=str) == sorted(expected, key=str)
    assert rows(session, "SELECT count(*), sum(k) FROM t") == [(10, 45)]
    assert error_of(session, "INSERT INTO t (k) VALUES (3)").sqlstate == "23505"


@pytest.mark.parametrize(
    ("alteration", "sqlstate", "named"),
    [
        ("ADD CONSTRAINT few CHECK (a < 5)", "23514", "a < 5"),
        ("ADD COLUMN d INT DEFAULT 5 CHECK (d > 5)", "23514", "d > 5"),
        ("ALTER c TYPE DATE", "22007", "date"),
        ("DROP CONSTRAINT nosuch", "42704", "nosuch"),
        ("DROP nosuch", "42703", "nosuch"),
    ],
)
def test_ddl_that_existing_rows_violate_changes_nothing(
    database: Database, session: Session, alteration: str, sqlstate: str, named: str
) -> None:
    before, catalog, asked = contents(database), database.catalog, rows(session, ASKED)
    error = error_of(session, f"ALTER TABLE t {alteration}")
    assert error.sqlstate == sqlstate
    assert named in error.message
    assert "__duckraft" not in error.message
    assert (contents(database), database.catalog.tables, rows(session, ASKED)) == (
        before,
        catalog.tables,
        asked,
    )


@pytest.mark.slow
@pytest.mark.internals
def test_a_rebuild_persists(tmp_path: Path) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INT PRIMARY KEY, a INT, b INT, UNIQUE (k, b)) SHARD BY HASH (k)")
        session.execute("INSERT INTO t SELECT range, 1, range FROM range(100)")
        session.execute("ALTER TABLE t DROP a")
        session.execute("UPDATE t SET b = 1 WHERE k = 50")
        shutil.copytree(tmp_path / "db", tmp_path / "killed")
    for name in ("db", "killed"):
        with Database.open(tmp_path / name) as database:
            assert rows(database.session(), "SELECT count(*), sum(b) FROM t") == [(100, 4950 - 49)]


def test_a_unique_key_that_foreign_keys_need_stays(session: Session) -> None:
    session.execute("CREATE TABLE p (id INT PRIMARY KEY, code INT) REFERENCE")
    session.execute("CREATE INDEX p_code ON p (code)")
    session.execute("ALTER TABLE p ADD CONSTRAINT codes UNIQUE (code)")
    session.execute("CREATE TABLE c (p_id INT REFERENCES p, code INT REFERENCES p (code)) REFERENCE")
    for name in ("p_pkey", "codes"):
        assert error_of(session, f"ALTER TABLE p DROP CONSTRAINT {name}").sqlstate == "2BP01"


@pytest.mark.slow
@pytest.mark.internals
def test_a_table_with_a_duckdb_enforced_foreign_key_stays_linked_to_its_parent(tmp_path: Path) -> None:
    with Database.open(tmp_path) as database:
        session = database.session()
        session.execute("CREATE TABLE p (id INT PRIMARY KEY) SHARD BY HASH (id)")
        session.execute("CREATE TABLE c (id INT REFERENCES p, n INT) SHARD BY HASH (id) COLOCATE WITH p")
        session.execute("INSERT INTO p VALUES (1), (2)")
        session.execute("INSERT INTO c VALUES (1, 1)")
        session.execute("ALTER TABLE c ADD CHECK (n > 0)")
        session.execute("DELETE FROM p WHERE id = 2")
        assert error_of(session, "DELETE FROM p").sqlstate == "23503"
        session.execute("DROP TABLE c")
        session.execute("DROP TABLE p")
    with Database.open(tmp_path) as database:
        assert database.catalog.tables == {}


def test_names_may_have_parentheses(session: Session) -> None:
    session.execute('CREATE TABLE "a(,b" ("x(" INT PRIMARY KEY, y INT, CHECK (y > 0)) REFERENCE')
    session.execute('ALTER TABLE "a(,b" DROP y')
    assert rows(session, "SELECT sql FROM duckdb_tables() WHERE table_name <> 't'") == [
        ('CREATE TABLE "a(,b"("x(" INTEGER PRIMARY KEY);',)
    ]


def test_a_generated_column_of_another_type_is_still_computed(session: Session) -> None:
    session.execute(
        "CREATE TABLE boxes (k INT PRIMARY KEY, side INT, half INT AS (coalesce(side, NULL) / 2))"
    )
    session.execute("INSERT INTO boxes VALUES (1, 5)")
    assert error_of(session, "ALTER TABLE boxes ALTER half TYPE DOUBLE USING 1").sqlstate == "42611"
    session.execute("ALTER TABLE boxes ALTER half TYPE DOUBLE")
    session.execute("INSERT INTO boxes VALUES (2, 7)")
    assert rows(session, "FROM boxes ORDER BY k") == [(1, 5, 2.5), (2, 7, 3.5)]


def test_a_new_type_replaces_the_collation(session: Session) -> None:
    session.execute("CREATE TABLE names (k INT PRIMARY KEY, v VARCHAR COLLATE nocase CHECK (v IS NOT NULL))")
    session.execute("INSERT INTO names VALUES (1, 'A')")
    session.execute("ALTER TABLE names ALTER v TYPE VARCHAR COLLATE noaccent")
    assert rows(session, "SELECT v = 'a', v = 'Ä' FROM names") == [(False, True)]


@pytest.mark.parametrize("column", ["length", '"end"'])
def test_dropping_a_column_keeps_checks_that_only_spell_its_name(session: Session, column: str) -> None:
    session.execute(
        f"CREATE TABLE words (k INT PRIMARY KEY, {column} INT, v TEXT, CHECK ({column} > k),"
        " CHECK (CASE WHEN k > 0 THEN length(v) > 0 END))"
    )
    session.execute(f"ALTER TABLE words DROP {column}")
    assert error_of(session, "INSERT INTO words VALUES (1, '')").sqlstate == "23514"


@pytest.mark.sql("embedded")
@pytest.mark.parametrize("column", ["key", "index", "words", "lower"])
def test_dropping_a_column_keeps_legacy_keys_that_only_spell_its_name(session: Session, column: str) -> None:
    create_legacy_table(session, f"CREATE TABLE words ({column} INT, k INT, v TEXT, PRIMARY KEY (k, v))")
    session.execute("CREATE INDEX whole ON words (lower(v))")
    session.execute("CREATE UNIQUE INDEX part ON words (k) WHERE lower(v) = 'b'")
    session.execute(f"CREATE INDEX gone ON words ({column})")
    session.execute(f"ALTER TABLE words DROP {column}")
    assert error_of(session, "INSERT INTO words VALUES (1, 'a'), (1, 'a')").sqlstate == "23505"
    indexes = rows(session, "SELECT index_name FROM duckdb_indexes() WHERE table_name = 'words' ORDER BY 1")
    assert indexes == [("part",), ("whole",)]
