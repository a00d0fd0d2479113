"""The listener accepts incoming connections on the node port. `connector.py` performs the handshake.

Unauthenticated connections are limited in number and duration. At the limit the oldest is dropped, so idle connections
cannot lock a node out. Repeated rejections of a host are logged once a minute.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial

from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error, OperationalError

from ...address import Address
from ..ports import resolve_host

PENDING_MAX = 200
_BACKLOG = 128
_RETRY_S = 0.1
_LOG_INTERVAL_S = 60.0
_LOGGED_MAX = 1000

log = logging.getLogger("duckraft.node")


class Listener:
    """A `Listener` accepts connections on one address. Raises OperationalError if it cannot bind.

    `greet` authenticates a connection and takes it over, or raises errors.Error to reject it.
    """

    def __init__(self, address: Address, greet: Callable[[socket.socket], Awaitable[None]]) -> None:
        self._greet = greet
        self._pending: dict[asyncio.Task[None], None] = {}
        """These are the handshakes in progress, oldest first."""
        self._logged: BoundedCache[tuple[str, str], float] = BoundedCache(_LOGGED_MAX)
        """This maps a rejected host and the reason to the time when they were last logged."""
        try:
            family, host = resolve_host(address.host)
            self._socket = socket.create_server((host, address.port), family=family, backlog=_BACKLOG)
        except OSError as error:
            raise OperationalError(
                f"cannot listen for other nodes on {address}: {error.strerror or error}",
                sqlstate="58030",
                hint="Check whether another node is using this address, or choose a different one.",
            ) from None
        self._socket.setblocking(False)
        self.address = Address(address.host, self._socket.getsockname()[1])

    async def run(self) -> None:
        """Accept connections until this task is canceled."""
        loop = asyncio.get_running_loop()
        try:
            while True:
                try:
                    sock, place = await self._accept()
                except OSError as error:
                    log.error("could not accept a connection: %s", error.strerror or error)
                    await asyncio.sleep(_RETRY_S)
                    continue
                if len(self._pending) >= PENDING_MAX:
                    next(iter(self._pending)).cancel()
                task = loop.create_task(self._handshake(sock, place[0]))
                self._pending[task] = None
                task.add_done_callback(partial(self._on_handshake_done, sock))
                await asyncio.sleep(0)  # Yield, so that a flood of connections cannot starve other tasks.
        finally:
            self._socket.close()

    async def _accept(self) -> tuple[socket.socket, tuple[str, int]]:
        """Wait for a connection. Unlike `loop.sock_accept`, this leaks none if it is canceled as one arrives."""
        loop = asyncio.get_running_loop()
        while True:
            with suppress(BlockingIOError):
                sock, address = self._socket.accept()
                sock.setblocking(False)
                return sock, address
            is_readable = asyncio.Event()
            loop.add_reader(self._socket, is_readable.set)
            try:
                await is_readable.wait()
            finally:
                loop.remove_reader(self._socket)

    def _on_handshake_done(self, sock: socket.socket, task: asyncio.Task[None]) -> None:
        """Remove a handshake from the pending ones, and close its socket if the task never started."""
        del self._pending[task]
        if task.cancelled():  # The task never started, so it did not take over the socket.
            sock.close()

    async def _handshake(self, sock: socket.socket, host: str) -> None:
        """Authenticate an accepted connection through `greet`, and log a rejection."""
        with suppress(asyncio.CancelledError):
            try:
                await self._greet(sock)
            except Error as error:
                self._log_rejection(host, error)

    def _log_rejection(self, host: str, error: Error) -> None:
        """Log a rejected connection, at most once a minute for each host and reason."""
        now = time.monotonic()
        if now - self._logged.get((host, error.message), -_LOG_INTERVAL_S) < _LOG_INTERVAL_S:
            return
        self._logged[host, error.message] = now
        log.warning("rejected a connection from %s: %s", host, error.message)
