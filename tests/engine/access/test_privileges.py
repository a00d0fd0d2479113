"""Privileges determine what a role may do with tables."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.catalog.model import Catalog
from duckraft.engine.catalog.store import MemoryCatalogStore
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, ProgrammingError
from duckraft.engine.executor.privileges import permission
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.parser.statement import Statement
from duckraft.engine.session import Session
from tests.engine.access.conftest import SessionFactory, made, refused
from tests.engine.access.denied_statements import CHANGES, READS_SECRET


@pytest.mark.parametrize("sql", READS_SECRET)
def test_reads_without_a_grant_are_denied(bob: Session, sql: str) -> None:
    assert refused(bob, sql) in ("42501", "42P01")


@pytest.mark.parametrize("sql", READS_SECRET)
def test_a_transaction_does_not_bypass_privileges(bob: Session, sql: str) -> None:
    bob.execute("BEGIN")
    assert refused(bob, sql) in ("42501", "42P01")


@pytest.mark.parametrize("sql", CHANGES)
def test_operations_without_a_grant_are_denied(unchanged: Database, bob: Session, sql: str) -> None:
    before = unchanged.catalog
    assert refused(bob, sql) == "42501"
    assert unchanged.catalog == before
    assert unchanged.session().execute("SELECT * FROM orders ORDER BY id").fetchall() == [(1, 10), (2, 20)]


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT * FROM orders",
        "SELECT * FROM orders WHERE id = 1",
        "SELECT count(*), sum(total) OVER () FROM orders GROUP BY total",
        "WITH secret AS (SELECT 1) SELECT * FROM secret",
        "WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 3) FROM n",
        "SELECT a, 'secret', [x + 1 FOR x IN [1, 2]] FROM (VALUES (1)) AS t(a)",
        "SELECT unnest([1, 2]), array(SELECT 1)",
        "SELECT * FROM range(3), generate_series(1, 2), unnest([1])",
        "EXPLAIN SELECT * FROM orders",
        "EXPLAIN ROUTE SELECT * FROM orders WHERE id = 1",
        "DESCRIBE orders",
        "SHOW TABLES",
        "SHOW TABLES WHERE rows > 0",
        "SHOW statement_timeout",
        "SELECT current_setting('TimeZone'), current_setting('statement_timeout')",
        "SELECT * FROM information_schema.tables",
        "SELECT * FROM pg_catalog.pg_class",
        "SELECT * FROM pg_class",
        "SELECT * FROM duckdb_tables()",
        "SELECT * FROM duckdb_columns",
        "SELECT * FROM sqlite_master",
        "SELECT * FROM duckraft.tables",
        "SET TimeZone = 'UTC'",
        "SET statement_timeout = '1s'",
        "SET VARIABLE x = 1 + 1",
        "BEGIN",
        "PIVOT orders ON id IN (1, 2) USING sum(total)",
        "HELP",
        "SELECT pg_advisory_lock(42)",
        "LOCK RESOURCE 'x'",
        "ALTER USER bob PASSWORD 'new'",
        "CREATE TEMP TABLE t (a INTEGER DEFAULT 1)",
        "SELECT version(), current_date, now(), pi(), upper('a'), regexp_matches('a', 'b')",
        "FROM orders SELECT strftime(DATE '2020-01-01', '%Y'), list_sum([1, 2]), {'a': 1}.a, CAST(1 AS DECIMAL(9, 2))",
    ],
)  # fmt: skip
def test_unrestricted_and_granted_operations_are_allowed(bob: Session, sql: str) -> None:
    assert refused(bob, sql) == ""


def test_superusers_and_the_embedding_program_have_all_privileges(
    database: Database, as_user: SessionFactory
) -> None:
    for session in (as_user("ada"), database.session()):
        assert session.execute("SELECT told.word FROM told, secret WHERE id = 1").fetchall() == [("sesame",)]
        assert refused(session, "SELECT * FROM range(2), words()") == ""


def test_an_unknown_user_has_no_privileges(as_user: SessionFactory) -> None:
    assert refused(as_user("nobody"), "SELECT 1") == "28000"
    assert refused(as_user(""), "SELECT 1") == "28000"
    assert refused(as_user("staff"), "SELECT 1") == "28000"


def test_grant_and_revoke_take_effect_immediately(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("bob")
    for _ in range(2):
        assert refused(session, "SELECT * FROM secret WHERE id = 1") == "42501"
        admin.execute("GRANT SELECT ON secret TO bob")
        assert refused(session, "SELECT * FROM secret WHERE id = 1") == ""
        assert refused(session, "SELECT * FROM secret WHERE id = 1") == ""
        admin.execute("REVOKE SELECT ON secret FROM bob")


def test_a_revoke_applies_to_open_transactions_and_prepared_statements(
    database: Database, as_user: SessionFactory
) -> None:
    admin, session = database.session(), as_user("bob")
    session.execute("PREPARE p AS SELECT * FROM orders WHERE id = $1")
    session.execute("BEGIN")
    assert session.execute("EXECUTE p(1)").fetchall() == [(1, 10)]
    admin.execute("REVOKE ALL ON orders FROM bob")
    assert refused(session, "EXECUTE p(1)") == "42501"


def test_the_fast_path_for_cached_queries_checks_privileges(
    database: Database, as_user: SessionFactory
) -> None:
    admin, session = database.session(), as_user("bob")
    for number in (1, 2, 3):
        admin.execute("SELECT word FROM secret WHERE id = ?", [number]).fetchall()
        assert refused(session, "SELECT word FROM secret WHERE id = ?", [number]) == "42501"


def test_the_fast_path_for_small_writes_checks_privileges(
    database: Database, as_user: SessionFactory
) -> None:
    admin, session = database.session(), as_user("bob")
    for number in (11, 12, 13):
        admin.execute("INSERT INTO orders VALUES (?, ?)", [number, 0])
        assert refused(session, "INSERT INTO orders VALUES (?, ?)", [number + 10, 0]) == "42501"


@pytest.mark.parametrize(
    ("sql", "message", "position"),
    [
        ("SELCT 1", 'syntax error at or near "SELCT"', 1),
        ("SELECT 1 FROM FROM", 'syntax error at or near "FROM"', 15),
        ("INSERT INTO orders VALUS (1)", 'syntax error at or near "VALUS"', 20),
    ],
)
def test_syntax_errors_are_the_same_as_without_users(
    bob: Session, sql: str, message: str, position: int
) -> None:
    with pytest.raises(ProgrammingError) as raised:
        bob.execute(sql)
    assert (raised.value.sqlstate, raised.value.message) == ("42601", message)
    assert raised.value.position == position


@pytest.mark.parametrize(
    "sql",
    [
        "INSERT INTO orders VALUES (1, 2), (3, -4)",
        "INSERT INTO orders (id) VALUES (1)",
        "INSERT INTO orders SELECT * FROM (VALUES (1, 2))",
        "INSERT INTO orders SELECT * FROM orders, (VALUES (1), (2))",
        "INSERT INTO orders DEFAULT VALUES",
        "INSERT INTO orders VALUES (?, ?)",
    ],
)
def test_every_form_of_insert_is_checked(unchanged: Database, bob: Session, sql: str) -> None:
    with pytest.raises(ProgrammingError, match="permission denied for table orders"):
        permission.check(bob.context, Statement(sql))


def test_each_privilege_allows_only_its_own_kind_of_write(
    database: Database, as_user: SessionFactory
) -> None:
    statements = {
        "INSERT": "INSERT INTO orders VALUES (7, 7)",
        "UPDATE": "UPDATE orders SET total = 1",
        "DELETE": "DELETE FROM orders",
        "TRUNCATE": "TRUNCATE orders",
    }
    admin, session = database.session(), as_user("eve")
    for right in statements:
        admin.execute(f"GRANT {right} ON orders TO eve")
        for other, sql in statements.items():
            assert (refused(session, sql) == "") == (other == right), (right, other)
        admin.execute(f"REVOKE {right} ON orders FROM eve")


def test_restart_identity_requires_table_ownership(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("eve")
    admin.execute("CREATE TABLE numbered (id INTEGER DEFAULT nextval('numbers'))")
    admin.execute("GRANT TRUNCATE ON numbered TO eve")
    assert refused(session, "TRUNCATE numbered CONTINUE IDENTITY") == ""
    assert refused(session, "TRUNCATE numbered RESTART IDENTITY") == "42501"
    admin.execute("ALTER TABLE numbered OWNER TO eve")
    assert refused(session, "TRUNCATE TABLE numbered RESTART IDENTITY") == ""


@pytest.fixture(scope="module")
def with_writer() -> Iterator[Database]:
    """Yield a shared database with one more grant to eve. Tests must not modify it."""
    with made() as database:
        database.session().execute("GRANT INSERT, UPDATE, DELETE ON orders TO eve")
        yield database


@pytest.mark.parametrize(
    "sql",
    [
        "UPDATE orders SET total = 1 WHERE id = 1",
        "UPDATE orders SET total = 1 RETURNING id",
        "DELETE FROM orders WHERE id = 1",
        "DELETE FROM orders RETURNING *",
        "INSERT INTO orders VALUES (9, 9) RETURNING *",
        "UPDATE orders SET total = (SELECT id FROM secret)",
        "UPDATE orders SET total = 1 FROM secret",
        "DELETE FROM orders USING secret",
        "INSERT INTO orders SELECT id, id FROM secret",
        "INSERT INTO orders VALUES ((SELECT id FROM secret), 1)",
        "INSERT INTO orders VALUES (9, 9) ON CONFLICT (id) DO UPDATE SET total = (SELECT id FROM secret)",
        "MERGE INTO orders USING secret USING (id) WHEN MATCHED THEN UPDATE SET total = 1",
        "MERGE INTO orders USING (SELECT 1 AS id) AS s USING (id) WHEN MATCHED AND s.id IN (SELECT id FROM secret)"
        " THEN DELETE",
        "MERGE INTO orders USING (SELECT 9 AS id) AS s USING (id)"
        " WHEN NOT MATCHED THEN INSERT VALUES (9, (SELECT id FROM secret))",
        "EXPLAIN DELETE FROM orders WHERE id = 1",
    ],
)
def test_reads_inside_a_write_need_the_select_privilege(with_writer: Database, sql: str) -> None:
    with with_writer.session(Client("eve", "postgres", "203.0.113.9:1", "test")) as session:
        assert refused(session, sql) == "42501"


def test_privileges_are_inherited_from_roles_and_public(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("eve")
    admin.execute("GRANT SELECT ON secret TO staff")
    admin.execute("GRANT SELECT ON hr.pay TO PUBLIC")
    admin.execute("CREATE ROLE crew")
    admin.execute("GRANT staff TO crew")
    assert refused(session, "SELECT * FROM hr.pay") == ""
    assert refused(session, "SELECT * FROM secret") == "42501"
    admin.execute("GRANT crew TO eve")
    assert refused(session, "SELECT * FROM secret") == ""
    admin.execute("REVOKE staff FROM crew")
    assert refused(session, "SELECT * FROM secret") == "42501"
    with pytest.raises(ProgrammingError, match="is a member"):
        admin.execute("GRANT eve TO crew")


def test_all_tables_in_a_schema(database: Database, as_user: SessionFactory) -> None:
    database.session().execute("GRANT SELECT ON ALL TABLES IN SCHEMA hr TO eve")
    assert refused(as_user("eve"), "SELECT * FROM hr.pay") == ""
    assert refused(as_user("eve"), "SELECT * FROM orders") == "42501"


def test_the_creator_of_a_table_owns_it(database: Database, as_user: SessionFactory) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session, other = as_user("bob"), as_user("eve")
    for sql in (
        "CREATE TABLE mine (a INTEGER, made TIMESTAMP WITH TIME ZONE)",
        "INSERT INTO mine (a) VALUES (1)",
        "ALTER TABLE mine ADD COLUMN b INTEGER",
        "GRANT SELECT ON mine TO eve",
        "ALTER TABLE mine RENAME TO ours",
        "CREATE INDEX mine_a ON ours (a)",
        "COMMENT ON TABLE ours IS 'x'",
    ):
        assert refused(session, sql) == "", sql
    assert refused(other, "SELECT * FROM ours") == ""
    assert refused(other, "DROP TABLE ours") == "42501"
    assert refused(other, "DROP INDEX mine_a") == "42501"
    assert refused(session, "DROP INDEX mine_a") == ""
    assert refused(session, "DROP TABLE ours") == ""
    database.session().execute("CREATE TABLE ours (a INTEGER)")
    assert refused(other, "SELECT * FROM ours") == "42501"
    assert refused(session, "SELECT * FROM ours") == "42501"


def test_a_crash_leaves_nothing_without_its_owner(
    database: Database, as_user: SessionFactory, monkeypatch: pytest.MonkeyPatch
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    saved: list[Catalog] = []
    save = MemoryCatalogStore.save

    def kept(store: MemoryCatalogStore, catalog: Catalog) -> None:
        saved.append(catalog)
        save(store, catalog)

    monkeypatch.setattr(MemoryCatalogStore, "save", kept)
    for sql in (
        "CREATE TABLE mine (a INTEGER PRIMARY KEY)",
        "CREATE VIEW seen AS SELECT * FROM mine",
        "CREATE SEQUENCE drawn START WITH 5",
        "ALTER SEQUENCE drawn RESTART WITH 6",
        "CREATE MACRO made() AS 1",
        "CREATE TYPE kind AS ENUM ('a')",
        "CREATE SCHEMA own",
        "GRANT SELECT ON mine TO eve",
        "ALTER TABLE mine RENAME TO ours",
    ):
        session.execute(sql)
    old = database.catalog.objects() - {
        known for known, owner in database.catalog.access.owners.items() if owner == "bob"
    }
    assert saved
    for catalog in saved:
        owned = {known for known, owner in catalog.access.owners.items() if owner == "bob"}
        assert catalog.objects() - old == owned
        assert set(catalog.access.grants) <= catalog.objects()


def test_create_if_not_exists_does_not_transfer_ownership(
    database: Database, as_user: SessionFactory
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    for sql in (
        "CREATE TABLE IF NOT EXISTS secret (a INTEGER)",
        "CREATE VIEW IF NOT EXISTS told AS SELECT 1",
        "CREATE SEQUENCE IF NOT EXISTS numbers",
    ):
        assert refused(session, sql) == "", sql
    assert refused(session, "SELECT * FROM secret") == "42501"
    assert refused(session, "DROP TABLE secret") == "42501"
    assert refused(session, "CREATE OR REPLACE TABLE secret (a INTEGER)") == "42501"
    assert refused(session, "CREATE OR REPLACE VIEW told AS SELECT 1") == "42501"
    assert refused(session, "CREATE OR REPLACE SEQUENCE numbers") == "42501"
    assert refused(session, "CREATE TABLE t (a INTEGER REFERENCES orders (id))") == "42501"
    own = "CREATE TABLE tree (id INTEGER PRIMARY KEY, up INTEGER REFERENCES Tree) REFERENCE"
    assert refused(session, own) == ""
    assert refused(session, "ALTER TABLE tree ADD FOREIGN KEY (up) REFERENCES orders (id)") == "42501"


def test_a_missing_relation_is_reported_to_a_user_without_file_access(
    database: Database, as_user: SessionFactory
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    assert refused(session, "CREATE TABLE t (a INTEGER REFERENCES nosuch (id))") == "42P01"
    assert refused(session, "CREATE TABLE t (a INTEGER REFERENCES main.nosuch (id))") == "42P01"
    assert refused(session, "CREATE TABLE t (a INTEGER REFERENCES elsewhere.nosuch (id))") == "42P01"
    database.session().execute("ATTACH ':memory:' AS elsewhere")
    assert refused(session, "CREATE TABLE t (a INTEGER REFERENCES elsewhere.nosuch (id))") == "42501"
    assert refused(session, "TRUNCATE orders CASCADE") == "0A000"


def test_a_view_reads_with_its_owners_privileges(database: Database, as_user: SessionFactory) -> None:
    admin = database.session()
    admin.execute("GRANT SELECT ON told TO eve")
    assert as_user("eve").execute("SELECT * FROM told").fetchall() == [("sesame",)]
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    admin.execute("GRANT SELECT ON secret TO bob")
    bob = as_user("bob")
    bob.execute("CREATE VIEW shown AS SELECT word FROM secret")
    bob.execute("GRANT SELECT ON shown TO eve")
    assert refused(as_user("eve"), "SELECT * FROM shown") == ""
    admin.execute("REVOKE SELECT ON secret FROM bob")
    assert refused(as_user("eve"), "SELECT * FROM shown") == "42501"
    assert refused(bob, "SELECT * FROM shown") == "42501"


def test_a_views_privileges_are_checked_against_the_tables_of_its_own_schema(
    database: Database, as_user: SessionFactory
) -> None:
    admin, bob = database.session(), as_user("bob")
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    bob.execute("CREATE VIEW hr.before AS FROM orders")
    assert refused(bob, "FROM hr.before") == ""
    admin.execute("CREATE TABLE hr.orders AS SELECT 100 AS pay")
    assert refused(bob, "CREATE VIEW hr.v AS FROM orders") == "42501"
    admin.execute("GRANT SELECT ON hr.orders TO bob")
    bob.execute("CREATE VIEW hr.v AS FROM orders")
    assert bob.execute("FROM hr.v").fetchall() == [(100,)]
    admin.execute("REVOKE SELECT ON hr.orders FROM bob")
    assert refused(bob, "FROM hr.v") == "42501"


def test_a_macro_reads_with_its_callers_privileges(database: Database, as_user: SessionFactory) -> None:
    database.session().execute("GRANT SELECT ON secret TO eve")
    assert as_user("eve").execute("SELECT first_word() FROM words()").fetchall() == [("sesame",)]
    assert refused(as_user("bob"), "SELECT first_word()") == "42501"


def test_a_temporary_view_does_not_outlive_a_revoke(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("bob")
    session.execute("CREATE TEMP VIEW v AS SELECT * FROM orders")
    assert refused(session, "SELECT * FROM v") == ""
    assert refused(session, "SELECT * FROM temp.v") == ""
    admin.execute("REVOKE SELECT ON orders FROM bob")
    assert refused(session, "SELECT * FROM v") == "42501"
    assert refused(session, "SELECT * FROM temp.main.v") == "42501"


def test_a_temporary_table_is_private_to_its_session(as_user: SessionFactory) -> None:
    session = as_user("bob")
    for sql in (
        "CREATE TEMP TABLE secret AS SELECT * FROM orders",
        "INSERT INTO secret VALUES (1, 2)",
        "SELECT * FROM secret",
        "DROP TABLE secret",
    ):
        assert refused(session, sql) == "", sql
    assert refused(session, "SELECT * FROM secret") == "42501"


def test_system_privileges_allow_their_operations(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("eve")
    for right, sql in {
        "MONITOR": "SHOW TRANSACTIONS",
        "OPERATE": "CHECKPOINT",
        "DEFINE": "CREATE SCHEMA s",
        "MANAGE USERS": "CREATE USER mallory",
    }.items():
        assert refused(session, sql) == "42501"
        admin.execute(f"GRANT {right} ON SYSTEM TO eve")
        assert refused(session, sql) == ""
        admin.execute(f"REVOKE {right} ON SYSTEM FROM eve")


def test_a_user_manager_cannot_escalate_privileges(database: Database, as_user: SessionFactory) -> None:
    database.session().execute("GRANT MANAGE USERS ON SYSTEM TO eve")
    database.session().execute("GRANT OPERATE ON SYSTEM TO staff")
    session = as_user("eve")
    for sql in (
        "CREATE USER mallory SUPERUSER",
        "ALTER USER eve SUPERUSER",
        "ALTER USER ada PASSWORD 'x'",
        "ALTER USER staff LOGIN PASSWORD 'x'",
        "GRANT staff TO eve",
        "CREATE USER mallory IN ROLE staff",
        "GRANT ada TO eve",
        "GRANT READ FILES ON SYSTEM TO eve",
        "GRANT ALL ON SYSTEM TO eve",
        "GRANT SELECT ON secret TO eve",
        "ALTER TABLE secret OWNER TO eve",
        "DROP USER ada",
    ):
        assert refused(session, sql) == "42501", sql
    assert refused(session, "ALTER USER bob PASSWORD 'x' VALID UNTIL '2030-01-01'") == ""
    assert refused(session, "GRANT MANAGE USERS ON SYSTEM TO bob") == ""


def test_an_index_belongs_to_its_tables_owner(database: Database, as_user: SessionFactory) -> None:
    database.session().execute("CREATE INDEX i ON orders (total)")
    assert refused(as_user("bob"), "DROP INDEX i") == "42501"


@pytest.mark.parametrize("sql", READS_SECRET)
def test_describe_needs_the_same_privileges_as_reading(bob: Session, sql: str) -> None:
    with pytest.raises(Error) as raised:
        bob.describe(sql)
    assert raised.value.sqlstate in ("42501", "42P01")


def test_owning_one_object_does_not_allow_dropping_several(
    database: Database, as_user: SessionFactory
) -> None:
    database.session().execute("GRANT DEFINE ON SYSTEM TO bob")
    session = as_user("bob")
    for kind, body in {"VIEW": "AS SELECT 1", "SEQUENCE": "", "TABLE": "(a INTEGER)"}.items():
        session.execute(f"CREATE {kind} mine {body}")
        others = {"VIEW": "told", "SEQUENCE": "numbers", "TABLE": "secret"}
        before = database.catalog.objects()
        assert refused(session, f"DROP {kind} mine, {others[kind]}") == "42501"
        assert refused(session, f"DROP {kind} IF EXISTS mine, {others[kind]} CASCADE") == "42501"
        assert database.catalog.objects() == before
        session.execute(f"DROP {kind} mine")


def test_explain_of_a_prepared_statement_rechecks_privileges(
    database: Database, as_user: SessionFactory
) -> None:
    session = as_user("bob")
    session.execute("PREPARE p AS SELECT * FROM orders")
    assert refused(session, "EXPLAIN ANALYZE EXECUTE p") == ""
    database.session().execute("REVOKE SELECT ON orders FROM bob")
    assert refused(session, "EXPLAIN ANALYZE EXECUTE p") == "42501"


def test_a_temporary_tables_name_does_not_authorize_a_macro_or_view(
    database: Database, as_user: SessionFactory
) -> None:
    admin, session = database.session(), as_user("bob")
    session.execute("CREATE TEMP TABLE secret (word VARCHAR)")
    assert refused(session, "SELECT first_word()") == "42501"
    assert refused(session, "FROM words()") == "42501"
    assert refused(session, "FROM main.secret") == "42501"
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    assert refused(session, "CREATE OR REPLACE TABLE secret (a INTEGER)") == "42501"


def test_a_default_cannot_use_another_users_sequence(database: Database, as_user: SessionFactory) -> None:
    admin, session = database.session(), as_user("bob")
    admin.execute("GRANT DEFINE ON SYSTEM TO bob")
    sql = "CREATE TABLE t (a INTEGER DEFAULT nextval('numbers'))"
    assert refused(session, sql) == "42501"
    admin.execute("GRANT UPDATE ON numbers TO bob")
    assert refused(session, sql) == ""
    assert refused(session, "SELECT nextval('numbers')") == ""
