"""The responses of etcd's JSON gateway are parsed into results, errors and streams.

`etcd_gateway.py` chooses the endpoint, and `etcd.py` and `etcd_watch.py` interpret the results.
"""

from __future__ import annotations

import http.client
import json
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from enum import IntEnum
from typing import Any

from ...errors import Error, OperationalError

_UNKNOWN_USER = ("authentication failed", "user name is empty")
"""etcd reports a failed login with these messages, under the generic code for an invalid argument."""


class Code(IntEnum):
    """These are the gRPC status codes from etcd that need special handling."""

    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    OUT_OF_RANGE = 11
    UNAVAILABLE = 14
    UNAUTHENTICATED = 16


class RefusedError(Exception):
    """etcd has answered with an error. This exception never leaves the package."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


class Stream:
    """A `Stream` is a streaming response. One thread iterates over it, and any thread may close it.

    `url` is its endpoint, and `heard_s` the time at which the last result arrived.
    """

    def __init__(
        self,
        url: str,
        connection: http.client.HTTPConnection,
        path: str,
        body: Mapping[str, Any],
        headers: Mapping[str, str],
        begin_s: float,
    ) -> None:
        self.url = url
        self.heard_s = time.monotonic()
        self._connection = connection
        try:
            # Ask the endpoint to reject the stream while it has no leader.
            needs_leader = {"Grpc-Metadata-hasleader": "true"}
            connection.sock.settimeout(begin_s)
            # A network can drop an idle connection silently.
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            self._socket = connection.sock
            connection.request("POST", path, json.dumps(body).encode(), {**needs_leader, **headers})
        except BaseException:
            connection.close()
            raise

    def __iter__(self) -> Iterator[Any]:
        """Yield the results. Raises RefusedError, or OSError or HTTPException if the stream breaks or is closed."""
        response = self._connection.getresponse()
        while line := response.readline():
            answer = parse_response(line)
            if "result" not in answer:
                raise error_in_response(answer)
            self.heard_s = time.monotonic()
            self._socket.settimeout(None)  # The stream may be idle for a long time.
            yield answer["result"]
        raise http.client.IncompleteRead(b"")

    def close(self) -> None:
        """Shut the stream down, which wakes the reading thread. Call this only once."""
        with suppress(OSError):  # It may be broken already.
            # Bypass the TLS socket's own method, which is not thread-safe.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def release(self) -> None:
        """Close the connection. The reading thread calls this when it has finished."""
        self._connection.close()


def translate_error(error: RefusedError) -> Error:
    """Translate an etcd error that the caller has not handled into a duckraft error."""
    if error.code in {Code.PERMISSION_DENIED, Code.UNAUTHENTICATED} or any(
        message in error.message for message in _UNKNOWN_USER
    ):
        return OperationalError(
            f"etcd denied access: {error.message}",
            sqlstate="28000",
            hint="Check --etcd-user and --etcd-password-file. The user needs read and write permission on all "
            "keys under --etcd-prefix.",
        )
    if error.code == Code.RESOURCE_EXHAUSTED:
        return OperationalError(
            f"etcd no longer accepts writes: {error.message}",
            sqlstate="53100",
            hint="Compact and defragment etcd, then disarm its alarm.",
        )
    return OperationalError(f"etcd rejected the request: {error.message}")


def parse_response(answer: bytes) -> Any:
    """Parse a response, or one line of a stream. Raises HTTPException if it is not JSON."""
    try:
        return json.loads(answer)
    except ValueError:
        raise http.client.HTTPException(f"expected JSON, got {answer[:80]!r}") from None


def error_in_response(answer: Any) -> RefusedError:
    """Return the error in a response that has no result. Unary calls and streams use different formats."""
    fields = answer.get("error", answer) if isinstance(answer, dict) else {}
    if isinstance(fields, str):
        fields = answer
    code = fields.get("grpc_code", fields.get("code", 0))
    return RefusedError(code, fields.get("message", str(answer)))
