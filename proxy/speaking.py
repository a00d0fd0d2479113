"""What a protocol has to say for itself, so that a client's `Connection` can do the rest.

Leaves to others: the socket, the threads, the order of messages (`connection.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar, Generic, TypeVar

from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.tasks import Task

M = TypeVar("M")
"""The messages of a protocol."""


class Fatal:
    """Stands among the messages behind the last one. error: what to tell the client; None if it has hung up."""

    __slots__ = ("error",)

    def __init__(self, error: Error | None) -> None:
        self.error = error


class Speaking(Generic[M]):
    """One client that speaks a protocol. address: such as `127.0.0.1:50412`; empty for a unix socket."""

    protocol: ClassVar[str] = ""
    """The name of what it speaks."""
    is_whole_session: ClassVar[bool] = True
    """As in `server.Accepted`."""
    reads_directly = False
    """Whether its workers may read the socket: not where messages must be seen while a statement runs."""
    answers_after_eof = False
    """Whether a client that sends nothing more may still read; otherwise it counts as gone."""
    is_limited = True
    """Whether it needs one of the places, of which the server has so many."""
    is_heard_first = False
    """Whether it asks for its place itself (`Server.admit`), once it is known that the client wants a session."""
    address = ""

    def parse(self, data: bytes) -> Iterable[M]:
        """The messages that are complete with these bytes. Called in the event loop. Raises errors.Error."""
        raise NotImplementedError

    def urgent(self, message: M) -> bool:  # noqa: ARG002  (for those who take some)
        """Do at once what must not wait for other messages; whether this was one. Called in the event loop."""
        return False

    def _messages(self, data: bytes) -> list[M | Fatal]:
        """The messages that are complete with these bytes, without those that are done at once."""
        messages: list[M | Fatal] = []
        try:
            messages += (message for message in self.parse(data) if not self.urgent(message))
        except Error as error:
            messages.append(Fatal(error))
        return messages

    def answer_at_once(self, _data: bytes, /) -> bytes | Task[None] | None:
        """Do what these bytes ask for, if that needs no wait, and give the answer; else do nothing, and give None.

        If it needs only short waits, return a task that sends the answer itself.
        Called in the event loop or a worker, while nothing else is under way.
        """
        return None

    def handle(self, message: M) -> None:
        """Do what a message asks for. Called in a worker; may block. Raises ConnectionLost."""
        raise NotImplementedError

    def refuse(self, error: Error) -> None:
        """Tell the client why its connection ends."""
        raise NotImplementedError

    def client(self) -> Client:
        """For whom the session works."""
        return Client(protocol=self.protocol, address=self.address)

    def initial_settings(self) -> Mapping[str, str]:
        """What its session begins with, beyond what the client itself sends."""
        return {}

    @property
    def in_transaction(self) -> bool:
        """Whether the client has begun a transaction that it has not ended."""
        raise NotImplementedError

    def is_under_way(self) -> bool:
        """Whether the client is in the middle of something, for which a server that stops waits."""
        return self.in_transaction

    def greet(self) -> None:
        """The client is there. Called in the event loop."""

    def ended(self) -> None:
        """The connection is over; what the protocol holds beside the session goes too. Called in a worker."""
