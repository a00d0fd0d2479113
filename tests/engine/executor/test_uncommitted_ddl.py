"""A transaction's DDL is invisible to other sessions until it commits."""

from __future__ import annotations

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.database import Database
from duckraft.engine.ddl import ddl
from duckraft.engine.ddl.transactional import rollback
from duckraft.engine.dispatch import execution
from duckraft.engine.executor import uncommitted_ddl
from duckraft.engine.session import Session
from tests.engine.ddl.transactional.migration import run
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until

pytestmark = pytest.mark.slow

TOTAL = "SELECT sum(v) FROM t"


@pytest.fixture
def other(database: Database, session: Session) -> Session:
    """Provide a second session with a short lock timeout."""
    run(
        session,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER)",
        "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3)",
    )
    run(session, "CREATE TABLE u (t INTEGER)", "CREATE VIEW over_t AS FROM t", "CREATE MACRO m() AS 1")
    other = database.session()
    other.execute("SET lock_timeout = '20ms'")
    return other


def is_waiting(database: Database) -> bool:
    return any(not lock.granted for lock in database.gateway.transactions.locks.snapshot())


def test_new_objects_are_invisible_to_other_sessions(session: Session, other: Session) -> None:
    run(session, "BEGIN", "CREATE TABLE fresh AS FROM t", "CREATE VIEW v AS FROM t")
    assert [error_of(other, f"FROM {name}").sqlstate for name in ("fresh", "main.v")] == ["42P01"] * 2
    assert rows(other, "WITH fresh AS (SELECT 1 AS v) SELECT fresh.v, 'fresh' FROM fresh, t LIMIT 1") == [
        (1, "fresh")
    ]
    run(session, "COMMIT")
    assert rows(other, "SELECT count(*) FROM fresh, v") == [(9,)]


def test_only_readers_of_altered_objects_wait(session: Session, other: Session) -> None:
    point = "SELECT v FROM t WHERE id = 1"
    run(other, point, point, "CREATE TEMP VIEW mine AS FROM t", "PREPARE p AS FROM t")
    run(other, "ATTACH ':memory:' AS side", "CREATE VIEW side.v AS FROM memory.t", "SET VARIABLE n = 't'")
    run(session, "BEGIN", "CREATE INDEX i ON t (v)")
    assert rows(other, TOTAL) == [(6,)]
    run(session, "UPDATE t SET v = 0", "CREATE OR REPLACE MACRO m() AS 2")
    for sql in (
        *(point, TOTAL, "FROM over_t", "FROM mine", "FROM query_table('t')", "EXECUTE p", "SELECT m()"),
        *("FROM side.v", "FROM histogram(t, v)", "FROM histogram_values(getvariable('n'), v)"),
        *("CREATE TEMP TABLE c AS FROM t", "SET VARIABLE x = (SELECT max(v) FROM t)"),
        "ALTER TABLE t SHARDS 2",
        *("INSERT INTO u VALUES (1)", "GRANT SELECT ON u TO PUBLIC"),
    ):
        assert error_of(other, sql).sqlstate == "55P03", sql
    assert rows(other, "SELECT t FROM u") == []


@pytest.mark.parametrize(("end", "total"), [("COMMIT", 60), ("ROLLBACK", 6)])
def test_waiters_resume_after_commit_or_rollback(
    database: Database, session: Session, other: Session, end: str, total: int
) -> None:
    run(session, "BEGIN", "ALTER TABLE t ALTER v TYPE BIGINT USING v * 10")
    with (
        BackgroundSession(database, TOTAL) as reader,
        BackgroundSession(database, "INSERT INTO t VALUES (4, 0)") as writer,
    ):
        until(lambda: is_waiting(database))
        run(session, end)
        assert (reader.rows(), writer.rows()) == ([(total,)], [])
    assert rows(other, "SELECT count(*) FROM t") == [(4,)]


@pytest.mark.parametrize("ends", [False, True])
def test_a_query_that_races_with_ddl_restarts(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch, ends: bool
) -> None:
    general_path = execution._general_path

    def overtaken(*arguments, **options):
        monkeypatch.undo()
        run(session, "BEGIN", "UPDATE t SET v = 100", "CREATE TABLE fresh (a INTEGER)")
        result = general_path(*arguments, **options)
        run(session, *["ROLLBACK"] * ends)
        return result

    monkeypatch.setattr(execution, "_general_path", overtaken)
    assert rows(other, TOTAL) == [(6,)] if ends else error_of(other, TOTAL).sqlstate == "55P03"


def test_ddl_waits_for_writers(database: Database, session: Session, other: Session) -> None:
    run(session, "BEGIN", "INSERT INTO u VALUES (1)")
    with BackgroundSession(database, "BEGIN", "ALTER TABLE u ADD x INTEGER", "COMMIT", "FROM u") as defining:
        until(lambda: is_waiting(database))
        run(session, "CREATE INDEX i ON u (t)", "COMMIT")  # It goes first, as it would in PostgreSQL.
        assert defining.rows() == [(1, None)]


def test_repeatable_read_never_sees_what_others_have_committed_since(
    session: Session, other: Session
) -> None:
    run(session, "CREATE TABLE firing (a INTEGER)", "CREATE TABLE noted (v INTEGER)")
    run(
        session,
        "CREATE TRIGGER g AFTER INSERT ON firing FOR EACH STATEMENT INSERT INTO noted SELECT v FROM t",
    )
    for before, last in (
        (["CREATE TABLE fresh AS FROM u", "INSERT INTO u VALUES (1)"], TOTAL),
        (["CREATE TABLE fresh (a INTEGER)"], "INSERT INTO firing VALUES (1)"),
        ([], "CREATE TABLE c AS FROM t"),
        ([], "ALTER TABLE t RENAME TO c"),
    ):
        run(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", TOTAL)
        run(other, "UPDATE t SET v = v + 1")
        run(session, *before)
        assert error_of(session, last).sqlstate == "40001"
        run(session, "ROLLBACK")


@pytest.mark.not_slow
def test_repeatable_read_rolls_back_to_savepoints(session: Session, other: Session) -> None:
    run(session, "BEGIN ISOLATION LEVEL REPEATABLE READ", "INSERT INTO u VALUES (1)", "SAVEPOINT s", TOTAL)
    run(other, "UPDATE t SET v = v + 1")
    run(session, "ROLLBACK TO s")
    assert rows(session, TOTAL) == [(6,)]
    run(session, "INSERT INTO u VALUES (2)", "ROLLBACK TO s", "INSERT INTO u VALUES (3)")
    assert rows(session, "FROM u ORDER BY t") == [(1,), (3,)]
    assert error_of(session, TOTAL).sqlstate == "40001"


def test_other_sessions_can_write_to_unaffected_tables(
    database: Database, session: Session, other: Session
) -> None:
    run(session, "CREATE TABLE child (t INTEGER REFERENCES t)", "CREATE TABLE grand (id INTEGER PRIMARY KEY)")
    run(session, "BEGIN", "ALTER TABLE child DROP CONSTRAINT child_t_fkey", "CREATE TABLE fresh AS FROM u")
    run(other, "INSERT INTO u VALUES (1)", "BEGIN", "INSERT INTO u VALUES (2)", "COMMIT")
    for sql in (
        "INSERT INTO child VALUES (9)",
        "DELETE FROM t",
        "DROP TABLE grand",
        "EXPLAIN ANALYZE DELETE FROM child",
    ):
        assert error_of(other, sql).sqlstate == "55P03", sql
    assert error_of(other, "INSERT INTO fresh VALUES (1)").sqlstate == "42P01"
    run(session, "SAVEPOINT s", "DELETE FROM u", "DROP TABLE fresh")
    assert error_of(other, "INSERT INTO u VALUES (3)").sqlstate == "55P03"
    run(session, "ROLLBACK TO s")
    with BackgroundSession(database, "CREATE VIEW v AS FROM grand") as defining:
        until(lambda: is_waiting(database))
        run(other, "INSERT INTO grand VALUES (3)")  # It does not queue behind that.
        run(session, "ROLLBACK")
        assert defining.rows() == []
    assert rows(other, "FROM u UNION ALL FROM v ORDER BY 1") == [(1,), (2,), (3,)]


def test_a_write_that_races_with_ddl_waits_for_it_to_end(
    database: Database, session: Session, other: Session
) -> None:
    run(other, "BEGIN", "UPDATE t SET v = v")
    with BackgroundSession(database, "BEGIN", "ALTER TABLE t DROP v") as defining:
        until(lambda: is_waiting(database))
        with BackgroundSession(database, "INSERT INTO t VALUES (4, 4)") as writer:
            until(
                lambda: sum(not lock.granted for lock in database.gateway.transactions.locks.snapshot()) == 2
            )
            run(other, "COMMIT")
            defining.rows()
            assert ("relation", False) in rows(other, "SELECT kind, granted FROM duckraft.locks")
            run(defining.session, "ROLLBACK")
            writer.rows()
    assert rows(other, TOTAL) == [(10,)]


@pytest.mark.not_slow
def test_a_write_waiting_for_its_rows_yields_to_ddl(
    database: Database, session: Session, other: Session
) -> None:
    run(session, "BEGIN", "UPDATE t SET v = 0")
    with BackgroundSession(database, "UPDATE t SET v = v + 1") as writer:
        until(lambda: is_waiting(database))
        run(session, "ALTER TABLE t ADD w INTEGER", "COMMIT")
        writer.rows()
    assert rows(other, TOTAL) == [(3,)]


def test_an_object_stays_locked_until_its_rollback_is_complete(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    show_change, states = rollback.sync_with_catalog, []

    def showing(*arguments):
        states.append(error_of(other, "SELECT m()").sqlstate)
        show_change(*arguments)

    monkeypatch.setattr(rollback, "sync_with_catalog", showing)
    run(session, "BEGIN", "SAVEPOINT s", "CREATE OR REPLACE MACRO m() AS 2", "ROLLBACK TO s")
    assert (states, rows(other, "SELECT m()")) == (["55P03"], [(1,)])


def test_a_table_is_locked_before_it_is_altered(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    define, states = ddl.run, []

    def defining(*arguments):
        states.append(error_of(other, TOTAL).sqlstate)
        return define(*arguments)

    monkeypatch.setattr(ddl, "run", defining)
    run(session, "BEGIN", "ALTER TABLE t ADD w INTEGER")
    assert states == ["55P03"]


@pytest.mark.not_slow
def test_a_query_without_a_ddl_race_keeps_its_rows(
    session: Session, other: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    general_path = execution._general_path

    def beside(*arguments, **options):
        monkeypatch.undo()
        run(session, "BEGIN", "CREATE TABLE fresh (a INTEGER)")
        return general_path(*arguments, **options)

    run(other, "CREATE TEMP VIEW mine AS FROM t", "ATTACH ':memory:' AS side")
    monkeypatch.setattr(execution, "_general_path", beside)
    assert rows(other, "SELECT sum(v) FROM mine") == [(6,)]


@pytest.mark.parametrize("change", ["DROP COLUMN extra", "RENAME COLUMN extra TO other"])
def test_a_query_outlasts_the_moment_in_which_a_view_has_a_dropped_column(change, monkeypatch):
    def refresh_after_the_query_has_failed(version):
        answers.append(pool.submit(lambda: reader.execute("SELECT sum(k) FROM query_table('t')").fetchall()))
        until(lambda: is_waiting.is_set() or answers[0].done())
        refresh(version)

    def wait(condition, *_):
        is_waiting.set()
        until(condition)

    answers, is_waiting = [], threading.Event()
    with Database.open(shards=2) as database, ThreadPoolExecutor(1) as pool:
        writer, reader, views = database.session(), database.session(), database.gateway.views
        writer.execute("CREATE TABLE t AS SELECT range AS k, 0 AS extra FROM range(4)")
        refresh = views.refresh_since
        monkeypatch.setattr(views, "refresh_since", refresh_after_the_query_has_failed)
        monkeypatch.setattr(uncommitted_ddl, "until", wait)
        writer.execute(f"ALTER TABLE t {change}")
        assert answers[0].result() == [(6,)]
        assert is_waiting.is_set()
        assert error_of(reader, "SELECT extra FROM t").sqlstate == "42703"
