"""Lock waits between transactions always end, and an aborted transaction leaves no trace."""

from __future__ import annotations

import threading
from collections.abc import Callable
from functools import partial
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import create_legacy_table, error_of, keys_of_three_shards, rows
from tests.support.waiting import until

pytestmark = pytest.mark.sql

CHANGE = "UPDATE t SET v = v + 1 WHERE k = {}"


def fill(session: Session) -> None:
    """Create t with the keys 1 to 8 on three shards, at least one on each."""
    session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
    session.execute("INSERT INTO t SELECT range, 0 FROM range(1, 9)")


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def begun(database: Database, *statements: str) -> Session:
    """Return a session in a transaction that has run these statements."""
    session = database.session()
    for sql in ("BEGIN", *statements):
        session.execute(sql)
    return session


def waiting(session: Session) -> int:
    """Return the number of lock waiters."""
    return len(rows(session, "FROM duckraft.locks WHERE NOT granted"))


def are_waiting(session: Session, count: int) -> bool:
    """Check for the given number of lock waiters."""
    return waiting(session) == count


def changed(session: Session, sql: str) -> int:
    """Return the number of rows that a statement affects."""
    return session.execute(sql).rowcount


def in_thread(call: Callable[[], object]) -> tuple[threading.Thread, list[object]]:
    """Call a function in a thread. Return the thread, and a list that receives the result or exception."""
    outcome: list[object] = []

    def run() -> None:
        try:
            outcome.append(call())
        except Error as error:
            outcome.append(error)

    thread = threading.Thread(target=run)
    thread.start()
    return thread, outcome


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("count", [2, 3])
def test_a_cross_shard_deadlock_aborts_the_youngest_transaction(
    database: Database, session: Session, count: int
) -> None:
    keys = keys_of_three_shards(database)[:count]
    members = [begun(database, CHANGE.format(key)) for key in keys]
    waits = []
    for member, key in zip(members, keys[1:], strict=False):
        waits.append(in_thread(partial(changed, member, CHANGE.format(key))))
        until(partial(are_waiting, session, len(waits)))
    victim = error_of(members[-1], CHANGE.format(keys[0]))
    assert (victim.sqlstate, victim.retryable) == ("40P01", True)
    assert error_of(members[-1], "SELECT 1").sqlstate == "25P02"
    for at in reversed(range(count - 1)):
        thread, outcome = waits[at]
        thread.join(20)
        assert outcome == [1]
        members[at].execute("COMMIT")
    members[-1].execute("ROLLBACK")
    assert rows(session, "SELECT sum(v) FROM t") == [(2 * (count - 1),)]
    assert rows(session, "SHOW LOCKS") == []
    assert len(rows(session, "SHOW DEADLOCKS")) == count


def test_a_deadlock_between_row_and_advisory_locks_is_resolved(database: Database, session: Session) -> None:
    elder = begun(database, CHANGE.format(1))
    younger = begun(database, "LOCK RESOURCE 'import'")
    thread, outcome = in_thread(lambda: elder.execute("LOCK RESOURCE 'import'").tag)
    until(lambda: waiting(session) == 1)
    # The lock is the session's and outlives the transaction that gives way.
    assert error_of(younger, CHANGE.format(1)).sqlstate == "40P01"
    younger.execute("ROLLBACK")
    assert waiting(session) == 1
    younger.execute("UNLOCK RESOURCE 'import'")
    thread.join(20)
    assert outcome == ["LOCK"]
    elder.execute("COMMIT")
    assert rows(session, "SELECT v FROM t WHERE k = 1") == [(1,)]


@pytest.mark.parametrize(("setting", "sqlstate"), [("lock_timeout", "55P03"), ("statement_timeout", "57014")])
@pytest.mark.parametrize("wanted", [CHANGE.format(1), "UPDATE t SET v = 1", "CREATE INDEX i ON t (v)"])
def test_a_lock_timeout_leaves_no_lock(
    database: Database, session: Session, setting: str, sqlstate: str, wanted: str
) -> None:
    holder = begun(database, CHANGE.format(1))
    owners = "SELECT DISTINCT session FROM duckraft.locks ORDER BY 1"
    before = rows(session, owners)
    assert (holder.name,) in before
    session.execute(f"SET {setting} = '30ms'")
    assert error_of(session, wanted).sqlstate == sqlstate
    session.execute(f"RESET {setting}")
    assert rows(session, owners) == before
    holder.execute("COMMIT")
    session.execute(wanted)


@pytest.mark.parametrize("wanted", [CHANGE.format(1), "DROP TABLE t", "SELECT * FROM t FOR UPDATE"])
def test_a_cancelled_wait_leaves_no_lock(database: Database, session: Session, wanted: str) -> None:
    holder = begun(database, CHANGE.format(1))
    with BackgroundSession(database, wanted) as second:
        until(lambda: waiting(session) == 1)
        second.session.cancel()
        assert second.error().sqlstate == "57014"
        holder.execute("ROLLBACK")
        assert rows(session, "SHOW LOCKS") == []


def test_ddl_waits_for_open_transactions_and_blocks_later_ones(database: Database, session: Session) -> None:
    first = begun(database, CHANGE.format(1))
    with BackgroundSession(database, "ALTER TABLE t ADD COLUMN w INT") as alter:
        until(lambda: waiting(session) == 1)
        with BackgroundSession(database, "BEGIN", "UPDATE t SET w = 7 WHERE k = 2", "COMMIT") as after:
            until(lambda: waiting(session) == 2)
            # Who was there before goes on as if nobody waited.
            first.execute(CHANGE.format(3))
            assert rows(first, "SELECT sum(v) FROM t") == [(2,)]
            first.execute("COMMIT")
            alter.rows()
            after.rows()
    assert rows(session, "SELECT v, w FROM t WHERE k < 4 ORDER BY k") == [(1, None), (0, 7), (1, None)]


def test_ddl_is_the_victim_of_a_deadlock_with_a_resource_lock(database: Database, session: Session) -> None:
    changer = begun(database, CHANGE.format(1))
    definer = database.session()
    definer.execute("LOCK RESOURCE 'import'")
    thread, outcome = in_thread(lambda: changer.execute("LOCK RESOURCE 'import'").tag)
    until(lambda: waiting(session) == 1)
    assert error_of(definer, "DROP TABLE t").sqlstate == "40P01"
    definer.execute("UNLOCK RESOURCE 'import'")
    thread.join(20)
    assert outcome == ["LOCK"]
    assert rows(changer, "SELECT count(*) FROM t") == [(8,)]


def test_ddl_does_not_wait_for_transactions_that_only_read(database: Database, session: Session) -> None:
    reader = begun(database, "SELECT count(*) FROM t")
    session.execute("SET lock_timeout = '10s'")
    session.execute("ALTER TABLE t ADD COLUMN w INT DEFAULT 5")
    assert rows(reader, "SELECT w FROM t WHERE k = 1") == [(5,)]
    steady = begun(database, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
    steady.execute("SELECT count(*) FROM t")
    session.execute("SET lock_timeout = '1ms'")
    assert error_of(session, "DROP TABLE t").sqlstate == "55P03"


def test_sequence_values_can_be_reserved_while_ddl_waits(database: Database, session: Session) -> None:
    session.execute("CREATE SEQUENCE numbers")
    first = begun(database, CHANGE.format(1))
    with BackgroundSession(database, "CREATE INDEX by_v ON t (v)") as define:
        until(lambda: waiting(session) == 1)
        first.execute("INSERT INTO t SELECT 100 + nextval('numbers'), 0 FROM range(1500)")
        assert rows(first, "SELECT nextval('numbers')") == [(1501,)]
        first.execute("COMMIT")
        define.rows()


def test_a_hot_key_loses_no_update(database: Database, session: Session) -> None:
    changes = [CHANGE.format(1)] * 10
    sessions = [BackgroundSession(database, *changes) for _ in range(6)]
    for one in sessions:
        one.__enter__()
    for one in sessions:
        one.rows()
        one.__exit__()
    assert rows(session, "SELECT v FROM t WHERE k = 1") == [(60,)]


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.parametrize("wanted", [CHANGE.format(1), "DROP TABLE t", "LOCK RESOURCE 'import'"])
def test_closing_the_database_ends_open_transactions_and_waits(tmp_path: Path, wanted: str) -> None:
    with Database.open(tmp_path / "db", shards=2) as database:
        session = database.session()
        session.execute("CREATE TABLE t (k INT PRIMARY KEY, v INT) SHARD BY HASH (k)")
        session.execute("INSERT INTO t VALUES (1, 0), (2, 0)")
        begun(database, CHANGE.format(1), "LOCK RESOURCE 'import'")
        begun(database, CHANGE.format(2))
        with BackgroundSession(database, wanted) as second:
            until(lambda: waiting(session) == 1)
            database.close()
            # What changes nothing may just have got its lock.
            until(lambda: second.is_done)
            assert wanted.startswith("LOCK") or second.error().sqlstate == "57014"
    with Database.open(tmp_path / "db") as database:
        assert rows(database.session(), "SELECT k, v FROM t ORDER BY k") == [(1, 0), (2, 0)]


def test_an_export_that_cannot_use_the_snapshot_is_rejected(database: Database, tmp_path: Path) -> None:
    session = database.session()
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert error_of(session, f"EXPORT DATABASE '{tmp_path / 'out'}'").sqlstate == "25001"
    assert not (tmp_path / "out").exists()


@pytest.mark.slow
@pytest.mark.internals
@pytest.mark.usefixtures("legacy")
def test_tables_that_a_foreign_key_links_are_locked_in_one_order(database: Database) -> None:
    """Otherwise, concurrent inserts into the two tables would often deadlock."""
    session = database.session()
    create_legacy_table(session, "CREATE TABLE child (k INT REFERENCES t) SHARD BY HASH (k)")
    orders = []
    for sql in ("INSERT INTO t VALUES (9, 0)", "INSERT INTO child VALUES (9)"):
        session.execute("BEGIN")
        session.execute(sql)
        transaction = session.context.connections.transactions.explicit
        assert transaction is not None
        orders.append([whole for whole, _ in transaction.locked])
        session.execute("COMMIT")
    assert len(orders[0]) == 2
    assert orders[0] == orders[1]
