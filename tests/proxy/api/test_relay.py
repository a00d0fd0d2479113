"""Requests and responses pass between a socket and a worker in order, whatever the client and the server do."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPResponse

import pytest

from duckraft.proxy.api.connection import ApiConnection
from duckraft.proxy.api.messages import JSON, NDJSON
from tests.proxy.server_thread import serving
from tests.support.waiting import until

from .client import Api

_SLOW = "SELECT count(sleep_ms(1)) FROM range(30_000)"


@pytest.fixture
def running(database):
    with serving(database, ApiConnection) as found:
        yield found


@pytest.fixture
def raw(running):
    with socket.create_connection(("127.0.0.1", running.port), 60) as client:
        yield client


def _head(path, length, media_type=NDJSON, more=""):
    headers = f"Host: localhost\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n{more}"
    return f"POST /v1/{path} HTTP/1.1\r\n{headers}\r\n".encode()


def _query(sql, more=""):
    body = json.dumps({"sql": sql}).encode()
    return _head("query", len(body), JSON, more) + body


def _answer(client):
    with closing(HTTPResponse(client)) as response:
        response.begin()
        return response.status, json.load(response)


def _busy_client(running):
    until(lambda: any(one.has_session and one.is_busy for one in list(running.server.connections)))
    (client,) = running.server.connections
    return client


def test_pipelined_requests_are_answered_in_order(raw):
    raw.sendall(_query("SELECT 101") + _head("x", 2) + b"{}" + _query("SELECT 202") + b"garbage\r\n\r\n")
    with raw.makefile("rb") as stream:
        answers = stream.read().split(b"HTTP/1.1 ")[1:]
    assert [answer[:3] for answer in answers] == [b"200", b"404", b"200", b"400"]
    assert b"[[101]" in answers[0].replace(b" ", b"")
    assert b"[[202]" in answers[2].replace(b" ", b"")
    assert b"08P01" in answers[3]


@pytest.mark.parametrize("connection", ["close", "keep-alive"])
def test_the_sender_of_a_large_refused_body_reads_its_error(running, connection):
    with closing(Api("127.0.0.1", running.port, timeout=60)) as api:
        assert api.post("tables/missing", bytes(30 << 20), connection=connection).error == (404, "42P01")
        assert api.rows("SELECT 1") == [[1]]


def test_a_body_is_asked_for_only_if_its_request_is_accepted(raw, session):
    session.execute("CREATE TABLE t (v INT)")
    raw.sendall(_head("tables/t", 8, more="Expect: 100-continue\r\n"))
    assert raw.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
    raw.sendall(b'{"v": 1}')
    assert _answer(raw) == (200, {"count": 1})
    raw.sendall(_head("tables/missing", 8, more="Expect: 100-continue\r\n"))
    assert _answer(raw)[0] == 404
    assert raw.recv(1) == b""


def test_a_client_that_is_terminated_during_its_upload_loads_nothing(running, raw, session):
    session.execute("CREATE TABLE t (v INT)")
    raw.sendall(_head("tables/t", 100) + b'{"v": 1}\n')
    _busy_client(running).terminate()
    status, body = _answer(raw)
    assert (status, body["error"]["sqlstate"], raw.recv(1)) == (503, "57P01", b"")
    assert session.execute("FROM t").fetchall() == []


@pytest.mark.parametrize(
    "sent",
    [_query(_SLOW), _query(_SLOW + " " * 200_000), _query(_SLOW) * 2],
    ids=["short", "long", "pipelined"],
)
def test_a_disconnect_cancels_the_statement(running, raw, sent):
    raw.sendall(sent)
    session = _busy_client(running).session
    raw.close()
    until(lambda: session.closed, timeout_s=15)


def test_a_client_that_pipelines_without_reading_has_to_wait(raw):
    requests = b"GET /x HTTP/1.1\r\nHost: localhost\r\n\r\n" * 2_000_000
    raw.settimeout(2)
    with pytest.raises(TimeoutError):
        raw.sendall(requests)


def test_bytes_after_the_last_request_do_not_change_its_answer(running, raw):
    running.server.may_run.clear()
    raw.sendall(_query("SELECT 1", "Connection: close\r\n"))
    listening = _busy_client(running).listening
    before = listening.received_bytes
    raw.sendall(b"\r\n")
    until(lambda: listening.received_bytes > before)
    running.server.may_run.set()
    assert _answer(raw)[0] == 200


def test_a_shutdown_completes_the_response_in_progress(running, raw):
    raw.sendall(_query("SELECT repeat('x', 100) FROM range(300_000)"))
    client = _busy_client(running)
    with ThreadPoolExecutor(1) as pool:
        stopped = pool.submit(running.stop)
        until(lambda: running.server.is_stopping)
        assert client.is_busy  # The worker waits for its client, instead of buffering all rows.
        status, body = _answer(raw)
        assert (status, body["count"], raw.recv(1)) == (200, 300_000, b"")
        stopped.result()
