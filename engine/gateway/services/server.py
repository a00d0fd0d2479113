"""The server as the engine sees it: what it tells of itself, and what it can be told.

A database that is served knows its server as `Gateway.server`; an embedded one has none.
Leaves to others: the server itself (`proxy`), the commands that speak to it (`admin`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Listener:
    """Where clients connect, and what those that came there have done since the server began.

    protocol: such as `postgres` or `http`. address: `host:port` or `unix:path`. tls: `off`, `offered` or `required`.
    connections: open now. accepted, refused: connections so far, and those that were turned away (too many clients,
    a failed log-in). statements, errors: so far. received_bytes, sent_bytes: so far.
    """

    protocol: str
    address: str
    tls: str = "off"
    connections: int = 0
    accepted: int = 0
    refused: int = 0
    statements: int = 0
    errors: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0


@dataclass(frozen=True, slots=True)
class Pool:
    """The threads that run statements. busy: of the threads. waiting: clients whose statement waits for a thread."""

    name: str
    threads: int
    busy: int
    waiting: int
    most_threads: int | None = None


class ServerControl(Protocol):
    """A server. Every method may be called from any thread, and returns at once."""

    @property
    def state(self) -> str:
        """`running`, `paused` or `stopping`."""
        ...

    @property
    def started_at(self) -> float:
        """In seconds since 1970."""
        ...

    def listeners(self) -> Sequence[Listener]:
        """Where clients connect."""
        ...

    def pools(self) -> Sequence[Pool]:
        """The threads that run statements."""
        ...

    def pause(self) -> None:
        """Let what runs come to its end, and statements that come from now on wait for `resume`."""
        ...

    def resume(self) -> None:
        """Let statements run again."""
        ...

    def reload(self) -> None:
        """Read the files of its options again, such as certificates. Raises errors.Error; the old ones stay then."""
        ...

    def shutdown(self, *, wait_for_clients: bool) -> None:
        """Stop: take no new clients, let what runs come to its end. wait_for_clients: until all have left."""
        ...

    def disconnect(self, session: str) -> bool:
        """Hang up on the client of a session. False if none of its clients has it."""
        ...
