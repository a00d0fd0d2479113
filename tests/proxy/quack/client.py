"""A small client of Quack, of the server's own codec, which says what DuckDB's does."""

from __future__ import annotations

import http.client
import itertools
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from typing import Any

from duckraft.proxy.quack import wire
from tests.proxy.quack.wire.captured import capture

PATIENCE_S = 60.0
ENDLESS = "SELECT count(*) FROM range(1000000000000000) WHERE hash(range) = 0"

_CONSTRUCTED = {item["name"]: item["message"] for item in capture("v3-constructed")["items"]}
ASKS_SCHEMAS, ASKS_TABLES = (_CONSTRUCTED[name]["sql"] for name in ("catalog_schemas", "catalog_tables"))
"""What a DuckDB 2.0 asks at ATTACH."""

Row = tuple[Any, ...]


class RefusedError(Exception):
    """An ERROR_RESPONSE."""

    def __init__(self, response: wire.ErrorResponse) -> None:
        super().__init__(response.message)
        self.kind = response.exception_type
        self.sqlstate = dict(response.extra_info).get("sqlstate")


def post(port: int, body: bytes, tls: ssl.SSLContext | None = None) -> bytes:
    """The answer to a message, by a socket of its own."""
    if tls is None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    else:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=PATIENCE_S, context=tls)
    try:
        connection.request("POST", "/quack", body)
        response = connection.getresponse()
        assert response.status == 200
        return response.read()
    finally:
        connection.close()


def sent(port: int, body: bytes) -> socket.socket:
    """A socket by which a message was sent, and on which nobody waits for the answer."""
    one = socket.create_connection(("127.0.0.1", port))
    one.sendall(b"POST /quack HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
    return one


class Client:
    """A session. Safe for threads. Methods raise RefusedError."""

    def __init__(
        self,
        port: int,
        token: str = "none",
        version: int = 3,
        lease_s: int = 600,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self.port, self.version, self._tls = port, version, tls
        self._uuids = itertools.count(1)
        request = wire.ConnectionRequest(token, "v2.0.0", "test", version, version, "client", lease_s)
        body = post(port, wire.encode(request, version), tls)
        self.granted = self._decoded(body)
        self.id = wire.read_header(body).connection_id

    def encoded(self, request: wire.Request) -> bytes:
        """The bytes of a request of this session."""
        return wire.encode(request, self.version, self.id)

    def send(self, request: wire.Request) -> Any:
        """The answer to a request."""
        return self._decoded(post(self.port, self.encoded(request), self._tls))

    def prepare(self, sql: str, inline_rows: int | None = None) -> wire.PrepareResponse:
        """Begin a statement of the user's."""
        return self.send(wire.PrepareRequest(sql, next(self._uuids), inline_rows))

    def own(self, sql: str) -> list[Row]:
        """The rows of a statement that DuckDB sends by itself."""
        answer = self.send(wire.PrepareRequest(sql))
        assert not answer.needs_more_fetch
        return rows_in(answer.chunks)

    def __call__(self, sql: str) -> list[Row]:
        """All rows of a statement of the user's."""
        return self.rest(self.prepare(sql))

    def rest(self, begun: wire.PrepareResponse) -> list[Row]:
        """All rows of a statement that has begun."""
        rows = rows_in(begun.chunks)
        for index in itertools.count(1) if begun.needs_more_fetch else ():
            chunks = self.send(wire.FetchRequest(begun.query_uuid, index, index - 1)).chunks
            if not chunks:
                break
            rows += rows_in(chunks)
        return rows

    def send_rows(self, stream: str, index: int, types: Sequence[str], rows: Sequence[Row]) -> None:
        """Send a batch of a stream."""
        chunks = wire.chunks_of_rows(rows, [wire.logical_type(one) for one in types], self.version)
        assert self.send(wire.SendDataRequest(stream, chunks, index)) == wire.SendDataResponse()

    def feed(self, sql: str, types: Sequence[str], rows: Sequence[Row]) -> list[Row]:
        """Run a statement that has `{}` where it reads these rows."""
        begun = self.prepare(sql.format(stream_call("s", types)), 0)
        if rows:
            self.send_rows("s", 1, types, rows)
        self.send(wire.SendDataRequest("s", total_batches=int(bool(rows))))
        return self.rest(begun)

    def _decoded(self, body: bytes) -> Any:
        answer = wire.decode_response(body, self.version)
        if isinstance(answer, wire.ErrorResponse):
            raise RefusedError(answer)
        return answer


def stream_call(stream: str, types: Sequence[str]) -> str:
    """How a statement names a stream."""
    columns = ", ".join(f"col{at} {kind}" for at, kind in enumerate(types))
    return f"scan_data_from_quack_client('{stream}', NULL::STRUCT({columns}), ordered := true)"


def rows_in(chunks: Sequence[Any]) -> list[Row]:
    """The values of chunks."""
    return [tuple(row.values()) for chunk in chunks for row in chunk.batch.to_pylist()]


def until(holds: Callable[[], object]) -> None:
    """Wait for something that is about to happen."""
    end = time.monotonic() + PATIENCE_S
    while not holds():
        assert time.monotonic() < end
        time.sleep(0.01)
