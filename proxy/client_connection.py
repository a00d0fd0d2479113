"""A server tracks each listener's state, and uses one interface for client connections of any protocol."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from duckraft.engine.lazy import dataclass

if TYPE_CHECKING:
    from duckraft.engine.api import Client, Database
    from duckraft.engine.errors import QueryCanceledError

    from .address import Address
    from .workers import Work


@dataclass(slots=True)
class ListenerState:
    """A `ListenerState` holds a listener's address and statistics.

    The event loop and workers update the counters without a lock, so a few concurrent updates may be lost. `at_first`
    runs in a worker when the first client connects. `connections` counts the open connections that are not in
    `Server.connections`.
    """

    protocol: str
    address: Address
    at_first: Work | None = None
    connections: int = 0
    accepted: int = 0
    refused: int = 0
    statements: int = 0
    errors: int = 0
    received_bytes: int = 0
    sent_bytes: int = 0


class ClientConnection(Protocol):
    """`connection.Connection` implements this."""

    address: str
    served: Database
    listening: ListenerState
    has_slot: bool
    is_heard: bool
    lost: bool
    last_used_at: float
    defers_admission: bool
    is_limited: bool

    @property
    def protocol(self) -> str:
        """Return the name of the protocol."""

    @property
    def is_busy(self) -> bool:
        """Return whether a worker or task is serving this client."""

    @property
    def session_name(self) -> str | None:
        """Return the name of the client's session, if it has one."""

    def abort(self) -> None:
        """Close the connection immediately, discarding unsent output. Runs in the event loop."""

    def cancel(self, why: QueryCanceledError | None = ...) -> None:
        """Cancel the statement that is running or waiting for RESUME, if any. Any thread may call this."""

    def close(self) -> None:
        """Close the connection after writing the output already flushed. Any thread may call this."""

    def close_when_idle(self) -> None:
        """Close the connection for shutdown as soon as it has no work in progress. Runs in the event loop."""

    def evict(self) -> None:
        """Disconnect a client that has not logged in, to make room for others. Runs in the event loop."""

    def expire(self) -> None:
        """Time out an idle connection in the event loop, unless other clients may use its parallel reads or loads."""

    def terminate(self) -> None:
        """Terminate the connection at an administrator's request. Any thread may call this."""

    def terminate_if_revoked(self) -> None:
        """Terminate the connection if its user was dropped or may no longer log in. Runs in the event loop."""

    def watch(self) -> None:
        """Take the socket back from a long-running worker, to detect disconnects. Runs in the event loop."""

    def client(self) -> Client:
        """Return the client's user, protocol, address and application name."""
