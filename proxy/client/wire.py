"""A client connection uses blocking I/O. One thread sends and reads, and others may cancel.

Lines and frames are never interleaved, and waiting for the server holds no lock that a cancel needs. A lost connection
raises OperationalError 08006. A large frame is received directly into the memory that Arrow reads. `login.py` and
`session.py` interpret the messages.
"""

from __future__ import annotations

import select
import socket
import ssl
import threading
import time
from collections import deque
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.errors import OperationalError
from duckraft.engine.forking import guard_against_fork

from ..lines.framing import Frame, Splitter
from ..tls import client_context
from .target import Target, check_private

if TYPE_CHECKING:
    from duckraft.engine.data_api import Piece

_READ_BYTES = 1 << 18
_AFTER_FRAME_BYTES = 1 << 12
"""Reads after a frame are small: another frame is likely, and bytes read with its header must be copied."""
_IOV_MAX = 1024
"""This is the system's IOV_MAX."""
_KEEPALIVE_IDLE_S = 60
_PING, _PONG = b'{"ping":"silent"}\n', b'{"pong":"silent"}'
_HUNG_UP = select.POLLHUP | select.POLLERR | getattr(select, "POLLRDHUP", 0)
"""Only Linux has POLLRDHUP. Elsewhere, a disconnect is noticed on the next send."""


class Wire:
    """A `Wire` owns a socket to the server. Raises OperationalError (08001) if it cannot connect.

    `connected` supplies a socket that is already connected to the target.
    """

    def __init__(self, target: Target, connected: socket.socket | None = None) -> None:
        self._target = target
        self._deadline: float | None = time.monotonic() + target.connect_timeout_s
        self._socket: socket.socket = _connect(target) if connected is None else connected
        self._socket.setblocking(False)
        guard_against_fork(self, lambda wire: wire._socket.close())
        self._socket_lock = threading.Lock()
        """This lock is held for each non-blocking socket call, because OpenSSL allows one thread at a time."""
        self._sending = threading.Lock()
        """This lock is held until a whole message has been sent."""
        self._unsent = b""
        self._splitter = Splitter()
        self._received: deque[bytes | Frame] = deque()
        self._read_bytes = _READ_BYTES
        self._failure: OperationalError | None = None
        """`has_received` stores its error here for the next `receive` to raise."""
        self.is_encrypted = False
        self.max_line_bytes = 0
        """This is the longest line that the server accepts, or 0 if it is unknown."""
        self.takes_arrow = False
        """This is true if the server sends and accepts rows as Arrow."""
        self.supports_frames = False
        """This is true if the server supports binary frames for Arrow."""
        self.has_routes = False
        """This is true if the server can name the owners of shard keys."""
        self.silence_s: float | None = None
        """If this is set, a server that is silent for so long gets a ping, which it must answer as quickly."""

    @property
    def address(self) -> str:
        """Return the local address, as the server's session list shows it unless it is translated on the way."""
        name = self._socket.getsockname()
        if not isinstance(name, tuple):
            return ""
        return f"[{name[0]}]:{name[1]}" if ":" in name[0] else f"{name[0]}:{name[1]}"

    def established(self) -> None:
        """Remove the connect timeout, so that later waits are unlimited."""
        self._deadline = None

    def encrypt(self) -> None:
        """Run the TLS handshake. Raises OperationalError (08006) if the certificate is not trusted."""
        if self._received or not self._splitter.is_at_boundary:
            raise OperationalError("received unencrypted data before the TLS handshake", sqlstate="08P01")
        encrypted = _tls(self._target).wrap_socket(
            self._socket, server_hostname=self._target.host, do_handshake_on_connect=False
        )
        self._socket = encrypted
        try:
            while True:
                try:
                    encrypted.do_handshake()
                    break
                except ssl.SSLWantReadError:
                    self._wait(select.POLLIN)
                except ssl.SSLWantWriteError:
                    self._wait(select.POLLOUT)
        except ssl.SSLCertVerificationError as error:
            raise OperationalError(
                f"server certificate is not trusted: {error.verify_message}",
                sqlstate="08006",
                hint="Specify its CA certificate with sslrootcert=FILE.",
            ) from None
        except OSError as error:
            raise _connection_lost_error(error) from None
        self.is_encrypted = True

    def send(self, data: bytes, *more: Piece) -> None:
        """Send whole lines or frames. Any thread may call this. Raises OperationalError (08006).

        `more` directly follows `data`, and is not copied.
        """
        with self._sending:
            left = [memoryview(piece) for piece in (self._unsent + data, *more) if len(piece)]
            try:
                while left:
                    if sent := self._send_some(left):
                        left = _skip_bytes(left, sent)
                    else:
                        self._wait(select.POLLOUT)
            finally:
                self._unsent = b"".join(left)  # After Ctrl-C the next line must not begin inside of this one.

    def try_send(self, data: bytes) -> bool:
        """Send a short line without blocking, and return whether any of it was sent. `send` sends any remainder."""
        if not self._sending.acquire(blocking=False):
            return False
        try:
            if self._unsent:
                return False
            sent = self._send_some([memoryview(data)])
            self._unsent = data[sent:] if sent else b""
            return sent > 0
        except OperationalError:
            return False
        finally:
            self._sending.release()

    def receive(self) -> bytes | Frame:
        """Return the next frame or non-blank line. Raises OperationalError: 08006, or as `Splitter.feed` does."""
        while True:
            while not self._received:
                self._read()
            found = self._received.popleft()
            if isinstance(found, Frame) or (found and not found.isspace() and found != _PONG):
                return found

    @property
    def descriptor(self) -> int:
        """Return the socket's file descriptor, or -1 if it is closed."""
        return self._socket.fileno()

    def has_received(self, start: bytes) -> bool:
        """Read the available data without blocking, and return whether the last line begins with `start`."""
        try:
            self._read_available()
        except OperationalError as error:
            self._failure = error
            return False
        except BaseException:
            self.close()  # As in `_read`.
            raise
        return (
            bool(self._received) and isinstance(last := self._received[-1], bytes) and last.startswith(start)
        )

    @property
    def is_lost(self) -> bool:
        """Return whether the server is known to have disconnected. This never blocks."""
        poll = select.poll()
        try:
            poll.register(self._socket, _HUNG_UP)
        except ValueError:
            return True  # The socket is closed.
        return bool(poll.poll(0))

    def close(self) -> None:
        """Close the connection. This is idempotent."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    def _send_some(self, pieces: list[memoryview]) -> int:
        """Send without blocking, and return the number of bytes sent, which is 0 if the socket is not ready."""
        with self._socket_lock:
            try:
                if len(pieces) == 1 or isinstance(self._socket, ssl.SSLSocket):
                    return self._socket.send(pieces[0])
                return self._socket.sendmsg(pieces[:_IOV_MAX])
            except BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError:
                return 0
            except (OSError, ValueError) as error:
                raise _connection_lost_error(error) from None

    def _read(self) -> None:
        """Buffer the available input, or wait until there is some. A failed read closes the connection."""
        try:
            if self._failure is not None:
                raise self._failure
            event = self._read_available()
        except BaseException:
            # Ctrl-C may have dropped bytes that were received. The next read would wait for them forever.
            self.close()
            raise
        if event is not None:
            self._wait(event)

    def _read_available(self) -> int | None:
        """Buffer what the socket has and return None, or the poll event to wait for. Raises OperationalError."""
        space = self._splitter.space
        with self._socket_lock:
            try:
                read = self._socket.recv(self._read_bytes) if space is None else self._socket.recv_into(space)
            except BlockingIOError, ssl.SSLWantReadError:
                return select.POLLIN
            except ssl.SSLWantWriteError:
                return select.POLLOUT
            except (OSError, ValueError) as error:
                raise _connection_lost_error(error) from None
        if not read:
            raise _connection_lost_error(None)
        if isinstance(read, int):
            self._received += self._splitter.filled(read)
            self._read_bytes = _AFTER_FRAME_BYTES
        else:
            self._received += self._splitter.feed(read)
            self._read_bytes = _READ_BYTES
        return None

    def _wait(self, event: int) -> None:
        """Wait until the socket can be read or written. Raises OperationalError."""
        timeout_s = None if self._deadline is None else max(self._deadline - time.monotonic(), 0)
        poll = select.poll()
        try:
            poll.register(self._socket, event)
        except ValueError as error:  # It was closed by another thread.
            raise _connection_lost_error(error) from None
        if self.silence_s is not None:
            timeout_s = self.silence_s
            if poll.poll(timeout_s * 1000):
                return
            self.try_send(_PING)
        if not poll.poll(None if timeout_s is None else timeout_s * 1000):
            raise OperationalError(
                f"{self._target} is not responding",
                sqlstate="08001",
                hint="Check that this is the line protocol port.",
            )


def _skip_bytes(pieces: list[memoryview], sent: int) -> list[memoryview]:
    """Return the pieces that remain after `sent` bytes. The first of them is not empty."""
    for at, piece in enumerate(pieces):
        if sent < len(piece):
            return [piece[sent:], *pieces[at + 1 :]]
        sent -= len(piece)
    return []


def _tls(target: Target) -> ssl.SSLContext:
    """Build the TLS context. Raises OperationalError for unusable files, or a key that other users can read."""
    authority, certificate, key = (
        Path(name) if name else None for name in (target.sslrootcert, target.sslcert, target.sslkey)
    )
    if key is not None and key.exists():
        check_private(key, "the key")
    context = client_context(authority, certificate, key)
    context.check_hostname = target.sslmode == "verify-full"
    if target.sslmode not in ("verify-ca", "verify-full"):
        context.verify_mode = ssl.CERT_NONE
    return context


def _connect(target: Target) -> socket.socket:
    """Open a Unix socket, or a TCP socket with keepalive, to the target. Raises OperationalError (08001)."""
    try:
        if target.socket:
            found = socket.socket(socket.AF_UNIX)
            try:
                found.settimeout(target.connect_timeout_s)
                found.connect(target.socket)
            except BaseException:
                found.close()
                raise
            return found
        found = socket.create_connection((target.host, target.port), target.connect_timeout_s)
        found.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        found.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        if hasattr(socket, "TCP_KEEPIDLE"):
            found.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_IDLE_S)
        return found
    except (OSError, UnicodeError) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else error
        raise OperationalError(
            f"cannot connect to {target}: {reason}", sqlstate="08001", hint="Is the server running there?",
            retryable=True,
        ) from None  # fmt: skip


def _connection_lost_error(error: Exception | None) -> OperationalError:
    """Return the error for a lost connection to the server (08006), with the cause if known."""
    why = "" if error is None else f": {getattr(error, 'strerror', None) or error}"
    return OperationalError(f"the connection to the server was lost{why}", sqlstate="08006")
