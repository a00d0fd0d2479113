"""The test bank has accounts in two groups and a till in the metadata group, whose balances sum to `TOTAL`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from duckraft.engine.cluster.distributed.transactions import consistent_snapshots
from duckraft.engine.database import Database
from duckraft.engine.session import Session
from tests.engine.cluster.distributed.in_process import InProcess

GROUPS = ("east", "west")
TOTAL = 300
BALANCES = "SELECT (SELECT sum(cash) FROM till), sum(balance) FILTER (place = 'e'), sum(balance) FILTER (place = 'w')"
BALANCES += " FROM accounts"


@contextmanager
def bank() -> Iterator[Database]:
    """Yield a database with an account in each of two groups and a local till, each with a balance of 100."""
    with (
        Database.open(None, shards=2, threads=1) as east,
        Database.open(None, shards=2, threads=1) as west,
        Database.open(None, shards=2, threads=1) as home,
    ):
        home.gateway.groups = InProcess({"east": east, "west": west})
        with home.session() as session:
            session.execute(
                "CREATE TABLE accounts (place VARCHAR, id INTEGER, balance INTEGER) SHARD BY DIRECTORY (place)"
                " (SHARD 0 VALUES ('e', 'e2'), SHARD 1 VALUES ('w', 'w2')) ON GROUPS (east, west)"
            )
            session.execute("INSERT INTO accounts VALUES ('e', 1, 100), ('w', 2, 100)")
            session.execute("CREATE TABLE till (id INTEGER PRIMARY KEY, cash INTEGER)")
            session.execute("INSERT INTO till VALUES (1, 100)")
        yield home


def add(session: Session, place: str, amount: int) -> None:
    """Add an amount to the balance of `place`, which is `e`, `w` or `till`."""
    if place == "till":
        session.execute("UPDATE till SET cash = cash + ? WHERE id = 1", [amount])
    else:
        session.execute("UPDATE accounts SET balance = balance + ? WHERE place = ?", [amount, place])


def transfer(session: Session, source: str, target: str) -> None:
    """Transfer 10 from one balance to another in a transaction."""
    session.execute("BEGIN")
    add(session, source, -10)
    add(session, target, 10)
    session.execute("COMMIT")


def balances(session: Session) -> tuple[int, ...]:
    """Return the balances of the till, east and west, read by one query."""
    return session.execute(BALANCES).fetchall()[0]


def after_next_snapshot(monkeypatch: pytest.MonkeyPatch, action: Callable[[], None]) -> None:
    """Run an action once, when the next query has taken its consistent snapshot but has read nothing yet."""
    take_snapshot, waiting = consistent_snapshots.take_consistent_snapshot, [action]

    def and_then(groups, *more, **options):
        yield from take_snapshot(groups, *more, **options)
        if GROUPS[-1] in groups and waiting:
            waiting.pop()()

    monkeypatch.setattr(consistent_snapshots, "take_consistent_snapshot", and_then)
