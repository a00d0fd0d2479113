"""A session reads several groups from one consistent snapshot."""

from __future__ import annotations

import itertools
import math
import re
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from duckraft.engine.cluster.distributed.transactions import consistent_snapshots
from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError, SerializationError
from duckraft.engine.node_requests import End, Snapshot
from duckraft.engine.session import Session
from duckraft.engine.tasks import complete
from duckraft.engine.transactions import commit_pauses
from duckraft.engine.transactions.commit_pauses import CommitPause, CommitPauses
from duckraft.engine.transactions.prepared import PreparedTransactions
from tests.engine.cluster.distributed.bank import add, after_next_snapshot, transfer
from tests.engine.cluster.distributed.in_process import InProcess, _Session
from tests.engine.transactions.test_commit_pauses import committing

pytestmark = pytest.mark.slow

GROUPS = ("east", "north", "west")
ACCOUNTS = 30


@pytest.fixture
def home() -> Iterator[Database]:
    groups = {name: Database.open(None, shards=2) for name in GROUPS}
    with Database.open(None, shards=2) as database:
        database.gateway.groups = InProcess(groups)
        session = database.session()
        session.execute(
            "CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT) ON GROUPS (east, north, west)"
        )
        session.execute(f"INSERT INTO accounts SELECT range, 100 FROM range({ACCOUNTS})")
        yield database
    for one in groups.values():
        one.close()


@pytest.fixture
def busy(monkeypatch):
    monkeypatch.setattr(commit_pauses, "_BUSY_S", math.inf)


def test_a_query_of_idle_groups_pauses_no_commit(home, monkeypatch):
    monkeypatch.setattr(commit_pauses, "_BUSY_S", 0)
    monkeypatch.setattr(CommitPauses, "hold", None)
    assert home.session().execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS,)]


def test_no_group_pauses_its_commits_while_a_slow_one_takes_its_snapshot(home, busy, monkeypatch):
    execute, groups, paused = _Session.execute, home.gateway.groups.databases, []
    clock = SimpleNamespace(monotonic=lambda: len(paused))

    def slow(there, sql, *arguments, **options):
        if there.database is groups["west"] and re.match("HOLD COMMITS FOR [1-9]", sql):
            paused.append([name for name, one in groups.items() if one.gateway.transactions.holds._held])
        return execute(there, sql, *arguments, **options)

    monkeypatch.setattr(_Session, "execute", slow)
    monkeypatch.setattr(consistent_snapshots, "time", clock)
    assert home.session().execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS,)]
    assert paused == [[], []]


def test_a_snapshot_lists_a_transaction_whose_prepare_has_only_just_committed(home, monkeypatch):
    keep, listed = PreparedTransactions.keep, []

    def keep_late(registry, prepared, head):
        (group,) = (
            one
            for one in home.gateway.groups.databases.values()
            if one.gateway.transactions.prepared is registry
        )
        with group.session() as reader:
            listed.append(reader.execute("HOLD COMMITS FOR 1 MILLISECONDS").fetchall() == [(prepared.name,)])
        keep(registry, prepared, head)

    monkeypatch.setattr(PreparedTransactions, "keep", keep_late)
    home.session().execute("UPDATE accounts SET balance = 0")
    assert listed == [True, True]


def test_an_attempt_ends_when_its_pause_has_been_overtaken(home):
    group = home.gateway.groups.databases["east"]
    complete((reader := group.session()).submit([Snapshot(1), End(commits=False)]))
    group.session().execute("UPDATE accounts SET balance = 0")
    with pytest.raises(OperationalError, match="pause of commits ended"):
        complete(reader.submit([Snapshot(1)]))


def test_a_query_survives_a_commit_that_outlasts_the_commit_pause(
    home: Database, busy, monkeypatch: pytest.MonkeyPatch
) -> None:
    hold, calls = CommitPauses.hold, itertools.count()

    def second_fails(holds: CommitPauses, duration_s: float) -> CommitPause:
        if next(calls) != 1:
            return hold(holds, duration_s)
        with committing(holds):
            return hold(holds, 0.0)

    monkeypatch.setattr(CommitPauses, "hold", second_fails)
    assert home.session().execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS,)]
    assert next(calls) == 2 + len(GROUPS)


@pytest.mark.parametrize(
    ("fails", "is_explicit", "statement"),
    [
        ("HOLD COMMITS", False, "SELECT sum(balance) FROM accounts"),
        ("BEGIN", True, "UPDATE accounts SET balance = 0 WHERE id = 1"),
    ],
)
def test_a_statement_that_is_cancelled_as_a_group_begins_leaves_no_transaction_there(
    home, monkeypatch, fails, is_explicit, statement
):
    execute, waiting = _Session.execute, [OperationalError("canceling statement", sqlstate="57014")]

    def cancelled_late(session, sql, *arguments, **options):
        result = execute(session, sql, *arguments, **options)
        if fails in sql and waiting:
            raise waiting.pop()
        return result

    monkeypatch.setattr(_Session, "execute", cancelled_late)
    session = home.session()
    if is_explicit:
        session.execute("BEGIN")
    with pytest.raises(OperationalError, match="canceling statement"):
        session.execute(statement).fetchall()
    if is_explicit:
        session.execute("ROLLBACK")
    session.execute("UPDATE accounts SET balance = balance + 1 WHERE id = 1")
    for reader in (session, home.session()):
        assert reader.execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS + 1,)]


@pytest.mark.parametrize(
    ("after", "statement", "added"),
    [
        ("COMMIT", "UPDATE accounts SET balance = balance + 1", ACCOUNTS),
        ("COMMIT PREPARED", "UPDATE accounts SET balance = balance + 1", ACCOUNTS),
        ("COMMIT", "INSERT INTO accounts SELECT 100 + range, 1 FROM range(1000)", 1000),
        ("UPDATE", "UPDATE accounts SET balance = balance + 1 WHERE id = 1", 1),
    ],
)
def test_a_cancel_after_a_group_has_committed_does_not_fail_the_write(
    home, monkeypatch, after, statement, added
):
    execute, session, cancels = _Session.execute, home.session(), []

    def cancelling(there, sql, *arguments, **options):
        result = execute(there, sql, *arguments, **options)
        if re.search(rf"\b{after}\b", sql) and not cancels:
            cancels.append(session.cancel())
        return result

    monkeypatch.setattr(_Session, "execute", cancelling)
    session.execute(statement)
    assert cancels
    assert session.execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS + added,)]


def test_no_reader_sees_a_partial_transaction(home: Database) -> None:
    is_over = threading.Event()

    def transfer(first: int) -> int:
        """Transfer from one account to the next until stopped, and return the number of transfers."""
        session, count = home.session(), 0
        while not is_over.is_set():
            source = (first + count) % ACCOUNTS
            try:
                session.execute("BEGIN")
                for account, amount in sorted([(source, -1), ((source + 7) % ACCOUNTS, 1)]):
                    session.execute(
                        "UPDATE accounts SET balance = balance + ? WHERE id = ?", [amount, account]
                    )
                session.execute("COMMIT")
                count += 1
            except Error:
                session.execute("ROLLBACK")
        return count

    with ThreadPoolExecutor() as pool:
        running = [pool.submit(transfer, first) for first in (0, 11)]
        try:
            session = home.session()
            for _ in range(30):
                assert session.execute("SELECT sum(balance) FROM accounts").fetchall() == [(100 * ACCOUNTS,)]
            session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
            before = session.execute("SELECT * FROM accounts WHERE id = 1").fetchall()
            total = session.execute("SELECT sum(balance) FROM accounts").fetchall()
            assert total == [(100 * ACCOUNTS,)]
            assert session.execute("SELECT * FROM accounts WHERE id = 1").fetchall() == before
            session.execute("COMMIT")
        finally:
            is_over.set()
        assert sum(one.result() for one in running) > 0


def set_balance(session: Session, account: int, balance: int) -> None:
    session.execute("UPDATE accounts SET balance = ? WHERE id = ?", [balance, account])


def total(session: Session) -> int:
    return session.execute("SELECT sum(balance) FROM accounts").fetchall()[0][0]


def test_repeatable_read_sees_all_groups_as_of_its_first_statement(home: Database) -> None:
    session, other = home.session(), home.session()
    session.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
    set_balance(session, 0, 0)
    for account in range(1, ACCOUNTS):
        set_balance(other, account, 0)
    assert total(session) == 100 * (ACCOUNTS - 1)
    with pytest.raises(SerializationError):
        set_balance(session, 1, 1)
    session.execute("ROLLBACK")
    assert total(session) == 100


def test_read_committed_sees_committed_and_own_writes(home: Database) -> None:
    session, other = home.session(), home.session()
    session.execute("BEGIN")
    assert total(session) == 100 * ACCOUNTS
    set_balance(other, 1, 0)
    assert total(session) == 100 * (ACCOUNTS - 1)
    set_balance(session, 0, 0)
    set_balance(other, 2, 0)
    assert total(session) == 100 * (ACCOUNTS - 3)
    session.execute("ROLLBACK")
    assert total(session) == 100 * (ACCOUNTS - 2)


def test_read_committed_has_a_consistent_snapshot_after_writing_to_groups(
    bank: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    session, other = bank.session(), bank.session()
    found = "SELECT balance FROM accounts ORDER BY id"
    session.execute("BEGIN")
    session.execute("INSERT INTO accounts VALUES ('e2', 3, 1)")
    session.execute("INSERT INTO accounts VALUES ('w2', 4, 1)")
    transfer(other, "e", "w")
    after_next_snapshot(monkeypatch, lambda: transfer(other, "e", "w"))
    assert session.execute(found).fetchall() == [(90,), (110,), (1,), (1,)]
    assert session.execute("SELECT balance FROM accounts WHERE place = 'e'").fetchall() == [(80,)]
    add(session, "w", 1)
    assert session.execute(found).fetchall() == [(80,), (121,), (1,), (1,)]
    transfer(other, "till", "e")
    session.execute("COMMIT")
    assert other.execute(found).fetchall() == [(90,), (121,), (1,), (1,)]
