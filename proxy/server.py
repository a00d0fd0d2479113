"""The server listens, limits its clients and shuts down gracefully.

A client beyond the connection limit gets an error, and a client takes no slot until it has logged in. Shutdown rejects
new clients, closes idle connections at once, lets running work finish, and cancels what remains after
`drain_timeout_s`. A second stop request does not wait.

`postgres`, `lines` and `quack` implement the protocols, and `lifecycle.py` handles signals.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import ssl
import threading
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.parser.api import StatementKind

from .address import Address
from .client_connection import ClientConnection, ListenerState
from .databases import Databases
from .limits import Limits
from .logins import Logins
from .pending_connections import PendingConnections
from .scheduler import Scheduler
from .shared_port import shared_listener
from .workers import Work, Workers

if TYPE_CHECKING:
    from duckraft.engine.api import Database


__all__ = ["RUN_WHILE_PAUSED", "SWEEP_S", "Address", "ClientProtocol", "ListenerState", "Server"]

RUN_WHILE_PAUSED = frozenset({StatementKind.ADMIN, StatementKind.SHOW_CATALOG})
"""These statements run while the server is paused. RESUME is one of them."""
_BACKLOG = 1024
SWEEP_S = 1.0
"""Each connection's `watch` is called at this interval."""
SUPERUSER_SLOTS = 3
"""This many extra connection slots are reserved for superusers."""
_MIN_PENDING_LOGINS = 100
"""Pending logins are limited to this number or the connection limit, whichever is greater."""


class ClientProtocol(Protocol):
    """This is the interface of the `asyncio.Protocol` that a listener creates for each socket.

    `is_whole_session` means that a session uses a single socket. Otherwise a client needs new sockets to finish its
    session, so the listener stays open until the server has stopped.
    """

    protocol: ClassVar[str]
    is_whole_session: ClassVar[bool]
    listening: ListenerState

    def __init__(self, server: Server) -> None: ...


class Server:
    """A `Server` serves its databases to the clients of its listeners. It is created and used in one event loop.

    `tls` is the context for encrypted clients, or None. `requires_tls` makes it mandatory over TCP. `certificate_hash`
    is for channel binding (`authentication.certificate_hash`). `settings` are session defaults, which the client and
    its role can override.
    """

    def __init__(
        self,
        database: Database,
        limits: Limits | None = None,
        *,
        tls: ssl.SSLContext | None = None,
        requires_tls: bool = False,
        certificate_hash: bytes | None = None,
        settings: Mapping[str, str] | None = None,
    ) -> None:
        self.settings = settings or {}
        self.database = database
        self.cluster_id = ""
        """A node sets this before it listens."""
        self.limits = limits if limits is not None else Limits()
        self.tls = tls
        self.requires_tls = requires_tls
        self.logins = Logins(database, certificate_hash)
        self.workers = Workers()
        self._executor = ThreadPoolExecutor(1, "duckraft-stopping")
        # Start this thread now, so that the server can stop even if it can no longer create threads.
        self._executor.submit(int).result()
        self.databases = Databases(database, lambda: self.connections.copy())
        database.gateway.databases = self.databases
        self.loop = asyncio.get_running_loop()
        self.scheduler = Scheduler(self.loop)
        self.thread = threading.get_ident()
        self.started_at = time.time()
        self.connections: set[ClientConnection] = set()
        self._pending_logins: PendingConnections[ClientConnection] = PendingConnections()
        """These connections have not logged in yet."""
        self._used_slots = 0
        """This counts the occupied connection slots."""
        self._lock = threading.Lock()
        """This lock guards the three attributes above."""
        self.shared: dict[str, Any] = {}
        """This holds the state that a protocol's connections share, by protocol name."""
        self.listener_states: list[ListenerState] = []
        self.may_run = threading.Event()
        """This event is set while statements may run. PAUSE clears it."""
        self.may_run.set()
        self.stop_requested: asyncio.Future[bool] = self.loop.create_future()
        """This resolves when shutdown is requested. Its result is whether to wait for clients to disconnect."""
        self.was_signaled = False
        """This is true once SIGTERM or Ctrl-C has been received."""
        self.at_end: list[Callable[[], Awaitable[None]]] = []
        """These protocol callbacks run after all connections have ended."""
        self._listeners: list[tuple[asyncio.Server, str, bool]] = []
        """Each entry has the listener, its Unix socket path if any, and its `is_whole_session`."""
        self._shared_ports = ExitStack()
        self._stopping = False
        database.gateway.access.on_login_revoked = self._on_role_revoked
        self._empty = asyncio.Event()
        self._sweeper = self.loop.call_later(SWEEP_S, self._sweep)

    async def listen(
        self,
        kind: type[ClientProtocol],
        address: Address,
        on_first_client: Work | None = None,
        *,
        is_shared: bool = False,
    ) -> Address:
        """Accept connections of class `kind` at an address, and return the address with its actual port.

        `on_first_client` runs in a worker when the first client connects. `is_shared` lets the cluster's other nodes
        listen there too. Raises OperationalError if the address is in use or not permitted.
        """
        listening = ListenerState(kind.protocol, address, on_first_client)

        def make() -> Any:
            connection = kind(self)
            connection.listening = listening
            return connection

        try:
            if address.path:
                listener = await self._listen_on_path(make, address.path)
            elif is_shared:
                shared = self._shared_ports.enter_context(shared_listener(address, self.cluster_id))
                listener = await self.loop.create_server(make, sock=shared.dup(), backlog=_BACKLOG)
            else:
                listener = await self.loop.create_server(
                    make, address.host, address.port, backlog=_BACKLOG, reuse_address=True
                )
        except OSError as error:
            raise OperationalError(
                f"cannot listen on {address}: {os.strerror(error.errno) if error.errno else error}",
                sqlstate="58030",
                hint="Check whether another server is using this address, or choose other addresses, such as "
                "--postgres 127.0.0.1:5442 --lines 127.0.0.1:5443.",
            ) from None
        self._listeners.append((listener, address.path, kind.is_whole_session))
        self.listener_states.append(listening)
        if not address.path:
            listening.address = Address(address.host, listener.sockets[0].getsockname()[1])
        return listening.address

    async def _listen_on_path(self, make: Callable[[], asyncio.Protocol], path: str) -> asyncio.Server:
        """Listen on a Unix socket, first removing any socket file that a dead server has left."""
        if Path(path).is_socket():
            _remove_stale(path)
        return await self.loop.create_unix_server(make, path, backlog=_BACKLOG)

    def settings_of(self, user: str) -> dict[str, str]:
        """Return a user's initial session settings: the server's defaults, overridden by the role's."""
        role = self.database.catalog.access.find(user)
        return {**self.settings, **({} if role is None else role.settings)}

    def request_stop(self, *, wait_for_clients: bool = False) -> None:
        """Ask the server's owner to stop it. Repeated calls have no effect. Runs in the event loop."""
        if not self.stop_requested.done():
            self.stop_requested.set_result(wait_for_clients)

    @property
    def is_stopping(self) -> bool:
        """Return whether the server has stopped accepting new clients."""
        return self._stopping

    def register(self, connection: ClientConnection) -> Error | None:
        """Register a new connection. Return the error to reject it with, or None if it is accepted."""
        listening = connection.listening
        listening.accepted += 1
        refused = self._accept_or_reject(connection)
        if refused is None:
            if listening.at_first is not None:
                self.workers.start(listening.at_first)
                listening.at_first = None
        else:
            listening.refused += 1
        return refused

    def _accept_or_reject(self, connection: ClientConnection) -> Error | None:
        """Register a connection and return None, or return the error if the server is stopping or full.

        If this makes too many pending logins, one of them is evicted.
        """
        if self._stopping:
            return OperationalError("the server is shutting down", sqlstate="57P03", retryable=True)
        if not connection.defers_admission:
            refused = self.admit(connection)
            if refused is None:
                self.connections.add(connection)
            return refused
        with self._lock:
            self.connections.add(connection)
            self._pending_logins.join(connection, connection.address)
            limit = max(_MIN_PENDING_LOGINS, self.limits.connections)
            victim = self._pending_logins.next_to_evict() if len(self._pending_logins) > limit else None
            if victim is not None:
                self._pending_logins.leave(victim)
        if victim is not None:
            victim.evict()
        return None

    def admit(self, connection: ClientConnection, *, is_superuser: bool = False) -> Error | None:
        """Give a client a connection slot, or return the error to reject it with. Any thread may call this.

        Superusers have a few extra slots, so that they can investigate when all others are taken.
        """
        max_slots = self.limits.connections + is_superuser * SUPERUSER_SLOTS
        with self._lock:
            # A client that disconnected during login would never release its slot.
            if connection.is_limited and not connection.has_slot and not connection.lost:
                if self._used_slots >= max_slots and not self._free_slot():
                    return self._too_many_clients_error()
                self._used_slots += 1
                connection.has_slot = True
            self._pending_logins.leave(connection)
        return None

    def _free_slot(self) -> bool:
        """Evict a client that got its slot without a login and has stayed silent. Return whether there was one."""
        cutoff = time.monotonic() - self.limits.login_timeout_s
        for connection in list(self.connections):
            if connection.has_slot and not connection.is_heard and connection.last_used_at < cutoff:
                connection.has_slot = False
                self._used_slots -= 1
                self.loop.call_soon_threadsafe(connection.evict)
                return True
        return False

    def _too_many_clients_error(self) -> Error:
        """Return the error for a client that exceeds the connection limit (53300)."""
        return OperationalError(
            "too many clients already",
            sqlstate="53300",
            hint=f"The server accepts at most {self.limits.connections} connections (--max-connections).",
            retryable=True,
        )

    def _on_role_revoked(self) -> None:
        """Disconnect the clients whose role can no longer log in. Any thread may call this."""

        def look() -> None:
            for connection in list(self.connections):
                connection.terminate_if_revoked()

        with suppress(RuntimeError):  # The loop has ended, and all connections with it.
            self.loop.call_soon_threadsafe(look)

    def left(self, connection: ClientConnection) -> None:
        """Unregister a closed connection, and release its slot."""
        with self._lock:
            self.connections.discard(connection)
            self._pending_logins.leave(connection)
            self._used_slots -= connection.has_slot
            connection.has_slot = False
        if not self.connections:
            self._empty.set()

    async def stop(self, *, wait_for_clients: bool = False) -> None:
        """Stop accepting clients, drain running work, and close everything except the main database.

        With `wait_for_clients`, first wait until all clients have disconnected by themselves.
        """
        if self._stopping:
            return
        self._stopping = True
        self._stop_listening(of_whole_sessions=True)
        self._shared_ports.close()
        self.may_run.set()
        if wait_for_clients:
            await self._await_clients(None)
        for connection in list(self.connections):
            connection.close_when_idle()
        await self._await_clients(self.limits.drain_timeout_s)
        self._sweeper.cancel()
        self.force_stop()
        await self._await_clients(2 * SWEEP_S)
        self._stop_listening(of_whole_sessions=False)
        for end in self.at_end:
            await end()
        self.scheduler.close()
        await self.run_blocking(self.workers.close)
        await self.run_blocking(self.databases.close)
        self.database.gateway.databases = None

    def _stop_listening(self, *, of_whole_sessions: bool) -> None:
        """Close the listeners of the protocols with one socket per session, or else those of the others.

        Their Unix socket files are deleted.
        """
        for listener, path, is_whole_session in self._listeners:
            if is_whole_session is of_whole_sessions:
                listener.close()
                if path:
                    Path(path).unlink(missing_ok=True)

    async def run_blocking(self, work: Work) -> None:
        """Run blocking startup or shutdown work on the reserved thread."""
        await self.loop.run_in_executor(self._executor, work)

    def force_stop(self) -> None:
        """Cancel all running statements and close all connections. Clients that do not read lose their replies."""
        for connection in list(self.connections):
            connection.cancel()
            connection.close()
            self.loop.call_later(SWEEP_S, connection.abort)

    async def _await_clients(self, timeout_s: float | None) -> None:
        """Wait until all clients have disconnected, or return quietly after `timeout_s` (None for never)."""
        if self.connections:
            self._empty.clear()
            try:
                await asyncio.wait_for(self._empty.wait(), timeout_s)
            except TimeoutError:
                return

    def _sweep(self) -> None:
        """Run the periodic upkeep: retry queued work, reclaim sockets from busy workers and end idle connections."""
        self._sweeper = self.loop.call_later(SWEEP_S, self._sweep)
        self.workers.retry_backlog()
        for connection in list(self.connections):
            connection.watch()
        idle_s = self.limits.idle_timeout_s
        if idle_s is not None:
            cutoff = time.monotonic() - idle_s
            for connection in self._idle_since(cutoff):
                connection.expire()

    def _idle_since(self, moment: float) -> Iterable[ClientConnection]:
        """Return the connections that have no work in progress and were last used before a monotonic time."""
        return [
            connection
            for connection in self.connections
            if not connection.is_busy and connection.last_used_at < moment
        ]


def _remove_stale(path: str) -> None:
    """Remove a Unix socket file left by a dead server. Raises OSError if its server is alive."""
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(path)
        except ConnectionRefusedError:
            Path(path).unlink(missing_ok=True)
        except OSError:
            return
        else:  # asyncio would replace the socket, and take that server's new clients.
            raise OSError(errno.EADDRINUSE, "Address already in use")
