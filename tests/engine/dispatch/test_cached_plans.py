"""A repeated point statement skips the dispatcher for exactly as long as that changes nothing."""

from __future__ import annotations

import pytest

from duckraft.engine.adapter import duck
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.executor.layout_changes import OutdatedTranslationError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.views.maintenance import maintain
from tests.support.waiting import until

READ, WRITE = "SELECT v FROM t WHERE k = ?", "UPDATE t SET v = v + ? WHERE k = ?"


@pytest.fixture
def database():
    with Database.open(shards=2) as database:
        with database.session() as session:
            session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT CHECK (v < 100))")
            session.execute("INSERT INTO t SELECT range, 0 FROM range(10)")
        yield database


def warm(session):
    """Run all three statements until they have plans."""
    for _ in range(3):
        session.execute("BEGIN")
        session.execute(READ, [1]).fetchall()
        session.execute("ROLLBACK")
        session.execute(WRITE, [0, 1])
    session.execute(READ, [1]).fetchall()
    return session


def run_cached(session, sql, *parameters):
    result = session.try_cached(session.prepare(sql), parameters)
    return result and (result.fetchall() or result.tag)


def test_a_transaction_runs_on_cached_plans_without_duckdb(database, monkeypatch):
    session = warm(database.session())
    with monkeypatch.context() as patch:
        patch.setattr(duck, "execute", None)
        assert run_cached(session, "BEGIN") == "BEGIN"
        assert run_cached(session, WRITE, 5, 1) == "UPDATE 1"
        assert run_cached(session, READ, 1) == [(5,)]
    assert database.session().execute("SELECT sum(v) FROM t").fetchall() == [(0,)]
    session.execute("COMMIT")
    assert database.session().execute("SELECT sum(v) FROM t").fetchall() == [(5,)]


def test_a_statement_that_would_wait_commit_or_fail_is_declined_without_effect(database):
    session, other = warm(database.session()), database.session()
    assert run_cached(session, WRITE, 1, 1) is None  # It would commit.
    assert run_cached(session, READ, 5000) is None  # It would ask DuckDB.
    other.execute("BEGIN")
    other.execute(WRITE, [1, 1])
    session.execute("BEGIN")
    assert run_cached(session, "BEGIN") is None
    assert run_cached(session, WRITE, 1, 1) is None
    other.execute("ROLLBACK")
    session.execute(READ, [1]).fetchall()
    assert run_cached(session, WRITE, 100, 1) is None
    assert run_cached(session, WRITE, 1) is None
    assert run_cached(session, READ, 1) == [(0,)]
    assert session.transaction_state == "open"
    with pytest.raises(Error, match="CHECK"):
        session.execute(WRITE, [100, 1])
    assert run_cached(session, READ, 1) is None


def test_a_cached_write_keeps_ddl_and_other_writers_out(database):
    session, other = warm(database.session()), database.session()
    session.execute("BEGIN")
    assert run_cached(session, WRITE, 1, 1) == "UPDATE 1"
    other.execute("SET lock_timeout = '10ms'")
    for sql in ("ALTER TABLE t ADD COLUMN w INT", "DELETE FROM t WHERE k = 1"):
        with pytest.raises(Error, match="lock timeout"):
            other.execute(sql)


@pytest.mark.parametrize(
    "change",
    [
        "CREATE TEMP TABLE t AS SELECT 1 AS k, 7 AS v",
        "SET search_path = other",
        "CREATE OR REPLACE TABLE t AS SELECT 1 AS k, 7 AS v",
        "BEGIN; ALTER TABLE t ALTER v SET DEFAULT 1; UPDATE t SET v = 7",
        "BEGIN; UPDATE t SET v = 7",
    ],
)
def test_a_plan_is_not_used_when_its_text_means_something_else(database, change):
    session = database.session()
    session.execute("CREATE SCHEMA other")
    session.execute("CREATE TABLE other.t AS SELECT 1 AS k, 7 AS v")
    assert run_cached(warm(session), READ, 1) == [(0,)]
    for sql in change.split(";"):
        session.execute(sql)
    assert session.execute(READ, [1]).fetchall() == [(7,)]


def test_a_snapshot_and_a_read_only_transaction_are_respected(database):
    session = warm(database.session())
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert session.execute(READ, [1]).fetchall() == [(0,)]
    database.session().execute(WRITE, [1, 1])
    assert session.execute(READ, [1]).fetchall() == [(0,)]
    session.execute("ROLLBACK")
    session.execute("BEGIN READ ONLY")
    with pytest.raises(Error, match="read-only"):
        session.execute(WRITE, [1, 1])


def test_a_revoke_takes_effect_immediately(database):
    admin = database.session()
    admin.execute("CREATE USER ada PASSWORD 'secret'")
    admin.execute("GRANT SELECT, UPDATE ON t TO ada")
    session = warm(database.session(Client("ada", "lines")))
    assert run_cached(session, READ, 1) == [(0,)]
    admin.execute("REVOKE SELECT ON t FROM ada")
    with pytest.raises(Error, match="permission denied"):
        session.execute(READ, [1])


def test_a_killed_transaction_takes_no_cached_statement(database):
    session = warm(database.session())
    session.execute("BEGIN")
    session.execute(WRITE, [1, 1])
    database.session().execute(f"KILL TRANSACTION '{session.transaction.id}'")
    assert run_cached(session, WRITE, 1, 1) is None
    assert database.session().execute(READ, [1]).fetchall() == [(0,)]


def test_a_transaction_that_is_idle_after_a_cached_statement_times_out(database):
    session = database.session()
    session.execute("SET idle_in_transaction_session_timeout = '1h'")
    warm(session).execute("BEGIN")
    assert run_cached(session, WRITE, 1, 1) == "UPDATE 1"
    session.context.limits.idle_timeout_s = 0.01
    assert run_cached(session, READ, 1) == [(1,)]
    until(lambda: session.transaction_state == "failed")
    with pytest.raises(Error, match="idle_in_transaction"):
        session.execute(READ, [1])


def test_texts_that_differ_in_their_literals_share_a_plan(database):
    session = database.session()
    for key in range(4):
        session.execute(f"UPDATE t SET v = {key + 10} WHERE k = {key}")
        session.execute(f"SELECT v FROM t WHERE k = {key}").fetchall()
    assert [run_cached(session, f"SELECT v FROM t WHERE k = {key}") for key in (1, 3)] == [[(11,)], [(13,)]]


def test_an_outdated_translation_does_not_borrow_the_plan_of_its_shape(database):
    session = database.session()
    handle = session.prepare(WRITE, written=WRITE, translated_for=database.catalog)
    session.execute("ALTER TABLE t ADD more INT")
    with pytest.raises(OutdatedTranslationError):
        warm(session).run(handle, [1, 1])


@pytest.mark.parametrize(
    "statements",
    [
        ["CREATE TEMP TABLE t AS SELECT 1 AS k, 7 AS v", "DROP TABLE t"],
        ["CREATE TEMP VIEW w AS SELECT 1", "DROP VIEW temp.w"],
        ["BEGIN", "CREATE OR REPLACE TEMP TABLE w (i INT)", "COMMIT"],
    ],
)
def test_a_plan_outlasts_the_temporary_tables_of_other_sessions(database, statements):
    session, other = warm(database.session()), database.session()
    for sql in statements:
        other.execute(sql)
        assert run_cached(session, READ, 1) == [(0,)]


@pytest.mark.parametrize(
    "change",
    ["SET TimeZone = 'Asia/Tokyo'", "RESET TimeZone", "SET VARIABLE x = 1", "SET default_order = 'DESC'"],
)
def test_a_session_setting_outdates_only_the_plans_of_its_session(database, change):
    session, other = warm(database.session()), warm(database.session())
    other.execute(change)
    assert run_cached(session, READ, 1) == [(0,)]
    assert run_cached(other, READ, 1) is None


def test_a_global_setting_outdates_the_plans_of_all_sessions(database):
    session = warm(database.session())
    database.session().execute("SET GLOBAL TimeZone = 'Asia/Tokyo'")
    assert run_cached(session, READ, 1) is None


def test_the_end_of_a_transaction_outdates_the_plans_that_its_ddl_has(database):
    session, other = database.session(), database.session()
    other.execute("ATTACH ':memory:' AS side")
    for first, is_shared in ("CREATE TABLE side.a (i INT)", True), ("CREATE TEMP TABLE a (i INT)", False):
        other.execute("BEGIN")
        other.execute(first)
        other.execute("CREATE TEMP TABLE b (i INT)")
        before, own = session.stamp(), other.stamp()
        other.execute("ROLLBACK")
        assert other.stamp() is not own
        assert (session.stamp() is not before) == is_shared


def test_the_compaction_of_an_incremental_view_keeps_all_plans(database):
    other = database.session()
    other.execute("CREATE INCREMENTAL MATERIALIZED VIEW total AS SELECT v, count(*) n FROM t GROUP BY v")
    other.execute("INSERT INTO t VALUES (10, 1)")
    session = database.session()
    before = session.stamp()
    assert maintain(other.context.gateway, other, ("main", "total")) == 1
    assert session.stamp() is before
