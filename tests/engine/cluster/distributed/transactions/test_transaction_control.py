"""Transactions across distributed and local tables are atomic."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.cluster.distributed.transactions import commit_driver
from duckraft.engine.database import Database
from duckraft.engine.errors import IntegrityError
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.engine.transactions.distributed.steps import HOME
from tests.engine.cluster.distributed.bank import GROUPS, add, balances, transfer
from tests.engine.gateway.support import error_of, rows
from tests.support.waiting import until


class CoordinatorCrash(BaseException):
    """This simulates a crash of the coordinator."""


@pytest.mark.slow
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_local_and_distributed_writes_commit_atomically(bank: Database, level: str) -> None:
    session, other = bank.session(), bank.session()
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    for places, end, found in [
        (("till", "e"), "ROLLBACK AND CHAIN", (100, 100, 100)),
        (("till", "e"), "COMMIT AND CHAIN", (101, 101, 100)),
        (("w", "till", "e"), "COMMIT AND CHAIN", (102, 102, 101)),
        (("till",), "COMMIT", (103, 102, 101)),
    ]:
        before = balances(other)
        for place in places:
            add(session, place, 1)
        assert balances(other) == before
        assert sum(balances(session)) == sum(before) + len(places)
        assert session.execute(end).tag == end.split()[0]
        assert balances(other) == found
    assert not session.in_transaction
    assert not bank.gateway.transactions.active


def test_savepoints_roll_back_local_and_distributed_writes(bank: Database) -> None:
    session = bank.session()
    session.execute("BEGIN")
    add(session, "e", 1)
    session.execute("SAVEPOINT before")
    add(session, "till", 5)
    add(session, "w", 5)
    assert error_of(session, "SELECT error('no') FROM accounts, till")
    session.execute("ROLLBACK TO before")
    add(session, "till", 2)
    assert balances(session) == (102, 101, 100)
    session.execute("COMMIT")
    assert balances(session) == (102, 101, 100)


@pytest.mark.slow
def test_a_local_failure_releases_the_locks_in_groups(bank: Database) -> None:
    session, other = bank.session(), bank.session()
    session.execute("BEGIN")
    add(session, "e", 1)
    assert error_of(session, "INSERT INTO till VALUES (1, 0)").sqlstate == "23505"
    other.execute("SET lock_timeout = '1s'")
    add(other, "e", 2)
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert balances(session) == (100, 102, 100)


def test_a_deferred_key_violation_rolls_back_the_groups(bank: Database) -> None:
    session = bank.session()
    session.execute("CREATE TABLE up (id INTEGER PRIMARY KEY) REFERENCE")
    session.execute("CREATE TABLE down (id INTEGER REFERENCES up DEFERRABLE) REFERENCE")
    session.execute("BEGIN")
    add(session, "e", 1)
    session.execute("SET CONSTRAINTS ALL DEFERRED")
    session.execute("INSERT INTO down VALUES (1)")
    with pytest.raises(IntegrityError):
        session.execute("COMMIT")
    assert not session.in_transaction
    assert balances(session) == (100, 100, 100)


@pytest.mark.slow_except(1)
@pytest.mark.parametrize(("steps", "is_committed"), [(1, False), (2, False), (3, True), (4, True)])
def test_a_local_in_doubt_transaction_is_resolved_after_a_coordinator_crash(
    bank: Database, monkeypatch: pytest.MonkeyPatch, steps: int, is_committed: bool
) -> None:
    asking, asked = commit_driver._perform_commit_step, []

    def and_then_goes(context, sessions, wanted):
        answer = yield from asking(context, sessions, wanted)
        asked.append(wanted)
        if len(asked) == steps:
            raise CoordinatorCrash
        return answer

    with monkeypatch.context() as patched, bank.session() as gone:
        patched.setattr(commit_driver, "_perform_commit_step", and_then_goes)
        with pytest.raises(CoordinatorCrash):
            transfer(gone, "till", "e")
    session, expected = bank.session(), (90, 110, 100) if is_committed else (100, 100, 100)
    sessions = session.context.nodes.in_groups()
    commit_driver.forget_decisions(sessions, GROUPS, commit_driver.forget_decisions(sessions, GROUPS, {}))
    if steps == 3:  # Else a reader would have finished it.
        assert commit_driver.resolve_abandoned(sessions, HOME, older_than_s=0) == 1
    assert balances(session) == expected
    assert commit_driver.resolve_abandoned(sessions, HOME, older_than_s=0) == (steps == 2)
    assert balances(session) == expected
    assert not bank.gateway.transactions.active


def test_a_transaction_without_distributed_writes_can_be_prepared(bank: Database) -> None:
    session = bank.session()
    session.execute("BEGIN")
    assert error_of(session, "PREPARE TRANSACTION 'duckraft.mine'").sqlstate == "42939"
    session.execute("ROLLBACK")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    add(session, "till", 1)
    session.execute("PREPARE TRANSACTION 'mine'")
    session.execute("COMMIT PREPARED 'mine'")
    assert balances(session) == (101, 100, 100)


def prepare(session: Session, name: str, places: str, level: str = "READ COMMITTED") -> None:
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    for place in places.split():
        add(session, place, 1)
    assert session.execute(f"PREPARE TRANSACTION '{name}'").tag == "PREPARE TRANSACTION"


def settle(session: Session) -> int:
    sessions = session.context.nodes.in_groups()
    return sum(commit_driver.resolve_abandoned(sessions, group, older_than_s=0) for group in (HOME, *GROUPS))


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_a_prepared_transaction_waits_for_its_user(bank: Database, level: str) -> None:
    other, name = bank.session(), "a.b:%2E" + "é" * 96
    other.execute("SET lock_timeout = 20")
    for places, verb, after in [
        ("till e w", "ROLLBACK", (100, 100, 100)),
        ("till e w", "COMMIT", (101, 101, 101)),
        ("w", "COMMIT", (101, 101, 102)),
    ]:
        before = balances(other)
        with bank.session() as session:
            prepare(session, name, places, level)
        assert (settle(other), balances(other)) == (0, before)
        assert error_of(other, "DELETE FROM accounts WHERE place = 'w'").sqlstate == "55P03"
        other.execute("BEGIN")
        other.execute("INSERT INTO accounts VALUES ('e2', 3, 5)")
        assert error_of(other, f"PREPARE TRANSACTION '{name}'").sqlstate == "42710"
        other.execute(f"{verb} PREPARED '{name}'")
        assert (settle(other), balances(other)) == (0, after)
        assert error_of(other, f"{verb} PREPARED '{name}'").sqlstate == "42704"


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("steps", [2, 3, 4])
def test_an_interrupted_prepare_commits_only_if_it_was_complete(
    bank: Database, monkeypatch: pytest.MonkeyPatch, steps: int
) -> None:
    asking, asked = commit_driver._perform_commit_step, []

    def and_then_goes(*arguments):
        asked.append((yield from asking(*arguments)))
        if len(asked) == steps:
            raise CoordinatorCrash

    with monkeypatch.context() as patched, bank.session() as gone:
        patched.setattr(commit_driver, "_perform_commit_step", and_then_goes)
        with pytest.raises(CoordinatorCrash):
            prepare(gone, "x", "till e w")
    session, is_complete = bank.session(), steps == 4
    if is_complete:
        session.execute("COMMIT PREPARED 'x'")
    else:
        assert "rolled back" in error_of(session, "COMMIT PREPARED 'x'").hint
    assert (settle(session), balances(session)) == (0, (100 + is_complete,) * 3)


@pytest.mark.slow
def test_ddl_can_be_prepared(bank: Database) -> None:
    session = bank.session()
    for verb in ("ROLLBACK", "COMMIT"):
        for sql in ("BEGIN", "ALTER TABLE accounts ADD UNIQUE (id)", "PREPARE TRANSACTION 'x'"):
            session.execute(sql)
        assert settle(session) == 0
        session.execute(f"{verb} PREPARED 'x'")
    assert error_of(session, "INSERT INTO accounts VALUES ('w', 1, 0)").sqlstate == "23505"


def test_only_its_owner_ends_a_prepared_transaction_and_only_as_a_whole(bank: Database) -> None:
    ada, bob = (bank.session(Client(name, "postgres", identity=name)) for name in ("ada", "bob"))
    prepare(ada, "x", "till e")
    (part,) = bank.gateway.transactions.prepared.names
    assert error_of(bob, "COMMIT PREPARED 'x'").sqlstate == "42501"
    assert error_of(ada, f"ROLLBACK PREPARED '{part}'").sqlstate == "42501"
    ada.execute("COMMIT PREPARED 'x'")
    assert balances(ada) == (101, 101, 100)


@pytest.mark.slow
def test_ddl_that_waits_for_a_prepared_transaction_does_not_block_its_commit(bank: Database) -> None:
    session, east = bank.session(), bank.gateway.groups.databases["east"]
    prepare(session, "x", "e w")
    with ThreadPoolExecutor(1) as pool:
        ddl = pool.submit(bank.session().execute, "ALTER TABLE accounts ADD COLUMN x INT")
        until(lambda: any(not one.granted for one in east.gateway.transactions.locks.snapshot()))
        session.execute("COMMIT PREPARED 'x'")
        ddl.result()
    assert balances(session) == (100, 101, 101)


SHUFFLED = "SELECT sum(a.balance) FROM accounts a JOIN accounts b ON a.id = 3 - b.id"


@pytest.mark.slow
def test_savepoints_at_repeatable_read(bank: Database) -> None:
    session, other = bank.session(), bank.session()
    other.execute("CREATE TABLE busy (id INT PRIMARY KEY) ON GROUPS (east, west)")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    session.execute("SAVEPOINT first")
    add(session, "e", 7)
    session.execute("ROLLBACK TO first")
    add(session, "e", 1)
    assert rows(session, SHUFFLED) == [(201,)]
    session.execute("SAVEPOINT second")
    other.execute("INSERT INTO busy FROM range(20)")
    session.execute("UPDATE accounts SET balance = (SELECT min(id) FROM accounts)")
    session.execute("SAVEPOINT third")
    assert error_of(session, f"{SHUFFLED} WHERE error(a.place || b.place)")
    session.execute("ROLLBACK TO second")
    session.execute("SAVEPOINT fourth")
    add(session, "w", 2)
    assert rows(session, SHUFFLED) == [(203,)]
    session.execute("COMMIT")
    assert balances(other) == (100, 101, 102)


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("query", [SHUFFLED, "FROM accounts", "FROM accounts WHERE place = 'e'"])
def test_savepoint_rollback_at_repeatable_read_shows_no_later_commit(bank: Database, query: str) -> None:
    session = bank.session()
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    session.execute("SAVEPOINT s")
    session.execute("INSERT INTO accounts VALUES ('e2', 3, 0)")
    transfer(bank.session(), "e", "w")
    session.execute("ROLLBACK TO s")
    assert error_of(session, query).sqlstate == "40001"


@pytest.mark.slow_except(1)
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_held_snapshot_covers_all_groups(bank: Database, level: str) -> None:
    session, other = bank.session(), bank.session()
    session.execute(f"BEGIN ISOLATION LEVEL {level}")
    for moved in (0, 20):
        session.execute("HOLD SNAPSHOT")
        for _ in range(2):
            transfer(other, "till", "e")
            assert rows(session, SHUFFLED) == [(200 + moved,)]
            assert balances(session) == (100 - moved, 100 + moved, 100)
    session.execute("INSERT INTO till VALUES (2, 0)")
    assert balances(session) == ((60, 140, 100) if level == "READ COMMITTED" else (80, 120, 100))
