"""These tests cover SAVEPOINT, RELEASE and ROLLBACK TO."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.session import Session
from duckraft.engine.types import Row
from tests.engine.executor.support import BackgroundSession
from tests.support.waiting import until

pytestmark = pytest.mark.sql


def fill(session: Session) -> None:
    make(session)


@pytest.fixture
def database(database_with) -> Database:
    return database_with(fill)


def make(session: Session) -> None:
    session.execute("CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER) SHARD BY HASH (id)")
    session.execute("INSERT INTO accounts VALUES (1, 100), (2, 100), (3, 100)")


def rows(session: Session, sql: str) -> list[Row]:
    return session.execute(sql).fetchall()


def state_of(session: Session, sql: str) -> str:
    with pytest.raises(Error) as caught:
        session.execute(sql)
    return caught.value.sqlstate


def balances(session: Session) -> dict[int, int]:
    return dict(rows(session, "SELECT id, balance FROM accounts"))


def test_rollback_to_undoes_writes_after_the_savepoint(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 90 WHERE id = 1")
    assert session.execute("SAVEPOINT Here").tag == "SAVEPOINT"
    session.execute("UPDATE accounts SET balance = balance + 10")
    session.execute("DELETE FROM accounts WHERE id = 3")
    session.execute("INSERT INTO accounts SELECT range, 0 FROM range(10, 20)")
    assert session.execute("ROLLBACK TO SAVEPOINT here").tag == "ROLLBACK"
    assert balances(session) == {1: 90, 2: 100, 3: 100}
    session.execute("UPDATE accounts SET balance = 110 WHERE id = 2")
    session.execute("COMMIT")
    assert balances(database.session()) == {1: 90, 2: 110, 3: 100}


def test_an_aborted_transaction_resumes_from_its_savepoint(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 90 WHERE id = 1")
    session.execute("SAVEPOINT a")
    assert state_of(session, "INSERT INTO accounts VALUES (2, 0)") == "23505"
    for sql in ("SELECT 1", "SAVEPOINT b", "RELEASE a"):
        assert state_of(session, sql) == "25P02"
    assert session.transaction_state == "failed"
    session.execute("ROLLBACK TO a")
    assert session.transaction_state == "open"
    assert balances(session) == {1: 90, 2: 100, 3: 100}
    assert session.execute("COMMIT").tag == "COMMIT"
    assert balances(session) == {1: 90, 2: 100, 3: 100}


def test_an_aborted_transaction_rolls_back_fully_without_rollback_to(session: Session) -> None:
    session.execute("BEGIN")
    session.execute("SAVEPOINT a")
    session.execute("UPDATE accounts SET balance = 0")
    assert state_of(session, "SELECT nonsense") == "42703"
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert balances(session) == {1: 100, 2: 100, 3: 100}
    assert rows(session, "SHOW LOCKS") == []


def test_savepoints_nest_and_names_can_be_reused(session: Session) -> None:
    session.execute("BEGIN")
    for balance in (1, 2, 3):
        session.execute("SAVEPOINT a")
        session.execute("UPDATE accounts SET balance = ? WHERE id = 1", [balance])
    session.execute("ROLLBACK TO a")
    assert balances(session)[1] == 2
    session.execute("RELEASE a")
    session.execute("ROLLBACK TO a")
    assert balances(session)[1] == 1
    session.execute("RELEASE SAVEPOINT a")
    session.execute("RELEASE a")
    assert state_of(session, "ROLLBACK TO a") == "3B001"


def test_a_savepoint_ends_with_its_transaction(session: Session) -> None:
    assert state_of(session, "SAVEPOINT a") == "25P01"
    session.execute("BEGIN")
    session.execute("SAVEPOINT a")
    session.execute("COMMIT AND CHAIN")
    assert state_of(session, "ROLLBACK TO a") == "3B001"


def test_concurrent_commits_are_visible_after_rollback_to(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 90 WHERE id = 1")
    session.execute("SAVEPOINT a")
    session.execute("UPDATE accounts SET balance = 0 WHERE id = 1")
    database.session().execute("UPDATE accounts SET balance = 50 WHERE id = 2")
    session.execute("ROLLBACK TO a")
    assert balances(session) == {1: 90, 2: 50, 3: 100}
    session.execute("COMMIT")
    assert balances(session) == {1: 90, 2: 50, 3: 100}


def test_rollback_to_cannot_recover_from_a_deadlock(database: Database, session: Session) -> None:
    session.execute("BEGIN")
    session.execute("UPDATE accounts SET balance = 1 WHERE id = 1")
    younger = (
        "BEGIN",
        "SAVEPOINT a",
        "UPDATE accounts SET balance = 2 WHERE id = 2",
        "UPDATE accounts SET balance = 2 WHERE id = 1",
    )
    with BackgroundSession(database, *younger) as other:
        until(lambda: rows(session, "SHOW LOCKS WHERE NOT granted") != [])
        session.execute("UPDATE accounts SET balance = 1 WHERE id = 2")
        assert other.error().sqlstate == "40P01"
        assert state_of(other.session, "ROLLBACK TO a") == "25P02"


def test_repeatable_read_rejects_savepoints_if_temporary_tables_exist(session: Session) -> None:
    session.execute("CREATE TEMP TABLE own (a INTEGER)")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    assert state_of(session, "SAVEPOINT a") == "0A000"
    session.execute("ROLLBACK AND CHAIN")
    session.execute("SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
    session.execute("SAVEPOINT a")
    assert state_of(session, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ") == "25001"


@pytest.mark.slow
@pytest.mark.internals
def test_rolled_back_writes_stay_undone_after_a_reopen(tmp_path: Path) -> None:
    with Database.open(tmp_path / "data", shards=3, threads=2) as database:
        session = database.session()
        make(session)
        session.execute("BEGIN")
        session.execute("SAVEPOINT a")
        session.execute("INSERT INTO accounts SELECT range, 0 FROM range(1000, 60000)")
        session.execute("ROLLBACK TO a")
        session.execute("UPDATE accounts SET balance = 7 WHERE id = 3")
        session.execute("COMMIT")
    with Database.open(tmp_path / "data", threads=2) as database:
        assert balances(database.session()) == {1: 100, 2: 100, 3: 7}
