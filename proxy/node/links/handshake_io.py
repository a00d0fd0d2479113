"""The handshake driver runs the node handshake over an asynchronous socket, and encodes errors as frames.

It reads no byte beyond the handshake, so the socket can be handed on. A rejected peer is sent the reason.
`handshake.py` defines the messages, and `links.py` sets the timeouts.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import Callable

from duckraft.engine.errors import Error, OperationalError

from ...client.login import error_of
from ...lines import replies
from .frames import HEADER_BYTES, Header, Kind, frame, violation
from .handshake import GREETING_BYTES_MAX, Handshake, Hello

_MESSAGE_MAX = 1000
"""If an error does not fit in a frame, its message is truncated to this many characters."""


async def initiate_handshake(sock: socket.socket, handshake: Handshake) -> Hello:
    """Perform the dialer's side of the handshake, and return the peer's greeting. Raises errors.Error, OSError."""
    loop = asyncio.get_running_loop()
    await loop.sock_sendall(sock, frame(Kind.HELLO, handshake.hello()))
    hello = handshake.receive_hello(await _read(sock, Kind.HELLO))
    await loop.sock_sendall(sock, frame(Kind.PROOF, handshake.proof()))
    handshake.check(await _read(sock, Kind.PROOF))
    return hello


async def accept_handshake(
    sock: socket.socket, handshake: Handshake, admit: Callable[[Hello], None]
) -> Hello:
    """Perform the acceptor's side of the handshake, and return the peer's greeting. Raises errors.Error, OSError.

    `admit` raises errors.Error to reject a peer even though it knows the secret.
    """
    loop = asyncio.get_running_loop()
    try:
        hello = handshake.receive_hello(await _read(sock, Kind.HELLO))
        await loop.sock_sendall(sock, frame(Kind.HELLO, handshake.hello()))
        handshake.check(await _read(sock, Kind.PROOF))
        admit(hello)
    except Error as error:
        await loop.sock_sendall(sock, error_frame(error, GREETING_BYTES_MAX))
        raise
    await loop.sock_sendall(sock, frame(Kind.PROOF, handshake.proof()))
    return hello


def error_frame(error: Error, limit: int) -> bytes:
    """Encode an error as a frame, shortening it if the body would exceed `limit` bytes."""
    body = replies.error(None, error)
    if len(body) > limit:
        short = type(error)(error.message[:_MESSAGE_MAX], sqlstate=error.sqlstate, retryable=error.retryable)
        short.outcome_known = error.outcome_known
        body = replies.error(None, short)
    return frame(Kind.ERROR, body)


def decode_error(body: bytes) -> Error:
    """Return the exception that a peer's ERROR frame carries, or a protocol error if the body is malformed."""
    try:
        return error_of(json.loads(body)["error"])
    except ValueError, TypeError, KeyError, AttributeError, RecursionError:
        return violation("malformed error message")


async def _read(sock: socket.socket, kind: Kind) -> bytes:
    """Read the next frame, which must be of the given kind, and return its body."""
    begin = await _read_exactly(sock, HEADER_BYTES)
    if begin[:2] == b"\x16\x03":
        raise OperationalError(
            "the other node uses TLS, but this node does not",
            sqlstate="28000",
            hint="Configure certificates on all nodes of the cluster, or on none.",
        )
    header = Header.parse(begin, GREETING_BYTES_MAX)
    body = await _read_exactly(sock, header.body_bytes)
    header.check(body)
    if header.kind is Kind.ERROR:
        raise decode_error(body)
    if header.kind is not kind:
        raise violation(f"received {header.kind.name} instead of {kind.name}")
    return body


async def _read_exactly(sock: socket.socket, count: int) -> bytes:
    """Receive exactly `count` bytes. Raises ConnectionResetError if the peer closes first."""
    loop = asyncio.get_running_loop()
    pieces = b""
    while len(pieces) < count:
        piece = await loop.sock_recv(sock, count - len(pieces))
        if not piece:
            raise ConnectionResetError("connection closed by peer")
        pieces += piece
    return pieces
