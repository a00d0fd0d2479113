"""A small Quack client mimics DuckDB's, using the server's own codec."""

from __future__ import annotations

import http.client
import itertools
import socket
import ssl
from collections.abc import Sequence
from typing import Any

from duckraft.proxy.quack import wire
from tests.proxy.quack.wire.capture_files import capture

TIMEOUT_S = 60.0
ENDLESS = "SELECT count(*) FROM range(1000000000000000) WHERE hash(range) = 0"

_CONSTRUCTED = {item["name"]: item["message"] for item in capture("v3-constructed")["items"]}
SCHEMAS_QUERY, TABLES_QUERY = (_CONSTRUCTED[name]["sql"] for name in ("catalog_schemas", "catalog_tables"))
"""DuckDB 2.0 sends these catalog queries at ATTACH."""

Row = tuple[Any, ...]


class RefusedError(Exception):
    """This exception represents an ERROR_RESPONSE from the server."""

    def __init__(self, response: wire.ErrorResponse) -> None:
        super().__init__(response.message)
        self.kind = response.exception_type
        self.sqlstate = dict(response.extra_info).get("sqlstate")


def post(port: int, body: bytes, tls: ssl.SSLContext | None = None) -> bytes:
    """POST a Quack message on a new connection, and return the response body."""
    if tls is None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
    else:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=TIMEOUT_S, context=tls)
    try:
        connection.request("POST", "/quack", body)
        response = connection.getresponse()
        assert response.status == 200
        return response.read()
    finally:
        connection.close()


def sent(port: int, body: bytes) -> socket.socket:
    """POST a Quack message on a new socket, and return the socket without reading the response."""
    one = socket.create_connection(("127.0.0.1", port))
    one.sendall(b"POST /quack HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n%b" % (len(body), body))
    return one


class Client:
    """This class is a thread-safe Quack session. Its methods raise RefusedError."""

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
        """Encode a request with this session's protocol version and connection ID."""
        return wire.encode(request, self.version, self.id)

    def send(self, request: wire.Request) -> Any:
        """Send a request and return the decoded response."""
        return self._decoded(post(self.port, self.encoded(request), self._tls))

    def prepare(self, sql: str, inline_rows: int | None = None) -> wire.PrepareResponse:
        """Start a user's statement, and return the server's first response."""
        return self.send(wire.PrepareRequest(sql, next(self._uuids), inline_rows))

    def own(self, sql: str) -> list[Row]:
        """Run a statement without a query UUID, as DuckDB sends its internal ones, and return its rows."""
        answer = self.send(wire.PrepareRequest(sql))
        assert not answer.needs_more_fetch
        return rows_in(answer.chunks)

    def __call__(self, sql: str) -> list[Row]:
        """Run a user's statement and return all its rows."""
        return self.rest(self.prepare(sql))

    def rest(self, begun: wire.PrepareResponse) -> list[Row]:
        """Return all rows of a started statement, fetching those that its first response lacks."""
        rows = rows_in(begun.chunks)
        for index in itertools.count(1) if begun.needs_more_fetch else ():
            chunks = self.send(wire.FetchRequest(begun.query_uuid, index, index - 1)).chunks
            if not chunks:
                break
            rows += rows_in(chunks)
        return rows

    def send_rows(self, stream: str, index: int, types: Sequence[str], rows: Sequence[Row]) -> None:
        """Upload one batch of rows to a named input stream."""
        chunks = wire.chunks_of_rows(rows, [wire.logical_type(one) for one in types], self.version)
        assert self.send(wire.SendDataRequest(stream, chunks, index)) == wire.SendDataResponse()

    def feed(self, sql: str, types: Sequence[str], rows: Sequence[Row]) -> list[Row]:
        """Run a statement in which `{}` stands for a stream of these rows, upload them, and return its rows."""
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
    """Return the SQL table function call that reads a client's input stream with these column types."""
    columns = ", ".join(f"col{at} {kind}" for at, kind in enumerate(types))
    return f"scan_data_from_quack_client('{stream}', NULL::STRUCT({columns}), ordered := true)"


def rows_in(chunks: Sequence[Any]) -> list[Row]:
    """Return the rows of decoded chunks as tuples."""
    return [tuple(row.values()) for chunk in chunks for row in chunk.batch.to_pylist()]
