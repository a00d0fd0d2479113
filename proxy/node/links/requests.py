"""A request to another node and its answer, over a connection of their own, in threads that may block.

The answer is a series of byte strings, made while it is read: who reads slowly slows the one who answers down, in
bounded memory.
Promises: what the other side raised is raised here, with its SQLSTATE; a connection that is lost before the end is an
OperationalError (08006) whose `outcome_known` is False.
Leaves to others: connecting (`connecting.py`), what requests there are.
"""

from __future__ import annotations

import logging
import socket
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, contextmanager, suppress

from duckraft.engine.errors import Error, InternalError, OperationalError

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
from .greeting import error_frame, told_error
from .packing import Packer

_ARGUMENT_TIMEOUT_S = 30.0
_STALLED_S = 600.0
"""For so long an answer may go unread."""
_BLOCKED_S = 0.0002
"""Sending takes longer than this when the network takes no more."""

log = logging.getLogger("duckraft.node")


class Gone(ConnectionError):  # noqa: N818  (not an error of ours)
    """The other node does not listen any more. A class of its own, since a handler may raise OSError, too."""


class Sender:
    """Sends over a blocking socket. Raises Gone if the other side does not listen any more."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._packer = Packer()

    def message(self, payload: bytes) -> None:
        """Send a message. Raises OperationalError (54000) for one that is too long, before anything is sent."""
        if len(payload) > MESSAGE_BYTES_MAX:
            raise OperationalError(
                f"message of {len(payload)} bytes is too large to send to another node",
                sqlstate="54000",
                hint=f"Split it into messages of at most {MESSAGE_BYTES_MAX} bytes.",
            )
        for piece in message_frames(payload, packer=self._packer):
            begin = time.monotonic()
            self.frame(piece)
            now = time.monotonic()
            self._packer.sent(len(piece), now, blocked=now - begin > _BLOCKED_S)

    def frame(self, data: bytes) -> None:
        """Send a frame."""
        try:
            self._socket.sendall(data)
        except OSError as error:
            raise Gone(error.strerror or str(error)) from None


class Answer(Iterator[bytes]):
    """What another node answers, piece by piece. It closes itself at the end and after an error.

    reuse: if set, it gets the connection after a complete answer, for another `ask` of the same service.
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
        """Let the other node know that nobody reads the rest. Closing twice is fine."""
        if self._is_open:
            self._is_open = False
            self._socket.close()

    def __del__(self) -> None:
        self.close()

    def _next(self) -> bytes | None:
        with _told_if_lost():
            while True:
                header, body = _read_frame(self._socket)
                if header.kind is Kind.ERROR:
                    raise told_error(body)
                if header.kind is Kind.END:
                    if self.reuse is not None:
                        self._is_open = False
                        self.reuse(self._socket)
                    return None
                if header.kind is not Kind.DATA:
                    raise violation(f"unexpected {header.kind.name} in a response")
                if (piece := self._assembler.add(header, body)) is not None:
                    return piece


def ask(sock: socket.socket, request: bytes, timeout_s: float) -> Answer:
    """Send a request. timeout_s: for each piece of the answer. The socket belongs to the answer from now on."""
    answer = Answer(sock)
    sock.settimeout(timeout_s)
    with _told_if_lost():
        Sender(sock).message(request)
    return answer


def introduce(sock: socket.socket, argument: bytes, timeout_s: float) -> None:
    """Say what stands before another protocol. The socket blocks from then on."""
    sock.settimeout(timeout_s)
    try:
        with _told_if_lost():
            Sender(sock).message(argument)
    except BaseException:
        sock.close()
        raise
    sock.settimeout(None)


def argument(sock: socket.socket) -> bytes:
    """What the other node asks, or says before another protocol begins; reads no byte more. Raises errors.Error."""
    sock.settimeout(_ARGUMENT_TIMEOUT_S)
    assembler = Assembler()
    with _told_if_lost():
        while True:
            header, body = _read_frame(sock)
            if header.kind is not Kind.DATA:
                raise violation(f"unexpected {header.kind.name} in a request")
            if (message := assembler.add(header, body)) is not None:
                return message


def respond(sock: socket.socket, handler: Callable[[bytes], Iterable[bytes]]) -> None:
    """Answer the requests that come, and close the socket. What the handler raises goes to the one who asks."""
    sender = Sender(sock)
    with closing(sock), suppress(Gone):
        try:
            request = argument(sock)
            while True:
                sender = Sender(sock)  # The pause between requests must not count as a slow network.
                sock.settimeout(_STALLED_S)
                for piece in handler(request):
                    sender.message(piece)
                sender.frame(frame(Kind.END))
                try:
                    request = argument(sock)
                except Error:  # The connection was closed, or has been idle for too long.
                    return
        except Gone:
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
def _told_if_lost() -> Iterator[None]:
    """Turn what sockets raise into errors of ours."""
    try:
        yield
    except OSError as error:
        why = "timed out" if isinstance(error, TimeoutError) else error.strerror or str(error)
        raise OperationalError(
            f"the connection to another node was lost: {why}", sqlstate="08006", outcome_known=False
        ) from None


def _read_frame(sock: socket.socket) -> tuple[Header, bytes]:
    header = Header.parse(_read_exactly(sock, HEADER_BYTES))
    body = _read_exactly(sock, header.body_bytes)
    header.check(body)
    return header, body


def _read_exactly(sock: socket.socket, count: int) -> bytes:
    pieces: list[bytes] = []
    while count:
        piece = sock.recv(count)
        if not piece:
            raise ConnectionResetError("connection closed by peer")
        pieces.append(piece)
        count -= len(piece)
    return pieces[0] if len(pieces) == 1 else b"".join(pieces)
