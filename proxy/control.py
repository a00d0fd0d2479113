"""Admin statements control the server through its implementation of `ServerControl`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.api import Listener, Pool

if TYPE_CHECKING:
    from .client_connection import ListenerState
    from .server import Server


class Control:
    """A `Control` runs PAUSE, RESUME, RELOAD, SHUTDOWN and the server's SHOW statements, on any thread.

    `reload` rereads the files named in the server's options, and raises errors.Error.
    """

    def __init__(self, server: Server, reload: Callable[[], None]) -> None:
        self._server = server
        self._reload = reload

    @property
    def state(self) -> str:
        """Return `running`, `paused` or `stopping`."""
        if self._server.is_stopping:
            return "stopping"
        return "running" if self._server.may_run.is_set() else "paused"

    @property
    def started_at(self) -> float:
        """Return the server's start as a Unix time."""
        return self._server.started_at

    def listeners(self) -> Sequence[Listener]:
        """Return the address and statistics of each listener."""
        server = self._server
        connections = list(server.connections)
        return [
            Listener(
                protocol=listener.protocol,
                address=str(listener.address),
                tls=_tls(server, listener),
                connections=listener.connections
                + sum(connection.listening is listener for connection in connections),
                accepted=listener.accepted,
                refused=listener.refused,
                statements=listener.statements,
                errors=listener.errors,
                received_bytes=listener.received_bytes,
                sent_bytes=listener.sent_bytes,
            )
            for listener in server.listener_states
        ]

    def pools(self) -> Sequence[Pool]:
        """Return the statistics of the worker pool. Nothing queues, since threads are started on demand."""
        workers = self._server.workers
        threads, idle = workers.count, workers.idle
        return [Pool("statements", threads, max(threads - idle, 0), 0, self._server.limits.connections)]

    def pause(self) -> None:
        """Make new statements wait until `resume`."""
        self._server.may_run.clear()

    def resume(self) -> None:
        """Let statements run again."""
        self._server.may_run.set()

    def reload(self) -> None:
        """Reload the certificates. Raises errors.Error, in which case the old ones stay in use."""
        self._reload()

    def shutdown(self, *, wait_for_clients: bool) -> None:
        """Stop the server. With `wait_for_clients`, first wait until all clients have disconnected."""
        ask = partial(self._server.request_stop, wait_for_clients=wait_for_clients)
        self._server.loop.call_soon_threadsafe(ask)

    def disconnect(self, session: str) -> bool:
        """Disconnect the client of a session. Return False if no connection has that session."""
        for connection in list(self._server.connections):
            if connection.session_name == session:
                connection.terminate()
                return True
        return False


def _tls(server: Server, listening: ListenerState) -> str:
    """Return whether TLS is `off`, `offered` or `required` on a listener. With a certificate, HTTP is HTTPS."""
    if server.tls is None or listening.address.path:
        return "off"
    return "required" if server.requires_tls or listening.protocol == "http" else "offered"
