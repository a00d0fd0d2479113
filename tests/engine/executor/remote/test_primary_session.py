"""A session copes with a primary that fails, does not respond, or is absent from the start."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import NoReturn

import pytest

from duckraft.engine.errors import OperationalError, QueryCanceledError, SerializationError
from duckraft.engine.executor.remote import primary_session
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.session import Session
from duckraft.engine.transactions.transaction import State
from tests.engine.executor.support import BackgroundSession
from tests.engine.gateway.support import error_of, rows
from tests.engine.two_nodes import Node, detached
from tests.support.waiting import until

pytestmark = pytest.mark.slow

COUNT = "SELECT count(*) FROM t"
SLOW = "CREATE TABLE slow AS FROM range(100000000000)"


@contextmanager
def without_primary(node: Node) -> Iterator[None]:
    """Remove the primary and all connections to it, and provide a new primary when the block ends."""
    primary, node.primary = node.primary, None
    for session in node.sessions:
        session.close()
    try:
        yield
    finally:
        node.primary = primary


def test_a_statement_waits_for_a_primary(node: Node, replica: Session) -> None:
    replica.execute("SET lock_timeout = '7s'")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    with ExitStack() as gone:
        gone.enter_context(without_primary(node))
        with BackgroundSession(node.database, "INSERT INTO t VALUES (5, 'e')", COUNT) as other:
            until(lambda: node.refused > 2)
            gone.close()
            assert other.rows() == [(5,)]
    replica.execute("INSERT INTO t VALUES (6, 'f')")
    assert node.sent.count("SET lock_timeout = '7s'") == 2  # The new session is like the old one.


def test_a_statement_times_out_without_a_primary(node: Node, replica: Session) -> None:
    rows(replica, COUNT)
    replica.execute("SET failover_timeout = '50ms'")
    with without_primary(node):
        for sql in ("INSERT INTO t VALUES (4, 'd')", COUNT, "BEGIN; SELECT 1"):
            error = error_of(replica, sql)
            assert error.sqlstate == ("42601" if ";" in sql else "57P03")
        assert error_of(replica, COUNT).retryable
        replica.execute("SET consistency = eventual")
        assert rows(replica, COUNT) == [(3,)]
    assert replica.execute("INSERT INTO t VALUES (4, 'd')").rowcount == 1


@pytest.mark.parametrize("sql", ["INSERT INTO t VALUES (4, 'd')", COUNT])
def test_a_statement_does_not_wait_for_a_primary_without_a_quorum(
    node: Node, replica: Session, sql: str
) -> None:
    replica.execute("SET failover_timeout = '1h'")
    node.has_quorum = False
    with without_primary(node):
        assert error_of(replica, sql).sqlstate == "57P03"
    replica.execute(sql)


@pytest.mark.not_slow
def test_waiting_for_a_primary_can_be_cancelled(node: Node, replica: Session) -> None:
    replica.execute("SET statement_timeout = '50ms'")
    with without_primary(node), pytest.raises(QueryCanceledError, match="statement timeout"):
        replica.execute("INSERT INTO t VALUES (4, 'd')")


@pytest.mark.parametrize("has_run", [False, True])
def test_a_write_whose_response_is_lost_is_not_retried(node: Node, replica: Session, has_run: bool) -> None:
    node.loses, node.loses_answer = "INSERT", has_run
    error = error_of(replica, "INSERT INTO t VALUES (4, 'd')")
    assert (error.sqlstate, error.outcome_known, error.retryable) == ("40003", False, False)
    assert rows(replica, COUNT) == [(4 if has_run else 3,)]


def test_a_statement_without_lasting_effects_is_retried(node: Node, replica: Session) -> None:
    node.loses = "FOR UPDATE"
    assert rows(replica, "SELECT n FROM t WHERE id = 1 FOR UPDATE") == [("a",)]
    node.loses = "SET lock_timeout"
    replica.execute("SET lock_timeout = '7s'")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    replica.execute("CREATE TEMP TABLE own AS SELECT 5 AS id, 'e' AS n")
    node.loses = "unnest"
    replica.execute("INSERT INTO t FROM own")
    assert rows(replica, COUNT) == [(5,)]


def test_failover_aborts_the_transaction_but_keeps_the_session(node: Node, replica: Session) -> None:
    for lost_with in ("SELECT", None):
        replica.execute("BEGIN")
        replica.execute("INSERT INTO t VALUES (4, 'd')")
        if lost_with is None:
            node.sessions[-1].close()
        node.loses = lost_with
        with pytest.raises(SerializationError) as found:
            replica.execute(COUNT)
        assert (found.value.sqlstate, found.value.retryable) == ("40001", True)
        assert error_of(replica, COUNT).sqlstate == "25P02"
        assert replica.execute("ROLLBACK").tag == "ROLLBACK"
        assert rows(replica, COUNT) == [(3,)]


@pytest.mark.parametrize("has_run", [False, True])
def test_a_commit_whose_answer_is_lost(node: Node, replica: Session, has_run: bool) -> None:
    replica.execute("BEGIN")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    node.loses, node.loses_answer = "COMMIT", has_run
    error = error_of(replica, "COMMIT")
    assert (error.sqlstate, error.outcome_known) == ("08007", False)
    assert not replica.in_transaction
    assert rows(replica, COUNT) == [(4 if has_run else 3,)]


def test_a_commit_after_the_primary_is_gone_says_that_nothing_was_committed(
    node: Node, replica: Session
) -> None:
    replica.execute("BEGIN")
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    node.sessions[-1].close()
    assert error_of(replica, "COMMIT").sqlstate == "40001"
    assert not replica.in_transaction
    assert rows(replica, COUNT) == [(3,)]


@pytest.mark.not_slow
def test_demotion_of_the_primary_aborts_its_transactions(node: Node) -> None:
    assert node.primary is not None
    old = node.primary
    cluster = old.gateway.cluster
    assert isinstance(cluster, Node)
    with old.session() as session, old.session() as reader:
        session.execute("BEGIN")
        session.execute("INSERT INTO t VALUES (4, 'd')")
        reader.execute("BEGIN")
        rows(reader, COUNT)
        cluster.primary, cluster.is_copied = node.database, False
        node.primary = node.database
        assert error_of(session, "INSERT INTO t VALUES (5, 'e')").sqlstate == "40001"
        session.execute("ROLLBACK")
        with detached(node.database), node.database.session() as other:
            other.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, n VARCHAR)")
        reader.execute("INSERT INTO t VALUES (7, 'g')")  # What it has read does not bind it.
        reader.execute("COMMIT")
    with node.database.session() as session:
        assert rows(session, "FROM t") == [(7, "g")]


@pytest.mark.parametrize(
    ("locking", "sqlstate"),
    [
        ("BEGIN; SELECT n FROM t WHERE id = 1 FOR UPDATE", "40001"),
        ("BEGIN; LOCK TABLE t", "40001"),
        ("BEGIN; SELECT pg_advisory_xact_lock(7)", "40001"),
        ("SELECT pg_advisory_lock(7)", "57P02"),
    ],
)
def test_demotion_releases_locks_and_notifies_their_session(node: Node, locking: str, sqlstate: str) -> None:
    assert node.primary is not None
    cluster = node.primary.gateway.cluster
    assert isinstance(cluster, Node)
    with node.primary.session() as session:
        for sql in locking.split("; "):
            session.execute(sql)
        cluster.primary, cluster.is_copied = node.database, False
        assert error_of(session, "SELECT 1 FROM t FOR UPDATE").sqlstate == sqlstate


@pytest.mark.not_slow
def test_a_write_in_flight_on_a_demoted_primary_is_retried(node: Node) -> None:
    assert node.primary is not None
    old, cluster = node.primary, node.primary.gateway.cluster
    assert isinstance(cluster, Node)
    cluster.is_copied = False
    for database, count in ((old, 100_000_000_000), (node.database, 2)):
        with detached(database), database.session() as session:
            session.execute("CREATE TABLE IF NOT EXISTS t (id BIGINT PRIMARY KEY, n VARCHAR)")
            session.execute(f"CREATE VIEW source AS SELECT range + 10 AS id, 'x' AS n FROM range({count})")
    with BackgroundSession(old, "SET statement_timeout = '1min'", "INSERT INTO t FROM source") as other:
        until(lambda: other.session.transaction is not None and bool(other.session.transaction.writers))
        node.primary = cluster.primary = node.database
        other.session.end_transaction(QueryCanceledError("another is the primary", sqlstate="40001"))
        other.rows()
    with node.database.session() as session:
        assert rows(session, "SELECT id FROM t ORDER BY id") == [(10,), (11,)]


def test_a_conflict_at_the_primary_is_reported_and_not_retried(node: Node, replica: Session) -> None:
    node.fails = SerializationError("rows were changed")
    assert error_of(replica, "UPDATE t SET n = 'x'").message == "rows were changed"
    assert replica.execute("UPDATE t SET n = 'x'").rowcount == 3


@pytest.mark.not_slow
def test_a_refused_connection_to_the_primary_is_retried(node: Node, replica: Session) -> None:
    def connect() -> NoReturn:
        node.connects = None
        raise OperationalError("connection refused", sqlstate="08001")

    node.connects = connect
    assert replica.execute("INSERT INTO t VALUES (4, 'd')").rowcount == 1


def test_a_forwarded_session_is_unusable_after_demotion(node: Node, replica: Session) -> None:
    assert node.primary is not None
    cluster = node.primary.gateway.cluster
    assert isinstance(cluster, Node)
    replica.execute("INSERT INTO t VALUES (4, 'd')")
    cluster.primary = None
    with node.primary.session(Client(node="here")) as served:
        started_at = time.monotonic()
        assert error_of(served, "INSERT INTO t VALUES (5, 'e')").sqlstate == "57P03"
        assert time.monotonic() - started_at < 5  # The other node waits, not this one.
    with BackgroundSession(node.database, "INSERT INTO t VALUES (5, 'e')") as other:
        until(lambda: len(node.sessions) > 3)  # It asks again and again.
        cluster.primary = node.primary
        other.rows()
    assert rows(replica, COUNT) == [(5,)]


@pytest.mark.not_slow
def test_locks_of_the_session_are_kept_at_the_primary_and_their_loss_is_reported(
    node: Node, replica: Session
) -> None:
    assert node.primary is not None
    rows(replica, "SELECT pg_advisory_lock(7)")
    replica.execute("LOCK RESOURCE 'job'")
    with node.primary.session() as other:
        assert rows(other, "SELECT pg_try_advisory_lock(7)") == [(False,)]
    replica.execute("UNLOCK RESOURCE 'job'")
    node.sessions[-1].close()
    error = error_of(replica, COUNT)
    assert (error.sqlstate, error.retryable) == ("57P02", False)
    assert rows(replica, COUNT) == [(3,)]
    for sql in (
        "SELECT pg_advisory_lock(7)",
        "SELECT pg_try_advisory_lock(8)",
        "SELECT pg_advisory_unlock(8)",
    ):
        rows(replica, sql)
    rows(replica, "SELECT pg_advisory_unlock(7)")
    node.sessions[-1].close()
    assert rows(replica, COUNT) == [(3,)]  # It had none to lose.


def test_a_cancel_and_a_timeout_reach_the_primary(node: Node, replica: Session) -> None:
    with BackgroundSession(node.database, SLOW) as other:
        until(lambda: len(node.sent) > 0)
        other.session.cancel()
        assert other.error().sqlstate == "57014"
    replica.execute("SET statement_timeout = '50ms'")
    with pytest.raises(QueryCanceledError, match="statement timeout"):
        replica.execute(SLOW)
    replica.execute("RESET statement_timeout")
    assert replica.execute("INSERT INTO t VALUES (4, 'd')").rowcount == 1


@pytest.mark.not_slow
def test_a_primary_that_does_not_answer_is_given_up(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(primary_session, "_CANCEL_TIMEOUT_S", 0.05)
    node.ignores_cancel = True
    node.hangs = "INSERT"
    with BackgroundSession(node.database, "INSERT INTO t VALUES (4, 'd')") as other:
        until(lambda: any("INSERT" in sql for sql in node.sent))
        other.session.cancel()
        error = other.error()
    assert (error.sqlstate, error.outcome_known) == ("40003", False)


def test_an_externally_ended_transaction_ends_at_the_primary_too(node: Node, replica: Session) -> None:
    replica.execute("BEGIN")
    replica.execute("DELETE FROM t")
    transaction = replica.transaction
    assert transaction is not None
    with node.database.session() as other:
        other.execute(f"KILL TRANSACTION '{transaction.id}'")
    until(lambda: transaction.state is State.FAILED and node.sessions[-1].closed)
    assert node.primary is not None
    with node.primary.session() as other:
        assert other.execute("UPDATE t SET n = 'x'").rowcount == 3  # Nobody holds a lock any more.
    assert error_of(replica, COUNT).sqlstate == "57014"
    replica.execute("ROLLBACK")
    assert rows(replica, COUNT) == [(3,)]


def test_the_remote_session_ends_with_the_local_one(node: Node) -> None:
    with node.database.session() as session:
        session.execute("BEGIN")
        session.execute("DELETE FROM t")
    assert [one.closed for one in node.sessions] == [True]
