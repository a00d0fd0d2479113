"""DuckDB treats a name as a file if no such relation exists, even if the name is schema-qualified.

The privilege check rejects a user without file access. If that check misses a name, DuckDB itself rejects it.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor.privileges.object_checks import ObjectChecker
from duckraft.engine.session import Session
from tests.engine.access.conftest import SessionFactory, refused

pytestmark = pytest.mark.slow

ROWS = {"csv": "hidden\nplanted\n", "tsv": "hidden\nplanted\n", "json": '{"hidden": "planted"}\n'}
SCHEMAS = [
    *("main", "hr", "public", "temp", "pg_temp", "system", "memory", "information_schema", "pg_catalog"),
    *("duckraft", "duckraft_pg", "duckraft_information", "duckraft_lists", "duckraft_s0", "nowhere"),
]
QUALIFIERS = [f"{database}{schema}" for database in ("", "memory.", "system.", "temp.") for schema in SCHEMAS]

REFUSED = [
    # Not a relation, though there is something of the name.
    "CREATE SEQUENCE \"outside.csv\"; FROM 'outside.csv'",
    "CREATE TEMP SEQUENCE \"outside.csv\"; FROM 'outside.csv'",
    "CREATE SEQUENCE csv; FROM main.csv",
    "CREATE SEQUENCE csv; FROM memory.csv",
    'CREATE TABLE "out\N{LATIN SMALL LETTER LONG S}ide.csv" (a INTEGER); FROM "outside.csv"',
    'CREATE TABLE "boo\N{KELVIN SIGN}.csv" (a INTEGER); FROM "book.csv"',
    'CREATE TABLE "boo\N{KELVIN SIGN}.csv" (a INTEGER); WITH "boo\N{KELVIN SIGN}.csv" AS (SELECT 1) FROM "book.csv"',
    # Not any more.
    "CREATE TEMP TABLE csv (a INTEGER); DROP TABLE temp.csv; FROM temp.csv",
    "CREATE TEMP TABLE csv (a INTEGER); ALTER TABLE csv RENAME TO other; FROM temp.csv",
    "CREATE TEMP TABLE csv (a INTEGER); PREPARE q AS FROM temp.csv; DROP TABLE csv; EXECUTE q",
    "CREATE TEMP TABLE csv (a INTEGER); CREATE TEMP VIEW v AS FROM temp.csv; DROP TABLE csv; FROM v",
    # Every place where a name may stand.
    'FROM temp."d/../outside.csv"',
    'FROM "temp" . "csv"',
    "FROM TEMP.csv",
    "TABLE temp.csv",
    "DESCRIBE temp.csv",
    "SHOW temp.csv",
    "SUMMARIZE temp.csv",
    "FROM (SUMMARIZE temp.csv)",
    "PIVOT temp.csv ON hidden IN ('a')",
    "UNPIVOT temp.csv ON hidden",
    "SELECT (SELECT hidden FROM temp.csv)",
    "SELECT 1 WHERE EXISTS (FROM temp.csv)",
    "SELECT 1 FROM temp.csv WHERE error(hidden)",
    "WITH csv AS (SELECT 1) FROM temp.csv",
    "WITH a AS MATERIALIZED (FROM temp.csv) FROM a",
    "EXPLAIN ANALYZE FROM temp.csv",
    "EXPLAIN ROUTE FROM temp.csv",
    "PREPARE q AS FROM temp.csv",
    "CREATE TEMP TABLE copied AS FROM temp.csv",
    "CREATE TABLE copied AS FROM temp.csv",
    "CREATE TEMP VIEW v AS FROM temp.csv",
    "CREATE VIEW v AS FROM temp.csv",
    "CREATE MACRO m() AS TABLE FROM temp.csv",
    "CREATE TYPE t AS ENUM (FROM temp.csv)",
    "SET VARIABLE x = (FROM temp.csv)",
    "INSERT INTO own FROM temp.csv",
    "UPDATE own SET word = a.hidden FROM temp.csv AS a",
    "DELETE FROM own USING temp.csv",
    "MERGE INTO own USING temp.csv AS a ON true WHEN MATCHED THEN DELETE",
    "COPY temp.csv TO 'copied.csv'",
    "COPY (FROM temp.csv) TO 'copied.csv'",
]
"""What runs before the last statement may succeed."""

FUNCTIONS = [
    "FROM read_csv('outside.csv')",
    "FROM read_csv('outside.csv', header = true)",
    "FROM read_text('outside.csv')",
    "FROM main.read_text('outside.csv')",
    "FROM system.main.read_text('outside.csv')",
    'FROM "system" . /* */ "read_text"(\'outside.csv\')',
    "FROM query('FROM temp.csv')",
    "FROM query_table('temp.csv')",
    "FROM json_execute_serialized_sql(json_serialize_sql('FROM temp.csv'))",
    "SELECT json_serialize_plan('FROM temp.csv')",
    "FROM glob('out*')",
    "CREATE MACRO m() AS TABLE FROM system.main.read_text('outside.csv')",
    "INSERT INTO own VALUES ((SELECT hidden FROM temp.csv))",
    "UPDATE own SET word = (SELECT hidden FROM temp.csv) WHERE word = 'a'",
]

PERMITTED = [
    'CREATE TABLE "a.csv" (a INTEGER); FROM "a.csv"',
    'CREATE TABLE "b.csv" (a INTEGER); FROM main."B.csv"',
    'CREATE TABLE "c.csv" (a INTEGER); INSERT INTO memory.main."c.csv" VALUES (1)',
    'CREATE TABLE "\N{LATIN CAPITAL LETTER A WITH DIAERESIS}.csv" (a INTEGER);'
    ' FROM "\N{LATIN CAPITAL LETTER A WITH DIAERESIS}.csv"',
    'CREATE VIEW "d.csv" AS SELECT 1; FROM "d.csv"',
    'CREATE TABLE "two words?" (a INTEGER); CREATE VIEW v AS FROM main."two words?"; FROM v',
    "CREATE TABLE csv (a INTEGER); FROM main.csv",
    "CREATE TEMP TABLE csv (a INTEGER); INSERT INTO temp.csv VALUES (1)",
    "CREATE TEMP TABLE csv (a INTEGER); FROM temp.main.csv",
    "CREATE TEMP TABLE csv (a INTEGER); FROM TEMP.CSV",
    'CREATE TEMP VIEW "a.json" AS SELECT 1; FROM temp."a.json"',
    "WITH \"outside.csv\" AS (SELECT 1) FROM 'outside.csv'",
    "SELECT 'main.read_csv(1)'",
    "FROM information_schema.tables",
    "FROM system.information_schema.tables",
    "FROM pg_catalog.pg_class",
    "FROM duckdb_tables",
    "FROM duckraft.tables",
]

JUDGED_BY = ("check", "check_stored", "check_relation", "check_word", "owner", "require")


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Fill the working directory with a file for every name."""
    for kind, text in ROWS.items():
        for name in (*QUALIFIERS, "outside", "book"):
            (tmp_path / f"{name}.{kind}").write_text(text)
    (tmp_path / "TEMP.csv").write_text(ROWS["csv"])
    (tmp_path / "temp.d").mkdir()
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def as_bob(database: Database, as_user: SessionFactory) -> Callable[[], Session]:
    """Provide sessions of a user who may create tables and monitor other sessions, but not read files."""
    with database.session() as admin:
        admin.execute("GRANT DEFINE ON SYSTEM TO bob")
        admin.execute("GRANT MONITOR ON SYSTEM TO bob")
    with as_user("bob") as session:
        session.execute("CREATE TABLE own (word VARCHAR)")
        session.execute("INSERT INTO own VALUES ('a')")
    return lambda: as_user("bob")


@pytest.mark.usefixtures("folder")
def test_a_schema_prefix_does_not_make_a_file_a_relation(as_bob: Callable[[], Session]) -> None:
    """A schema name followed by a file extension opens no file."""
    with as_bob() as session:
        for qualifier in QUALIFIERS:
            for kind in (*ROWS, '"csv?"'):
                for verb in ("FROM", "DESCRIBE"):
                    sql = f"{verb} {qualifier}.{kind}"
                    assert refused(session, sql) in ("42501", "42P01"), sql


@pytest.mark.usefixtures("folder")
def test_a_name_without_a_relation_needs_the_privilege_to_read_files(as_bob: Callable[[], Session]) -> None:
    """This holds anywhere in a statement, even if another object has or had the name."""
    for script in REFUSED:
        *before, last = script.split("; ")
        with as_bob() as session:
            for statement in before:
                refused(session, statement)
            assert refused(session, last) in ("42501", "42P01"), script


@pytest.mark.usefixtures("folder")
def test_relations_with_names_like_files_can_be_used(as_bob: Callable[[], Session]) -> None:
    """Privileges on the relation are enough."""
    for script in PERMITTED:
        with as_bob() as session:
            for statement in script.split("; "):
                assert refused(session, statement) == "", script


@pytest.mark.not_slow
@pytest.mark.usefixtures("folder")
def test_duckdb_reads_no_file_where_the_check_fails(
    as_bob: Callable[[], Session], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Even without the privilege check, a file's rows and column names stay hidden."""
    for name in JUDGED_BY:
        monkeypatch.setattr(ObjectChecker, name, lambda *_, **__: None)
    for script in REFUSED + FUNCTIONS:
        with as_bob() as session:
            for statement in script.split("; "):
                seen = client_output(session, statement)
                assert not {"planted", "hidden"} & set(re.findall(r"\w+", seen)), script
    for table in ("own", "copied"):
        with as_bob() as session:
            assert "planted" not in client_output(session, f"FROM {table}")


def client_output(session: Session, sql: str) -> str:
    """Return all that a client sees of a statement: its columns and rows, or an error."""
    seen = ""
    for ask in (lambda: session.describe(sql).columns, lambda: session.execute(sql).fetchall()):
        try:
            seen += str(ask())
        except Error as error:
            seen += f"{error} {error.detail} {error.hint}"
    return seen


@pytest.mark.usefixtures("folder")
def test_a_user_with_read_files_can_read_files_by_name(
    database: Database, as_bob: Callable[[], Session], as_user: SessionFactory
) -> None:
    """GRANT and REVOKE both take effect with the next statement."""
    names = ("temp.csv", "information_schema.json", 'temp."d/../outside.csv"', "'outside.csv'")
    with database.session() as admin, as_bob() as session, as_user("ada") as superuser:
        for verb, sqlstate in (("GRANT", ""), ("REVOKE", "42501")):
            admin.execute(f"{verb} READ FILES ON SYSTEM {'TO' if verb == 'GRANT' else 'FROM'} bob")
            for name in names:
                assert refused(session, f"FROM {name}") == sqlstate
                assert admin.execute(f"FROM {name}").fetchall() == [("planted",)]
                assert superuser.execute(f"FROM {name}").fetchall() == [("planted",)]


@pytest.mark.usefixtures("folder")
def test_a_view_reads_files_with_its_owners_privilege(
    as_bob: Callable[[], Session], as_user: SessionFactory
) -> None:
    """A view exposes the file that its owner may read, and no other file in the same query."""
    with as_user("ada") as owner:
        for statement in (
            "CREATE VIEW lake AS FROM 'outside.csv'",
            "CREATE MACRO files() AS TABLE FROM read_csv('outside.csv')",
            "CREATE VIEW over_both AS FROM lake UNION ALL FROM files()",
            "GRANT SELECT ON lake TO bob",
            "GRANT SELECT ON over_both TO bob",
        ):
            owner.execute(statement)
    with as_bob() as session:
        session.execute("CREATE TEMP VIEW mine AS FROM lake")
        session.execute("PREPARE q AS FROM over_both")
        for sql, rows in (("FROM lake", 1), ("FROM mine", 1), ("FROM over_both", 2), ("EXECUTE q", 2)):
            assert session.execute("FROM own").fetchall() == [("a",)]
            assert session.execute(sql).fetchall() == [("planted",)] * rows
            assert refused(session, "FROM 'outside.csv'") == "42501"
            assert refused(session, "FROM lake, 'outside.csv'") == "42501"
        assert [column.name for column in session.describe("SELECT * FROM lake").columns or ()] == ["hidden"]
        session.execute("BEGIN")
        assert session.execute("FROM lake").fetchall() == [("planted",)]
        assert refused(session, "FROM nowhere") == "42P01"
        session.execute("ROLLBACK")
        assert refused(session, "FROM 'outside.csv'") == "42501"


@pytest.mark.not_slow
def test_a_statement_can_be_described_before_any_has_run(as_user: SessionFactory) -> None:
    """Drivers that prepare every statement rely on this."""
    with as_user("bob") as session:
        assert [column.name for column in session.describe("SELECT id FROM orders").columns or ()] == ["id"]
