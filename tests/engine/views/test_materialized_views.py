"""Materialized views behave as PostgreSQL's."""

from __future__ import annotations

import pytest

from duckraft.engine.catalog.store import FORMAT_WITH_OPTIONS, CatalogStore
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.restore import restore
from tests.engine.legacy_tables import format_without_tables

pytestmark = pytest.mark.sql

TOTALS = "SELECT k, sum(v) AS total FROM t GROUP BY k"


def rows(session, *statements):
    """Run the statements, and return the rows of the last one."""
    return [session.execute(sql).fetchall() for sql in statements][-1]


def refusal(session, sql):
    with pytest.raises(Error) as raised:
        rows(session, sql)
    return raised.value


def fill(session):
    rows(
        session,
        "CREATE TABLE t (id INT PRIMARY KEY, k INT, v INT)",
        "INSERT INTO t VALUES (1, 1, 10), (2, 1, 5), (3, NULL, 1)",
        f"CREATE MATERIALIZED VIEW m AS {TOTALS} -- A comment",
    )
    return session


@pytest.fixture
def session(database):
    return fill(database.session())


def test_it_changes_only_when_it_is_refreshed(session):
    assert rows(session, "DELETE FROM t WHERE id = 2", "FROM m ORDER BY k") == [(1, 15), (None, 1)]
    assert session.execute("REFRESH MATERIALIZED VIEW CONCURRENTLY m;").tag == "REFRESH MATERIALIZED VIEW"
    assert rows(session, "FROM m ORDER BY k") == [(1, 10), (None, 1)]


def test_a_layout_column_names_and_any_query(database, session):
    rows(
        session,
        "CREATE MATERIALIZED VIEW ranked (key, place) SHARD BY HASH (key) SHARDS 2 AS"
        " WITH c AS (FROM m) SELECT k, rank() OVER (ORDER BY total DESC) FROM c ORDER BY 2 LIMIT 1 WITH DATA",
        "CREATE MATERIALIZED VIEW IF NOT EXISTS ranked AS SELECT 1",
        "CREATE UNIQUE INDEX i ON ranked (key)",
        "UPDATE t SET k = 2 WHERE k = 1",
        "REFRESH MATERIALIZED VIEW m",
        *2 * ["REFRESH MATERIALIZED VIEW ranked"],
    )
    assert rows(session, "SELECT key, place FROM ranked") == [(2, 1)]
    assert database.catalog.listed_table("main", "ranked").shard_key == ("key",)


def test_readers_do_not_wait_for_a_refresh(database, session):
    reader = database.session()
    rows(reader, "SET lock_timeout = '5s'")
    assert rows(session, "BEGIN", "DELETE FROM t", "REFRESH MATERIALIZED VIEW m", "FROM m") == []
    assert rows(reader, "SELECT sum(total) FROM m") == [(16,)]
    assert rows(session, "ROLLBACK", "SELECT sum(total) FROM m") == [(16,)]


def test_a_refresh_that_fails_leaves_the_rows(session):
    rows(session, "ALTER TABLE t RENAME COLUMN v TO w")
    assert refusal(session, "REFRESH MATERIALIZED VIEW m").sqlstate == "42703"
    assert rows(session, "SELECT sum(total) FROM m") == [(16,)]


@pytest.mark.slow
def test_without_data_it_cannot_be_read(database, session):
    rows(session, f"CREATE MATERIALIZED VIEW later AS {TOTALS} WITH NO DATA", "CREATE VIEW v AS FROM later")
    for sql in (
        "FROM later",
        "FROM v",
        "INSERT INTO t SELECT 9, k, 0 FROM later",
        "CREATE TABLE c AS FROM later",
    ):
        assert "has not been populated" in refusal(session, sql).message
    assert [row[0] for row in rows(session, "DESCRIBE later")] == ["k", "total"]
    assert rows(session, "SELECT max('later') AS later FROM t") == [("later",)]
    assert rows(session, "BEGIN", "REFRESH MATERIALIZED VIEW later", "SELECT count(*) FROM v") == [(2,)]
    assert refusal(database.session(), "FROM later").sqlstate == "55000"
    assert rows(session, "COMMIT", "SELECT count(*) FROM later") == [(2,)]
    rows(session, "REFRESH MATERIALIZED VIEW later WITH NO DATA")
    assert refusal(session, "FROM later").sqlstate == "55000"


@pytest.mark.shared_database(fill=fill)
@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("INSERT INTO m VALUES (7, 7)", "42809"),
        ("TRUNCATE m", "42809"),
        ("CREATE TABLE c (k INT REFERENCES m (k) ON DELETE CASCADE)", "42809"),
        ("CREATE OR REPLACE TABLE m (k INT)", "42809"),
        ("REFRESH MATERIALIZED VIEW t", "42809"),
        ("DROP MATERIALIZED VIEW m, t", "42809"),
        ("DROP MATERIALIZED VIEW missing", "42P01"),
        ("CREATE MATERIALIZED VIEW m AS SELECT 1", "42P07"),
        ("CREATE MATERIALIZED VIEW n AS FROM missing", "42P01"),
        ("CREATE MATERIALIZED VIEW n REFRESH EVERY 'often' AS SELECT 1 AS a", "22023"),
        ("CREATE MATERIALIZED VIEW n AS WITH gone AS (DELETE FROM t RETURNING id) FROM gone", "42P17"),
        ("CREATE MATERIALIZED VIEW n (a INT)", "42601"),
        ("CREATE INCREMENTAL MATERIALIZED VIEW n AS FROM t WITH NO DATA", "0A000"),
        ("REFRESH m", "42601"),
    ],
)
def test_a_rejected_statement_changes_nothing(database, sql, sqlstate):
    session = database.session()
    assert refusal(session, sql).sqlstate == sqlstate
    assert [table.name for table in database.catalog.listed_tables()] == ["m", "t"]
    assert rows(session, "SELECT count(*) FROM m, t") == [(6,)]


def test_a_temporary_table_is_never_read(session):
    rows(session, "CREATE TEMP TABLE t AS SELECT 1 AS k, 1 AS v")
    for sql in ("REFRESH MATERIALIZED VIEW m", "CREATE MATERIALIZED VIEW n AS FROM t"):
        assert refusal(session, sql).sqlstate == "0A000"


@pytest.mark.parametrize("end", ["COMMIT", "ROLLBACK"])
def test_it_is_replaced_in_a_transaction(database, session, end):
    rows(
        session,
        "BEGIN",
        "CREATE MATERIALIZED VIEW new AS SELECT count(*) AS n FROM t",
        "ALTER MATERIALIZED VIEW m RENAME TO old",
        "ALTER MATERIALIZED VIEW IF EXISTS new RENAME TO m",
        "COMMENT ON MATERIALIZED VIEW m IS 'counts'",
        "DROP MATERIALIZED VIEW IF EXISTS old, missing CASCADE",
        end,
        "DELETE FROM t WHERE k = 1",
        "REFRESH MATERIALIZED VIEW m",
    )
    assert rows(session, "FROM m") == ([(1,)] if end == "COMMIT" else [(None, 1)])
    assert list(database.catalog.options) == [("main", "m")]
    rows(session, "DROP MATERIALIZED VIEW m", "CREATE TABLE m (n INT)", "INSERT INTO m VALUES (1)")


def test_its_names_keep_the_meaning_of_the_search_path(database, session):
    rows(session, "CREATE SCHEMA s", "SET search_path = 's'", "CREATE TABLE t AS SELECT 7 AS n")
    rows(
        session,
        "CREATE MATERIALIZED VIEW m REFRESH EVERY '1 day' AS FROM t",
        "REFRESH MATERIALIZED VIEW CONCURRENTLY m",
    )
    assert rows(
        database.session(),
        "INSERT INTO s.t VALUES (8)",
        "REFRESH MATERIALIZED VIEW s.m",
        "SELECT sum(n) FROM s.m",
    ) == [(15,)]
    rows(session, "DROP MATERIALIZED VIEW m")
    assert list(database.catalog.options) == [("main", "m")]


def test_postgresql_dialect(session):
    rows(
        session,
        "SET dialect = 'postgresql'",
        "CREATE MATERIALIZED VIEW halves AS SELECT v / 2 AS half FROM t",
    )
    assert rows(session, "RESET dialect", "REFRESH MATERIALIZED VIEW halves", "FROM halves ORDER BY 1") == [
        (0,),
        (2,),
        (5,),
    ]


@pytest.mark.internals
def test_privileges(database, session):
    rows(
        session,
        "CREATE USER ada PASSWORD 'x'",
        "CREATE USER bob PASSWORD 'x'",
        "GRANT DEFINE ON SYSTEM TO ada",
    )
    ada, bob = (database.session(Client(name, "lines")) for name in ("ada", "bob"))
    assert refusal(ada, "CREATE MATERIALIZED VIEW mine AS FROM t").sqlstate == "42501"
    rows(session, "GRANT SELECT ON t TO ada")
    rows(
        ada,
        "CREATE MATERIALIZED VIEW mine AS FROM t",
        "GRANT ALL ON mine TO bob",
        "REFRESH MATERIALIZED VIEW mine",
    )
    assert rows(bob, "SELECT count(*) FROM mine") == [(3,)]
    for sql in (
        "REFRESH MATERIALIZED VIEW mine",
        "DROP MATERIALIZED VIEW mine",
        'DELETE FROM mine AS "refresh of a materialized view"',
    ):
        assert refusal(bob, sql).sqlstate == "42501"
    assert refusal(ada, "ALTER MATERIALIZED VIEW mine SET (query = 'FROM m')").sqlstate == "42501"
    rows(session, "REVOKE SELECT ON t FROM ada")
    assert refusal(session, "REFRESH MATERIALIZED VIEW mine").sqlstate == "42501"


@pytest.mark.slow
@pytest.mark.internals
def test_it_survives_reopening_resharding_a_restore_and_a_dump(tmp_path):
    with Database.open(tmp_path / "db") as database:
        database.backups.configure(str(tmp_path / "archive"))
        session = fill(database.session())
        rows(session, "ALTER TABLE m SHARD BY HASH (k) SHARDS 2", "DELETE FROM t WHERE k = 1", "BACKUP")
        definitions = [
            sql for (sql,) in rows(session, "SELECT sql FROM duckraft.definitions ORDER BY position")
        ]
    (store := CatalogStore(tmp_path / "db")).load()
    assert format_without_tables(store.load()) == FORMAT_WITH_OPTIONS
    restore(tmp_path / "archive", tmp_path / "copy")
    for name in ("db", "copy"):
        with Database.open(tmp_path / name) as database:
            assert rows(database.session(), "REFRESH MATERIALIZED VIEW m", "FROM m") == [(None, 1)]
    with Database.open() as database:
        statements = (*definitions, "INSERT INTO t VALUES (1, 2, 3)", "REFRESH MATERIALIZED VIEW m", "FROM m")
        assert rows(database.session(), *statements) == [(2, 3)]
