"""Every HTTP socket, of the monitoring page, the API or Quack, is a uvicorn connection with a limit and a timeout.

The limit keeps HTTP clients from using up the file descriptors of database clients. At the limit, a new connection
evicts an idle one. A connection that makes no request for a while is closed, even if it is still sending one.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from uvicorn import Config
from uvicorn.protocols.http.h11_impl import H11Protocol, RequestResponseCycle

from ..address import Address
from ..pending_connections import PendingConnections

if TYPE_CHECKING:
    from ..client_connection import ListenerState

MAX_CONNECTIONS = 100
"""This limits the sockets of the monitoring page."""
_IDLE_S = 20.0
_HEADER_BYTES = 16 << 10


def configuration(application: Any, **options: Any) -> Config:
    """Return uvicorn's configuration for an ASGI application."""
    return Config(
        application,
        ws="none",
        log_config=None,
        log_level="error",  # At lower levels, unauthenticated clients could flood the log.
        access_log=False,
        proxy_headers=False,
        server_header=False,
        h11_max_incomplete_event_size=_HEADER_BYTES,
        **options,
    )


@dataclass(frozen=True, slots=True)
class SocketLimit:
    """A `SocketLimit` bounds the number of some sockets, and their time before the first request and between two."""

    count: int
    first_request_s: float
    idle_s: float
    sockets: PendingConnections[HttpConnection] = field(default_factory=PendingConnections)


class HttpConnection(H11Protocol):
    """This uvicorn connection enforces its `limit`, if it has one. `address` is `HOST:PORT`, or "" if it is local."""

    listening: ListenerState
    limit: SocketLimit | None = None
    address = ""
    _answered: RequestResponseCycle | None = None
    _idle_timer: asyncio.TimerHandle | None = None

    def connection_made(self, transport: Any) -> None:
        """Register the client. At the limit, evict an idle connection, or else drop this one."""
        super().connection_made(transport)
        if isinstance(peer := transport.get_extra_info("peername"), tuple):
            self.address = str(Address(peer[0], peer[1]))
        if (limit := self.limit) is None:
            return
        if len(limit.sockets) >= limit.count:
            self.listening.refused += 1
            evicted = limit.sockets.next_to_evict(lambda other: other.is_evictable) or self
            limit.sockets.leave(evicted)
            evicted.transport.abort()
            if evicted is self:
                return
        limit.sockets.join(self, self.address)
        self._idle_timer = self.loop.call_later(limit.first_request_s, self._check_idle, limit)

    def connection_lost(self, exc: Exception | None) -> None:
        """Unregister the closed connection, and stop its idle timer."""
        super().connection_lost(exc)
        if self.limit is not None:
            self.limit.sockets.leave(self)
        if self._idle_timer is not None:
            self._idle_timer.cancel()

    @property
    def is_idle(self) -> bool:
        """Return whether the server is not working on a request."""
        return self.cycle is None or self.cycle.response_complete

    @property
    def is_evictable(self) -> bool:
        """Return whether the connection may be closed to make room for another."""
        return self.is_idle

    def _check_idle(self, limit: SocketLimit) -> None:
        """Close the connection if it has been idle since the previous check."""
        if self.is_idle and self.cycle is self._answered:
            self.transport.abort()
            return
        self._answered = self.cycle if self.is_idle else None
        self._idle_timer = self.loop.call_later(limit.idle_s, self._check_idle, limit)


def page_connections(state: ListenerState) -> type[HttpConnection]:
    """Return the class of one monitoring page's connections, which are counted in the state of its listener."""

    class PageConnection(HttpConnection):
        """uvicorn's own server creates these."""

        listening = state
        limit = SocketLimit(MAX_CONNECTIONS, _IDLE_S, _IDLE_S)

        def connection_made(self, transport: Any) -> None:
            """Count the connection."""
            state.accepted += 1
            state.connections += 1
            super().connection_made(transport)

        def connection_lost(self, exc: Exception | None) -> None:
            """Stop counting the connection."""
            state.connections -= 1
            super().connection_lost(exc)

    return PageConnection
