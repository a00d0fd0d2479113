"""TCP relays that do to connections what networks do: hold them up, slow them down, end them.

Each relay stands before one listener, a node's for other nodes or one for clients, and whoever connects is given the
relay's address. A fault is for what goes one way between two names, so a node may be heard and not hear. `before` and
`after` have something done at an exact place in a stream, such as a kill before the second COMMIT arrives.

Promises: when a method has returned, what it says holds for every byte that has not left its relay; bytes arrive in
order, once and whole, or their connection ends, as with TCP. What is held up arrives when the fault is over, as what
TCP has sent again and again does.
Unlike in a network, who connects while all is held up is connected, and hears nothing.
"""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import partial
from typing import TypeAlias, TypeVar

from .ways import ANY, Action, Fault, Trigger, Way, Ways

CLIENT = "client"
"""Who connects and is none of the nodes."""

NameOf: TypeAlias = Callable[[bytes], str]
"""Gets what comes first on a connection."""

_T = TypeVar("_T")
_Piece: TypeAlias = tuple[float, bytes | None]
"""When it is to arrive, and what: b"" for the end of the stream, None for a connection that was reset."""

_READ_BYTES = 1 << 16
_WAITING_MAX = 64
"""Pieces that wait in one direction of a connection. Then its sender has to wait, too."""
_REMEMBERED_BYTES = 256
"""Of what has gone a way: the longest match that is found although it came in pieces."""
_DEADLINE_S = 30.0
_ACCEPT_ROUNDS = 5
"""Of the loop, in which a connection that was accepted gets a task that has begun: only that closes it."""
_AT_ONCE = struct.pack("ii", 1, 0)
"""For SO_LINGER: closing resets the connection."""


class Links:
    """The relays of a test, in a thread of their own. Any thread, and any action, may call its methods."""

    def __init__(self) -> None:
        self.ways = Ways()
        self._connections: set[_Connection] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._servers: list[asyncio.Server] = []
        self._changed = asyncio.Event()
        """Set, and replaced, when faults change."""
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="links")
        self._thread.start()

    def relay(self, name: str, address: str, at: str = "127.0.0.1:0", name_of: NameOf | None = None) -> str:
        """A new relay before the listener at `address`, which is that of `name`. Returns where it listens.

        at: where it is to; port 0 for any. name_of: tells who has connected; without it, that is CLIENT.
        """
        host, _, port = address.rpartition(":")
        own_host, _, own_port = at.rpartition(":")

        async def listen() -> str:
            server = await asyncio.start_server(
                partial(self._accept, name, name_of, host, int(port)), own_host, own_port
            )
            self._servers.append(server)
            return f"{own_host}:{server.sockets[0].getsockname()[1]}"

        return self._run(listen())

    def set_fault(self, source: str, target: str, fault: Fault) -> None:
        """Have this befall all that goes from one to the other; either may be ANY. Of several the worst counts."""
        self._call(lambda: self._set({Way(source, target): fault}))

    def cut(self, one: str, other: str = ANY) -> None:
        """Let nothing more arrive, either way. Nobody is told: they can only wait in vain."""
        way, held = Way(one, other), Fault(is_held=True)
        self._call(lambda: self._set({way: held, way.back: held}))

    def heal(self) -> None:
        """End all faults. What was held up arrives."""
        self._call(lambda: self._set({}))

    def hang_up(self, one: str, other: str = ANY) -> None:
        """Reset all connections between the two. New ones can be made."""
        between = Way(one, other)

        def reset() -> None:
            for connection in list(self._connections):
                if between.includes(connection.way) or between.includes(connection.way.back):
                    connection.reset()

        self._call(reset)

    def after(
        self, match: bytes, count: int, action: Action, source: str = ANY, target: str = ANY
    ) -> threading.Event:
        """Do something when these bytes have gone from one to the other so many times, before anything follows them.

        Returns an event that is set when it is done. A match is at most 256 bytes of one connection.
        """
        return self._add(Trigger(Way(source, target), match, count, action, lets_through=True))

    def before(
        self, match: bytes, count: int, action: Action, source: str = ANY, target: str = ANY
    ) -> threading.Event:
        """Like `after`, but the last match has not arrived yet when it happens; its first part may have."""
        return self._add(Trigger(Way(source, target), match, count, action, lets_through=False))

    def close(self) -> None:
        """End all connections, and the thread. Closing twice is fine."""
        if self._loop.is_closed():
            return

        async def end() -> None:
            for server in self._servers:
                for listener in server.sockets:
                    self._loop.remove_reader(listener.fileno())
            for _ in range(_ACCEPT_ROUNDS):
                await asyncio.sleep(0)
            for server in self._servers:
                server.close()
            tasks = list(self._tasks)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            await asyncio.sleep(0)  # Sockets are closed one round after their transports were aborted.

        self._run(end())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def __enter__(self) -> Links:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def until_free(self, way: Way) -> None:
        """Return when nothing is held up on this way."""
        while self.ways.is_held(way):
            await self._changed.wait()

    def _run(self, work: Coroutine[object, object, _T]) -> _T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(_DEADLINE_S)

    def _call(self, function: Callable[[], None]) -> None:
        """Run it in the thread of the relays, and wait for that."""
        if threading.current_thread() is self._thread:  # An action does it.
            function()
            return

        async def call() -> None:
            function()

        self._run(call())

    def _set(self, faults: dict[Way, Fault]) -> None:
        """Add faults; end all if there are none to add."""
        self.ways.faults = {**self.ways.faults, **faults} if faults else {}
        self._changed.set()
        self._changed = asyncio.Event()

    def _add(self, trigger: Trigger) -> threading.Event:
        if not 0 < len(trigger.match) <= _REMEMBERED_BYTES:
            raise ValueError(f"a match has 1 to {_REMEMBERED_BYTES} bytes")
        self._call(lambda: self.ways.triggers.append(trigger))
        return trigger.done

    def _accept(
        self,
        name: str,
        name_of: NameOf | None,
        host: str,
        port: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        task = self._loop.create_task(self._carry(name, name_of, host, port, reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _carry(
        self,
        name: str,
        name_of: NameOf | None,
        host: str,
        port: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        """Give a new connection the listener that it is for, until it ends."""
        with closing(writer):
            first, source = b"", CLIENT
            if name_of is not None:
                with suppress(OSError):
                    first = await reader.read(_READ_BYTES)
                if not first:
                    return
                source = name_of(first)
            connection = _Connection(self, Way(source, name), reader, writer)
            self._connections.add(connection)
            try:
                await connection.run(host, port, first)
            finally:
                self._connections.remove(connection)


class _Connection:
    """Two connections, of which each gets what comes from the other. way: from who has connected to the listener."""

    def __init__(
        self, links: Links, way: Way, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.way = way
        self._links = links
        self._reader = reader
        self._writers = [writer]

    async def run(self, host: str, port: int, first: bytes) -> None:
        """Connect to the listener, and carry bytes until both directions have ended or one of them fails.

        first: what was read already of who has connected.
        """
        try:
            await self._links.until_free(self.way)
            reader, writer = await asyncio.open_connection(host, port)
            self._writers.append(writer)
            async with asyncio.TaskGroup() as group:
                for way, source, target in (
                    (self.way, self._reader, writer),
                    (self.way.back, reader, self._writers[0]),
                ):
                    target.transport.set_write_buffer_limits(0)  # What the relay has sent, it no longer has.
                    waiting: asyncio.Queue[_Piece] = asyncio.Queue(_WAITING_MAX)
                    if first and source is self._reader:
                        waiting.put_nowait((self._now() + self._links.ways.delay_s(way), first))
                    group.create_task(self._take(way, source, waiting))
                    group.create_task(self._give(way, waiting, target))
        except* OSError:
            self.reset()  # So that who is still there hears of it.
        finally:
            for writer in self._writers:
                writer.close()

    def reset(self) -> None:
        """End both connections at once, and lose what is under way."""
        for writer in self._writers:
            if not writer.is_closing():
                writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _AT_ONCE)
                writer.transport.abort()

    async def _take(self, way: Way, source: asyncio.StreamReader, waiting: asyncio.Queue[_Piece]) -> None:
        """Read all that comes, and note when it is to arrive."""
        data: bytes | None = b"more"
        while data:
            try:
                data = await source.read(_READ_BYTES)
            except OSError:
                data = None
            await waiting.put((self._now() + self._links.ways.delay_s(way), data))

    async def _give(self, way: Way, waiting: asyncio.Queue[_Piece], target: asyncio.StreamWriter) -> None:
        """Write what waits when its time has come. Raises OSError if the connection is broken on either side."""
        sent = b""
        while True:
            due, data = await waiting.get()
            if (early_s := due - self._now()) > 0:
                await asyncio.sleep(early_s)
            await self._links.until_free(way)
            if data is None:
                raise ConnectionResetError
            if not data:
                with suppress(OSError):
                    target.write_eof()
                return
            while data:
                size, triggers = self._links.ways.next_place(way, sent, data)
                target.write(data[:size])
                sent, data = (sent + data[:size])[-_REMEMBERED_BYTES:], data[size:]
                for trigger in triggers:
                    self._links.ways.count(trigger, way)
                try:
                    await target.drain()
                except OSError:
                    await self._links.until_free(way.back)  # Only so can the sender hear of it.
                    raise
                if speed := self._links.ways.bytes_per_s(way):
                    await asyncio.sleep(size / speed)
                await self._links.until_free(way)

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()
