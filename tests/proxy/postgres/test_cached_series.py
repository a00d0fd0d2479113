"""The event loop answers prepared point statements exactly as a worker would."""

from __future__ import annotations

import socket
import threading
from collections.abc import Iterator
from contextlib import closing
from typing import Any
from unittest.mock import patch
from uuid import UUID

import psycopg
import pytest

from duckraft.engine.database import Database
from duckraft.engine.postgres.preparation import Preparer
from duckraft.proxy.postgres.backend import Backend
from duckraft.proxy.postgres.connection import PostgresConnection
from duckraft.proxy.postgres.reader import match_single_execution, split_unnamed_parse
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

from . import frames

pytestmark = pytest.mark.slow

QUERY = "SELECT id, balance, name FROM account WHERE id = $1"
LOOKUP = b"".join((frames.describe("P"), frames.execute(), frames.SYNC))


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=4) as database:
        session = database.session()
        session.execute("CREATE TABLE account (id BIGINT PRIMARY KEY, balance INTEGER, name VARCHAR)")
        session.execute(
            "INSERT INTO account SELECT i, i * 2, nullif('n' || i, 'n7') FROM range(100) AS r (i)"
        )
        yield database


@pytest.fixture
def server(database: Database) -> Iterator[RunningServer]:
    with serving(database, PostgresConnection) as running:
        yield running


@pytest.fixture
def asked(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Record the values of each series that was answered immediately."""
    values: list[Any] = []
    usual = Backend.try_cached

    def try_cached(backend: Backend, data: bytes) -> bytes | None:
        answer = usual(backend, data)
        if answer is not None and (series := match_single_execution(split_unnamed_parse(data)[1])):
            values.append(series[0].values)
        return answer

    monkeypatch.setattr(Backend, "try_cached", try_cached)
    monkeypatch.setattr(PostgresConnection, "reads_directly", False)
    return values


class Client:
    """This client sends frames, and reads up to the response to Sync."""

    def __init__(self, server: RunningServer) -> None:
        self.socket = socket.create_connection(("127.0.0.1", server.port), timeout=60)
        self.is_hasty = False
        self._server = server.server
        self._file = self.socket.makefile("rb")
        self.socket.sendall(frames.startup())
        self.answer()

    def answer(self) -> list[tuple[bytes, bytes]]:
        """Return the messages up to ReadyForQuery as (kind, body) pairs."""
        found: list[tuple[bytes, bytes]] = []
        while not found or found[-1][0] != b"Z":
            kind = self._file.read(1)
            assert kind, "the server has hung up"
            found.append((kind, self._file.read(int.from_bytes(self._file.read(4)) - 4)))
        return found

    def ask(self, data: bytes) -> list[tuple[bytes, bytes]]:
        """Send a series once the last worker has finished, since a running worker would bypass the fast path."""
        until(lambda: not any(one.is_busy for one in list(self._server.connections)) or self.is_hasty)
        self.socket.sendall(data)
        return self.answer()

    def prepare(self, sql: str = QUERY, runs: int = 3) -> None:
        """Prepare a statement as "s", and run it until it has a cached plan."""
        self.ask(frames.parse(sql, "s") + frames.SYNC)
        for _ in range(runs):
            self.ask(frames.bind([b"1"], "s") + LOOKUP)

    def look_up(self, key: int) -> list[tuple[bytes, bytes]]:
        return self.ask(frames.bind([str(key).encode()], "s") + LOOKUP)

    def close(self) -> None:
        self._file.close()
        self.socket.close()


@pytest.fixture
def client(server: RunningServer) -> Iterator[Client]:
    with closing(Client(server)) as client:
        yield client


@pytest.mark.parametrize("key", [1, 7, 500])
@pytest.mark.parametrize("code", [0, 1])
@pytest.mark.parametrize("is_described", [True, False])
def test_a_lookup_is_answered_byte_by_byte_like_any_query(
    client: Client, asked: list[Any], key: int, code: int, is_described: bool
) -> None:
    client.ask(frames.parse(QUERY, "s") + frames.SYNC)
    series = frames.bind([str(key).encode()], "s", result_formats=[code])
    series += LOOKUP if is_described else frames.execute() + frames.SYNC
    answers = [client.ask(series) for _ in range(5)]
    assert asked == [(str(key).encode(),)] * 2
    assert answers == answers[:1] * 5


def unnamed(sql, *values):
    return frames.parse(sql) + frames.bind(values) + LOOKUP


@pytest.mark.not_slow
def test_a_lookup_that_is_parsed_each_time_needs_no_worker(client, asked):
    answers = [client.ask(unnamed(QUERY, b"1")) for _ in range(6)]
    assert asked == [(b"1",)] * 2
    assert answers == answers[:1] * 6
    assert client.ask(frames.bind([b"1"]) + LOOKUP) == answers[0][1:]


def test_a_statement_that_is_parsed_each_time_follows_ddl(database, client):
    series = unnamed("SELECT * FROM account WHERE id = $1", b"1")
    for _ in range(4):
        client.ask(series)
    database.session().execute("ALTER TABLE account ADD COLUMN more INTEGER DEFAULT 42")
    assert all(client.ask(series)[3][1].endswith(b"42") for _ in range(4))
    database.session().execute("DROP TABLE account")
    assert b"42P01" in client.ask(series)[-2][1]


def test_a_write_that_is_parsed_each_time_reports_its_error_in_place(database, client):
    for key in range(100, 105):
        client.ask(unnamed("INSERT INTO account (id) VALUES ($1)", str(key).encode()))
    refused = client.ask(unnamed("INSERT INTO account (id) VALUES ($1)", b"104"))
    assert [kind for kind, _ in refused] == [b"1", b"2", b"n", b"E", b"Z"]
    assert b"23505" in refused[-2][1]
    assert database.session().execute("SELECT count(*) FROM account").fetchall() == [(105,)]


@pytest.mark.not_slow
def test_a_batch_that_is_parsed_each_time_is_translated_again_only_after_ddl(database, client):
    series = unnamed(
        "INSERT OR REPLACE INTO account (id, name) SELECT unnest($1::bigint[]), 'long'", b"{1,2}"
    )
    first = client.ask(series)
    with patch.object(Preparer, "prepare", side_effect=AssertionError):
        assert client.ask(series) == first
    client.ask(
        frames.query("DROP TABLE account; CREATE TABLE account (id bigint PRIMARY KEY, name varchar(2))")
    )
    assert b"22001" in client.ask(series)[-2][1]


def test_a_statement_that_is_parsed_each_time_sees_a_changed_temporary_table(client):
    for columns in ("1 AS a", "1 AS a, 2 AS b"):
        client.ask(frames.query(f"CREATE OR REPLACE TEMP TABLE account AS SELECT {columns}"))
        for _ in range(4):
            row = client.ask(unnamed("SELECT * FROM account WHERE a = $1", b"1"))[3][1]
            assert row.endswith(columns[-6].encode())


def test_a_lookup_counts_as_a_statement(database: Database, client: Client, asked: list[Any]) -> None:
    client.prepare()
    client.look_up(7)
    before = database.gateway.monitor.kinds()["query"]
    client.look_up(7)
    after = database.gateway.monitor.kinds()["query"]
    assert asked[-1] == (b"7",)
    assert (after.calls, after.rows) == (before.calls + 1, before.rows + 1)


def test_a_row_is_looked_up_by_its_uuid(
    database: Database, server: RunningServer, client: Client, asked: list[Any]
) -> None:
    session = database.session()
    session.execute("CREATE TABLE parcel (id UUID PRIMARY KEY, n INTEGER)")
    session.execute("INSERT INTO parcel VALUES ($1, 42)", [UUID(int=5)])
    client.ask(frames.parse("SELECT n FROM parcel WHERE id = $1", "s") + frames.SYNC)
    series = frames.bind([str(UUID(int=5)).encode()], "s") + LOOKUP
    answers = [client.ask(series) for _ in range(4)]
    assert answers == answers[:1] * 4
    assert answers[0][2][1].endswith(b"42")
    assert len(asked) == 1


def test_a_transaction_sees_its_own_writes(client: Client) -> None:
    client.prepare()
    usual = client.look_up(1)
    client.ask(frames.query("BEGIN; UPDATE account SET balance = -5 WHERE id = 1"))
    within = client.look_up(1)
    assert within[2][1].endswith(b"\x02-5\0\0\0\x02n1")
    assert within[-1] == (b"Z", b"T")
    client.ask(frames.query("ROLLBACK"))
    assert client.look_up(1) == usual


def test_a_transaction_needs_no_worker(database, client, asked):
    texts = ["BEGIN", "UPDATE account SET balance = balance + $1 WHERE id = 1", QUERY, "COMMIT"]
    for number, sql in enumerate(texts):
        client.ask(frames.parse(sql, f"s{number}") + frames.SYNC)
    series = [frames.bind(values, f"s{at}") + LOOKUP for at, values in enumerate([[], [b"0"], [b"1"], []])]
    for _ in range(4):
        asked.clear()
        answers = [client.ask(one) for one in series]
    assert asked == [(), (b"0",), (b"1",), ()]
    client.ask(frames.query("SET fast_path = off"))
    assert [client.ask(one) for one in series] == answers


def test_a_write_that_waits_for_a_lock_does_not_stop_the_loop(database, server, client):
    client.prepare("UPDATE account SET balance = balance + 1 WHERE id = $1")
    holder = database.session()
    holder.execute("BEGIN")
    holder.execute("SELECT * FROM account WHERE id = 1 FOR UPDATE").fetchall()
    client.ask(frames.query("BEGIN"))
    client.socket.sendall(frames.bind([b"1"], "s") + LOOKUP)
    until(lambda: any(not one.granted for one in database.gateway.transactions.locks.snapshot()))
    with closing(Client(server)) as other:
        other.is_hasty = True
        assert other.ask(frames.query("SELECT 1"))[-1] == (b"Z", b"I")
    holder.execute("COMMIT")
    assert client.answer()[-2:] == [(b"C", b"UPDATE 1\0"), (b"Z", b"T")]


def test_the_portal_of_a_cached_series_is_there_until_the_transaction_ends(client, asked):
    client.prepare()
    client.ask(frames.query("BEGIN"))
    client.look_up(1)
    assert asked == [(b"1",)]
    assert client.ask(frames.execute() + frames.SYNC) == [(b"C", b"SELECT 0\0"), (b"Z", b"T")]


def test_other_messages_may_come_while_a_row_is_looked_up(client: Client) -> None:
    client.prepare()
    usual = [client.look_up(key) for key in range(10)]
    pipelined = b"".join(frames.bind([str(key).encode()], "s") + LOOKUP for key in range(10))
    for _ in range(5):
        # In pieces, so that the first series is under way when the others come.
        first = frames.bind([b"0"], "s") + LOOKUP
        client.socket.sendall(first)
        client.socket.sendall(pipelined[len(first) :] + frames.query("SELECT count(*) FROM account"))
        assert [client.answer() for _ in range(10)] == usual
        assert client.answer()[1][1].endswith(b"100")


def test_a_change_of_the_table_is_seen_at_once(database: Database, client: Client, asked: list[Any]) -> None:
    client.prepare("SELECT * FROM account WHERE id = $1")
    client.look_up(1)
    assert asked == [(b"1",)]
    database.session().execute("ALTER TABLE account ADD COLUMN more INTEGER DEFAULT 42")
    refused = client.look_up(3)
    assert [kind for kind, _ in refused][-2:] == [b"E", b"Z"]
    assert b"cached plan must not change result type" in refused[-2][1]
    client.ask(frames.message(b"C", b"Ss\0") + frames.SYNC)
    client.prepare("SELECT * FROM account WHERE id = $1")
    assert client.look_up(3)[2][1].endswith(b"42")


@pytest.mark.not_slow
def test_a_dropped_table_is_an_error(database: Database, client: Client) -> None:
    client.prepare()
    client.look_up(3)
    database.session().execute("DROP TABLE account")
    assert b"42P01" in client.look_up(3)[-2][1]


def test_a_revoke_takes_effect_immediately(database: Database, server: RunningServer) -> None:
    admin = database.session()
    for sql in ("CREATE USER ada PASSWORD 'secret'", "GRANT SELECT ON account TO ada"):
        admin.execute(sql)
    where = f"host=127.0.0.1 port={server.port} user=ada password=secret dbname=duckraft"
    with psycopg.connect(where, autocommit=True) as connection:
        query = "SELECT balance FROM account WHERE id = %s"
        for _ in range(5):
            assert connection.execute(query, [4], prepare=True).fetchall() == [(8,)]
        admin.execute("REVOKE SELECT ON account FROM ada")
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            connection.execute(query, [4], prepare=True)


def test_an_invalid_key_value_takes_the_normal_path(client: Client, asked: list[Any]) -> None:
    client.prepare()
    assert b"22P02" in client.ask(frames.bind([b"x"], "s") + LOOKUP)[-2][1]
    kinds = [kind for kind, _ in client.ask(frames.bind([None], "s") + LOOKUP)]
    assert kinds == [b"2", b"T", b"C", b"Z"]
    assert asked == []


def test_a_paused_server_looks_nothing_up(server: RunningServer, client: Client, asked: list[Any]) -> None:
    client.prepare()
    server.server.may_run.clear()
    client.socket.sendall(frames.bind([b"1"], "s") + LOOKUP)
    client.socket.settimeout(0.3)
    with pytest.raises(TimeoutError):
        client.socket.recv(1)
    client.socket.settimeout(60)
    server.server.may_run.set()
    assert client.socket.recv(1) == b"2"
    assert asked == []


def test_a_cached_row_needs_no_worker_and_follows_writes(database, client, monkeypatch):
    client.prepare()
    for balance in (40, 41, 42):
        database.session().execute("UPDATE account SET balance = ? WHERE id = 1", [balance])
        assert str(balance).encode() in client.look_up(1)[2][1]
    monkeypatch.setattr(PostgresConnection, "handle", None)
    assert b"42" in client.look_up(1)[2][1]


def test_a_server_that_stops_answers_the_lookups_under_way(server: RunningServer, client: Client) -> None:
    client.prepare()
    for key in range(20):
        client.socket.sendall(frames.bind([str(key).encode()], "s") + LOOKUP)
        assert client.answer()[-1] == (b"Z", b"I")
    server.stop()
    assert b"57P01" in client._file.read()


def test_many_clients_get_their_own_rows(server: RunningServer, asked: list[Any]) -> None:
    wrong: list[object] = []

    def work(first: int) -> None:
        with closing(Client(server)) as client:
            client.is_hasty = True
            client.prepare("SELECT balance FROM account WHERE id = $1")
            for key in [*range(first, 100, 8)] * 3:
                row = client.look_up(key)[2]
                if row != (b"D", b"\0\1\0\0\0" + bytes([len(str(key * 2))]) + str(key * 2).encode()):
                    wrong.append((key, row))

    threads = [threading.Thread(target=work, args=(first,)) for first in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not wrong
    assert asked
