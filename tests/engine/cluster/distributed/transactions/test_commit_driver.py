"""Distributed commits stay atomic if the coordinator crashes partway."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.cluster.distributed.transactions.commit_driver import forget_decisions, resolve_abandoned
from duckraft.engine.database import Database
from duckraft.engine.errors import (
    Error,
    NotShownError,
    OperationalError,
    QueryCanceledError,
    SerializationError,
)
from duckraft.engine.executor.remote.group_sessions import GroupSessions
from duckraft.engine.node_requests import StageBatch
from duckraft.engine.session import Session
from duckraft.engine.settings import FAST_PATH
from tests.engine.cluster.distributed.in_process import InProcess
from tests.engine.two_nodes import Node

pytestmark = pytest.mark.slow

GROUPS = ("east", "north", "west")


class CoordinatorCrash(BaseException):
    """This simulates a crash of the coordinator."""


@pytest.fixture
def home() -> Iterator[Database]:
    groups = {name: Database.open(None, shards=2) for name in GROUPS}
    with Database.open(None, shards=2) as database:
        database.gateway.groups = InProcess(groups)
        database.session().execute("CREATE TABLE t (id BIGINT PRIMARY KEY) ON GROUPS (east, north, west)")
        yield database
    for one in groups.values():
        one.close()


def settle(session: Session) -> int:
    return sum(
        resolve_abandoned(session.context.nodes.in_groups(), group, older_than_s=0) for group in GROUPS
    )


def count(session: Session) -> int:
    return session.execute("SELECT count(*) FROM t").fetchall()[0][0]


@pytest.mark.parametrize(
    ("last", "rows", "fast_path"),
    [
        ("PREPARE TRANSACTION", 0, "off"),
        ("INSERT INTO group_decisions", 0, "off"),
        ("COMMIT", 100, "off"),
        ("COMMIT PREPARED", 100, "off"),
        ("PREPARE TRANSACTION", 0, "on"),
        ("COMMIT", 100, "on"),
    ],
)
def test_in_doubt_transactions_are_resolved_by_the_deciding_group(
    home: Database, monkeypatch: pytest.MonkeyPatch, last: str, rows: int, fast_path: str
) -> None:
    (writer := home.session()).execute(f"SET {FAST_PATH} = {fast_path}")
    submit, end = GroupSessions.submit, GroupSessions.end

    def and_then_goes(run):
        def step(sessions, group, request, *more, **named):
            result, sql = (yield from run(sessions, group, request, *more, **named)), request.sql
            sql = "PREPARE TRANSACTION" if isinstance(request, StageBatch) and not request.decides else sql
            if sql == last or (last != "COMMIT" and sql.startswith(last)):
                sessions.close()
                raise CoordinatorCrash
            return result

        return step

    with monkeypatch.context() as patched:
        patched.setattr(GroupSessions, "submit", and_then_goes(submit))
        patched.setattr(GroupSessions, "end", and_then_goes(end))
        with pytest.raises(CoordinatorCrash):
            writer.execute("INSERT INTO t SELECT * FROM range(100)")
    session = home.session()
    settle(session)
    assert count(session) == rows
    session.execute("DELETE FROM t")  # Nobody has a lock any more.
    session.execute("INSERT INTO t SELECT * FROM range(100)")
    assert count(session) == 100
    assert settle(session) == 0


def test_a_commit_stands_even_if_the_deciding_group_cannot_make_it_visible(
    home: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    end = GroupSessions.end

    def and_cannot_show_it(sessions: GroupSessions, group: str, request):
        yield from end(sessions, group, request)
        if request.sql == "COMMIT":
            raise NotShownError("the change is committed, but cannot be shown: the disk is full")

    session = home.session()
    session.execute("BEGIN")
    session.execute("INSERT INTO t SELECT * FROM range(100)")
    with monkeypatch.context() as patched:
        patched.setattr(GroupSessions, "end", and_cannot_show_it)
        with pytest.raises(NotShownError):
            session.execute("COMMIT")
    settle(session)
    assert count(session) == 100


def test_an_interrupted_commit_does_not_affect_the_next_statement(
    home: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    def stop(*_: object) -> None:
        raise KeyboardInterrupt

    session = home.session()
    session.execute("BEGIN")
    session.execute("INSERT INTO t SELECT * FROM range(100)")
    with monkeypatch.context() as patched:
        patched.setattr(GroupSessions, "submit", stop)
        with pytest.raises(KeyboardInterrupt):
            session.execute("COMMIT")
    session.execute("INSERT INTO t VALUES (1000)")
    assert count(session) == 1


def test_a_killed_transaction_releases_its_locks(home: Database) -> None:
    session, other = home.session(), home.session()
    session.execute("BEGIN")
    session.execute("INSERT INTO t VALUES (1), (2), (3)")
    session.end_transaction(QueryCanceledError("it takes too long"))
    other.execute("SET lock_timeout = '20s'")
    other.execute("INSERT INTO t VALUES (1), (2), (3)")
    with pytest.raises(QueryCanceledError, match="it takes too long"):
        session.execute("INSERT INTO t VALUES (4)")
    session.execute("ROLLBACK")
    assert count(session) == 3


@pytest.mark.parametrize("group", GROUPS)
def test_a_failure_in_one_group_rolls_back_all_groups(home: Database, group: str) -> None:
    session = home.session()
    session.execute("BEGIN")
    session.execute("INSERT INTO t SELECT * FROM range(100)")
    with pytest.raises(Error):
        session.context.nodes.in_groups().execute(group, "SELECT nosuch")
    with pytest.raises(OperationalError):
        session.execute("COMMIT")
    assert count(session) == 0


@pytest.mark.slow_except(1)
@pytest.mark.not_slow
@pytest.mark.parametrize("writes", [True, False])
@pytest.mark.parametrize("is_noticed", [True, False])
def test_serializable_fails_after_a_failover_in_a_group_that_it_only_read(
    home: Database, writes: bool, is_noticed: bool
) -> None:
    session, west = home.session(), home.gateway.groups.databases["west"]
    session.execute("CREATE TABLE seen (id BIGINT) ON GROUPS (west)")
    node = west.gateway.cluster = Node(west, west)
    session.execute("SET consistency = 'weak'")
    session.execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
    session.execute("SELECT count(*) FROM seen").fetchall()
    if writes:
        session.execute("INSERT INTO t VALUES (1)")
        assert "west" not in session.context.nodes.in_groups().changed
    if is_noticed:
        session.context.nodes.in_groups().open("west").close()
    else:
        node.is_deposed = True
    with pytest.raises(SerializationError, match="nothing was committed"):
        session.execute("COMMIT")
    west.gateway.cluster = None
    assert not session.in_transaction
    assert count(session) == 0


def test_a_primary_that_is_in_doubt_answers_no_constraint_check(home: Database) -> None:
    session, west = home.session(), home.gateway.groups.databases["west"]
    session.execute("CREATE TABLE parent (id INT PRIMARY KEY) ON GROUPS (west)")
    session.execute("CREATE TABLE child (p INT REFERENCES parent) ON GROUPS (east)")
    session.execute("INSERT INTO parent VALUES (1)")
    west.gateway.cluster = Node(west, west, is_deposed=True)
    with pytest.raises(SerializationError):
        session.execute("INSERT INTO child VALUES (1)")
    west.gateway.cluster = None
    assert session.execute("FROM child").fetchall() == []


def test_decisions_are_purged_on_the_second_pass_regardless_of_clocks(home: Database) -> None:
    session, east = home.session(), home.gateway.groups.databases["east"].session()
    session.execute("INSERT INTO t SELECT * FROM range(100)")
    known = forget_decisions(session.context.nodes.in_groups(), GROUPS, {})
    session.execute("DELETE FROM t")
    east.execute("UPDATE group_decisions SET decided_at = '2000-01-01'")
    left = forget_decisions(session.context.nodes.in_groups(), GROUPS, known)
    assert len(known["east"]) == len(left["east"]) == 1
    assert {name for (name,) in east.execute("SELECT id FROM group_decisions").fetchall()} == left["east"]
    assert left["east"] != known["east"]
