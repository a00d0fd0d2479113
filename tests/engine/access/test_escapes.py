"""These regression tests cover former bypasses of the privilege checks."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.postgres.pg_catalog.population import refresh
from duckraft.engine.session import Session
from tests.engine.access.conftest import SessionFactory, made, refused

pytestmark = pytest.mark.slow

KELVIN = "\N{KELVIN SIGN}"
"""A letter that Python folds to `k`, and DuckDB does not."""


@pytest.mark.not_slow
@pytest.mark.parametrize(
    "sql",
    [
        "SET VARIABLE x = --\r 1; COPY (SELECT * FROM secret) TO '{new}'; SELECT\n 1",
        "SET TimeZone = --\r 'UTC'; COPY (SELECT * FROM secret) TO '{new}'; SELECT\n 'UTC'",
        "CREATE TEMP TABLE t (a INTEGER --\r); COPY (SELECT 1) TO '{new}'; SELECT (1\n )",
        "CREATE TEMP TABLE t (\u2028$$ INTEGER); COPY (SELECT 1) TO '{new}'; SELECT 1 AS b$$",
        "CREATE TEMP TABLE t (a INTEGER, `/*` INTEGER); COPY (SELECT 1) TO '{new}'; /* */ SELECT 1 AS `*/`",
        "CREATE TEMP TABLE t (a$\u3000$$ INTEGER); COPY (SELECT 1) TO '{new}'; SELECT 1 AS b$$",
        "SELECT 1 AS a$\u3000$$; COPY (SELECT 1) TO '{new}'; SELECT 1 AS b$$",
        "SET VARIABLE x = 1$\u2000$$; COPY (SELECT 1) TO '{new}'; SELECT 1 AS b$$",
    ],
)
def test_no_statement_hides_in_another(bob: Session, sql: str, tmp_path: Path) -> None:
    new = tmp_path / "new"
    assert refused(bob, sql.format(new=new)) in ("42601", "42501")
    assert not new.exists()


@pytest.fixture
def keys(database: Database) -> Database:
    """Add a table whose name begins with a letter that can be case-folded in two ways."""
    with database.session() as session:
        session.execute("CREATE TABLE keys (word VARCHAR)")
        session.execute("INSERT INTO keys VALUES ('sesame')")
    return database


def test_unicode_case_folding_does_not_bypass_table_privileges(
    keys: Database, as_user: SessionFactory
) -> None:
    session = as_user("bob")
    assert refused(session, f'WITH "{KELVIN}eys" AS (SELECT 1) SELECT * FROM keys') == "42501"
    assert (
        refused(session, f'WITH RECURSIVE "{KELVIN}eys" AS (SELECT 1 UNION ALL FROM keys) SELECT 1')
        == "42501"
    )
    assert refused(session, f'SELECT * FROM "{KELVIN}eys"') == "42P01"
    session.execute(f'CREATE TEMP TABLE "{KELVIN}eys" (word VARCHAR)')
    assert refused(session, "SELECT * FROM keys") == "42501"
    assert session.execute(f'SELECT * FROM "{KELVIN}eys"').fetchall() == []
    own = f'WITH "{KELVIN}eys" AS (SELECT 1) SELECT * FROM "{KELVIN}eys"'
    assert session.execute(own).fetchall() == [(1,)]


@pytest.fixture(scope="module")
def with_definer() -> Iterator[Database]:
    """Yield a shared database with one more grant to bob. Tests must not modify it."""
    with made() as database:
        database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
        yield database


@pytest.mark.not_slow
@pytest.mark.parametrize(
    "sql",
    [
        "CREATE TYPE t AS ENUM (TABLE told)",
        "CREATE TEMP TYPE t AS ENUM (TABLE told)",
        "CREATE TYPE t AS ENUM ((TABLE told))",
        "CREATE TYPE t AS ENUM (VALUES ((TABLE told)))",
        "CREATE TYPE t AS ENUM (PIVOT secret ON id IN (1) USING min(word))",
        "CREATE TYPE enum AS ENUM (TABLE told)",
    ],
)
def test_enum_values_do_not_bypass_table_privileges(with_definer: Database, sql: str) -> None:
    with with_definer.session(Client("bob", "postgres", "203.0.113.9:1", "test")) as session:
        assert refused(session, sql) == "42501"


@pytest.mark.parametrize(
    "sql", ["ENUM ('a', 'b')", "ENUM ()", "ENUM (SELECT 'a')", "STRUCT(a INTEGER)", "INTEGER"]
)
def test_types_can_be_created(database: Database, as_user: SessionFactory, sql: str) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    assert refused(as_user("bob"), f"CREATE TYPE t AS {sql}") == ""


@pytest.mark.parametrize(
    "sql",
    [
        "DROP TABLE mine, secret",
        "TRUNCATE mine, secret",
        "COMMENT ON COLUMN secret.word IS 'x'",
        "CREATE INDEX i ON secret (id)",
        "LOCK TABLE secret",
        "CREATE TABLE t (a INTEGER REFERENCES secret (id))",
    ],
)
def test_a_temporary_tables_name_does_not_authorize_other_statements(
    database: Database, as_user: SessionFactory, sql: str
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    session.execute("CREATE TABLE mine (a INTEGER)")
    session.execute("CREATE TEMP TABLE secret (a INTEGER)")
    before = database.catalog
    session.execute("BEGIN")
    assert refused(session, sql)
    assert database.catalog == before
    assert database.session().execute("SELECT word FROM secret").fetchall() == [("sesame",)]


@pytest.mark.not_slow
@pytest.mark.parametrize(
    ("name", "sql"),
    [
        ("type", "ALTER TABLE type ADD COLUMN x INTEGER"),
        ("schema", "ALTER TABLE schema DROP COLUMN a"),
        ("view", "DROP TABLE view CASCADE"),
        ("view", "ALTER TABLE view RENAME TO mine"),
        ("function", "COMMENT ON TABLE function IS 'x'"),
        ("macro", "CREATE INDEX i ON macro (a)"),
    ],
)
def test_a_table_may_be_named_like_a_kind_of_object(
    database: Database, as_user: SessionFactory, name: str, sql: str
) -> None:
    database.session().execute(f"CREATE TABLE {name} (a INTEGER, b INTEGER)")
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    assert refused(as_user("bob"), sql) == "42501"


def test_a_superusers_view_does_not_pass_privileges_to_another_users_view(
    database: Database, as_user: SessionFactory
) -> None:
    admin, session = as_user("ada"), as_user("bob")
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    admin.execute("GRANT SELECT ON secret TO bob")
    session.execute("CREATE VIEW inside AS SELECT word FROM secret")
    admin.execute("CREATE VIEW outside AS SELECT * FROM inside")
    admin.execute("GRANT SELECT ON outside TO bob")
    assert refused(session, "SELECT * FROM outside") == ""
    admin.execute("REVOKE SELECT ON secret FROM bob")
    assert refused(session, "SELECT * FROM outside") == "42501"


@pytest.mark.not_slow
def test_a_view_does_not_pass_privileges_to_another_users_macro(
    database: Database, as_user: SessionFactory
) -> None:
    admin, eve, session = as_user("ada"), as_user("eve"), as_user("bob")
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    admin.execute("GRANT DEFINE ON SYSTEM TO eve")
    admin.execute("GRANT SELECT ON secret TO eve")
    session.execute("CREATE MACRO shown(x) AS upper(x)")
    for one, name in ((admin, "of_ada"), (eve, "of_eve")):
        one.execute(f"CREATE VIEW {name} AS SELECT shown('a') AS x, first_word() AS y")
        one.execute(f"GRANT SELECT ON {name} TO bob")
        assert session.execute(f"SELECT * FROM {name}").fetchall() == [("A", "sesame")]
    changed = "CREATE OR REPLACE MACRO shown(x) AS (SELECT min(word) FROM secret)"
    assert refused(session, changed) == "42501"
    admin.execute("GRANT SELECT ON secret TO bob")
    session.execute(changed)
    admin.execute("REVOKE SELECT ON secret FROM bob")
    assert refused(session, "SELECT * FROM of_ada") == "42501"
    assert refused(session, "SELECT * FROM of_eve") == "42501"


def test_a_macro_permitted_inside_a_view_is_denied_outside_it(
    database: Database, as_user: SessionFactory
) -> None:
    admin, eve = database.session(), as_user("eve")
    admin.execute("GRANT DEFINE ON SYSTEM TO eve")
    admin.execute("GRANT SELECT ON secret TO eve")
    eve.execute("CREATE VIEW counted AS SELECT count(*) AS n FROM words()")
    eve.execute("GRANT SELECT ON counted TO bob")
    session = as_user("bob")
    assert session.execute("SELECT * FROM counted").fetchall() == [(1,)]
    assert refused(session, "SELECT * FROM counted, words()") == "42501"


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE secret SET id = CAST(word AS INTEGER)",
        "UPDATE secret SET id = error(word)",
        "UPDATE secret AS excluded SET id = error(excluded.word)",
        "INSERT INTO pk VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET word = error(pk.word)",
        "INSERT INTO pk VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET word = error(word)",
        "INSERT INTO pk VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET word = 'b' WHERE error(pk.word) IS NULL",
        "INSERT INTO pk AS excluded VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET word = error(excluded.word)",
    ],
)
def test_a_write_error_does_not_leak_unreadable_values(
    database: Database, as_user: SessionFactory, sql: str
) -> None:
    admin = database.session()
    admin.execute("CREATE TABLE pk (id INTEGER PRIMARY KEY, word VARCHAR)")
    admin.execute("INSERT INTO pk VALUES (1, 'sesame')")
    admin.execute("GRANT INSERT, UPDATE ON pk TO eve")
    admin.execute("GRANT UPDATE ON secret TO eve")
    assert refused(as_user("eve"), sql) == "42501"
    upsert = "INSERT INTO pk VALUES (1, 'x') ON CONFLICT (id) DO UPDATE SET word = excluded.word"
    assert refused(as_user("eve"), upsert) == ""


@pytest.mark.not_slow
@pytest.mark.parametrize(
    "sql",
    [
        "SET max_expression_depth = 1000000000",
        "SELECT * FROM pg_settings",
        "SELECT * FROM pg_catalog.pg_settings",
        "SELECT * FROM system.pg_catalog.pg_settings",
        "SELECT __internal_barrier(1)",
    ],
)
def test_inspecting_or_crashing_the_host_needs_a_privilege(bob: Session, sql: str) -> None:
    assert refused(bob, sql) == "42501"


@pytest.mark.not_slow
@pytest.mark.parametrize("prefix", ["", "main.", "memory.main."])
def test_read_files_does_not_expose_a_table_by_its_internal_name(
    database: Database, as_user: SessionFactory, prefix: str
) -> None:
    database.session().execute("GRANT READ FILES ON SYSTEM TO bob")
    assert refused(as_user("bob"), f'SELECT * FROM {prefix}"duckraft_rows ""main"".""secret"""') == "42501"


def test_an_attached_database_is_not_open_to_all(
    database: Database, as_user: SessionFactory, tmp_path: Path
) -> None:
    admin = database.session()
    admin.execute(f"ATTACH '{tmp_path / 'other.duckdb'}' AS other")
    assert refused(as_user("bob"), "SELECT * FROM other.pg_catalog.pg_class") == "42501"
    assert refused(as_user("bob"), "SELECT * FROM system.pg_catalog.pg_class") == ""


def test_a_rolled_back_object_no_longer_authorizes_its_name(as_user: SessionFactory) -> None:
    session = as_user("bob")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert session.execute("SELECT count(*) FROM orders").fetchall() == [(2,)]
    session.execute("CREATE TEMP TABLE secret (word VARCHAR)")
    assert session.execute("SELECT * FROM secret").fetchall() == []
    session.execute("ROLLBACK")
    assert refused(session, "SELECT * FROM secret") == "42501"


@pytest.mark.parametrize("name", ["source_sessions", "source_locks"])
def test_the_source_of_a_catalog_view_does_not_leak_other_users_activity(
    database: Database, as_user: SessionFactory, name: str
) -> None:
    refresh(database.gateway, "pg_stat_activity")
    assert refused(database.session(), f"FROM memory.duckraft_pg.{name}") == ""
    for place in ("memory.duckraft_pg", "duckraft_pg"):
        assert refused(as_user("bob"), f"FROM {place}.{name}") == "42501"


@pytest.mark.not_slow
@pytest.mark.parametrize("name", ["v", "\N{LATIN CAPITAL LETTER A WITH DIAERESIS}", KELVIN])
def test_a_temporary_view_with_a_unicode_name_is_checked(
    database: Database, as_user: SessionFactory, name: str
) -> None:
    session = as_user("bob")
    session.execute(f'CREATE TEMP VIEW "{name}" AS SELECT * FROM orders')
    session.execute("CREATE TEMP TABLE secret (word VARCHAR)")
    session.execute(f'CREATE TEMP VIEW "{name}2" AS SELECT * FROM secret')
    session.execute("DROP TABLE secret")
    database.session().execute("REVOKE SELECT ON orders FROM bob")
    assert refused(session, f'FROM "{name}"') == "42501"
    assert refused(session, f'FROM "{name}2"') == "42501"


@pytest.mark.not_slow
@pytest.mark.parametrize("name", ["m", "\N{LATIN CAPITAL LETTER I WITH DOT ABOVE}", KELVIN])
def test_a_macro_with_a_unicode_name_is_checked(
    database: Database, as_user: SessionFactory, name: str
) -> None:
    database.session().execute(f'CREATE MACRO "{name}"() AS TABLE SELECT * FROM secret')
    assert refused(as_user("bob"), f'FROM "{name}"()') == "42501"


@pytest.mark.parametrize("name", ["lower", "LOWER", "main.lower", '"+"', "sum", "range"])
def test_a_user_cannot_shadow_a_function_with_a_macro(
    database: Database, as_user: SessionFactory, name: str
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    assert refused(session, f"CREATE MACRO {name}(a, b) AS NULL") == "42501"
    session.execute("CREATE SCHEMA own")
    assert refused(session, "CREATE MACRO own.lower(a) AS NULL") == ""


def test_a_superusers_macro_does_not_disable_privilege_checks(
    database: Database, as_user: SessionFactory
) -> None:
    database.session().execute("CREATE MACRO lower(x) AS NULL")
    assert refused(as_user("bob"), "FROM words()") == "42501"


@pytest.mark.parametrize(
    "sql",
    [
        "CREATE TABLE t (a INTEGER, b VARCHAR DEFAULT made())",
        "CREATE TABLE t (a INTEGER, b VARCHAR DEFAULT (main.MADE()))",
        "CREATE TABLE t (a INTEGER, b VARCHAR AS (made()))",
        "CREATE TEMP TABLE t (a INTEGER, b VARCHAR DEFAULT made())",
        "ALTER TABLE mine ADD COLUMN b VARCHAR DEFAULT made()",
        "ALTER TABLE mine ALTER a SET DEFAULT made()",
    ],
)
def test_a_table_definition_cannot_call_a_replaceable_macro(
    database: Database, as_user: SessionFactory, sql: str
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    session.execute("CREATE MACRO made() AS 'x'")
    session.execute("CREATE TABLE mine (a VARCHAR, made INTEGER DEFAULT 1)")
    assert refused(session, sql) == "42501"


def test_dollar_signs_with_non_breaking_spaces_are_plain_strings(as_user: SessionFactory) -> None:
    session = as_user("bob")
    session.execute("CREATE TEMP TABLE prices (item VARCHAR, price VARCHAR)")
    session.execute("INSERT INTO prices VALUES ($1, '$\xa05'), ('it''s', '\u202f$a$')", ["tea"])
    assert session.execute("FROM prices").fetchall() == [("tea", "$\xa05"), ("it's", "\u202f$a$")]
    assert refused(session, "SELECT $a$ ' $a$, 1 AS b\xa0, '") == "42501"


def test_a_temporary_namesake_gives_no_access_to_a_table(database: Database, as_user: SessionFactory) -> None:
    with database.session() as owner:
        owner.execute("CREATE VIEW shown AS SELECT id, total FROM orders")
        owner.execute("CREATE TABLE salaries (id INTEGER, total INTEGER)")
        owner.execute("INSERT INTO salaries VALUES (1, 99999)")
        owner.execute("GRANT SELECT ON shown TO bob")
    session = as_user("bob")
    session.execute("CREATE TEMP TABLE salaries (id INTEGER, total INTEGER)")
    session.execute("CREATE TEMP VIEW orders AS FROM salaries")
    session.execute("DROP TABLE temp.salaries")
    assert session.execute("SELECT max(total) FROM shown").fetchall() == [(20,)]
    assert session.execute("SELECT max(total) FROM memory.main.orders").fetchall() == [(20,)]
    for name in ("orders", "main.orders", "temp.orders", "temp.main.orders", 'MAIN."Orders"'):
        assert refused(session, f"SELECT max(total) FROM {name}") == "42501", name
