"""A session that loses its connection at an exact point reports whether the outcome is known."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.database import Database
from duckraft.engine.errors import Error, OperationalError
from duckraft.proxy.lines.connection import LinesConnection
from tests.faults.isolation.clients import transaction
from tests.proxy.server_thread import serving

from .clients import NODE_FAILURE_SQLSTATES, ReconnectingSession, RemoteStore
from .links import CLIENT, Links

COMMITTED = b'"COMMIT"'
"""In the answer to COMMIT."""


@pytest.fixture
def links() -> Iterator[Links]:
    """Yield a `Links` without any relays."""
    with Links() as links:
        yield links


@pytest.fixture
def url(links: Links) -> Iterator[str]:
    """Yield the URL of a relay to a server with an empty table `t`."""
    with Database.open() as database, serving(database, LinesConnection) as server:
        database.session().execute("CREATE TABLE t (i INTEGER)")
        yield f"duckraft://test@{links.relay('server', str(server.address))}?sslmode=disable"
        links.close()


def insert(session: ReconnectingSession) -> Error | None:
    """Insert a row in a transaction, and return the error, if any."""

    def work() -> None:
        session.execute("INSERT INTO t VALUES (1)")

    return transaction(session.execute, "BEGIN", work)


def test_a_commit_whose_answer_is_lost_has_an_unknown_outcome(links: Links, url: str) -> None:
    session = ReconnectingSession([url], 30)
    links.before(COMMITTED, 1, links.terminate, source="server")
    error = insert(session)
    assert error is not None
    assert error.sqlstate in NODE_FAILURE_SQLSTATES
    assert not error.outcome_known
    assert session.execute("FROM t") == [(1,)]
    session.close()


def test_a_transaction_that_loses_its_connection_before_commit_has_failed(links: Links, url: str) -> None:
    session = ReconnectingSession([url], 30)
    links.before(b"INSERT", 1, links.terminate, source=CLIENT)
    error = insert(session)
    assert error is not None
    assert error.outcome_known
    assert session.execute("FROM t") == []
    session.close()


def test_a_single_statement_whose_answer_is_lost_has_an_unknown_outcome(links: Links, url: str) -> None:
    session = ReconnectingSession([url], 30)
    links.before(b"INSERT", 1, links.terminate, source="server")
    with pytest.raises(OperationalError) as raised:
        session.execute("INSERT INTO t VALUES (1)")
    assert not raised.value.outcome_known
    assert session.execute("FROM t") == [(1,)]
    session.close()


def test_the_next_node_is_tried_and_an_error_is_raised_if_none_is_reachable(url: str) -> None:
    nobody = "duckraft://test@127.0.0.1:1"
    store = RemoteStore([nobody, url], 30)
    assert [store.connect()("SELECT 1") for _ in range(2)] == [[(1,)]] * 2
    store.close()
    with pytest.raises(OperationalError) as raised:
        ReconnectingSession([nobody], 0).execute("SELECT 1")
    assert raised.value.sqlstate in NODE_FAILURE_SQLSTATES
    assert raised.value.outcome_known
