"""The engine inspects and controls its server through an interface.

A served database reaches it through `Gateway.server`; an embedded database has none. `proxy` implements the server, and
`admin` has the commands that use it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class Listener:
    """A `Listener` describes a listening endpoint and its traffic.

    `protocol` is, for example, `postgres` or `http`. `address` is `host:port` or `unix:path`, and `tls` is `off`,
    `offered` or `required`. `connections` counts open connections; the other counters are totals since startup.
    `refused` covers connection limits and failed logins.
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
    """A `Pool` describes statement threads. `busy` counts threads, and `waiting` counts queued clients."""

    name: str
    threads: int
    busy: int
    waiting: int
    most_threads: int | None = None


class ServerControl(Protocol):
    """`ServerControl` controls a server. All methods are thread-safe and return immediately."""

    @property
    def state(self) -> str:
        """Return `running`, `paused` or `stopping`."""
        ...

    @property
    def started_at(self) -> float:
        """Return the server's start time in Unix seconds."""
        ...

    def listeners(self) -> Sequence[Listener]:
        """Return the listening endpoints."""
        ...

    def pools(self) -> Sequence[Pool]:
        """Return the thread pools that run statements."""
        ...

    def pause(self) -> None:
        """Let running statements finish, and make new ones wait for `resume`."""
        ...

    def resume(self) -> None:
        """Let statements run again."""
        ...

    def reload(self) -> None:
        """Reload configured files such as certificates. Raises errors.Error, keeping the old contents."""
        ...

    def shutdown(self, *, wait_for_clients: bool) -> None:
        """Stop accepting clients and shut down once statements finish or, optionally, all clients have left."""
        ...

    def disconnect(self, session: str) -> bool:
        """Disconnect a session's client. Return False if no client of this server has that session."""
        ...
