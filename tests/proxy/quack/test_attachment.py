"""Quack sessions are authenticated, limited and expired."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.session import Session
from duckraft.proxy.control import Control
from duckraft.proxy.limits import Limits
from duckraft.proxy.quack import attachment, wire
from duckraft.proxy.quack.connection import QuackConnection
from tests.proxy.quack.client import ENDLESS, TABLES_QUERY, TIMEOUT_S, Client, RefusedError, sent
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

pytestmark = pytest.mark.slow

LISTED = "SELECT session FROM duckraft.sessions WHERE protocol = 'quack'"


@pytest.fixture(autouse=True)
def quick_sweeps(monkeypatch: pytest.MonkeyPatch) -> None:
    """Speed up the sweeps, each of which counts as one second of a lease."""
    monkeypatch.setattr("duckraft.proxy.server.SWEEP_S", 0.1)


def _ask(session: Session, sql: str) -> list[tuple[object, ...]]:
    return session.execute(sql).fetchall()


def test_a_token_has_its_users_privileges(running: RunningServer, session: Session) -> None:
    session.execute("CREATE USER ada PASSWORD 'a: secret' CONNECTION LIMIT 1")
    session.execute("GRANT SELECT ON t TO ada")
    session.execute("CREATE TABLE hidden AS SELECT 1 AS a")
    for token in ("ada:wrong", "a secret", "nobody:a: secret"):
        with pytest.raises(RefusedError, match=r"^Authentication failed") as raised:
            Client(running.port, token)
        assert raised.value.sqlstate == "28P01"
    client = Client(running.port, "ada:a: secret")
    assert len(client.own(TABLES_QUERY)) == 2
    assert len(client("SELECT #1 FROM main.t")) == 3
    assert client.feed("SELECT count(*) FROM t JOIN {} ON col0 = i", ["INTEGER"], [(1,)]) == [(1,)]
    for sql in (
        "SELECT #1 FROM main.hidden",
        "SELECT NULL::BOOLEAN FROM main.hidden",
        "CALL duckraft('PAUSE')",
    ):
        with pytest.raises(RefusedError, match="42501"):
            client(sql)
    with pytest.raises(RefusedError, match="42501"):
        client.feed("INSERT INTO main.t SELECT * FROM {}", ["INTEGER", "VARCHAR"], [(4, "d")])
    with pytest.raises(RefusedError, match="too many connections"):
        Client(running.port, "ada:a: secret")
    events = _ask(session, "SELECT event, user_name FROM duckraft.audit WHERE protocol = 'quack'")
    assert {("refused", "ada"), ("refused", None), ("log-in", "ada")} <= set(events)
    assert "secret" not in str(_ask(session, "FROM duckraft.audit"))
    session.execute("ALTER USER ada NOLOGIN")
    until(lambda: not _ask(session, LISTED))
    with pytest.raises(RefusedError, match="57P01"):
        client("SELECT 1")


def test_an_anonymous_session_loses_access_once_a_user_exists(client: Client, session: Session) -> None:
    session.execute("CREATE USER ada PASSWORD 'secret'")
    for sql in ("FROM t", TABLES_QUERY):
        with pytest.raises(RefusedError, match=r"SQLSTATE: (28000|42501)"):
            client(sql)


@pytest.mark.not_slow
def test_a_disconnect_during_login_uses_no_slot(
    running: RunningServer, session: Session, monkeypatch: pytest.MonkeyPatch
) -> None:
    session.execute("CREATE USER ada PASSWORD 'secret'")
    has_left = threading.Event()
    monkeypatch.setattr(running.server.logins.authentication, "check", lambda *_: has_left.wait(TIMEOUT_S))
    with sent(running.port, wire.encode(wire.ConnectionRequest("ada:secret", "", "", 3, 3), 3)):
        until(lambda: any(one._running for one in list(running.server.connections)))
        (one,) = running.server.connections
    until(lambda: not running.server.connections)
    has_left.set()
    until(one.over.done)
    assert (running.server._used_slots, _ask(session, LISTED)) == (0, [])


@pytest.mark.not_slow
def test_repeated_login_failures_are_throttled(running: RunningServer, session: Session) -> None:
    session.execute("CREATE USER ada PASSWORD 'secret'")
    running.server.logins._limit._now = lambda: 0.0
    for _ in range(3):
        with pytest.raises(RefusedError, match="28P01"):
            Client(running.port, "ada:wrong")
    with pytest.raises(RefusedError, match="too many failed login attempts"):
        Client(running.port, "ada:secret")
    until(lambda: not running.server.connections)


def test_a_token_can_select_another_database(client: Client) -> None:
    client("CREATE DATABASE shop")
    other = Client(client.port, "/shop:")
    assert other.own(TABLES_QUERY) == []
    with pytest.raises(RefusedError, match="3D000"):
        Client(client.port, "/nosuch:")
    client("DROP DATABASE shop WITH (FORCE)")
    with pytest.raises(RefusedError, match="57P01"):
        other("SELECT 1")


@pytest.mark.not_slow
def test_an_unsupported_version_is_rejected(running: RunningServer) -> None:
    first = Client(running.port, version=1)
    assert (first.granted.version, first.granted.lease_s) == (1, 0)
    with pytest.raises(RefusedError, match="Unsupported Quack version"):
        first.send(wire.ConnectionRequest("none", min_version=4, max_version=5))


def test_sessions_use_connection_slots_and_are_counted(session: Session) -> None:
    with serving(session.database, QuackConnection, limits=Limits(connections=1)) as running:
        client = Client(running.port)
        client("SELECT 1")
        with pytest.raises(RefusedError, match="too many clients"):
            Client(running.port)
        until(lambda: len(running.server.connections) == 1)
        (listener,) = Control(running.server, lambda: None).listeners()
        assert (listener.protocol, listener.connections, listener.refused) == ("quack", 1, 1)
        assert (listener.accepted, listener.statements) == (2, 1)
        assert min(listener.received_bytes, listener.sent_bytes) > 0
        client.send(wire.Disconnect())
        assert _ask(session, LISTED) == []
        assert Client(running.port)("SELECT 1") == [(1,)]


@pytest.mark.not_slow
def test_a_silent_version_1_client_is_evicted(session: Session, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attachment, "_EVICTABLE_AFTER_S", 0.0)
    with serving(session.database, QuackConnection, limits=Limits(connections=1)) as running:
        silent = Client(running.port, version=1)
        assert silent.own("SELECT current_setting('idle_in_transaction_session_timeout')") == [("10min",)]
        (first,) = running.server.connections
        until(lambda: not first.is_busy)
        first.last_used_at -= running.server.limits.login_timeout_s
        until(lambda: not first.is_heard)
        assert Client(running.port)("SELECT 1") == [(1,)]
        until(first.over.done)
        with pytest.raises(RefusedError, match="53300"):
            silent.own("SELECT 1")


def test_a_lease_that_is_not_renewed_ends_session_and_transaction(
    running: RunningServer, session: Session
) -> None:
    client = Client(running.port)
    client("BEGIN")
    client("DELETE FROM t WHERE i = 1")
    (one,) = running.server.connections
    one._lease_s = 1
    assert session.execute("UPDATE t SET s = 'free' WHERE i = 1").rowcount == 1
    until(one.over.done)
    with pytest.raises(RefusedError, match="Connection heartbeat lease expired"):
        client.send(wire.Heartbeat())
    with pytest.raises(RefusedError, match="Invalid connection id"):
        client("COMMIT")


@pytest.mark.timed
def test_heartbeats_renew_a_lease_but_do_not_reset_the_idle_timeout(session: Session) -> None:
    with serving(session.database, QuackConnection, limits=Limits(idle_timeout_s=2.0)) as running:
        client = Client(running.port, lease_s=15)
        with pytest.raises(RefusedError, match="idle timeout"):
            until(lambda: not client.send(wire.Heartbeat()))


@pytest.mark.not_slow
def test_a_session_is_killed(client: Client, running: RunningServer, session: Session) -> None:
    session.database.gateway.server = Control(running.server, lambda: None)
    with ThreadPoolExecutor(1) as pool:
        asked = pool.submit(client, ENDLESS)
        until(lambda: _ask(session, f"{LISTED} AND state = 'active'"))
        ((name,),) = _ask(session, LISTED)
        session.execute(f"KILL SESSION '{name}'")
        with pytest.raises(RefusedError, match=r"SQLSTATE: 57"):
            asked.result()
    until(lambda: not running.server.connections)


def test_statements_wait_while_the_server_is_paused(client: Client, running: RunningServer) -> None:
    running.server.may_run.clear()
    (one,) = running.server.connections
    with ThreadPoolExecutor(1) as pool:
        asked = pool.submit(client, "SELECT 1")
        until(lambda: one._running)
        assert Client(running.port)("SHOW SHARDS")
        assert not asked.done()
        running.server.may_run.set()
        assert asked.result() == [(1,)]


def test_a_server_that_stops_lets_a_transaction_end_over_new_sockets(
    running: RunningServer, session: Session
) -> None:
    idle, working = Client(running.port), Client(running.port)
    working("BEGIN")
    working("DELETE FROM t")
    stopped = asyncio.run_coroutine_threadsafe(running.server.stop(), running.server.loop)
    until(lambda: len(_ask(session, LISTED)) == 1 and len(running.server.connections) == 1)
    with pytest.raises(RefusedError, match=r"due to shutdown|server is shutting down|Invalid connection id"):
        idle("SELECT 1")
    with pytest.raises(RefusedError, match="57P03"):
        Client(running.port)
    assert len(working("FROM range(100000)")) == 100000
    working("COMMIT")
    stopped.result(TIMEOUT_S)
    assert _ask(session, "FROM t") == []
    with pytest.raises(ConnectionRefusedError):
        Client(running.port)
