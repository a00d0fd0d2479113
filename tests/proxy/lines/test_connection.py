"""The line protocol is tested over a raw socket."""

from __future__ import annotations

import json
import socket
import ssl
import threading
from base64 import b64encode
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pyarrow as pa
import pytest

from duckraft.engine.database import Database
from duckraft.engine.wal.rows import serialize_batch
from duckraft.proxy.address import Address
from duckraft.proxy.limits import Limits
from duckraft.proxy.lines import connection
from duckraft.proxy.lines.connection import LinesConnection
from duckraft.proxy.lines.framing import MARKER
from duckraft.proxy.lines.jobs import Job
from duckraft.proxy.tls import server_context
from tests.engine.two_nodes import two_nodes
from tests.proxy.certificates import make_certificate
from tests.proxy.server_thread import RunningServer, serving
from tests.support.waiting import until

LONG = "SELECT sum(a.range * b.range) FROM range(10000000) a, range(1000000) b"


class Client:
    """This client sends lines and reads replies."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        connection.settimeout(60)
        self._file = connection.makefile("rb")

    def send(self, *lines: str | dict[str, Any]) -> None:
        """Send each argument as a line."""
        texts = [line if isinstance(line, str) else json.dumps(line) for line in lines]
        self.socket.sendall("".join(f"{text}\n" for text in texts).encode())

    def read(self) -> Any:
        """Return the next reply, or None at EOF."""
        line = self._file.readline()
        return json.loads(line) if line else None

    def frame(self) -> bytes:
        """Return the body of the next reply, which must be a frame."""
        assert self._file.read(4) == b"\x00\x41\x52\x57"
        return self._file.read(int.from_bytes(self._file.read(8), "little"))

    def error(self) -> str:
        """Return the SQLSTATE of the next reply, which must be an error."""
        return str(self.read()["error"]["sqlstate"])

    def rest(self) -> list[Any]:
        """Stop sending, and return all replies up to EOF."""
        self.socket.shutdown(socket.SHUT_WR)
        return [json.loads(line) for line in self._file if line.strip()]

    def encrypt(self) -> None:
        """Upgrade the connection to TLS."""
        self.send({"starttls": True})
        assert self.read() == {"starttls": True}
        self._file.close()
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.socket = context.wrap_socket(self.socket)
        self._file = self.socket.makefile("rb")

    def close(self) -> None:
        """Close the connection."""
        self._file.close()
        self.socket.close()


@contextmanager
def connected(running: RunningServer, greets: bool = True) -> Iterator[Client]:
    """Connect a client, and read the greeting."""
    client = Client(socket.create_connection(("127.0.0.1", running.port)))
    try:
        if greets:
            assert client.read()["protocol"] == 1
        yield client
    finally:
        client.close()


@pytest.fixture
def database() -> Iterator[Database]:
    with Database.open(shards=1) as database:
        yield database


@pytest.fixture
def running(database: Database) -> Iterator[RunningServer]:
    with serving(database, LinesConnection) as running:
        yield running


@pytest.fixture
def client(running: RunningServer) -> Iterator[Client]:
    with connected(running) as client:
        yield client


def test_the_greeting_identifies_the_protocol(running: RunningServer) -> None:
    with connected(running, greets=False) as client:
        greeting = client.read()
    assert greeting.pop("duckraft")
    assert greeting == {
        "protocol": 1, "login": [], "encrypted": False, "starttls": False, "max_line_bytes": 16 << 20,
        "arrow": True, "frames": True,
    }  # fmt: skip


@pytest.mark.slow
def test_a_line_of_sql_is_answered_by_header_rows_and_end(client: Client) -> None:
    client.send("SELECT 1 AS a, 'x' AS b")
    assert client.rest() == [
        {"columns": [{"name": "a", "type": "INTEGER"}, {"name": "b", "type": "VARCHAR"}], "tag": "SELECT"},
        [1, "x"],
        {"end": {"tag": "SELECT", "rows": 1, "transaction": "none"}},
    ]


@pytest.mark.slow
def test_several_statements_on_a_line_end_at_the_first_error(client: Client) -> None:
    client.send("CREATE TABLE t (a INTEGER); INSERT INTO t VALUES (1), (2); SELECT nosuch; DROP TABLE t")
    client.send("SELECT count(*) FROM t")
    created, inserted, failed, _, counted, _ = client.rest()
    assert created == {"end": {"tag": "CREATE TABLE", "transaction": "none", "more": True}}
    assert inserted == {"end": {"tag": "INSERT 0 2", "rows": 2, "transaction": "none", "more": True}}
    assert failed["error"]["sqlstate"] == "42703"
    assert failed["error"]["position"] == 67
    assert counted == [2]


def test_an_empty_statement_gets_an_end_reply(client: Client) -> None:
    client.send("-- nothing;", ";", "", {"id": 1, "sql": ""})
    ends = client.rest()
    assert [end["end"]["tag"] for end in ends] == ["", "", ""]
    assert ends[2]["id"] == 1


@pytest.mark.slow
def test_requests_are_answered_in_order_under_their_ids(client: Client) -> None:
    client.send(*({"id": number, "sql": "SELECT ?", "params": [number]} for number in range(50)))
    replies = client.rest()
    assert [reply for reply in replies if isinstance(reply, list)] == [[number] for number in range(50)]
    assert [reply["id"] for reply in replies if "end" in reply] == list(range(50))


@pytest.mark.slow
def test_the_end_reply_has_the_transaction_status(client: Client) -> None:
    client.send("BEGIN", "SELECT nosuch", "SELECT 1", "ROLLBACK")
    begun, failed, refused, ended = client.rest()
    assert begun["end"]["transaction"] == "open"
    assert failed["error"]["transaction"] == "failed"
    assert refused["error"]["sqlstate"] == "25P02"
    assert ended["end"]["transaction"] == "none"


@pytest.mark.slow
def test_the_end_reply_has_the_status_of_a_transaction_on_the_primary() -> None:
    with (
        two_nodes() as node,
        serving(node.database, LinesConnection) as running,
        connected(running) as client,
    ):
        client.send(
            "BEGIN", "DELETE FROM t WHERE id = 1", "INSERT INTO t VALUES (2, 'b')", "COMMIT", "DELETE FROM t"
        )
        told = client.rest()
    assert [one.get("end", one.get("error"))["transaction"] for one in told] == [
        *("open", "open", "failed", "none", "none")
    ]
    assert [told[3]["end"]["tag"], told[4]["end"]["rows"]] == ["ROLLBACK", 3]


def test_several_statements_cannot_have_parameters(client: Client) -> None:
    client.send({"id": 1, "sql": "SELECT 1; SELECT ?", "params": [1]})
    (failed,) = client.rest()
    assert (failed["id"], failed["error"]["sqlstate"]) == (1, "42601")


def test_an_invalid_request_leaves_the_connection_usable(client: Client) -> None:
    client.send("{", {"id": 3, "nosuch": 1}, "SELECT 1")
    first, second, *answer = client.rest()
    assert first["error"]["sqlstate"] == second["error"]["sqlstate"] == "08P01"
    assert second["id"] == 3
    assert answer[1] == [1]


@pytest.mark.slow
def test_a_last_line_needs_no_line_break(client: Client) -> None:
    client.socket.sendall(b"SELECT 7")
    assert client.rest()[1] == [7]


@pytest.mark.slow
def test_a_cancel_reaches_running_and_queued_requests(client: Client) -> None:
    client.send(
        {"id": "runs", "sql": LONG}, {"id": "waits", "sql": "SELECT 1"}, {"id": "stays", "sql": "SELECT 2"}
    )
    client.send({"cancel": "waits"}, {"cancel": "nosuch"}, {"cancel": "runs"})
    runs, waits, _, stays, _ = client.rest()
    assert (runs["id"], runs["error"]["sqlstate"]) == ("runs", "57014")
    assert (waits["id"], waits["error"]["sqlstate"]) == ("waits", "57014")
    assert stays == [2]


def test_a_cancel_without_an_id_targets_the_running_request(client: Client) -> None:
    client.send(LONG, {"cancel": True})
    assert client.error() == "57014"


@pytest.mark.slow
def test_a_slow_cancel_does_not_affect_the_next_statement(
    running: RunningServer, client: Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    cancelling, next_begins = threading.Event(), threading.Event()
    cancel, run = LinesConnection.cancel, LinesConnection._run

    def cancel_late(self: LinesConnection) -> None:
        cancelling.set()
        next_begins.wait(0.1)
        cancel(self)

    def run_meanwhile(self: LinesConnection, job: Job) -> None:
        next_begins.set() if job.request.id == "next" else cancelling.wait(60)
        run(self, job)

    monkeypatch.setattr(LinesConnection, "cancel", cancel_late)
    monkeypatch.setattr(LinesConnection, "_run", run_meanwhile)
    client.send(
        {"id": "first", "sql": "SELECT 1"}, {"id": "next", "sql": "SELECT sum(range) FROM range(100000000)"}
    )
    (served,) = running.server.connections
    assert isinstance(served, LinesConnection)
    until(lambda: len(served._jobs) == 2)
    running.server.loop.call_soon_threadsafe(served._cancel_jobs, "first")
    replies = client.rest()
    assert [4999999950000000] in replies, replies


@pytest.mark.slow
def test_a_cancel_stops_a_streaming_result(client: Client) -> None:
    client.send({"id": 1, "sql": "SELECT * FROM range(1000000000)"})
    assert client.read()["id"] == 1
    assert client.read() == [0]
    client.send({"cancel": 1})
    while isinstance(reply := client.read(), list):
        pass
    assert reply["error"]["sqlstate"] == "57014"


@pytest.mark.slow
def test_a_ping_is_answered_while_a_statement_runs(client: Client) -> None:
    client.send({"id": 1, "sql": LONG}, {"ping": "there?"})
    assert client.read() == {"pong": "there?"}
    client.send({"cancel": 1})
    assert client.error() == "57014"


@pytest.mark.slow
def test_a_line_that_is_too_long_ends_the_connection(database: Database) -> None:
    with (
        serving(database, LinesConnection, limits=Limits(message_bytes=100)) as running,
        connected(running) as client,
    ):
        client.send("SELECT 1")
        assert client.read()["tag"] == "SELECT"
        client.send("x" * 101)
        replies = client.rest()
        assert replies[-1]["error"]["sqlstate"] == "54000", replies


def test_a_rejected_client_gets_the_reason(database: Database) -> None:
    limits = Limits(connections=1)
    with (
        serving(database, LinesConnection, limits=limits) as running,
        connected(running),
        connected(running, greets=False) as client,
    ):
        assert client.error() == "53300"


@pytest.mark.slow
def test_a_disconnect_cancels_the_statement(
    running: RunningServer, database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "PROBE_S", 0.05)
    with connected(running) as client:
        client.send("CREATE TABLE t (a INTEGER)", "BEGIN", "INSERT INTO t VALUES (1)", LONG)
        for _ in range(3):
            client.read()
    with connected(running) as client, database.session() as session:
        while len(running.server.connections) > 1:
            session.execute("SELECT 1").fetchall()
        client.send("DROP TABLE t")
        assert client.read()["end"]["tag"] == "DROP TABLE"


# Log-in.


@pytest.fixture
def guarded(database: Database) -> Database:
    with database.session() as session:
        session.execute("CREATE USER ada PASSWORD 'secret' SUPERUSER")
    return database


def test_nothing_runs_before_the_log_in(guarded: Database) -> None:
    with serving(guarded, LinesConnection) as running, connected(running) as client:
        client.send("SELECT 1", "SELECT 2")
        (only,) = client.rest()
        assert only["error"]["sqlstate"] == "28000"


def test_lines_have_a_lower_length_limit_before_login(guarded: Database) -> None:
    with serving(guarded, LinesConnection) as running, connected(running) as client:
        client.send("x" * (1 << 17))
        assert client.error() == "54000"


def test_a_password_is_rejected_on_an_insecure_connection(guarded: Database) -> None:
    with serving(guarded, LinesConnection) as running, connected(running) as client:
        client.send({"login": {"user": "ada", "password": "secret"}})
        assert client.error() == "28000"


def test_a_password_is_accepted_over_a_unix_socket(guarded: Database, tmp_path: Path) -> None:
    path = tmp_path / "socket"
    with serving(guarded, LinesConnection, Address(path=str(path))):
        for password, expected in (("secret", {"welcome": {"user": "ada"}}), ("wrong", None)):
            plain = socket.socket(socket.AF_UNIX)
            plain.connect(str(path))
            client = Client(plain)
            assert client.read()["login"] == ["SCRAM-SHA-256", "password"]
            client.send({"login": {"user": "ada", "password": password}}, "SELECT current_user")
            reply = client.read()
            if expected is None:
                assert reply["error"]["sqlstate"] == "28P01"
                assert client.read() is None
            else:
                assert reply == expected
            client.close()


def test_an_unknown_database_is_reported(running: RunningServer) -> None:
    with connected(running) as client:
        client.send({"login": {"database": "nosuch"}})
        assert client.error() == "3D000"


def test_an_unsupported_version_is_reported(running: RunningServer) -> None:
    with connected(running) as client:
        client.send({"login": {"protocol": 2}})
        reply = client.read()["error"]
    assert reply["sqlstate"] == "0A000"
    assert "supports version 1" in reply["hint"]


def test_a_second_log_in_is_refused_and_changes_nothing(running: RunningServer) -> None:
    with connected(running) as client:
        client.send({"login": {}}, {"login": {"user": "x"}}, {"response": "x"}, "SELECT 1")
        welcome, second, third, *answer = client.rest()
    assert welcome == {"welcome": {"user": ""}}
    assert second["error"]["sqlstate"] == third["error"]["sqlstate"] == "08P01"
    assert answer[1] == [1]


# Binary frames.

HANDED_IN = 'FROM "rows handed in"'
STREAM = serialize_batch(pa.record_batch({"a": [10, 0]}))


def framed(body: bytes, length: int | None = None) -> bytes:
    return MARKER + (len(body) if length is None else length).to_bytes(8, "little") + body


def test_arrow_comes_in_frames_only_if_the_request_asks_for_them(client: Client) -> None:
    request = {"sql": "SELECT 1 AS a", "arrow": "plain"}
    client.send({**request, "frames": True}, request, {"sql": "SELECT 2", "frames": True})
    assert "schema" in client.read()
    stream = client.frame()
    assert pa.ipc.open_stream(stream).read_all().to_pylist() == [{"a": 1}]
    _, _, line, _, _, values, _ = client.rest()
    assert (line, values) == ([[b64encode(stream).decode()]], [2])


def test_rows_are_uploaded_in_frames_and_an_empty_frame_discards_them(client: Client) -> None:
    client.socket.sendall(framed(STREAM) + framed(b"") + framed(STREAM))
    client.send({"rows": b64encode(STREAM).decode()}, HANDED_IN)
    assert client.rest()[1:-1] == [[10], [0], [10], [0]]


@pytest.mark.parametrize("body", [b"no Arrow", STREAM[:-16]], ids=["garbage", "cut"])
def test_a_frame_without_valid_arrow_fails_its_statement_only(client: Client, body: bytes) -> None:
    client.socket.sendall(framed(STREAM) + framed(body))
    client.send(HANDED_IN, "SELECT 1")
    assert client.error() == "22P03"
    assert client.rest()[1] == [1]


@pytest.mark.parametrize("cut", [4, 11, 12, 100])
def test_a_truncated_frame_is_reported(client: Client, cut: int) -> None:
    client.socket.sendall(framed(STREAM)[:cut])
    (only,) = client.rest()
    assert (only["error"]["sqlstate"], only["error"]["message"]) == (
        "08P01",
        "connection closed inside a frame",
    )


def test_an_oversized_frame_ends_the_connection_at_its_header(client: Client) -> None:
    client.socket.sendall(framed(b"", (16 << 20) + 1))
    assert (
        client.read()["error"]["message"]
        == "a frame of 16,777,217 bytes exceeds the limit of 16,777,216 bytes"
    )
    assert client.read() is None


@pytest.mark.parametrize(
    ("sent", "sqlstate"), [(framed(STREAM), "28000"), (framed(b"", 1 << 17), "54000")], ids=["small", "large"]
)
def test_frames_are_rejected_before_login(guarded: Database, sent: bytes, sqlstate: str) -> None:
    with serving(guarded, LinesConnection) as running, connected(running) as client:
        client.socket.sendall(sent)
        assert (client.error(), client.read()) == (sqlstate, None)


# Encryption.


@pytest.fixture(scope="module")
def tls(tmp_path_factory: pytest.TempPathFactory) -> ssl.SSLContext:
    certificate, key = make_certificate(tmp_path_factory.mktemp("tls"))
    return server_context(certificate, key)


@pytest.mark.slow
def test_a_connection_can_be_encrypted(guarded: Database, tls: ssl.SSLContext) -> None:
    with (
        serving(guarded, LinesConnection, tls=tls, requires_tls=True) as running,
        connected(running) as client,
    ):
        client.encrypt()
        greeting = client.read()
        assert (greeting["encrypted"], greeting["starttls"]) == (True, False)
        client.send({"login": {"user": "ada", "password": "secret"}}, "SELECT 1")
        assert client.read() == {"welcome": {"user": "ada"}}
        assert client.read()["tag"] == "SELECT"


def test_a_server_can_require_tls(database: Database, tls: ssl.SSLContext) -> None:
    with (
        serving(database, LinesConnection, tls=tls, requires_tls=True) as running,
        connected(running) as client,
    ):
        client.send("SELECT 1")
        assert client.error() == "28000"


def test_plaintext_pipelined_after_starttls_is_not_accepted(database: Database, tls: ssl.SSLContext) -> None:
    with serving(database, LinesConnection, tls=tls) as running, connected(running) as client:
        client.send({"starttls": True}, "SELECT 1")
        assert client.error() == "08P01"


def test_starttls_fails_without_a_server_certificate(client: Client) -> None:
    client.send({"starttls": True})
    assert client.error() == "0A000"
    assert client.read() is None


@pytest.mark.parametrize("cut", [0, 4])
def test_an_http_request_from_a_browser_is_not_executed(
    running: RunningServer, database: Database, cut: int
) -> None:
    request = b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nCREATE TABLE stolen (a INTEGER)\n"
    with connected(running) as client:
        client.socket.sendall(request[:cut])
        client.socket.sendall(request[cut:])
        replies = client.rest()
    assert [reply["error"]["sqlstate"] for reply in replies] == ["08P01"]
    assert not database.catalog.tables
