"""The client handles corrupt frames and interrupted reads."""

from __future__ import annotations

import json
import socket
from collections.abc import Iterator

import pyarrow as pa
import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.gateway.results.query_start import always
from duckraft.engine.wal.rows import serialize_batch
from duckraft.proxy.client.session import RemoteSession
from duckraft.proxy.client.target import Target
from duckraft.proxy.client.wire import Wire
from duckraft.proxy.lines.batches import encode_schema
from duckraft.proxy.lines.framing import MARKER, frame_header

BATCH = pa.record_batch({"a": [1, 2, 3]})
STREAM = serialize_batch(BATCH)
FRAME = frame_header([STREAM]) + STREAM
VALUES = {"id": 1, "columns": [{"name": "a", "type": "BIGINT"}], "tag": "SELECT"}
HEADER = json.dumps({**VALUES, "schema": encode_schema(BATCH.schema)}).encode() + b"\n"

Ends = tuple[Wire, socket.socket]


@pytest.fixture
def ends() -> Iterator[Ends]:
    """Provide the client's end of a connection, and the socket of a fake server."""
    here, there = socket.socketpair()
    with here, there:
        here.setblocking(False)
        wire = Wire(Target("server", sslmode="disable"), here)
        wire.established()
        yield wire, there


@pytest.mark.parametrize(
    ("reply", "sqlstate", "message"),
    [
        (HEADER + FRAME[:6], "08006", "lost"),
        (HEADER + FRAME[:-20], "08006", "lost"),
        (HEADER + MARKER + b"\xff" * 8, "54000", "exceeds the limit"),
        (HEADER + frame_header([b"no Arrow"]) + b"no Arrow", "08P01", "could not parse"),
        (HEADER + frame_header([STREAM[:-20]]) + STREAM[:-20], "08P01", "could not parse"),
        (HEADER + frame_header([]), "08P01", "could not parse"),
        (HEADER + b"\0BAD marker\n", "08P01", "could not parse"),
        (json.dumps(VALUES).encode() + b"\n" + FRAME, "08P01", "instead of values"),
        (FRAME, "08P01", "unexpected rows"),
    ],
    ids=[
        "cut header",
        "cut body",
        "oversized",
        "garbage",
        "cut stream",
        "empty",
        "marker",
        "values",
        "early",
    ],
)
def test_a_bad_frame_is_an_error_that_closes_the_session(
    ends: Ends, reply: bytes, sqlstate: str, message: str
) -> None:
    wire, server = ends
    server.sendall(reply)
    server.shutdown(socket.SHUT_WR)
    session = RemoteSession(wire)
    with pytest.raises(OperationalError, match=message) as caught:
        session.execute("FROM t", arrow=always).fetch_arrow_table()
    assert (caught.value.sqlstate, caught.value.outcome_known, session.closed) == (sqlstate, False, True)


def _interrupt(*_: object) -> None:
    raise KeyboardInterrupt


def test_ctrl_c_while_waiting_inside_a_frame_loses_nothing(
    ends: Ends, monkeypatch: pytest.MonkeyPatch
) -> None:
    wire, server = ends
    server.sendall(FRAME[:50])
    with monkeypatch.context() as patched:
        patched.setattr(wire, "_wait", _interrupt)
        with pytest.raises(KeyboardInterrupt):
            wire.receive()
    server.sendall(FRAME[50:])
    assert wire.receive() == STREAM


def test_ctrl_c_that_drops_bytes_ends_the_connection(ends: Ends, monkeypatch: pytest.MonkeyPatch) -> None:
    wire, server = ends
    server.sendall(FRAME)
    with monkeypatch.context() as patched:
        patched.setattr(wire._splitter, "feed", _interrupt)
        with pytest.raises(KeyboardInterrupt):
            wire.receive()
    with pytest.raises(OperationalError) as caught:
        wire.receive()
    assert caught.value.sqlstate == "08006"
