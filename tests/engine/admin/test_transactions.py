"""`db.transactions` has context managers that commit or roll back, and can kill other sessions' transactions."""

from __future__ import annotations

import pytest

from duckraft.engine.admin.strategies import (
    Hash,
)
from duckraft.engine.database import Database
from duckraft.engine.errors import (
    Error,
    IntegrityError,
)
from tests.engine.admin.support import COLUMNS, sqlstate_of


def test_a_transaction_commits_at_the_end_of_its_block(database: Database) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k"))
    with database.transactions.begin("repeatable read") as transaction:
        transaction.execute("INSERT INTO t (k) VALUES (1), (2), (3)")
        (active,) = database.transactions.active()
        assert (active.session, active.isolation, active.state) == (
            transaction.session,
            "repeatable read",
            "idle",
        )
        assert {lock.owner for lock in database.transactions.locks()} == {active.transaction}
    assert database.queries.run("SELECT count(*) FROM t").fetchall() == [(3,)]
    assert database.transactions.active() == []
    assert database.monitoring.sessions() == []


def test_a_transaction_whose_block_raises_is_rolled_back(database: Database) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k"))

    def insert_and_raise() -> None:
        with database.transactions.begin() as failing:
            failing.execute("INSERT INTO t (k) VALUES (1)")
            raise ZeroDivisionError

    with pytest.raises(ZeroDivisionError):
        insert_and_raise()
    transaction = database.transactions.begin()
    transaction.execute("INSERT INTO t (k) VALUES (2)")
    transaction.rollback()
    assert database.queries.run("FROM t").fetchall() == []
    assert database.monitoring.sessions() == []


def test_read_only_writes_and_invalid_isolation_levels_are_rejected(
    database: Database,
) -> None:
    database.sharding.create_table("t", COLUMNS, Hash("k"))
    with pytest.raises(Error) as caught, database.transactions.begin(read_only=True) as transaction:
        transaction.execute("INSERT INTO t (k) VALUES (1)")
    assert caught.value.sqlstate == "25006"
    with pytest.raises(ValueError, match="chaos"):
        database.transactions.begin("chaos")


@pytest.mark.slow
def test_a_failed_commit_raises_and_changes_nothing(database: Database) -> None:
    database.sharding.create_table("t", {"k": "BIGINT"}, Hash("k"), primary_key=["k"])

    def insert_twice() -> None:
        with database.transactions.begin() as transaction:
            transaction.execute("INSERT INTO t VALUES (1)")
            transaction.execute("INSERT INTO t VALUES (1)")

    with pytest.raises(IntegrityError):
        insert_twice()
    assert database.queries.run("FROM t").fetchall() == []


def test_a_transaction_can_be_killed(database: Database) -> None:
    transaction = database.transactions.begin()
    transaction.execute("SELECT 1")
    (active,) = database.transactions.active()
    assert active.transaction is not None
    database.transactions.kill(active.transaction)
    assert sqlstate_of(lambda: transaction.execute("SELECT 1")) == "57014"
    transaction.rollback()
    assert sqlstate_of(lambda: database.transactions.kill("nobody")) == "42704"
