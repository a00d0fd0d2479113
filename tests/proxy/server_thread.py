"""A real server runs on a free port, in a thread of the test's process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import uvloop

from duckraft.engine.database import Database
from duckraft.proxy.address import Address
from duckraft.proxy.connection import Connection
from duckraft.proxy.limits import Limits
from duckraft.proxy.server import Server

ANY_PORT = Address("127.0.0.1", 0)


class RunningServer:
    """This class holds a running server. `address` is that of its first listener."""

    def __init__(self, server: Server, address: Address) -> None:
        self.server = server
        self.address = address

    @property
    def port(self) -> int:
        """Return the server's loopback port."""
        return self.address.port

    def stop(self) -> None:
        """Shut the server down gracefully, and wait until it has stopped."""
        asyncio.run_coroutine_threadsafe(self.server.stop(), self.server.loop).result(60)


@contextmanager
def serving(
    database: Database,
    kind: type[Connection[Any]],
    address: Address = ANY_PORT,
    limits: Limits | None = None,
    **options: Any,
) -> Iterator[RunningServer]:
    """Serve `database` in a background thread during the block. `kind` is the protocol's connection class."""
    started = threading.Event()
    found: list[RunningServer | BaseException] = []
    over = asyncio.Event()

    async def run() -> None:
        try:
            server = Server(database, limits, **options)
            found.append(RunningServer(server, await server.listen(kind, address)))
        except BaseException as error:
            found.append(error)
            return
        finally:
            started.set()
        await over.wait()
        await server.stop()

    def body() -> None:
        with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
            runner.run(run())

    thread = threading.Thread(target=body, name="server")
    thread.start()
    started.wait()
    running = found[0]
    if isinstance(running, BaseException):
        thread.join()
        raise running
    try:
        yield running
    finally:
        running.server.loop.call_soon_threadsafe(over.set)
        thread.join()
