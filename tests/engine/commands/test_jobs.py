"""Rows expire, and materialized views are refreshed, without a client."""

from __future__ import annotations

import threading

import pytest

from duckraft.engine.commands import job_pacing, jobs
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.monitoring.alerts.builtin import BUILT_IN
from tests.engine.gateway.support import error_of
from tests.support.waiting import until

pytestmark = pytest.mark.sql

TABLE = "CREATE TABLE t (id INT PRIMARY KEY, created {})"
ROWS = "INSERT INTO t SELECT range, now() - to_days(7 * range) FROM range(10) UNION ALL SELECT -1, NULL"
TTL = "ALTER TABLE t SET (ttl = '30 days', ttl_column = 'created')"


@pytest.fixture(autouse=True)
def _short_intervals(monkeypatch):
    monkeypatch.setattr(jobs, "_WAIT_MAX_S", 0.05)
    monkeypatch.setattr(jobs, "_IDLE_MAINTENANCE_S", 0.05)
    monkeypatch.setattr(jobs, "_MAINTENANCE_S", 0.05)
    monkeypatch.setattr(jobs, "BATCH_ROWS", 2)


def rows(session, *statements):
    return [session.execute(sql).fetchall() for sql in statements][-1]


def await_runs(session, table):
    """Wait until the job has started and finished another run."""
    query = f"SELECT last_run_at::VARCHAR FROM duckraft.jobs WHERE table_name = '{table}'"
    seen = set()
    until(lambda: seen.update(rows(session, query)) or len(seen) > 2)


@pytest.mark.parametrize("kind", ["DATE", "TIMESTAMP", "TIMESTAMPTZ", "TIMESTAMP_S"])
def test_expired_rows_are_deleted_and_no_others(session, kind):
    rows(session, TABLE.format(kind), ROWS, TTL, "ALTER TABLE t RENAME TO u")
    until(lambda: rows(session, "SELECT count(*) FROM u") == [(6,)])
    await_runs(session, "u")
    assert rows(session, "SELECT min(id), max(id), count(*) FROM u") == [(-1, 4, 6)]
    assert rows(session, "SELECT kind, interval, error FROM duckraft.jobs") == [("ttl", "30 days", None)]
    assert rows(session, "ALTER TABLE u RESET (ttl)", "SHOW JOBS") == []


@pytest.mark.slow
@pytest.mark.internals
def test_batches_grow_while_a_ttl_is_behind(session, monkeypatch):
    deleted, expire = [], jobs.expire
    monkeypatch.setattr(job_pacing, "QUICK_BATCH_S", 60)
    monkeypatch.setattr(jobs, "expire", lambda *given: deleted.append(expire(*given)) or deleted[-1])
    rows(session, TABLE.format("DATE"), ROWS.replace("range(10)", "range(20)"), TTL)
    until(lambda: sum(deleted) == 15)
    assert list(filter(None, deleted)) == [2, 4, 8, 1]


@pytest.mark.internals
@pytest.mark.parametrize("zones", [("UTC", "Asia/Tokyo"), ("Asia/Tokyo", "America/Lima", "UTC")])
def test_another_time_zone_makes_no_row_expire_early(tmp_path, zones):
    """The server has each zone in turn, with a restart before the last, and gets rows of 22 and of 60 hours."""
    for part in (zones[:-1], zones[-1:]):
        with Database.open(tmp_path / "db") as database, database.session() as session:
            rows(session, "CREATE TABLE IF NOT EXISTS t (hours INTEGER, created TIMESTAMP) REFERENCE")
            for zone in part:
                rows(session, f"SET GLOBAL TimeZone = '{zone}'")
                if not database.catalog.options:
                    rows(session, "ALTER TABLE t SET (ttl = '1 day', ttl_column = created)")
                rows(session, "INSERT INTO t SELECT h, now() - to_hours(h) FROM (VALUES (22), (60)) v(h)")
                until(lambda zone=zone: zone in database.catalog.options["main", "t"].ttl_zones)
                until(lambda: rows(session, "SELECT max(hours) FROM t") != [(60,)])
                assert rows(session, "SELECT count(*) FROM t") == [(zones.index(zone) + 1,)]


@pytest.mark.slow
def test_an_uncommitted_ttl_deletes_nothing(database, session):
    watcher = database.session()
    rows(session, TABLE.format("DATE"), ROWS, "CREATE TABLE other (created DATE)")
    rows(session, "ALTER TABLE other SET (ttl = '1 day', ttl_column = created)", "BEGIN", TTL)
    await_runs(watcher, "other")
    rows(session, "ROLLBACK")
    await_runs(watcher, "other")
    assert rows(session, "SELECT count(*) FROM t") == [(11,)]
    rows(session, "BEGIN", TTL, "COMMIT")
    until(lambda: rows(session, "SELECT count(*) FROM t") == [(6,)])


@pytest.mark.internals
def test_a_table_that_takes_the_name_meanwhile_loses_nothing(database, session, monkeypatch):
    expire, is_over = jobs.expire, threading.Event()

    def swap_first(*arguments):
        rows(database.session(), "DROP TABLE t", TABLE.format("DATE"), ROWS)
        assert expire(*arguments) == 2
        is_over.set()
        return 2

    monkeypatch.setattr(jobs, "expire", swap_first)
    rows(session, TABLE.format("DATE"), TTL)
    until(is_over.is_set)
    assert rows(session, "BEGIN", "LOCK TABLE t", "SELECT count(*) FROM t") == [(11,)]


def test_a_foreign_key_is_enforced_and_the_error_is_shown(session):
    rows(
        session,
        TABLE.format("DATE"),
        ROWS,
        "CREATE TABLE child (id INT REFERENCES t)",
        "INSERT INTO child VALUES (9)",
        TTL,
    )
    until(lambda: rows(session, "SELECT error LIKE '%foreign key%' FROM duckraft.jobs") == [(True,)])
    rows(session, "DELETE FROM child")
    until(lambda: rows(session, "SELECT error, rows FROM duckraft.jobs") == [(None, 5)])


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("ALTER TABLE t SET (ttl = '-1 day')", "22023"),
        ("ALTER TABLE t SET (ttl = 'long')", "22023"),
        ("ALTER TABLE t SET (fillfactor = 70)", "22023"),
        ("ALTER TABLE t SET (refresh_interval = '1 day')", "22023"),
        ("ALTER TABLE t RESET (ttl_column)", "22023"),
        ("ALTER TABLE t SET (ttl_column = 'id')", "42804"),
        ("ALTER TABLE t SET (ttl_column = 'missing')", "42703"),
        ("ALTER TABLE t SET (ttl)", "42601"),
        ("ALTER TABLE t DROP COLUMN created", "2BP01"),
        ("ALTER TABLE t RENAME created TO other", "2BP01"),
        ("ALTER TABLE t ALTER created TYPE VARCHAR", "2BP01"),
        ("CREATE OR REPLACE TABLE t (created DATE)", "42809"),
    ],
)
def test_a_rejected_statement_preserves_the_ttl(database, session, sql, sqlstate):
    rows(session, TABLE.format("DATE"), TTL)
    before = database.catalog.options
    with pytest.raises(Error) as raised:
        rows(session, sql)
    assert (raised.value.sqlstate, database.catalog.options) == (sqlstate, before)


def test_a_new_table_of_the_same_name_has_no_ttl(session):
    assert rows(session, TABLE.format("DATE"), TTL, "DROP TABLE t", TABLE.format("DATE"), "SHOW JOBS") == []


def test_a_view_is_refreshed_on_schedule(session):
    rows(
        session,
        TABLE.format("DATE"),
        "CREATE MATERIALIZED VIEW m REFRESH EVERY '50 ms' AS SELECT count(*) AS n FROM t",
        ROWS,
    )
    until(lambda: rows(session, "FROM m") == [(11,)])
    assert rows(session, "ALTER MATERIALIZED VIEW m RESET (refresh_interval)", "SHOW JOBS") == []


@pytest.mark.slow
@pytest.mark.internals
def test_a_job_has_its_owners_privileges_and_resumes_after_reopening(tmp_path):
    with Database.open(tmp_path) as database:
        session = database.session()
        rows(session, TABLE.format("DATE"), "CREATE USER ada PASSWORD 'x'", "GRANT DEFINE ON SYSTEM TO ada")
        rows(session, "GRANT SELECT ON t TO ada")
        ada = database.session(Client("ada", "lines"))
        rows(ada, "CREATE MATERIALIZED VIEW m REFRESH EVERY '50 ms' AS SELECT count(*) AS n FROM t")
        rows(session, "REVOKE SELECT ON t FROM ada")
    with Database.open(tmp_path) as database:
        session = database.session()
        rows(session, ROWS)
        until(lambda: rows(session, "SELECT error LIKE 'permission denied%' FROM duckraft.jobs") == [(True,)])
        assert rows(session, "FROM m") == [(0,)]
        rows(session, "GRANT SELECT ON t TO ada")
        until(lambda: rows(session, "FROM m") == [(11,)])


def test_a_blocked_ttl_shows_its_lag_and_its_blocker_and_delays_no_other(database, session, monkeypatch):
    monkeypatch.setattr(job_pacing, "LOCK_TIMEOUT_S", 0.02)
    blocker = database.session()
    rows(session, TABLE.format("TIMESTAMPTZ"), TTL, "CREATE TABLE other (created DATE)")
    rows(session, "ALTER TABLE other SET (ttl = '1 day', ttl_column = created)")
    rows(blocker, "BEGIN", "INSERT INTO t (id, created) VALUES (1, now())")
    rows(session, "INSERT INTO t (id, created) VALUES (2, now() - INTERVAL 40 DAY)")
    blocked = "SELECT round(lag_s / 86400), error FROM duckraft.jobs WHERE waits_for LIKE 'a lock held by _%'"
    until(lambda: rows(session, blocked) == [(10, None)])
    lags = "SELECT round(max(value) / 86400) FROM duckraft.metrics WHERE name = 'duckraft_job_lag_seconds'"
    assert rows(session, lags) == [(10,)]
    is_behind = f"SELECT {BUILT_IN['job_behind'].condition}"
    assert rows(session, is_behind) == [(True,)]
    await_runs(session, "other")
    rows(blocker, "COMMIT")
    until(lambda: rows(session, is_behind) == [(False,)])
    assert rows(session, "SELECT id FROM t") == [(1,)]


def test_a_view_is_rebuilt_during_an_open_transaction_on_another_table(database, session):
    rows(session, TABLE.format("DATE"), ROWS, "CREATE TABLE other (id INT)")
    rows(session, "CREATE INCREMENTAL MATERIALIZED VIEW m AS SELECT count(*) AS n FROM t")
    writer = database.session()
    rows(writer, "BEGIN", "INSERT INTO other SELECT 1")
    rows(session, "ALTER TABLE t ADD COLUMN note TEXT")
    until(lambda: "incremental views" in str(rows(session, "EXPLAIN FROM m")))
    rows(writer, "INSERT INTO t (id) VALUES (100)", "COMMIT")
    assert rows(session, "FROM m") == [(12,)]


def test_a_snapshot_from_before_a_view_can_read_its_table_but_not_write_it(database, session):
    rows(session, TABLE.format("DATE"), ROWS)
    older = database.session()
    rows(older, "BEGIN ISOLATION LEVEL REPEATABLE READ", "FROM t")
    rows(session, "CREATE INCREMENTAL MATERIALIZED VIEW m AS SELECT count(*) AS n FROM t")
    assert rows(older, "SELECT count(*) FROM t") == [(11,)]
    assert error_of(older, "INSERT INTO t (id) VALUES (100)").sqlstate == "40001"
    assert rows(session, "FROM m") == [(11,)]


def test_a_session_with_advisory_locks_leaves_a_blocked_build_to_the_job(database, session, monkeypatch):
    monkeypatch.setattr("duckraft.engine.views.materialized_views.DDL_WAIT_S", 0.02)
    writer = database.session()
    rows(session, TABLE.format("DATE"), "SELECT pg_advisory_lock(1)")
    rows(writer, "BEGIN", ROWS)
    rows(session, "CREATE INCREMENTAL MATERIALIZED VIEW m AS SELECT count(*) AS n FROM t")
    rows(writer, "COMMIT")
    until(lambda: "incremental views" in str(rows(session, "EXPLAIN FROM m")))
    assert rows(session, "FROM m") == [(11,)]
