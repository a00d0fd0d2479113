"""The server as its database's admin statements see it (`ServerControl`)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.gateway.services.server import Listener, Pool

if TYPE_CHECKING:
    from .server import Listening, Server


class Control:
    """What PAUSE, RESUME, RELOAD, SHUTDOWN and SHOW of a server do. Any thread may call it.

    reload: reads the files of the server's options again; raises errors.Error.
    """

    def __init__(self, server: Server, reload: Callable[[], None]) -> None:
        self._server = server
        self._reload = reload

    @property
    def state(self) -> str:
        """`running`, `paused` or `stopping`."""
        if self._server.is_stopping:
            return "stopping"
        return "running" if self._server.may_run.is_set() else "paused"

    @property
    def started_at(self) -> float:
        """In seconds since 1970."""
        return self._server.started_at

    def listeners(self) -> Sequence[Listener]:
        """Where clients connect."""
        server = self._server
        connections = list(server.connections)
        return [
            Listener(
                protocol=one.protocol,
                address=str(one.address),
                tls=_tls(server, one),
                connections=one.connections + sum(connection.listening is one for connection in connections),
                accepted=one.accepted,
                refused=one.refused,
                statements=one.statements,
                errors=one.errors,
                received_bytes=one.received_bytes,
                sent_bytes=one.sent_bytes,
            )
            for one in server.listenings
        ]

    def pools(self) -> Sequence[Pool]:
        """The threads that run statements. None waits for a thread: there is one for each that needs it."""
        workers = self._server.workers
        threads, idle = workers.count, workers.idle
        return [Pool("statements", threads, max(threads - idle, 0), 0, self._server.limits.connections)]

    def pause(self) -> None:
        """Statements that come from now on wait."""
        self._server.may_run.clear()

    def resume(self) -> None:
        """Let statements run again."""
        self._server.may_run.set()

    def reload(self) -> None:
        """Read the certificates again. Raises errors.Error; the old ones stay then."""
        self._reload()

    def shutdown(self, *, wait_for_clients: bool) -> None:
        """Stop the server. wait_for_clients: until all have left."""
        ask = partial(self._server.ask_to_stop, wait_for_clients=wait_for_clients)
        self._server.loop.call_soon_threadsafe(ask)

    def disconnect(self, session: str) -> bool:
        """Hang up on the client of a session. False if none has it."""
        for connection in list(self._server.connections):
            if connection.session_name == session:
                connection.hang_up()
                return True
        return False


def _tls(server: Server, listening: Listening) -> str:
    """Whether those that come there can encrypt, or must. With a certificate, HTTP is HTTPS."""
    if server.tls is None or listening.address.path:
        return "off"
    return "required" if server.requires_tls or listening.protocol == "http" else "offered"
