"""These tests cover BEGIN, COMMIT, ROLLBACK, SET TRANSACTION, KILL and SHOW TRANSACTIONS."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.connections import transaction_limits
from duckraft.engine.session import Session
from duckraft.engine.types import Row
from tests.engine.executor.support import BackgroundSession
from tests.support.waiting import until

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    session.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (id)")
    for number in (1, 2, 3):
        session.execute("INSERT INTO accounts VALUES (?, 100)", [number])


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def rows(session: Session, sql: str) -> list[Row]:
    return session.execute(sql).fetchall()


def state_of(session: Session, sql: str) -> str:
    with pytest.raises(Error) as caught:
        session.execute(sql)
    return caught.value.sqlstate


def balances(session: Session) -> list[int]:
    return [balance for (balance,) in rows(session, "SELECT balance FROM accounts ORDER BY id")]


@pytest.mark.parametrize("verb", ["COMMIT", "END", "COMMIT WORK AND NO CHAIN"])
def test_a_commit_makes_all_changes_visible(database: Database, session: Session, verb: str) -> None:
    assert session.execute("BEGIN").tag == "BEGIN"
    session.execute("UPDATE accounts SET balance = balance - 10 WHERE id = 1")
    session.execute("UPDATE accounts SET balance = balance + 10 WHERE id = 2")
    other = database.session()
    assert balances(session) == [90, 110, 100]
    assert balances(other) == [100, 100, 100]
    assert session.execute(verb).tag == "COMMIT"
    assert balances(other) == [90, 110, 100]


@pytest.mark.parametrize("verb", ["ROLLBACK", "ABORT", "ROLLBACK WORK"])
def test_a_rollback_undoes_all_changes(session: Session, verb: str) -> None:
    session.execute("START TRANSACTION")
    session.execute("UPDATE accounts SET balance = 0")
    assert balances(session) == [0, 0, 0]
    assert session.execute(verb).tag == "ROLLBACK"
    assert balances(session) == [100, 100, 100]


def test_an_aborted_transaction_can_only_end_and_commit_reports_a_rollback(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    assert state_of(session, "SELECT nonsense") != "25P02"
    assert state_of(session, "SELECT 1") == "25P02"
    assert state_of(session, "UPDATE accounts SET balance = 1 WHERE id = 1") == "25P02"
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert [notice.message.split(":")[0] for notice in session.take_notices()] == ["nothing was committed"]
    assert balances(session) == [100, 100, 100]


def test_a_chain_begins_the_next_transaction_in_the_same_modes(session: Session) -> None:
    session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE, READ ONLY")
    assert session.execute("COMMIT AND CHAIN").tag == "COMMIT"
    assert rows(session, "SHOW transaction_isolation") == [("serializable",)]
    assert rows(session, "SHOW transaction_read_only") == [("on",)]
    assert session.execute("ROLLBACK AND CHAIN").tag == "ROLLBACK"
    assert rows(session, "SHOW TRANSACTION ISOLATION LEVEL;") == [("serializable",)]
    session.execute("ROLLBACK")
    assert rows(session, "SHOW transaction_isolation") == [("read committed",)]


@pytest.mark.parametrize(
    ("before", "sql", "sqlstate"),
    [
        ("BEGIN", "BEGIN", "25001"),
        (None, "COMMIT", "25P01"),
        (None, "ROLLBACK", "25P01"),
        (None, "SET TRANSACTION READ ONLY", "25P01"),
        (None, "LOCK TABLE accounts", "25P01"),
        (None, "PREPARE TRANSACTION 'x'", "25P01"),
        ("BEGIN", "COMMIT PREPARED 'x'", "25001"),
        (None, "ROLLBACK PREPARED 'x'", "42704"),
        (None, "BEGIN LOUDLY", "42601"),
    ],
)
def test_invalid_transaction_statements_fail(
    session: Session, before: str | None, sql: str, sqlstate: str
) -> None:
    if before is not None:
        session.execute(before)
    assert state_of(session, sql) == sqlstate


def test_a_read_only_transaction_changes_and_locks_nothing(session: Session) -> None:
    for sql in ("DELETE FROM accounts", "SELECT * FROM accounts FOR UPDATE"):
        session.execute("BEGIN READ ONLY")
        assert balances(session) == [100, 100, 100]
        assert state_of(session, sql) == "25006"
        session.execute("ROLLBACK")


def test_modes_may_be_set_before_the_first_statement_only(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY")
    assert rows(session, "SHOW transaction_isolation") == [("repeatable read",)]
    assert balances(session) == [100, 100, 100]
    assert state_of(session, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE") == "25001"
    session.execute("ROLLBACK")


def test_session_defaults_apply_to_later_transactions(session: Session) -> None:
    session.execute("SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE, READ ONLY")
    assert rows(session, "SHOW default_transaction_isolation") == [("serializable",)]
    session.execute("BEGIN")
    assert rows(session, "SHOW transaction_isolation") == [("serializable",)]
    assert rows(session, "SHOW transaction_read_only") == [("on",)]
    session.execute("COMMIT")
    session.execute("BEGIN READ WRITE")
    session.execute("DELETE FROM accounts WHERE id = 1")
    session.execute("ROLLBACK")


def test_a_read_only_default_rejects_writes_unless_overridden(session: Session) -> None:
    session.execute("SET default_transaction_read_only = on")
    for _ in range(2):
        for sql in (
            "DELETE FROM accounts WHERE id = 1",
            "CREATE TABLE t (a INTEGER)",
            "SELECT * FROM accounts FOR UPDATE",
        ):
            assert state_of(session, sql) == "25006"
    session.execute("BEGIN READ WRITE")
    session.execute("DELETE FROM accounts WHERE id = 1")
    session.execute("COMMIT")
    assert balances(session) == [100, 100]


def test_closing_a_session_rolls_its_transaction_back(database: Database, session: Session) -> None:
    other = database.session()
    other.execute("BEGIN")
    other.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    other.execute("LOCK RESOURCE 'a'")
    other.close()
    assert balances(session) == [100, 100, 100]
    session.execute("UPDATE accounts SET balance = 1 WHERE id = 1")
    session.execute("LOCK RESOURCE 'a' NOWAIT")


@pytest.mark.parametrize(
    ("setting", "sqlstate"),
    [("transaction_timeout", "25P04"), ("idle_in_transaction_session_timeout", "25P03")],
)
def test_a_timed_out_transaction_releases_its_locks(
    database: Database, session: Session, setting: str, sqlstate: str
) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    rows(session, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE")
    session.execute(f"SET {setting} = '30ms'")
    with BackgroundSession(database, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE") as other:
        assert other.rows() == [(1, 100)]
    assert state_of(session, "SELECT 1") == sqlstate
    assert state_of(session, "SELECT 1") == sqlstate
    assert state_of(session, "COMMIT") == sqlstate
    assert rows(session, "SELECT 1") == [(1,)]


@pytest.mark.internals
def test_a_transaction_is_not_idle_while_rows_are_read(session: Session) -> None:
    session.execute("SET idle_in_transaction_session_timeout = '1h'")
    session.execute("BEGIN")
    result = session.execute("SELECT range FROM range(1000000000)")
    timer, running = session.context.limits._idle_timer, result.running
    assert timer is not None
    assert running is not None
    running.left_at -= 7200  # As if the query had come two hours ago.
    assert len(result.fetchmany(10)) == 10
    timer.expire()
    assert len(result.fetchmany(10)) == 10
    result.close()
    assert session.execute("COMMIT").tag == "COMMIT"


@pytest.mark.slow
def test_a_transaction_is_not_idle_while_a_statement_runs(database: Database, session: Session) -> None:
    database.session().execute("LOCK RESOURCE 'a'")
    session.execute("SET idle_in_transaction_session_timeout = '300ms'")
    session.execute("BEGIN")
    assert state_of(session, "LOCK RESOURCE 'a' TIMEOUT '800ms'") == "55P03"


def test_a_transaction_timeout_cancels_the_running_statement(session: Session) -> None:
    session.execute("SET transaction_timeout = '50ms'")
    session.execute("BEGIN")
    assert state_of(session, "SELECT count(*) FROM range(100000000000) t(a) WHERE a % 3 = 1") == "25P04"
    assert session.execute("ROLLBACK").tag == "ROLLBACK"


@pytest.mark.slow
@pytest.mark.internals
def test_a_timer_affects_only_its_own_transaction(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    timers: list[object] = []
    watchdog = SimpleNamespace(watch=lambda timer, _: timers.append(timer), forget=timers.remove)
    monkeypatch.setattr(transaction_limits, "watchdog", watchdog)
    session.execute("SET transaction_timeout = '1h'")
    session.execute("BEGIN")
    assert len(timers) == 1
    session.execute("COMMIT")
    session.execute("SET transaction_timeout = 0")
    session.execute("BEGIN")
    assert not timers
    session.execute("COMMIT")


def test_kill_transaction_rolls_back_an_idle_session(database: Database, session: Session) -> None:
    victim = database.session()
    victim.execute("BEGIN")
    victim.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    rows(victim, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE")
    (identifier,) = rows(
        session, f"SELECT transaction FROM duckraft.transactions WHERE session = '{victim.name}'"
    )
    assert session.execute(f"KILL TRANSACTION '{identifier[0]}'").tag == "KILL"
    assert rows(session, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE") == [(1, 100)]
    assert state_of(victim, "COMMIT") == "57014"
    assert state_of(victim, "COMMIT") == "25P01"
    assert balances(session) == [100, 100, 100]


def test_kill_transaction_ends_a_wait_for_a_lock(database: Database, session: Session) -> None:
    session.execute("LOCK RESOURCE 'a'")
    with BackgroundSession(database, "BEGIN", "LOCK RESOURCE 'a'") as victim:
        until(lambda: rows(session, "SELECT state FROM duckraft.transactions WHERE state = 'waiting'") != [])
        session.execute(f"KILL TRANSACTION '{victim.session.name}'")
        assert victim.error().sqlstate == "57014"
        assert state_of(victim.session, "SELECT 1") == "57014"
        victim.session.execute("ROLLBACK")


def test_kill_query_stops_the_statement_and_nothing_else(database: Database, session: Session) -> None:
    session.execute("LOCK RESOURCE 'a'")
    with BackgroundSession(database, "LOCK RESOURCE 'b'", "LOCK RESOURCE 'a'") as victim:
        until(lambda: rows(session, "SELECT state FROM duckraft.transactions WHERE state = 'waiting'") != [])
        session.execute(f"KILL QUERY '{victim.session.name}'")
        assert victim.error().sqlstate == "57014"
        assert state_of(session, "LOCK RESOURCE 'b' NOWAIT") == "55P03"


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [
        ("KILL QUERY 'nobody'", "42704"),
        ("KILL TRANSACTION 'nobody'", "42704"),
        ("KILL TRANSACTION '{other}'", "42704"),
        ("KILL QUERY '{self}'", "42809"),
    ],
)
def test_invalid_kill_targets(database: Database, session: Session, sql: str, sqlstate: str) -> None:
    other = database.session()
    assert state_of(session, sql.format(other=other.name, self=session.name)) == sqlstate


def test_show_transactions_reports_each_sessions_activity(database: Database, session: Session) -> None:
    other = database.session()
    other.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    other.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    (found,) = rows(
        session,
        "SELECT state, isolation, read_only, len(shards), waits_for, blocked_by, statement"
        f" FROM duckraft.transactions WHERE session = '{other.name}'",
    )
    assert found == (
        "idle",
        "serializable",
        False,
        0 if database.catalog.grouped else 1,  # A group lists its own part.
        None,
        [],
        "UPDATE accounts SET balance = 0 WHERE id = 1",
    )
    assert rows(session, "SELECT sum(len(shards)) FROM duckraft.transactions") == [(1,)]
    listed = rows(session, f"SHOW TRANSACTIONS WHERE session = '{other.name}'")
    assert [row[1:4] for row in listed] == [(other.name, "idle", "serializable")]
    other.execute("ROLLBACK")
    assert rows(session, f"SHOW TRANSACTIONS WHERE session = '{other.name}'") == []


@pytest.mark.slow
@pytest.mark.internals
def test_sessions_are_known_until_they_are_closed(database: Database) -> None:
    known = database.gateway.sessions
    other = database.session()
    assert known.find(other.name) is other
    other.close()
    assert known.find(other.name) is None


def test_a_transaction_of_one_statement_can_be_killed(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    rows(session, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE")
    with BackgroundSession(database, "SELECT * FROM accounts WHERE id = 1 FOR UPDATE") as victim:
        until(lambda: rows(session, "SHOW TRANSACTIONS WHERE state = 'waiting'") != [])
        session.execute(f"KILL TRANSACTION '{victim.session.name}'")
        assert victim.error().sqlstate == "57014"
        assert rows(victim.session, "SELECT 1") == [(1,)]


def test_an_error_while_fetching_aborts_the_transaction(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 0")
    result = session.execute("SELECT CASE range WHEN 900000 THEN error('now') END FROM range(1000000)")
    with pytest.raises(Error):
        result.fetchall()
    assert state_of(session, "SELECT 1") == "25P02"
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert balances(session) == [100, 100, 100]


def test_rows_of_a_transaction_can_be_read_after_its_end(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 0")
    session.execute("INSERT INTO accounts SELECT range, range FROM range(10, 30000)")
    result = session.execute("SELECT id, balance FROM accounts WHERE id < 30000 ORDER BY id")
    session.execute("UPDATE accounts SET balance = 5 WHERE id = 1")
    assert rows(session, "SELECT balance FROM accounts WHERE id = 1") == [(5,)]
    session.execute("ROLLBACK")
    found = result.fetchall()
    assert (len(found), found[0], found[-1]) == (29_993, (1, 0), (29_999, 29_999))


@pytest.mark.parametrize(
    ("sql", "expected"),
    [
        (
            "SELECT a.id, b.n FROM accounts a, LATERAL (SELECT count(*) AS n FROM accounts c WHERE c.id < a.balance) b"
            " ORDER BY a.id",
            [(1, 0), (2, 3), (3, 3)],
        ),
        ("SELECT id + 1 AS next FROM accounts WHERE next > 2 ORDER BY next LIMIT 1", [(3,)]),
    ],
)
def test_a_failed_planning_attempt_does_not_abort_repeatable_read(
    session: Session, sql: str, expected: list[Row]
) -> None:
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    session.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    assert rows(session, sql) == expected
    session.execute("COMMIT")


def test_queries_see_a_held_snapshot_until_release_or_a_write(database: Database, session: Session) -> None:
    other = database.session()

    def set_balance(who: Session, account: int, balance: int) -> None:
        who.execute("UPDATE accounts SET balance = ? WHERE id = ?", [balance, account])

    session.execute("BEGIN")
    set_balance(session, 1, 1)
    for account in (2, 3):
        set_balance(other, account, 2)
    session.execute("HOLD SNAPSHOT")
    for account in (2, 3):
        set_balance(other, account, 3)
    assert balances(session) == [1, 2, 2]
    assert rows(session, "SELECT balance FROM accounts WHERE id = 3") == [(2,)]
    session.execute("HOLD SNAPSHOT OFF")
    assert balances(session) == [1, 3, 3]
    session.execute("HOLD SNAPSHOT")
    set_balance(other, 2, 4)
    session.execute("UPDATE accounts SET balance = balance + 1 WHERE id = 2")
    assert balances(session) == [1, 5, 3]
    session.execute("INSERT INTO accounts VALUES (4, 4)")
    set_balance(other, 3, 6)
    session.execute("HOLD SNAPSHOT")
    session.execute("COMMIT")
    assert balances(other) == [1, 5, 6, 4]


def test_a_held_snapshot_ends_at_savepoint_rollback_and_does_not_move_under_locks(session: Session) -> None:
    for sql in ("BEGIN", "DELETE FROM accounts WHERE id = 1", "SAVEPOINT s", "HOLD SNAPSHOT"):
        session.execute(sql)
    assert state_of(session, "SELECT sum(balance), error('no') FROM accounts")
    session.execute("ROLLBACK TO s")
    session.execute("COMMIT")
    assert balances(session) == [100, 100]
    assert state_of(session, "HOLD SNAPSHOT") == "25P01"
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    session.execute("DELETE FROM accounts")
    assert state_of(session, "HOLD SNAPSHOT") == "25001"
