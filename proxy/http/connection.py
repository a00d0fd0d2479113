"""uvicorn's HTTP connections are extended with a connection limit and an idle timeout.

The limit keeps HTTP clients from using up the file descriptors of database clients. At the limit, a new connection
evicts an idle one. A connection that makes no request for a while is closed, even if it is still sending one.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

from ..pending_connections import PendingConnections

if TYPE_CHECKING:
    from ..client_connection import ListenerState

MAX_CONNECTIONS = 100
IDLE_TIMEOUT_S = 20.0


def connection_class(listening: ListenerState) -> type[asyncio.Protocol]:
    """Return a uvicorn protocol class that limits and counts HTTP connections, and closes idle ones."""

    open_connections: PendingConnections[HttpConnection] = PendingConnections()

    class HttpConnection(H11Protocol):
        """This uvicorn connection enforces the connection limit and the idle timeout."""

        _answered: RequestResponseCycle | None = None
        _idle_timer: asyncio.TimerHandle | None = None

        def connection_made(self, transport: Any) -> None:
            """Register the client. At the limit, evict an idle connection, or else drop this one."""
            super().connection_made(transport)
            if len(open_connections) >= MAX_CONNECTIONS:
                listening.refused += 1
                first = open_connections.next_to_evict(HttpConnection.is_idle)
                if first is None:
                    transport.abort()
                    return
                open_connections.leave(first)
                first.transport.abort()
            peer = transport.get_extra_info("peername")
            open_connections.join(self, f"{peer[0]}:{peer[1]}" if peer else "")
            listening.accepted += 1
            listening.connections += 1
            self._idle_timer = self.loop.call_later(IDLE_TIMEOUT_S, self._check_idle)

        def connection_lost(self, exc: Exception | None) -> None:
            """Unregister the closed connection, and stop its idle timer."""
            super().connection_lost(exc)
            open_connections.leave(self)
            if self._idle_timer is not None:
                listening.connections -= 1
                self._idle_timer.cancel()

        def is_idle(self) -> bool:
            """Return whether no response is in progress."""
            return self.cycle is None or self.cycle.response_complete

        def _check_idle(self) -> None:
            """Close the connection if it has been idle since the previous check."""
            is_idle = self.is_idle()
            if is_idle and self.cycle is self._answered:
                self.transport.abort()
                return
            self._answered = self.cycle if is_idle else None
            self._idle_timer = self.loop.call_later(IDLE_TIMEOUT_S, self._check_idle)

    return HttpConnection
