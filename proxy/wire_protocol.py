"""A wire protocol is implemented as a set of hooks.

`connection.py` handles the socket, the threads and the order of messages.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from duckraft.engine.api import Client
from duckraft.engine.errors import Error
from duckraft.engine.tasks import Task


class Fatal:
    """A `Fatal` marks the end of the inbox. `error` is sent to the client, and is None if the client hung up."""

    __slots__ = ("error",)

    def __init__(self, error: Error | None) -> None:
        self.error = error


class WireProtocol[M]:
    """This is the protocol-specific part of a connection, whose messages have the type `M`.

    `address` is `HOST:PORT`, or empty for a Unix socket.
    """

    protocol: ClassVar[str] = ""
    """This is the protocol's name."""
    is_whole_session: ClassVar[bool] = True
    """If true, a session uses a single socket, so its listener can close as soon as shutdown begins."""
    reads_directly = False
    """This lets workers read the socket. It must be false if messages have to be seen while a statement runs."""
    answers_after_eof = False
    """If true, a client that has closed its sending side may still read. Otherwise it counts as disconnected."""
    is_limited = True
    """If true, the connection needs one of the server's connection slots."""
    defers_admission = False
    """If true, the protocol calls `Server.admit` itself, once it knows that the client wants a session."""
    address = ""

    def parse(self, data: bytes) -> Iterable[M]:
        """Return the messages that these bytes complete. Runs in the event loop. Raises errors.Error."""
        raise NotImplementedError

    def handle_urgent(self, message: M) -> bool:  # noqa: ARG002  (subclasses use it)
        """Handle a message at once if it must bypass the queue, and return whether it did. Runs in the event loop."""
        return False

    def _messages(self, data: bytes) -> list[M | Fatal]:
        """Parse bytes into the messages to queue, handling urgent ones at once."""
        messages: list[M | Fatal] = []
        try:
            messages += (message for message in self.parse(data) if not self.handle_urgent(message))
        except Error as error:
            messages.append(Fatal(error))
        return messages

    def try_fast_path(self, _data: bytes, /) -> bytes | Task[None] | None:
        """Answer a request on the fast path, or do nothing and return None.

        Return the reply if no wait is needed, or a task that sends the reply if only short waits are. This runs in the
        event loop or a worker, while the connection has nothing else in progress.
        """
        return None

    def handle(self, message: M) -> None:
        """Handle a message. Runs in a worker, and may block. Raises ConnectionLost."""
        raise NotImplementedError

    def refuse(self, error: Error) -> None:
        """Send the client the error that ends its connection."""
        raise NotImplementedError

    def client(self) -> Client:
        """Return the identity of the session's client."""
        return Client(protocol=self.protocol, address=self.address)

    def initial_settings(self) -> Mapping[str, str]:
        """Return the session's initial settings, apart from those that the client sends."""
        return {}

    @property
    def in_transaction(self) -> bool:
        """Return whether the client has an open explicit transaction."""
        raise NotImplementedError

    def has_work_in_progress(self) -> bool:
        """Return whether the client has work in progress that a graceful shutdown should wait for."""
        return self.in_transaction

    def greet(self) -> None:
        """Greet a newly connected client. Runs in the event loop."""

    def ended(self) -> None:
        """Release the protocol's own resources after the connection has ended. Runs in a worker."""


class ConnectionLost(Exception):  # noqa: N818  (not an error of ours)
    """The client has disconnected, or must be disconnected."""
