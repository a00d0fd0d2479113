"""These TCP relays inject network faults: they stall, slow down and reset connections.

Each relay proxies one listener, for peers or for clients, who are given the relay's address. A fault applies to one
direction between two named endpoints, so partitions can be asymmetric. `before` and `after` run an action at an exact
position in a stream, such as a kill before the second COMMIT arrives.

Once a method returns, its effect applies to every byte that has not left its relay. As with TCP, bytes arrive intact,
in order and once, or their connection ends. Stalled bytes arrive when the fault ends, like TCP retransmissions.

Unlike on a real network, connecting succeeds during a partition, but no data arrives.
"""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from collections.abc import Callable, Coroutine
from contextlib import closing, suppress
from functools import partial

from .network_faults import ANY, Action, Direction, Fault, NetworkFaults, Trigger

CLIENT = "client"
"""This is the name of any connecting peer that is not a node."""

type NameOf = Callable[[bytes], str]
"""This callback names the connecting peer, given the first bytes of its connection."""

type _Chunk = tuple[float, bytes | None]
"""This pairs a delivery time with data, which is b"" at the end of the stream and None for a connection reset."""

_READ_BYTES = 1 << 16
_MAX_QUEUED_CHUNKS = 64
"""At most this many chunks are queued in each direction of a connection. After that, the sender blocks."""
_MAX_MATCH_BYTES = 256
"""This many sent bytes are retained per direction, which limits the length of a match that spans chunks."""
_DEADLINE_S = 30.0
_ACCEPT_ROUNDS = 5
"""An accepted connection's task starts within this many event loop iterations. Only that task can close it."""
_LINGER_RESET = struct.pack("ii", 1, 0)
"""With this SO_LINGER value, closing resets the connection."""


class Links:
    """`Links` runs a test's relays in its own thread. Any thread, and any triggered action, may call its methods."""

    def __init__(self) -> None:
        self.ways = NetworkFaults()
        self._connections: set[_Connection] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self._servers: list[asyncio.Server] = []
        self._changed = asyncio.Event()
        """This event is set and replaced whenever the faults change."""
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, name="links")
        self._thread.start()

    def relay(self, name: str, address: str, at: str = "127.0.0.1:0", name_of: NameOf | None = None) -> str:
        """Start a TCP relay to the listener of `name` at `address`, and return the relay's address.

        `at` is the address to bind, with port 0 for any. `name_of` identifies a connecting peer, which is otherwise
        CLIENT.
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
        """Apply a fault to all traffic from `source` to `target`.

        Either may be ANY, and the worst matching fault wins.
        """
        self._call(lambda: self._set({Direction(source, target): fault}))

    def cut(self, one: str, other: str = ANY) -> None:
        """Partition two endpoints by silently stalling their traffic in both directions."""
        direction, held = Direction(one, other), Fault(is_held=True)
        self._call(lambda: self._set({direction: held, direction.back: held}))

    def heal(self) -> None:
        """End all network faults, so that stalled data is delivered."""
        self._call(lambda: self._set({}))

    def terminate(self, one: str, other: str = ANY) -> None:
        """Reset all connections between two endpoints. New connections are still accepted."""
        between = Direction(one, other)

        def reset() -> None:
            for connection in list(self._connections):
                if between.includes(connection.way) or between.includes(connection.way.back):
                    connection.reset()

        self._call(reset)

    def after(
        self, match: bytes, count: int, action: Action, source: str = ANY, target: str = ANY
    ) -> threading.Event:
        """Schedule an action for right after a byte pattern has passed from `source` to `target` `count` times.

        No later bytes pass first. Return an event that is set once the action has run. The pattern has at most 256
        bytes, and must occur within one connection.
        """
        return self._add(Trigger(Direction(source, target), match, count, action, lets_through=True))

    def before(
        self, match: bytes, count: int, action: Action, source: str = ANY, target: str = ANY
    ) -> threading.Event:
        """Schedule an action for just before a byte pattern is fully delivered for the `count`th time.

        A prefix of it may have arrived. Return an event that is set once the action has run.
        """
        return self._add(Trigger(Direction(source, target), match, count, action, lets_through=False))

    def close(self) -> None:
        """Close all relays and connections, and stop the thread. This is idempotent."""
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
            await asyncio.sleep(0)  # Sockets close one loop iteration after their transports are aborted.

        self._run(end())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    def __enter__(self) -> Links:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def wait_until_unblocked(self, direction: Direction) -> None:
        """Wait until no fault stalls the traffic in this direction."""
        while self.ways.is_held(direction):
            await self._changed.wait()

    def _run[T](self, work: Coroutine[object, object, T]) -> T:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(_DEADLINE_S)

    def _call(self, function: Callable[[], None]) -> None:
        """Run a function in the relays' thread, and wait for it."""
        if threading.current_thread() is self._thread:  # The caller is a triggered action.
            function()
            return

        async def call() -> None:
            function()

        self._run(call())

    def _set(self, faults: dict[Direction, Fault]) -> None:
        """Add network faults, or clear all of them if none are given."""
        self.ways.faults = {**self.ways.faults, **faults} if faults else {}
        self._changed.set()
        self._changed = asyncio.Event()

    def _add(self, trigger: Trigger) -> threading.Event:
        if not 0 < len(trigger.match) <= _MAX_MATCH_BYTES:
            raise ValueError(f"a match has 1 to {_MAX_MATCH_BYTES} bytes")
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
        task = self._loop.create_task(self._relay_connection(name, name_of, host, port, reader, writer))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _relay_connection(
        self,
        name: str,
        name_of: NameOf | None,
        host: str,
        port: int,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        """Identify the peer of an accepted connection, and relay it to its listener until it ends."""
        with closing(writer):
            first, source = b"", CLIENT
            if name_of is not None:
                with suppress(OSError):
                    first = await reader.read(_READ_BYTES)
                if not first:
                    return
                source = name_of(first)
            connection = _Connection(self, Direction(source, name), reader, writer)
            self._connections.add(connection)
            try:
                await connection.run(host, port, first)
            finally:
                self._connections.remove(connection)


class _Connection:
    """This forwards data between two sockets. `direction` is the direction from the connecting peer to the listener."""

    def __init__(
        self, links: Links, direction: Direction, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        self.way = direction
        self._links = links
        self._reader = reader
        self._writers = [writer]

    async def run(self, host: str, port: int, first: bytes) -> None:
        """Connect to the listener, and forward bytes until both directions have ended or one of them fails.

        `first` has the bytes that were already read from the connecting peer.
        """
        try:
            await self._links.wait_until_unblocked(self.way)
            reader, writer = await asyncio.open_connection(host, port)
            self._writers.append(writer)
            async with asyncio.TaskGroup() as group:
                for direction, source, target in (
                    (self.way, self._reader, writer),
                    (self.way.back, reader, self._writers[0]),
                ):
                    target.transport.set_write_buffer_limits(0)  # Sent bytes must not stay buffered here.
                    waiting: asyncio.Queue[_Chunk] = asyncio.Queue(_MAX_QUEUED_CHUNKS)
                    if first and source is self._reader:
                        waiting.put_nowait((self._now() + self._links.ways.delay_s(direction), first))
                    group.create_task(self._take(direction, source, waiting))
                    group.create_task(self._deliver_chunks(direction, waiting, target))
        except* OSError:
            self.reset()  # This notifies the remaining peer.
        finally:
            for writer in self._writers:
                writer.close()

    def reset(self) -> None:
        """Reset both sockets immediately, discarding the data in flight."""
        for writer in self._writers:
            if not writer.is_closing():
                writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_RESET)
                writer.transport.abort()

    async def _take(
        self, direction: Direction, source: asyncio.StreamReader, waiting: asyncio.Queue[_Chunk]
    ) -> None:
        """Read a stream to its end, and queue each chunk with its delivery time."""
        data: bytes | None = b"more"
        while data:
            try:
                data = await source.read(_READ_BYTES)
            except OSError:
                data = None
            await waiting.put((self._now() + self._links.ways.delay_s(direction), data))

    async def _deliver_chunks(
        self, direction: Direction, waiting: asyncio.Queue[_Chunk], target: asyncio.StreamWriter
    ) -> None:
        """Write queued chunks when due, applying faults and triggers. Raises OSError if either side is broken."""
        sent = b""
        while True:
            due, data = await waiting.get()
            if (early_s := due - self._now()) > 0:
                await asyncio.sleep(early_s)
            await self._links.wait_until_unblocked(direction)
            if data is None:
                raise ConnectionResetError
            if not data:
                with suppress(OSError):
                    target.write_eof()
                return
            while data:
                size, triggers = self._links.ways.next_match(direction, sent, data)
                target.write(data[:size])
                sent, data = (sent + data[:size])[-_MAX_MATCH_BYTES:], data[size:]
                for trigger in triggers:
                    self._links.ways.count(trigger, direction)
                try:
                    await target.drain()
                except OSError:
                    await self._links.wait_until_unblocked(
                        direction.back
                    )  # The error reaches the sender that way.
                    raise
                if speed := self._links.ways.bytes_per_s(direction):
                    await asyncio.sleep(size / speed)
                await self._links.wait_until_unblocked(direction)

    @staticmethod
    def _now() -> float:
        return asyncio.get_running_loop().time()
