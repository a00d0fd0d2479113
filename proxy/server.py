"""The server: listens, counts its clients, and goes away in order.

Promises: a client beyond the limit is told so; who has not logged in yet takes no place. Stopping takes no new clients,
lets what runs come to its end, ends the connections that are idle at once, and after `drain_timeout_s` cancels what is
left. A stop that is asked for twice does not wait.
Leaves to others: what clients say (`postgres`, `lines`, `quack`), signals (`serving.py`).
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
import threading
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Protocol

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.classify import StatementKind

from .address import Address
from .crowd import Crowd
from .databases import Databases
from .limits import Limits
from .log_ins import LogIns
from .scheduler import Scheduler
from .workers import Work, Workers

if TYPE_CHECKING:
    from duckraft.engine.database import Database

    from .connection import Connection

__all__ = ["RUN_WHILE_PAUSED", "SWEEP_S", "Accepted", "Address", "Listening", "Server"]

RUN_WHILE_PAUSED = frozenset({StatementKind.ADMIN, StatementKind.SHOW_CATALOG})
"""Statements that do not wait for RESUME, which is one of them."""
_BACKLOG = 1024
SWEEP_S = 1.0
"""How often each connection is asked to `watch`."""
SUPERUSER_PLACES = 3
"""For superusers, beside those for everybody."""
_STRANGERS = 100
"""So many may be about to log in at the least, and as many as there are places."""


@dataclass(slots=True)
class Listening:
    """A listener, and what those that came there have done. Counts are in the event loop, or by one worker at a time
    for each client, so that they may miss a few of what happens at the same moment.

    at_first: what is to be done, in a worker, once the first of them has come. connections: that are open, of
    those that are not among the server's.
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


class Accepted(Protocol):
    """What a listener makes of each socket: an `asyncio.Protocol`.

    is_whole_session: whether a client has one socket for its session. If not, it needs more of them to bring that to
    an end, and is listened for until the server has stopped.
    """

    protocol: ClassVar[str]
    is_whole_session: ClassVar[bool]
    listening: Listening

    def __init__(self, server: Server) -> None: ...


class Server:
    """Serves a database and those beside it to the clients of its listeners. Made and used in one event loop.

    tls: what clients may encrypt with; None for not at all. requires_tls: those over TCP must. certificate_hash: what
    log-ins are bound to (`authentication.certificate_hash`). settings: what the sessions of clients begin with, where
    neither the client nor its user says anything else.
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
        self.limits = limits if limits is not None else Limits()
        self.tls = tls
        self.requires_tls = requires_tls
        self.log_ins = LogIns(database, certificate_hash)
        self.workers = Workers()
        self._beside = ThreadPoolExecutor(1, "duckraft-stopping")
        # Its thread is there from now on, so that a server can stop which gets no other any more.
        self._beside.submit(int).result()
        self.databases = Databases(database, lambda: self.connections.copy())
        database.gateway.databases = self.databases
        self.loop = asyncio.get_running_loop()
        self.scheduler = Scheduler(self.loop)
        self.thread = threading.get_ident()
        self.started_at = time.time()
        self.connections: set[Connection[Any]] = set()
        self._strangers: Crowd[Connection[Any]] = Crowd()
        """Those that are still to say who they are."""
        self._places = 0
        """How many have one."""
        self._lock = threading.Lock()
        """Held while one of these three changes."""
        self.shared: dict[str, Any] = {}
        """What the connections of a protocol share, by its name."""
        self.listenings: list[Listening] = []
        self.may_run = threading.Event()
        """Whether statements may run; cleared by PAUSE."""
        self.may_run.set()
        self.stop_asked: asyncio.Future[bool] = self.loop.create_future()
        """Done when the server is to stop: whether it shall wait for its clients to leave by themselves."""
        self.was_signaled = False
        """Whether SIGTERM or Ctrl-C has come."""
        self.at_end: list[Callable[[], Awaitable[None]]] = []
        """What protocols have to do when all connections have ended."""
        self._listeners: list[tuple[asyncio.Server, str, bool]] = []
        """Each with its path, if it has one, and with its `is_whole_session`."""
        self._stopping = False
        database.gateway.access.on_lost = self._on_lost
        self._empty = asyncio.Event()
        self._sweeper = self.loop.call_later(SWEEP_S, self._sweep)

    async def listen(self, kind: type[Accepted], address: Address, at_first: Work | None = None) -> Address:
        """Take clients at an address. kind: their connections. Returns the address with its real port.

        at_first: run in a worker once the first client has come. Raises OperationalError if it is taken, or may not be.
        """
        listening = Listening(kind.protocol, address, at_first)

        def make() -> Any:
            connection = kind(self)
            connection.listening = listening
            return connection

        try:
            if address.path:
                listener = await self._listen_on_path(make, address.path)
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
        self.listenings.append(listening)
        if not address.path:
            listening.address = Address(address.host, listener.sockets[0].getsockname()[1])
        return listening.address

    async def _listen_on_path(self, make: Callable[[], asyncio.Protocol], path: str) -> asyncio.Server:
        if Path(path).is_socket():
            _remove_stale(path)
        return await self.loop.create_unix_server(make, path, backlog=_BACKLOG)

    def settings_of(self, user: str) -> dict[str, str]:
        """What the sessions of a user begin with."""
        role = self.database.catalog.access.find(user)
        return {**self.settings, **({} if role is None else role.settings)}

    def ask_to_stop(self, *, wait_for_clients: bool = False) -> None:
        """Have whoever runs the server stop it. Asking again changes nothing. In the event loop."""
        if not self.stop_asked.done():
            self.stop_asked.set_result(wait_for_clients)

    @property
    def is_stopping(self) -> bool:
        """Whether it takes no new clients any more."""
        return self._stopping

    def joined(self, connection: Connection[Any]) -> Error | None:
        """A client has connected. Why it cannot be served, if so."""
        listening = connection.listening
        listening.accepted += 1
        refused = self._refusal(connection)
        if refused is None:
            if listening.at_first is not None:
                self.workers.start(listening.at_first)
                listening.at_first = None
        else:
            listening.refused += 1
        return refused

    def _refusal(self, connection: Connection[Any]) -> Error | None:
        if self._stopping:
            return OperationalError("the server is shutting down", sqlstate="57P03", retryable=True)
        if not connection.is_heard_first:
            refused = self.admit(connection)
            if refused is None:
                self.connections.add(connection)
            return refused
        with self._lock:
            self.connections.add(connection)
            self._strangers.join(connection, connection.address)
            most = max(_STRANGERS, self.limits.connections)
            first = self._strangers.next_to_go() if len(self._strangers) > most else None
            if first is not None:
                self._strangers.leave(first)
        if first is not None:
            first.make_way()
        return None

    def admit(self, connection: Connection[Any], *, is_superuser: bool = False) -> Error | None:
        """Give a client one of the places for sessions. Why it gets none, if so. Any thread may call it.

        is_superuser: for whom there are some more, so that somebody can look what is wrong when all others are taken.
        """
        places = self.limits.connections + is_superuser * SUPERUSER_PLACES
        with self._lock:
            # One that has left while it logged in would never give its place back.
            if connection.is_limited and not connection.has_place and not connection.lost:
                if self._places >= places and not self._free_place():
                    return self._too_many()
                self._places += 1
                connection.has_place = True
            self._strangers.leave(connection)
        return None

    def _free_place(self) -> bool:
        """Take the place of one that got it by connecting, where nobody logs in, and has never said anything."""
        longest = time.monotonic() - self.limits.login_timeout_s
        for one in list(self.connections):
            if one.has_place and not one.is_heard and one.last_used_at < longest:
                one.has_place = False
                self._places -= 1
                self.loop.call_soon_threadsafe(one.make_way)
                return True
        return False

    def _too_many(self) -> Error:
        return OperationalError(
            "too many clients already",
            sqlstate="53300",
            hint=f"The server accepts at most {self.limits.connections} connections (--max-connections).",
            retryable=True,
        )

    def _on_lost(self) -> None:
        """Roles have changed: hang up on those who have logged in as one that is gone. Any thread may call it."""

        def look() -> None:
            for connection in list(self.connections):
                connection.hang_up_if_lost()

        with suppress(RuntimeError):  # The loop has ended, and all connections with it.
            self.loop.call_soon_threadsafe(look)

    def left(self, connection: Connection[Any]) -> None:
        """A client is gone."""
        with self._lock:
            self.connections.discard(connection)
            self._strangers.leave(connection)
            self._places -= connection.has_place
            connection.has_place = False
        if not self.connections:
            self._empty.set()

    async def stop(self, *, wait_for_clients: bool = False) -> None:
        """Take no more clients, let what runs end, close. The main database stays open.

        wait_for_clients: until all have left by themselves.
        """
        if self._stopping:
            return
        self._stopping = True
        self._stop_listening(of_whole_sessions=True)
        self.may_run.set()
        if wait_for_clients:
            await self._await_clients(None)
        for connection in list(self.connections):
            connection.retire()
        await self._await_clients(self.limits.drain_timeout_s)
        self._sweeper.cancel()
        self.hurry()
        await self._await_clients(2 * SWEEP_S)
        self._stop_listening(of_whole_sessions=False)
        for end in self.at_end:
            await end()
        self.scheduler.close()
        await self.beside(self.workers.close)
        await self.beside(self.databases.close)
        self.database.gateway.databases = None

    def _stop_listening(self, *, of_whole_sessions: bool) -> None:
        for listener, path, is_whole_session in self._listeners:
            if is_whole_session is of_whole_sessions:
                listener.close()
                if path:
                    Path(path).unlink(missing_ok=True)

    async def beside(self, work: Work) -> None:
        """Do something that takes its time, of what is to be done when the server stops."""
        await self.loop.run_in_executor(self._beside, work)

    def hurry(self) -> None:
        """Cancel what still runs, and hang up. A client that does not read its answers loses them."""
        for connection in list(self.connections):
            connection.cancel()
            connection.close()
            self.loop.call_later(SWEEP_S, connection.abort)

    async def _await_clients(self, timeout_s: float | None) -> None:
        if self.connections:
            self._empty.clear()
            try:
                await asyncio.wait_for(self._empty.wait(), timeout_s)
            except TimeoutError:
                return

    def _sweep(self) -> None:
        """End the connections that have been idle for too long, and start work that has no thread."""
        self._sweeper = self.loop.call_later(SWEEP_S, self._sweep)
        self.workers.try_again()
        for connection in list(self.connections):
            connection.watch()
        idle_s = self.limits.idle_timeout_s
        if idle_s is not None:
            longest = time.monotonic() - idle_s
            for connection in self._idle_since(longest):
                connection.expire()

    def _idle_since(self, moment: float) -> Iterable[Connection[Any]]:
        return [one for one in self.connections if not one.is_busy and one.last_used_at < moment]


def _remove_stale(path: str) -> None:
    """Remove the socket of a server that is gone; that of a living one stays, and listening on it fails."""
    with socket.socket(socket.AF_UNIX) as probe:
        try:
            probe.connect(path)
        except ConnectionRefusedError:
            Path(path).unlink(missing_ok=True)
        except OSError:
            return
