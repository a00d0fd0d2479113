"""The monitoring page's server has its own thread and event loop, so that no statement waits for a browser.

The number of connections is limited, and idle ones are closed. With a certificate, it serves HTTPS. uvicorn implements
HTTP, and `application.py` the endpoints.
"""

from __future__ import annotations

import logging
import socket
import ssl
import threading
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import OperationalError
from duckraft.engine.threads import start_thread

from ..address import Address

if TYPE_CHECKING:
    from ..server import Server

PROTOCOL = "http"
_BACKLOG = 128
_CLOSE_S = 2

log = logging.getLogger("duckraft.http")


class HttpServer:
    """An `HttpServer` is created in the server's event loop, which must outlive it. Raises OperationalError.

    It listens immediately, so early clients wait until its thread has finished its imports.
    """

    def __init__(self, server: Server, address: Address) -> None:
        from ..client_connection import ListenerState

        self._server = server
        self._socket = _listen(address)
        self.address = Address(address.host, self._socket.getsockname()[1])
        self._listening = ListenerState(PROTOCOL, self.address)
        server.listener_states.append(self._listening)
        self._closing: Future[None] = Future()
        self._is_closing = threading.Event()
        self._thread = start_thread(self._run, name="duckraft-http")

    def close(self) -> None:
        """End the responses in progress and join the thread. Do not call this in the server's event loop."""
        self._is_closing.set()
        if not self._closing.done():
            self._closing.set_result(None)
        self._thread.join()
        self._socket.close()

    def _run(self) -> None:
        """Serve HTTP with uvicorn on this thread's own event loop, until `close` is called."""
        import asyncio

        import uvicorn
        import uvloop

        from .application import HEADERS, application
        from .connection import configuration, page_connections

        options: dict[str, Any] = {}
        if self._server.tls is not None:
            context = self._reloadable_context(self._server.tls)
            options["ssl_context_factory"] = lambda *_: context
        config = configuration(
            application(self._server, self.address.host, self._is_closing),
            http=page_connections(self._listening),
            lifespan="on",
            headers=HEADERS,
            timeout_graceful_shutdown=_CLOSE_S,
            **options,
        )
        closing = self._closing

        class Uvicorn(uvicorn.Server):
            """This uvicorn server waits for `close` instead of polling for a shutdown."""

            async def main_loop(self) -> None:
                """Wait for shutdown. This replaces uvicorn's loop, which polls ten times a second."""
                closed = asyncio.wrap_future(closing)
                while not closed.done():
                    await self.on_tick(0)  # Renews the Date header.
                    await asyncio.wait([closed], timeout=1)

        try:
            with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
                runner.run(Uvicorn(config).serve([self._socket]))
        except Exception:
            log.exception("HTTP server stopped unexpectedly")

    def _reloadable_context(self, context: ssl.SSLContext) -> ssl.SSLContext:
        """Make a TLS context switch each connection to the current certificate, so that RELOAD takes effect."""

        def choose(connection: ssl.SSLObject, *_: object) -> None:
            if self._server.tls is not None:
                connection.context = self._server.tls

        context.sni_callback = choose
        return context


def _listen(address: Address) -> socket.socket:
    """Return a TCP socket that listens on an address. Raises OperationalError if it cannot be bound."""
    try:
        family, kind, protocol, _, socket_address = socket.getaddrinfo(
            address.host, address.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        listener = socket.socket(family, kind, protocol)
        try:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind(socket_address)
            listener.listen(_BACKLOG)
        except OSError:
            listener.close()
            raise
    except OSError as error:
        raise OperationalError(
            f"cannot listen on {address}: {error.strerror or error}",
            sqlstate="58030",
            hint="Check whether another server is using this address, or choose a different one.",
        ) from None
    return listener
