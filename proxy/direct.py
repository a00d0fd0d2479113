"""The worker that is serving a client can use its socket directly, bypassing the event loop.

Passing each message from the loop to a thread and back costs more than many statements do. After replying, a worker
therefore waits briefly on the socket for the client's next message.

Either the loop or one worker reads the socket, never both, and `connection.py` decides which. Output that cannot be
written immediately is left to the loop.
"""

from __future__ import annotations

import os
import socket
from contextlib import suppress

LINGER_S = 0.01
"""A worker waits this long for the client's next message before it returns the socket to the loop."""
_PIECE_BYTES = 1 << 16


class DirectSocket:
    """A `DirectSocket` wraps a duplicate descriptor of an unencrypted connection's socket."""

    def __init__(self, original: socket.socket) -> None:
        self._socket = socket.socket(fileno=os.dup(original.fileno()))
        self._socket.settimeout(LINGER_S)

    def read(self) -> bytes | None:
        """Return the received bytes, None after `LINGER_S` without data, or empty bytes if the client is gone."""
        try:
            return self._socket.recv(_PIECE_BYTES)
        except TimeoutError:
            return None
        except OSError:
            return b""

    def write(self, data: bytes) -> int:
        """Write without blocking, and return the number of bytes sent. Raises OSError if the client is gone."""
        try:
            return os.write(self._socket.fileno(), data)
        except BlockingIOError:
            return 0

    def shut_down(self) -> None:
        """Shut the connection down in both directions, which wakes any reader."""
        with suppress(OSError):
            self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the duplicate descriptor."""
        self._socket.close()
