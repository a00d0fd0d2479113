"""A request and its response are exchanged over a dedicated connection, with blocking I/O.

The response is a stream of byte strings that is produced as it is read, so a slow reader applies backpressure and
memory stays bounded. An error on the peer is raised here with its SQLSTATE. A connection lost before the end raises
OperationalError (08006) with `outcome_known` False. `connector.py` establishes the connection.
"""

from __future__ import annotations

import logging
import socket
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress

from duckraft.engine.errors import Error, InternalError, OperationalError

from .compression import Compressor
from .frames import (
    HEADER_BYTES,
    MESSAGE_BYTES_MAX,
    PIECE_BYTES,
    Assembler,
    Header,
    Kind,
    frame,
    message_frames,
    violation,
)
from .handshake_io import decode_error, error_frame

_ARGUMENT_TIMEOUT_S = 30.0
_STALLED_S = 600.0
"""A response may go unread for this long."""
_BLOCKED_S = 0.0002
"""A send that takes longer than this counts as blocked by the network."""

log = logging.getLogger("duckraft.node")


class PeerDisconnected(ConnectionError):  # noqa: N818  (not an error of ours)
    """The peer has disconnected. This is a separate class because a handler may raise OSError too."""


class Sender:
    """A `Sender` writes to a blocking socket, and raises `PeerDisconnected` if the peer has disconnected."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._compressor = Compressor()

    def message(self, payload: bytes) -> None:
        """Send a message. Raises OperationalError (54000) for one that is too long, before anything is sent."""
        if len(payload) > MESSAGE_BYTES_MAX:
            raise OperationalError(
                f"message of {len(payload)} bytes is too large to send to another node",
                sqlstate="54000",
                hint=f"Split it into messages of at most {MESSAGE_BYTES_MAX} bytes.",
            )
        for piece in message_frames(payload, packer=self._compressor):
            begin = time.monotonic()
            self.frame(piece)
            now = time.monotonic()
            self._compressor.sent(len(piece), now, blocked=now - begin > _BLOCKED_S)

    def frame(self, data: bytes) -> None:
        """Write an already encoded frame to the socket, blocking until it is sent. Raises PeerDisconnected."""
        try:
            self._socket.sendall(data)
        except OSError as error:
            raise PeerDisconnected(error.strerror or str(error)) from None


class ResponseStream(Iterator[bytes]):
    """A `ResponseStream` iterates over the pieces of a response. It closes itself at the end or on an error.

    If `reuse` is set, it receives the connection after a complete response, for another `ask` of the same service.
    """

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._assembler = Assembler()
        self._is_open = True
        self.reuse: Callable[[socket.socket], None] | None = None

    def __next__(self) -> bytes:
        piece = None
        try:
            if self._is_open:
                piece = self._next()
        finally:
            if piece is None:
                self.close()
        if piece is None:
            raise StopIteration
        return piece

    def close(self) -> None:
        """Close the connection, which tells the peer to stop sending. This is idempotent."""
        if self._is_open:
            self._is_open = False
            self._socket.close()

    def __del__(self) -> None:
        self.close()

    def _next(self) -> bytes | None:
        """Read the next message of the response, or return None at its end. Raises the peer's error."""
        with _translate_socket_errors():
            while True:
                header, body = _read_frame(self._socket)
                if header.kind is Kind.ERROR:
                    raise decode_error(body)
                if header.kind is Kind.END:
                    if self.reuse is not None:
                        self._is_open = False
                        self.reuse(self._socket)
                    return None
                if header.kind is not Kind.DATA:
                    raise violation(f"unexpected {header.kind.name} in a response")
                if (piece := self._assembler.add(header, body)) is not None:
                    return piece


def ask(sock: socket.socket, request: bytes, timeout_s: float) -> ResponseStream:
    """Send a request to a peer over a connected socket, and return the streamed response, which owns the socket.

    `timeout_s` limits the wait for each piece of the response.
    """
    answer = ResponseStream(sock)
    sock.settimeout(timeout_s)
    with _translate_socket_errors():
        Sender(sock).message(request)
    return answer


def send_argument(sock: socket.socket, argument: bytes, timeout_s: float) -> None:
    """Send the opening message to a peer's socket service, and leave the socket blocking without a timeout.

    A failure closes the socket.
    """
    sock.settimeout(timeout_s)
    try:
        with _translate_socket_errors():
            Sender(sock).message(argument)
    except BaseException:
        sock.close()
        raise
    sock.settimeout(None)


def read_argument(sock: socket.socket) -> bytes:
    """Read and return one message, a request or a socket service's opening message, and no byte more.

    Raises errors.Error.
    """
    sock.settimeout(_ARGUMENT_TIMEOUT_S)
    assembler = Assembler()
    with _translate_socket_errors():
        while True:
            header, body = _read_frame(sock)
            if header.kind is not Kind.DATA:
                raise violation(f"unexpected {header.kind.name} in a request")
            if (message := assembler.add(header, body)) is not None:
                return message


def respond(sock: socket.socket, handler: Callable[[bytes], Iterable[bytes]]) -> None:
    """Answer requests until the peer is done, then close the socket. Handler errors are sent to the peer."""
    sender = Sender(sock)
    with closing(sock), suppress(PeerDisconnected):
        try:
            request = read_argument(sock)
            while True:
                sender = Sender(sock)  # The pause between requests must not count as a slow network.
                sock.settimeout(_STALLED_S)
                for piece in handler(request):
                    sender.message(piece)
                sender.frame(frame(Kind.END))
                try:
                    request = read_argument(sock)
                except Error:  # The connection was closed, or has been idle for too long.
                    return
        except PeerDisconnected:
            raise
        except Error as error:
            sender.frame(error_frame(error, PIECE_BYTES))
        except Exception as error:
            log.exception("request from another node failed")
            bug = InternalError(
                f"{type(error).__name__}: {error}", hint="See the log of the remote node for details."
            )
            sender.frame(error_frame(bug, PIECE_BYTES))


@contextmanager
def _translate_socket_errors() -> Iterator[None]:
    """Convert socket errors to OperationalError (08006)."""
    try:
        yield
    except OSError as error:
        why = "timed out" if isinstance(error, TimeoutError) else error.strerror or str(error)
        raise OperationalError(
            f"the connection to another node was lost: {why}", sqlstate="08006", outcome_known=False
        ) from None


def _read_frame(sock: socket.socket) -> tuple[Header, bytes]:
    """Read one frame from a blocking socket, verify its checksum, and return its header and body."""
    header = Header.parse(_read_exactly(sock, HEADER_BYTES))
    body = _read_exactly(sock, header.body_bytes)
    header.check(body)
    return header, body


def _read_exactly(sock: socket.socket, count: int) -> bytes:
    """Receive exactly `count` bytes. Raises ConnectionResetError if the peer closes first."""
    pieces: list[bytes] = []
    while count:
        piece = sock.recv(count)
        if not piece:
            raise ConnectionResetError("connection closed by peer")
        pieces.append(piece)
        count -= len(piece)
    return pieces[0] if len(pieces) == 1 else b"".join(pieces)
