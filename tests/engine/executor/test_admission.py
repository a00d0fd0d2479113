"""These tests check which statements queue, and what ends their wait."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from duckraft.engine.catalog.store import CatalogStore
from duckraft.engine.database import Database
from duckraft.engine.gateway.admission import scheduler
from duckraft.engine.gateway.admission.policy import Quota, Scan
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.interruption import Running
from duckraft.proxy.http.history import History
from tests.engine.gateway.support import error_of, rows
from tests.support.configurations.groups import with_groups
from tests.support.waiting import until

pytestmark = pytest.mark.sql

SCAN = "SELECT sum(v) FROM t"
ENDLESS = "SELECT count(*) FROM range(1000000000000) WHERE hash(range) = 1"
PATIENCE_S = 30


def fill(session):
    session.execute("CREATE TABLE t (k INTEGER PRIMARY KEY, v INTEGER)")
    session.execute("INSERT INTO t SELECT range, 1 FROM range(10)")
    session.execute("CREATE VIEW sessions AS FROM t")


@pytest.fixture
def database(database_with):
    return database_with(fill)


@pytest.fixture
def pool(database):
    with ThreadPoolExecutor(4) as pool:
        yield pool
        for member in database.gateway.sessions.members():
            member.cancel()


@pytest.fixture
def one_slot(database, monkeypatch):
    """The sessions of these configurations are superusers, whom no statement can limit."""
    monkeypatch.setattr(database.gateway.access, "quota", lambda _: Quota(limit=1))


@contextmanager
def occupied(database, user="tester"):
    """Count one scan of a user as running."""
    running, gateway = Running(lambda: None), database.gateway
    gateway.admission.admit(running, Scan(gateway.access.identity_of(user), "", 2, Quota()), lambda: True)
    try:
        yield
    finally:
        running.end()


def until_state(database, session, state):
    with database.session() as observer:
        until(lambda: (session.name, state) in [(row[0], row[5]) for row in rows(observer, "SHOW SESSIONS")])


def admissions(database):
    return sum(sum(one.gateway.admission.outcomes.values()) for one in with_groups(database))


def test_a_scan_passes_admission_once_at_its_coordinator(database, session, tmp_path):
    session.execute("PREPARE p AS SELECT count(*), $1::VARCHAR FROM t")
    for sql in 2 * (
        SCAN,
        "FROM sessions",
        "SELECT v / 2 FROM t WHERE k = 1 OR v = 2 -- duckraft.sessions",
        "SELECT count(*) FROM duckraft.sessions, t",
        "SELECT count(*) FROM t AS a JOIN t AS b ON a.v = b.k",
        "SELECT count(*) FROM range(5)",
        "EXECUTE p('from')",
        f"EXPLAIN ANALYZE {SCAN}",
        "UPDATE t SET v = 1 WHERE v > (SELECT max(v) FROM t)",
        "INSERT INTO t FROM t WHERE v = 0",
        "CREATE OR REPLACE TEMP TABLE copied AS FROM t",
        f"COPY t TO '{tmp_path}/t.csv'",
    ):
        before = sum(database.gateway.admission.outcomes.values())
        rows(session, sql)
        assert sum(database.gateway.admission.outcomes.values()) - before == 1, sql
        assert {one.gateway.admission.counts() for one in with_groups(database)} == {(0, 0)}, sql


@pytest.mark.slow
def test_short_and_administrative_statements_bypass_admission(database, session, tmp_path):
    (tmp_path / "t.csv").write_text("22,1\n")
    before = admissions(database)
    for sql in 2 * (
        "SELECT 1",
        "SELECT v FROM t WHERE k = 3",
        'SELECT "t"."v" / 2 FROM main.t WHERE "t"."k" IN (3, 4) /* comment */',
        "BEGIN ISOLATION LEVEL REPEATABLE READ",
        "SELECT v FROM t WHERE k = 3 FOR UPDATE",
        "UPDATE t SET v = 1 WHERE k = 3",
        "COMMIT",
        "INSERT INTO t VALUES (20, 1), (21, 1) ON CONFLICT DO UPDATE SET v = 2",
        f"COPY t FROM '{tmp_path}/t.csv'",
        "DELETE FROM t WHERE k IN (20, 21, 22)",
        f"DELETE FROM t WHERE k IN {tuple(range(100, 900))}",
        "UPDATE t SET v = 1 FROM unnest([3, 4]) AS s(k) WHERE t.k = s.k",
        "SHOW TABLES",
        "WITH own AS (FROM duckraft.sessions) SELECT count(*) FROM own",
        "SELECT t.table_name FROM information_schema.tables AS t",
        f"EXPLAIN {SCAN}",
        f"DESCRIBE {SCAN}",
        "CHECKPOINT",
    ):
        rows(session, sql)
        assert admissions(database) == before, sql


@pytest.mark.usefixtures("one_slot")
def test_a_queued_scan_is_shown_and_reads_what_was_committed_meanwhile(database, session, pool):
    other, history = database.session(), History(database.gateway)
    metric = "SELECT value FROM duckraft.metrics WHERE name = 'duckraft_admission_{}'"
    with occupied(database):
        waited = rows(other, metric.format("wait_seconds_total"))
        answer = pool.submit(rows, session, SCAN)
        until_state(database, session, "queued")
        assert rows(other, metric.format("scans")) == [(1,), (1,)]
        history.note(0)
        history.note(1)
        assert history.points()[0].queued == 1
        other.execute("UPDATE t SET v = 5 WHERE k = 1")
        other.execute("ALTER TABLE t ADD w INTEGER")
    assert answer.result(PATIENCE_S) == [(14,)]
    assert rows(other, metric.format("wait_seconds_total")) > waited


@pytest.mark.usefixtures("one_slot")
def test_a_cancel_and_a_timeout_end_the_wait(database, session, pool):
    with occupied(database):
        error = pool.submit(error_of, session, SCAN)
        until_state(database, session, "queued")
        database.session().execute(f"CANCEL SESSION '{session.name}'")
        assert error.result(PATIENCE_S).sqlstate == "57014"
        session.execute("SET statement_timeout = '30ms'")
        assert error_of(session, SCAN).message == "canceling statement due to statement timeout"
        assert database.gateway.admission.counts() == (1, 0)


@pytest.mark.usefixtures("one_slot")
@pytest.mark.parametrize("bound", ["MAX_QUEUED", "MAX_QUEUED_PER_ROLE"])
def test_a_full_queue_rejects_a_scan(database, session, pool, monkeypatch, bound):
    monkeypatch.setattr(scheduler, bound, 1)
    with occupied(database):
        answer = pool.submit(rows, session, SCAN)
        until_state(database, session, "queued")
        error = error_of(database.session(), SCAN)
        assert (error.sqlstate, error.retryable) == ("53000", True)
    assert answer.result(PATIENCE_S) == [(10,)]


@pytest.mark.usefixtures("one_slot")
def test_an_unread_result_gives_its_slot_back(database, session, pool):
    unread = session.execute("FROM range(100000000)")
    assert pool.submit(rows, database.session(), SCAN).result(PATIENCE_S) == [(10,)]
    assert unread.fetchone() == (0,)


@pytest.mark.usefixtures("one_slot")
@pytest.mark.sql("embedded", "server")  # A coordinator does not see lock waits in a group.
def test_a_lock_wait_gives_its_slot_back(database, session, pool):
    session.execute("BEGIN")
    session.execute("UPDATE t SET v = 1 WHERE k = 1")
    update = pool.submit(database.session().execute, "UPDATE t SET v = 1")
    until(lambda: database.gateway.transactions.locks.has_waiters)
    assert pool.submit(rows, database.session(), SCAN).result(PATIENCE_S) == [(10,)]
    session.execute("COMMIT")
    assert update.result(PATIENCE_S).rowcount == 10


@pytest.mark.usefixtures("one_slot")
@pytest.mark.parametrize(
    "locking", ["UPDATE t SET v = 1 WHERE k = 1", "SELECT v FROM t WHERE k = 1 FOR UPDATE", "LOCK TABLE t"]
)
def test_a_transaction_that_blocks_a_writer_leaves_the_queue(database, session, pool, locking):
    session.execute("BEGIN")
    rows(session, locking)
    with occupied(database):
        update = pool.submit(database.session().execute, "UPDATE t SET v = 1 WHERE k = 1")
        assert pool.submit(rows, session, SCAN).result(PATIENCE_S) == [(10,)]
        session.execute("COMMIT")
        assert update.result(PATIENCE_S).rowcount == 1


@pytest.mark.usefixtures("one_slot")
def test_a_session_that_pauses_commits_does_not_queue(database, session, pool):
    with occupied(database):
        rows(session, "HOLD COMMITS FOR 500 MILLISECONDS")
        assert pool.submit(rows, session, "FROM range(1)").result(PATIENCE_S) == [(0,)]
        rows(session, "HOLD COMMITS FOR 0 MILLISECONDS")


def test_endless_queries_do_not_block_a_scan(database, session, pool):
    for _ in range(3):
        pool.submit(rows, database.session(), ENDLESS)
    until(lambda: database.gateway.admission.counts() == (3, 0))
    assert pool.submit(rows, session, SCAN).result(PATIENCE_S) == [(10,)]


@pytest.mark.sql("embedded", "distributed")
def test_a_limit_holds_back_only_its_user_whose_privileges_are_checked_again(database, session, pool):
    for sql in ("CREATE USER ada CONCURRENCY LIMIT 1", "GRANT SELECT ON t TO ada"):
        session.execute(sql)
    ada = database.session(Client("ada", "postgres"))
    for option in ("CONCURRENCY LIMIT NULL", "PRIORITY HIGH"):
        assert error_of(ada, f"ALTER USER ada {option}").sqlstate == "42501"
    with occupied(database, "ada"):
        error = pool.submit(error_of, ada, SCAN)
        until_state(database, ada, "queued")
        assert rows(session, SCAN) == [(10,)]
        session.execute("REVOKE SELECT ON t FROM ada")
    assert error.result(PATIENCE_S).sqlstate == "42501"


@pytest.mark.timed
def test_the_wait_is_not_a_part_of_the_duration():
    running, reported = Running(lambda: None, timeout_s=0.2), []
    running.on_end = lambda *seconds: reported.extend(seconds)
    running.enter()
    with running.queued((timed_out := threading.Event()).set):
        assert timed_out.wait(PATIENCE_S)
    running.leave()
    running.end()
    assert reported == [pytest.approx(0, abs=0.1), 0]


def test_quotas_are_stored_listed_and_inherited(tmp_path):
    with Database.open(tmp_path, shards=1) as database, database.session() as session:
        session.execute("CREATE ROLE staff CONCURRENCY LIMIT 2 PRIORITY HIGH")
        session.execute("CREATE USER ada CONCURRENCY LIMIT 5 PRIORITY low IN ROLE staff")
        session.execute("CREATE USER root SUPERUSER IN ROLE staff")
        assert error_of(session, "ALTER USER ada CONCURRENCY LIMIT 0").sqlstate == "22023"
        assert error_of(session, "ALTER USER ada PRIORITY 7").sqlstate == "42601"
    (store := CatalogStore(tmp_path)).load()
    assert store.format == 15
    with Database.open(tmp_path) as database, database.session() as session:
        quota = database.gateway.access.quota
        assert [row[-2:] for row in rows(session, "SHOW USERS")] == [(5, "low"), (None, None), (2, "high")]
        assert (quota(Client("ada")), quota(Client("root"))) == (Quota(1, 2), Quota(16, None))
        session.execute("ALTER ROLE staff CONCURRENCY LIMIT NULL PRIORITY NULL")
        assert (quota(Client("ada")), quota(Client("root"))) == (Quota(1, 5), Quota(4, None))


def test_the_databases_of_a_server_share_slots_that_follow_the_threads():
    with Database.open(shards=1, threads=1) as main:
        main.session().execute("SET worker_threads = 3")
        with main.open_beside("other", None) as other:
            assert (other.gateway.admission, other.gateway.threads) == (main.gateway.admission, 3)
