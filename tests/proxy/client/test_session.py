"""A remote session is compared with an embedded session on the same database."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import duckraft
from duckraft.engine.database import Database
from duckraft.engine.errors import (
    Error,
    InterfaceError,
    OperationalError,
    ProgrammingError,
    QueryCanceledError,
)
from duckraft.engine.session import Session
from duckraft.proxy.address import Address
from duckraft.proxy.client import RemoteDatabase, RemoteSession, connect_remote
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.proxy.tls import server_context
from tests.engine.executor.support import cancelling
from tests.engine.two_nodes import two_nodes
from tests.proxy.certificates import make_certificate
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

LONG = "SELECT sum(a.range * b.range) FROM range(10000000) a, range(1000000) b"


@pytest.fixture(scope="module")
def database() -> Iterator[Database]:
    with Database.open(shards=2) as database:
        yield database


@pytest.fixture(scope="module")
def running(database: Database) -> Iterator[RunningServer]:
    with serving(database, LinesConnection) as running:
        yield running


def url(running: RunningServer, user: str = "ada") -> str:
    return f"duckraft://{user}@127.0.0.1:{running.port}"


@pytest.fixture(scope="module")
def remote_database(running: RunningServer) -> Iterator[RemoteDatabase]:
    with connect_remote(url(running)) as remote:
        yield remote


@pytest.fixture
def remote(remote_database: RemoteDatabase) -> Iterator[RemoteSession]:
    with remote_database.session() as session:
        yield session


@pytest.fixture
def embedded(database: Database) -> Iterator[Session]:
    with database.session() as session:
        yield session


def outcome(session: Session | RemoteSession, sql: str, parameters: Any = None) -> Any:
    """Return a statement's values with their types, or its error."""
    try:
        result = session.execute(sql, parameters)
        rows = result.fetchall()
    except Error as error:
        return (
            type(error),
            str(error),
            error.sqlstate,
            error.hint,
            error.detail,
            error.position,
            error.retryable,
        )
    return result.columns, result.tag, result.rowcount, result.plan, rows, [_types(row) for row in rows]


def _types(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _types(part) for key, part in value.items()}
    if isinstance(value, list | tuple):
        return type(value), [_types(part) for part in value]
    return type(value)


VALUES = [
    "NULL", "true", "1::TINYINT", "255::UTINYINT", "(-32768)::SMALLINT", "65535::USMALLINT", "(-2147483648)::INTEGER",
    "4294967295::UINTEGER", "9223372036854775807", "9007199254740993", "18446744073709551615::UBIGINT",
    "170141183460469231731687303715884105727::HUGEINT", "340282366920938463463374607431768211455::UHUGEINT",
    "123456789012345678901234567890123456789012345678901234567890::BIGNUM", "0.1::FLOAT", "0.1::DOUBLE",
    "1e300::DOUBLE", "'inf'::DOUBLE", "'-inf'::FLOAT", "(-0.0)::DOUBLE", "1.20::DECIMAL(10,2)", "0::DECIMAL(38,10)",
    "0.00000001::DECIMAL(18,8)", "12345678901234567890123456789012345678::DECIMAL(38,0)", "''", "'ä\U0001f986\n\"\\'",
    "chr(31) || '],['", "'\\x00\\xFF'::BLOB", "''::BLOB", "DATE '2026-01-31'", "DATE '0001-01-01'", "DATE 'infinity'",
    "DATE '10000-01-01'", "DATE '0044-03-15 (BC)'", "TIME '12:34:56.789012'", "TIME '24:00:00'",
    "TIME_NS '12:34:56.789012345'", "TIMETZ '12:34:56+05:30'", "TIMETZ '12:34:56-15:59:59'",
    "TIMESTAMP '2026-01-31 03:04:05.678901'", "TIMESTAMP 'infinity'", "TIMESTAMP '294247-01-10 04:00:54'",
    "TIMESTAMP_S '2026-01-31 03:04:05'", "TIMESTAMP_MS '2026-01-31 03:04:05.678'",
    "TIMESTAMP_NS '2026-01-31 03:04:05.678901234'", "TIMESTAMPTZ '2026-01-31 03:04:05.678901+02'",
    "TIMESTAMPTZ 'infinity'", "INTERVAL '1 year 2 months 3 days 04:05:06.789'", "INTERVAL '-1 day 1 microsecond'",
    "INTERVAL '0 days'", "'101010'::BIT", "'a05d20bb-9022-44f4-8db5-c44dc52588ba'::UUID", "'{\"a\": [1, 2.50]}'::JSON",
    "'a'::ENUM('a', 'b')", "'POINT(1 2)'::GEOMETRY", "[]", "[1, NULL]", "[[1.5::DECIMAL(4,2)], NULL, []]",
    "array_value(1, 2, 3)", "array_value([DATE '2026-01-31'], NULL)", "{'a': 1, 'b c': [DATE '2026-01-31']}",
    "{'key': [1], 'value': [2]}", "row(1, 'x', 1.5)", "row([1], {'a': 'x'::BLOB})", "MAP {'a': 1, 'b': NULL}",
    "MAP {[1]: 'a'}", "MAP {{'a': 1}: 'a'}", "MAP {array_value(1, 2): 1}", "MAP {DATE '2026-01-31': 1.5}",
    "MAP {}::MAP(INTEGER[], INTEGER)", "MAP {1.50::DECIMAL(4,2): ['x'::BLOB]}", "MAP {MAP {1: 2}: 3}",
    "MAP {1::VARIANT: 'a'}", "MAP {union_value(a := 1): 'a'}",
    "union_value(d := DATE '2026-01-31')::UNION(d DATE, s VARCHAR)", "union_value(a := [1.5])",
    "union_value(a := NULL)",
    "1::VARIANT", "1.5::DOUBLE::VARIANT", "[1::VARIANT, 'x'::VARIANT, NULL]", "DATE '2026-01-31'::VARIANT",
    "'{\"a\": 1, \"b\": [1.5, null]}'::JSON::VARIANT", "18446744073709551615::UBIGINT::VARIANT",
    "array_value(1, 2)::VARIANT",
]  # fmt: skip


@pytest.mark.slow_except(42)
@pytest.mark.parametrize("value", VALUES)
def test_values_match_the_embedded_database(remote: RemoteSession, embedded: Session, value: str) -> None:
    for sql in (f"SELECT {value} AS a, 1", f"SELECT [{value}] AS a", f"SELECT {{'x': {value}}} AS a"):
        assert outcome(remote, sql) == outcome(embedded, sql)


NESTED_VALUES = st.recursive(
    st.sampled_from(VALUES),
    lambda inner: st.one_of(
        inner.map(lambda one: f"[{one}, NULL, {one}]"),
        inner.map(lambda one: f"array_value({one}, NULL)"),
        st.tuples(inner, inner).map(lambda two: f"{{'a': {two[0]}, 'b \"': {two[1]}}}"),
        st.tuples(inner, inner).map(lambda two: f"row({two[0]}, {two[1]})"),
        inner.map(lambda one: f"MAP {{1: {one}}}"),
        inner.map(lambda one: f"union_value(a := {one})"),
    ),
    max_leaves=4,
)


@pytest.mark.slow
@settings(max_examples=40, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(value=NESTED_VALUES)
def test_nested_values_match_the_embedded_database(
    remote: RemoteSession, embedded: Session, value: str
) -> None:
    sql = f"SELECT {value} AS a"
    assert outcome(remote, sql) == outcome(embedded, sql)


def test_nan_arrives(remote: RemoteSession) -> None:
    ((single, (other,)),) = remote.execute("SELECT 'nan'::DOUBLE, ['nan'::FLOAT]").fetchall()
    assert single != single
    assert other != other


@pytest.mark.parametrize(
    "parameters",
    [
        [1, "x"], [1 << 53, None], [-(1 << 127), (1 << 128) - 1], [1.5, float("inf")], [Decimal("1.20"), True],
        [b"\0\xff", bytearray(b"x")], [date(2026, 1, 31), [1, None]], [(1, 2), {"a": 1}],
        [{"key": [1], "value": ["x"]}, [Decimal("1.5")]], [{1: 2}, {}], [1 << 200, 1], [1],
    ],
)  # fmt: skip
def test_parameters_are_bound_as_in_the_embedded_database(
    remote: RemoteSession, embedded: Session, parameters: list[Any]
) -> None:
    sql = "SELECT $1 AS a, typeof($1) AS b, $2 AS c, typeof($2) AS d"
    assert outcome(remote, sql, parameters) == outcome(embedded, sql, parameters)


def test_parameters_can_have_names(remote: RemoteSession) -> None:
    assert remote.execute("SELECT $b - $a", {"a": 1, "b": 3}).fetchall() == [(2,)]


@pytest.mark.slow
def test_statement_outcomes_match_the_embedded_database() -> None:
    told = []
    with (
        Database.open(shards=2) as other,
        serving(other, LinesConnection) as beside,
        connect_remote(url(beside)) as remote_database,
        remote_database.session() as remote,
    ):
        other.gateway.access.allow_files = True  # So that statements need not be looked at before they run.
        told.append([outcome(remote, sql) for sql in STATEMENTS])
    with Database.open(shards=2) as other, other.session() as embedded:
        told.append([outcome(embedded, sql) for sql in STATEMENTS])
    assert told[0] == told[1]


STATEMENTS = [
    "CREATE TABLE t (a INTEGER PRIMARY KEY, b VARCHAR) SHARD BY HASH (a)",
    "INSERT INTO t VALUES (1, 'x'), (2, 'y')",
    "INSERT INTO t VALUES (3, 'z') RETURNING a, b",
    "INSERT INTO t VALUES (3, 'z')",
    "SELECT * FROM t WHERE a = 2",
    "SELECT a, sum(a) OVER () FROM t ORDER BY a",
    "EXPLAIN SELECT * FROM t WHERE a = 2",
    "SELECT nosuch FROM t",
    "SELEC",
    "",
    ";",
    "SELECT 1; SELECT 2",
    "SELECT 'x;y';",
    "UPDATE t SET b = 'w' WHERE a > 1",
    "BEGIN",
    "DELETE FROM t",
    "SAVEPOINT s",
    "ROLLBACK",
    "SELECT count(*) FROM t",
    "SHOW TABLES",
    "DROP TABLE t",
]


def test_a_result_stays_readable_while_the_next_statements_run(remote: RemoteSession) -> None:
    small, large = remote.execute("SELECT 7"), remote.execute("SELECT * FROM range(50000)")
    assert large.fetchmany(3) == [(0,), (1,), (2,)]
    assert remote.execute("SELECT 42").fetchall() == [(42,)]
    assert len(large.fetchall()) == 49_997
    assert small.fetchall() == [(7,)]


def test_a_mid_stream_error_is_raised_by_its_own_result(remote: RemoteSession) -> None:
    sql = "SELECT CASE WHEN range = 90000 THEN error('late') ELSE range END FROM range(100000)"
    result = remote.execute(sql)
    assert remote.execute("SELECT 42").fetchall() == [(42,)]
    with pytest.raises(Error, match="late"):
        result.fetchall()


def test_abandoning_a_result_ends_its_statement(remote: RemoteSession) -> None:
    for close in (True, False):
        result = remote.execute("SELECT * FROM range(100000000000)")
        assert result.fetchone() == (0,)
        if close:
            result.close()
        del result
        assert remote.execute("SELECT 42").fetchall() == [(42,)]


def test_another_thread_can_cancel(remote: RemoteSession) -> None:
    remote.execute("SELECT 1").fetchall()
    with cancelling(remote.cancel), pytest.raises(QueryCanceledError):
        remote.execute(LONG).fetchall()
    assert remote.execute("SELECT 42").fetchall() == [(42,)]


def test_a_cancel_that_overtakes_its_statement_is_not_lost(
    remote: RemoteSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    remote.execute("SET statement_timeout = '20s'")
    send = remote._wire.send

    def send_late(line: bytes) -> None:
        monkeypatch.setattr(remote._wire, "send", send)
        remote.cancel()
        send(line)

    monkeypatch.setattr(remote._wire, "send", send_late)
    with pytest.raises(QueryCanceledError, match="user request"):
        remote.execute(LONG).fetchall()


def test_a_cancel_does_not_affect_the_next_statement(remote: RemoteSession) -> None:
    for _ in range(50):
        result = remote.execute("SELECT 1")
        remote.cancel()
        with suppress(QueryCanceledError):
            assert result.fetchall() == [(1,)]
        assert remote.execute("SELECT 2").fetchall() == [(2,)]


def test_an_interrupted_statement_does_not_confuse_the_next(
    remote: RemoteSession, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted() -> bytes:
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(remote._wire, "receive", interrupted)
        with pytest.raises(KeyboardInterrupt):
            remote.execute("SELECT 1")
    assert remote.execute("SELECT 2").fetchall() == [(2,)]


def test_a_statement_that_is_too_long_leaves_the_session_as_it_is(remote: RemoteSession) -> None:
    with pytest.raises(ProgrammingError) as caught:
        remote.execute("SELECT length(?)", ["x" * (17 << 20)])
    assert caught.value.sqlstate == "54000"
    assert remote.execute("SELECT length(?)", ["x" * (15 << 20)]).fetchall() == [(15 << 20,)]


def test_the_client_tracks_transaction_status(remote: RemoteSession) -> None:
    assert not remote.in_transaction
    remote.execute("BEGIN")
    assert remote.transaction_state == "open"
    with pytest.raises(ProgrammingError):
        remote.execute("SELECT nosuch")
    assert remote.transaction_state == "failed"
    remote.execute("ROLLBACK")
    assert not remote.in_transaction


def test_ping_reaches_the_server(remote: RemoteSession) -> None:
    remote.execute("SELECT * FROM range(100000)").fetchmany(1)
    remote.ping()
    assert remote.execute("SELECT 42").fetchall() == [(42,)]


def test_a_lost_connection_raises_and_closes_the_session(database: Database) -> None:
    with serving(database, LinesConnection) as running:
        remote = connect_remote(url(running)).session()
        remote.execute("SELECT 1").fetchall()
    with pytest.raises(OperationalError) as caught:
        remote.execute("SELECT 2")
    assert caught.value.sqlstate in ("57P01", "08006")
    assert remote.closed
    with pytest.raises(InterfaceError):
        remote.execute("SELECT 3")


def test_unread_rows_are_discarded_with_their_session(remote: RemoteSession) -> None:
    reader = remote.execute("SELECT * FROM range(100000)").fetch_record_batch()
    reader.read_next_batch()
    remote.close()
    with pytest.raises(InterfaceError, match="the session was closed"):
        reader.read_all()


def test_a_lost_response_means_an_unknown_outcome() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

        def serve() -> None:
            connection, _ = listener.accept()
            with connection:
                connection.sendall(b'{"duckraft":"x","protocol":1,"login":[]}\n')
                connection.recv(10_000)
                connection.sendall(b'{"welcome":{"user":""}}\n')
                connection.recv(10_000)

        thread = threading.Thread(target=serve)
        thread.start()
        remote = connect_remote(f"duckraft://127.0.0.1:{port}").session()
        with pytest.raises(OperationalError) as caught:
            remote.execute("INSERT INTO t VALUES (1)")
        thread.join()
    assert (caught.value.sqlstate, caught.value.outcome_known) == ("08006", False)


@pytest.mark.parametrize(
    "greeting", [b"", b"SSH-2.0-OpenSSH\n", b"[1]\n", b'{"duckraft":"9","protocol":9}\n']
)
def test_a_non_duckraft_server_is_reported(greeting: bytes) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]

        def serve() -> None:
            connection, _ = listener.accept()
            connection.sendall(greeting)
            connection.close()

        thread = threading.Thread(target=serve)
        thread.start()
        with pytest.raises(OperationalError) as caught:
            connect_remote(f"duckraft://127.0.0.1:{port}")
        thread.join()
    assert caught.value.sqlstate in ("08P01", "08006")


def test_connecting_to_the_postgresql_port_fails_immediately(database: Database) -> None:
    with serving(database, PostgresConnection) as running, pytest.raises(OperationalError) as caught:
        connect_remote(f"duckraft://127.0.0.1:{running.port}?connect_timeout=20")
    assert caught.value.sqlstate == "08006"
    assert "the line protocol port" in str(caught.value.hint)


def test_a_silent_server_times_out() -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        with pytest.raises(OperationalError) as caught:
            connect_remote(f"duckraft://127.0.0.1:{port}?connect_timeout=0.05")
    assert caught.value.sqlstate == "08001"


def test_a_refused_connection_is_reported(tmp_path: Path) -> None:
    with pytest.raises(OperationalError) as caught:
        connect_remote(f"duckraft:///?socket={tmp_path / 'nothing'}")
    assert caught.value.sqlstate == "08001"


# Log-in and encryption.


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    return make_certificate(tmp_path_factory.mktemp("tls"))


@pytest.fixture(scope="module")
def guarded(certificate: tuple[Path, Path]) -> Iterator[RunningServer]:
    """Run a server with a user and TLS support."""
    with Database.open(shards=1) as database:
        with database.session() as session:
            session.execute("CREATE USER ada PASSWORD 'sécret' SUPERUSER")
        with serving(database, LinesConnection, tls=server_context(*certificate)) as running:
            yield running


@pytest.mark.slow
def test_a_user_logs_in_by_a_password(guarded: RunningServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DUCKRAFT_PASSWORD", "sécret")
    for mode in ("disable", "prefer", "require"):
        with connect_remote(f"{url(guarded)}?sslmode={mode}") as remote, remote.session() as session:
            assert remote.is_encrypted == (mode != "disable")
            assert session.execute("SELECT 1").fetchall() == [(1,)]


@pytest.mark.parametrize(("user", "password"), [("ada", "wrong"), ("nobody", "sécret")])
def test_a_wrong_password_and_an_unknown_user_look_alike(
    guarded: RunningServer, monkeypatch: pytest.MonkeyPatch, user: str, password: str
) -> None:
    monkeypatch.setenv("DUCKRAFT_PASSWORD", password)
    with pytest.raises(OperationalError) as caught:
        connect_remote(url(guarded, user))
    assert caught.value.sqlstate == "28P01"
    assert str(caught.value) == f'password authentication failed for user "{user}"'


def test_the_user_is_prompted_for_a_missing_password(
    guarded: RunningServer, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.delenv("DUCKRAFT_PASSWORD", raising=False)
    monkeypatch.setenv("DUCKRAFT_PASSFILE", str(tmp_path / "none"))
    with pytest.raises(OperationalError, match="a password is required"):
        connect_remote(url(guarded))
    asked = []

    def ask(user: str) -> str:
        asked.append(user)
        return "sécret"

    with connect_remote(url(guarded), ask) as remote:
        remote.session().close()
        assert remote.session().execute("SELECT 1").fetchall() == [(1,)]
    assert asked == ["ada"]


@pytest.mark.slow
def test_the_certificate_is_verified_on_request(
    guarded: RunningServer, certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DUCKRAFT_PASSWORD", "sécret")
    verified = f"{url(guarded)}?sslmode=verify-full"
    with pytest.raises(OperationalError, match="not trusted"):
        connect_remote(verified)
    with connect_remote(f"{verified}&sslrootcert={certificate[0]}") as remote:
        assert remote.is_encrypted
        large = remote.session().execute("SELECT range, 'x' || range FROM range(100000)")
        assert len(large.fetchall()) == 100_000


def test_the_authority_can_be_checked_without_the_name(
    database: Database, certificate: tuple[Path, Path]
) -> None:
    # The certificate is for 127.0.0.1, and not for this address of the same machine.
    elsewhere = Address("127.0.0.2", 0)
    with serving(database, LinesConnection, elsewhere, tls=server_context(*certificate)) as running:
        place = f"duckraft://ada@127.0.0.2:{running.port}?sslrootcert={certificate[0]}&sslmode="
        with connect_remote(f"{place}verify-ca") as remote:
            assert remote.is_encrypted
        with pytest.raises(OperationalError, match="not trusted"):
            connect_remote(f"{place}verify-full")


def test_a_client_can_have_a_certificate_of_its_own(
    database: Database, certificate: tuple[Path, Path]
) -> None:
    file, key = certificate
    with serving(database, LinesConnection, tls=server_context(file, key, file)) as running:
        place = f"{url(running)}?sslmode=require"
        with pytest.raises(OperationalError):
            connect_remote(place).session().execute("SELECT 1")
        place += f"&sslcert={file}&sslkey={key}"
        with connect_remote(place) as remote:
            assert remote.session().execute("SELECT 1").fetchall() == [(1,)]
        key.chmod(0o644)
        try:
            with pytest.raises(OperationalError, match="is accessible to other users"):
                connect_remote(place)
        finally:
            key.chmod(0o600)


def test_a_server_without_tls_is_rejected_if_tls_is_required(running: RunningServer) -> None:
    with pytest.raises(OperationalError, match="does not support TLS"):
        connect_remote(f"{url(running)}?sslmode=require")


def test_a_unix_socket_can_be_used(database: Database, tmp_path: Path) -> None:
    path = tmp_path / "socket"
    with (
        serving(database, LinesConnection, Address(path=str(path))),
        connect_remote(f"duckraft:///?socket={path}") as remote,
    ):
        assert remote.session().execute("SELECT 1").fetchall() == [(1,)]


# DB-API.


def test_connect_takes_a_url(running: RunningServer) -> None:
    with duckraft.connect(url(running)) as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT i, i::DECIMAL(4,2) AS d FROM range(3) t(i) WHERE i > ?", [0])
        assert cursor.description is not None
        assert [column[:2] for column in cursor.description] == [("i", "BIGINT"), ("d", "DECIMAL(4,2)")]
        assert cursor.fetchall() == [(1, Decimal("1.00")), (2, Decimal("2.00"))]


def test_a_remote_connection_has_transactions_and_arrow(running: RunningServer) -> None:
    with duckraft.connect(url(running), autocommit=False) as connection:
        connection.execute("CREATE TABLE many (a INTEGER, b VARCHAR)")
        connection.executemany("INSERT INTO many VALUES (?, ?)", [(number, "x") for number in range(20)])
        assert connection.in_transaction
        connection.rollback()
        assert connection.execute("SELECT count(*) FROM many").fetchall() == [(0,)]
        table = connection.execute("SELECT 1 AS a, 'x' AS b").fetch_arrow_table()
        assert table.to_pylist() == [{"a": 1, "b": "x"}]
        connection.commit()
        connection.execute("DROP TABLE many")


def test_options_of_an_embedded_database_are_refused_with_a_url(running: RunningServer) -> None:
    with pytest.raises(duckraft.InterfaceError, match="shards"):
        duckraft.connect(url(running), shards=2)


@pytest.mark.slow
def test_a_remote_session_works_as_a_nodes_session_on_the_primary() -> None:
    with two_nodes() as node:
        assert node.primary is not None
        with (
            serving(node.primary, LinesConnection) as running,
            connect_remote(f"duckraft://127.0.0.1:{running.port}") as remote,
            node.database.session() as session,
        ):
            node.connects, node.takes_rows = remote.session, False
            session.execute("SET VARIABLE n = 'x'")
            session.execute("INSERT INTO t SELECT range, getvariable('n') FROM range(10, 5000)")
            assert session.execute("SELECT count(*) FROM t").fetchall() == [(4993,)]
            session.execute("BEGIN")
            result = session.execute("SELECT id FROM t WHERE n = 'x' ORDER BY id")
            assert result.fetchone() == (10,)
            session.execute("DELETE FROM t")
            assert len(result.fetchall()) == 4989
            assert session.execute("SELECT id FROM t").fetch_arrow_table().num_rows == 0
            session.execute("ROLLBACK")
            session.execute("CREATE TEMP TABLE own AS SELECT id + 10000 AS id, n FROM t")
            assert session.execute("INSERT INTO t FROM own").rowcount == 4993
            session.execute("SET statement_timeout = '100ms'")
            with pytest.raises(QueryCanceledError, match="statement timeout"):
                session.execute("CREATE TABLE slow AS FROM range(100000000000)")


def test_an_idle_session_knows_that_its_server_is_gone(database: Database) -> None:
    with serving(database, LinesConnection) as other, connect_remote(url(other)) as remote:
        session = remote.session()
        session.execute("SELECT 1").fetchall()
        assert not session.closed
        other.stop()

        def is_closed() -> bool:
            session.notice_loss()
            return session.closed

        until(is_closed)
        with pytest.raises(InterfaceError):
            session.execute("SELECT 1")
