"""Transactions that use tables over groups and others end as one."""

from __future__ import annotations

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, IntegrityError
from duckraft.engine.groups.steps import HOME
from duckraft.engine.running.distributed.connections.sessions import sessions_of
from duckraft.engine.running.distributed.transactions import committing
from tests.engine.gateway.support import error_of
from tests.engine.running.distributed.bank import GROUPS, add, balances, transfer


class Gone(BaseException):
    """The coordinator ends here."""


@pytest.mark.slow
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
def test_both_kinds_are_changed_or_neither(bank: Database, level: str) -> None:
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


def test_savepoints_go_back_everywhere(bank: Database) -> None:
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
def test_a_failure_here_frees_the_locks_in_groups(bank: Database) -> None:
    session, other = bank.session(), bank.session()
    session.execute("BEGIN")
    add(session, "e", 1)
    assert error_of(session, "INSERT INTO till VALUES (1, 0)").sqlstate == "23505"
    other.execute("SET lock_timeout = '1s'")
    add(other, "e", 2)
    assert session.execute("COMMIT").tag == "ROLLBACK"
    assert balances(session) == (100, 102, 100)


def test_a_key_that_is_checked_by_commit_undoes_the_groups(bank: Database) -> None:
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


@pytest.mark.quick_cases(1)
@pytest.mark.parametrize(("steps", "is_committed"), [(1, False), (2, False), (3, True), (4, True)])
def test_what_a_coordinator_has_left_here_is_settled(
    bank: Database, monkeypatch: pytest.MonkeyPatch, steps: int, is_committed: bool
) -> None:
    asking, asked = committing._ask, []

    def and_then_goes(context, sessions, wanted):
        answer = asking(context, sessions, wanted)
        asked.append(wanted)
        if len(asked) == steps:
            raise Gone
        return answer

    with monkeypatch.context() as patched, bank.session() as gone:
        patched.setattr(committing, "_ask", and_then_goes)
        with pytest.raises(Gone):
            transfer(gone, "till", "e")
    session, expected = bank.session(), (90, 110, 100) if is_committed else (100, 100, 100)
    sessions = sessions_of(session.context)
    committing.forget_decisions(sessions, GROUPS, committing.forget_decisions(sessions, GROUPS, {}))
    if steps == 3:  # Else a reader would have finished it.
        assert committing.settle_group(sessions, HOME, older_than_s=0) == 1
    assert balances(session) == expected
    assert committing.settle_group(sessions, HOME, older_than_s=0) == (steps == 2)
    assert balances(session) == expected
    assert not bank.gateway.transactions.active


def test_users_prepare_what_has_changed_no_group(bank: Database) -> None:
    session = bank.session()
    for place, name, sqlstate in [("till", "duckraft.mine", "42939"), ("e", "mine", "0A000")]:
        session.execute("BEGIN")
        add(session, place, 1)
        with pytest.raises(Error) as caught:
            session.execute(f"PREPARE TRANSACTION '{name}'")
        assert caught.value.sqlstate == sqlstate
        session.execute("ROLLBACK")
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    add(session, "till", 1)
    session.execute("PREPARE TRANSACTION 'mine'")
    session.execute("COMMIT PREPARED 'mine'")
    assert balances(session) == (101, 100, 100)
