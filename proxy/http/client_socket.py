"""Client sockets serve the protocols that carry statements over HTTP, the API and Quack, in the server's event loop.

- A port takes both HTTP and HTTPS: the first byte tells them apart.
- The body of a refused request is read to its end, because a client that is cut off while sending misses the error.
- A response that fails halfway ends the connection, so it never looks complete.
"""

from __future__ import annotations

import asyncio
import math
import ssl
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, ClassVar, cast

import h11
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.server import ServerState

from ..sockets import keep_alive, start_tls
from ..wire_protocol import ConnectionLost
from .connection import HttpConnection, configuration
from .exchange import Exchange, Headers

if TYPE_CHECKING:
    from starlette.types import Receive, Scope, Send
    from uvicorn import Config

    from ..server import Server

_HANDSHAKE = b"\x16"
"""A TLS handshake begins with this byte."""
_READ_AHEAD_BYTES = 64 << 10


class ClientSocket(HttpConnection):
    """A `ClientSocket` is created by `Server.listen`. Subclasses implement `answer`.

    `invalid_request` has the media type and the body of the response to bytes that are not HTTP.
    """

    invalid_request: ClassVar[tuple[str, bytes]]

    def __init__(self, server: Server) -> None:
        super().__init__(_configuration(), ServerState(), {"socket": self}, server.loop)
        self.is_encrypted = False
        self.closed: asyncio.Future[None] = server.loop.create_future()
        self._server = server
        self._is_heard = False
        self._handshake: asyncio.Task[None] | None = None

    async def answer(self, exchange: Exchange) -> None:
        """Send the response to a request. Raise ConnectionLost to close the socket instead.

        This is canceled if the client disconnects.
        """
        raise NotImplementedError

    async def start_response(self, exchange: Exchange, status: int, headers: Headers) -> None:
        """Send the head of a response. The connection ends with it if the client was never asked for its body."""
        if self.conn.they_are_waiting_for_100_continue:
            headers, exchange.has_more = [*headers, ("Connection", "close")], False
        await exchange.start(status, headers)

    async def respond(
        self, exchange: Exchange, status: int, headers: Headers, pieces: Sequence[bytes | memoryview]
    ) -> None:
        """Send a whole response without joining the pieces of its body, which would slow large reads by a tenth."""
        size = sum(map(len, pieces))
        await self.start_response(exchange, status, [*headers, ("Content-Length", str(size))])
        if size and exchange.method != "HEAD" and not self.cycle.disconnected:
            # h11 only counts the bytes, so it accepts any object with a length.
            self.conn.send_with_data_passthrough(h11.Data(cast("bytes", range(size))))
            self.transport.writelines(filter(len, pieces))
            exchange.sent_bytes += size
        await exchange.write(b"", is_last=True)

    @property
    def has_whole_request(self) -> bool:
        """Return whether the body of the current request has arrived, so that reading it would not wait."""
        return not self.cycle.more_body

    def connection_made(self, transport: Any) -> None:
        """Set up a new socket."""
        transport.set_write_buffer_limits(high=self._server.limits.unsent_bytes)
        if isinstance(transport.get_extra_info("peername"), tuple):
            keep_alive(transport.get_extra_info("socket"))
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        """Parse bytes, unless they begin a TLS handshake."""
        self.listening.received_bytes += len(data)
        is_first, self._is_heard = not self._is_heard, True
        if is_first and data[:1] == _HANDSHAKE and self.address and self._server.tls is not None:
            self.transport.pause_reading()
            self._handshake = self.loop.create_task(self._encrypt(self._server.tls, data))
        elif self.conn.their_state is not h11.MUST_CLOSE:  # Stray bytes must not fail the last request.
            super().data_received(data)

    def handle_events(self) -> None:
        """Parse what has arrived."""
        super().handle_events()
        self._limit_read_ahead()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  (asyncio names it)
        """Cancel the request in progress."""
        if not self.closed.done():
            self.closed.set_result(None)
            super().connection_lost(None)  # After an error, uvicorn would keep its keep-alive timer.
            for task in self.tasks:
                task.cancel()

    def send_400_response(self, msg: str) -> None:  # noqa: ARG002  (uvicorn names it)
        """Answer bytes that are not HTTP, unless a response has begun, and close the socket."""
        (media_type, body), status = self.invalid_request, HTTPStatus.BAD_REQUEST
        headers = [("Content-Type", media_type), ("Content-Length", str(len(body))), ("Connection", "close")]
        with suppress(h11.LocalProtocolError):
            head = self.conn.send(h11.Response(status_code=status, reason=status.phrase, headers=headers))
            self.transport.write(head + body)
        self.close()

    def close(self) -> None:
        """Close the socket once its output is sent. A response in progress stays incomplete."""
        if self.cycle is not None:
            self.cycle.disconnected = True
            self.cycle.message_event.set()
        self.transport.close()

    async def serve(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request, as an ASGI application."""
        exchange = Exchange(scope, receive, send, self._read_timeout_s())
        try:
            await self.flow.drain()  # A client that does not read gets no more work done.
            await self.answer(exchange)
            await exchange.end()
        except ConnectionLost, asyncio.CancelledError:
            self.close()
        finally:
            self.listening.sent_bytes += exchange.sent_bytes

    async def read(self, exchange: Exchange, body: bytearray, max_bytes: int) -> bool:
        """Do `Exchange.read`, after which uvicorn would read on without a limit."""
        is_within = await exchange.read(body, max_bytes)
        self._limit_read_ahead()
        return is_within

    def _limit_read_ahead(self) -> None:
        """Read on after a whole request, to notice a disconnect, but only while few pipelined bytes are waiting."""
        if self.cycle is None or self.cycle.response_complete or not self.has_whole_request:
            return
        if len(self.conn.trailing_data[0]) > _READ_AHEAD_BYTES:
            self.flow.pause_reading()
        else:
            self.flow.resume_reading()

    def _read_timeout_s(self) -> float | None:
        """Return how long the client may stall in the body of the current request."""
        if self.limit is None:
            return None
        return self.limit.idle_s if self.server_state.total_requests else self.limit.first_request_s

    async def _encrypt(self, context: ssl.SSLContext, begun: bytes) -> None:
        """Go on with TLS, or end the connection if the handshake fails."""
        if (transport := await start_tls(self.transport, self, context, begun)) is None:
            self.connection_lost(None)
        else:
            self.transport, self.flow, self.is_encrypted = transport, FlowControl(transport), True


async def _application(scope: Scope, receive: Receive, send: Send) -> None:
    """Pass a request to the socket on which it has arrived."""
    await scope["state"]["socket"].serve(scope, receive, send)


@cache
def _configuration() -> Config:
    """Return the configuration of all client sockets, whose protocols have their own idle timeouts."""
    return configuration(_application, http="h11", lifespan="off", timeout_keep_alive=math.inf)
