"""What etcd's JSON gateway answers: results, refusals, and answers that go on.

Leaves to others: which end point is asked (`etcd_gateway.py`), what results mean (`etcd.py`, `etcd_watch.py`).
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
"""What it says to who cannot, in answers that have the code of any wrong argument."""


class Code(IntEnum):
    """The codes of gRPC that etcd's answers carry, those that are told apart here."""

    DEADLINE_EXCEEDED = 4
    NOT_FOUND = 5
    PERMISSION_DENIED = 7
    RESOURCE_EXHAUSTED = 8
    OUT_OF_RANGE = 11
    UNAVAILABLE = 14
    UNAUTHENTICATED = 16


class RefusedError(Exception):
    """What etcd answered in place of a result. It never leaves this package."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


class Stream:
    """An answer that goes on. One thread iterates; any may close it.

    url: of its end point. heard_s: when something came last.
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
            # This end point is of no use for a stream while it has no leader.
            needs_leader = {"Grpc-Metadata-hasleader": "true"}
            connection.sock.settimeout(begin_s)
            # A network that forgets connections says nothing by itself.
            connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            self._socket = connection.sock
            connection.request("POST", path, json.dumps(body).encode(), {**needs_leader, **headers})
        except BaseException:
            connection.close()
            raise

    def __iter__(self) -> Iterator[Any]:
        """The results. Raises OSError or HTTPException when the stream breaks or is closed, RefusedError."""
        response = self._connection.getresponse()
        while line := response.readline():
            answer = parsed(line)
            if "result" not in answer:
                raise refusal_in(answer)
            self.heard_s = time.monotonic()
            self._socket.settimeout(None)  # Nothing may change for long.
            yield answer["result"]
        raise http.client.IncompleteRead(b"")

    def close(self) -> None:
        """Break it: the thread that reads comes back. To be called once."""
        with suppress(OSError):  # It may be broken already.
            # Not the method of a TLS socket, which is made for one thread.
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def release(self) -> None:
        """Let go of the connection; called by the thread that reads, after the last."""
        self._connection.close()


def refused(error: RefusedError) -> Error:
    """The error for a refusal that nothing but its message is known of."""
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


def parsed(answer: bytes) -> Any:
    """An answer, or a line of one. Raises HTTPException for what etcd does not say."""
    try:
        return json.loads(answer)
    except ValueError:
        raise http.client.HTTPException(f"expected JSON, got {answer[:80]!r}") from None


def refusal_in(answer: Any) -> RefusedError:
    """The refusal that an answer without a result is. Unary calls and streams have different forms."""
    fields = answer.get("error", answer) if isinstance(answer, dict) else {}
    if isinstance(fields, str):
        fields = answer
    code = fields.get("grpc_code", fields.get("code", 0))
    return RefusedError(code, fields.get("message", str(answer)))
