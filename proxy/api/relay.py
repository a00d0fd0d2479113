"""A relay lets a worker read and answer an HTTP request, whose socket only the event loop may use.

The worker posts steps, and the request's task in the event loop takes them in order. A short request with a short
response needs a single step.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress

from ..http.client_socket import ClientSocket
from ..http.exchange import Exchange, Headers
from ..wire_protocol import ConnectionLost

_READ_BYTES = 1 << 20
_BUFFER_BYTES = 1 << 16
"""Buffered output of this size is sent without waiting for the end of the response."""


class Relay:
    """A `Relay` belongs to one request. Its methods run in the worker unless they say otherwise.

    The event loop calls `report` with the outcome of a step, which the worker gets from `wait`.
    """

    def __init__(
        self,
        socket: ClientSocket,
        exchange: Exchange,
        report: Callable[[bytearray], None],
        wait: Callable[[], bytearray],
    ) -> None:
        self.exchange = exchange
        self.has_started = False
        """This is true once the status of the response is decided."""
        self._socket, self._report, self._wait = socket, report, wait
        self._steps: asyncio.Queue[Callable[[], Awaitable[None]]] = asyncio.Queue()
        self._answered = asyncio.Event()
        self._arrived = bytearray()
        self._reading: asyncio.Task[None] | None = None
        self._head: tuple[int, Headers] | None = None
        self._output: list[bytes] = []
        self._output_bytes = 0
        self._is_sending = False

    async def prefetch(self) -> None:
        """Take the body if it has arrived whole, which saves the worker a wait. Runs in the event loop."""
        if self._socket.has_whole_request:
            await self._socket.read(self.exchange, self._arrived, _READ_BYTES)

    async def run(self) -> None:
        """Take the worker's steps until the response is written. Runs in the event loop. Raises ConnectionLost."""
        try:
            while not self._answered.is_set():
                step = await self._steps.get()
                await step()
        finally:
            if self._reading is not None:
                self._reading.cancel()

    def disconnect(self) -> None:
        """Make `run` raise ConnectionLost after the steps that were posted. Runs in the event loop."""
        self._post(_disconnect)

    def body(self) -> Iterator[bytearray]:
        """Yield the body of the request as it arrives. Raises ConnectionLost."""
        yield self._arrived
        while self.exchange.has_more:
            self._post(self._start_reading)
            yield self._wait()

    def start(self, status: int, headers: Headers) -> None:
        """Begin the response."""
        self._head, self.has_started = (status, headers), True

    def write(self, data: bytes) -> None:
        """Add to the body of the response, and wait if the client reads slowly. Raises ConnectionLost."""
        self._output.append(data)
        self._output_bytes += len(data)
        if self._output_bytes >= _BUFFER_BYTES:
            self._await_sent()
            self._flush(lambda: self._report(bytearray()))
            self._is_sending = True

    def end(self, rest: bytes = b"") -> None:
        """Send the rest of the response. If that is all of it, this gives its length, and does not wait."""
        self._await_sent()
        self._output.append(rest)
        if self._head is not None:
            status, headers = self._head
            length = str(self._output_bytes + len(rest))
            self._head = status, (dict(headers) | {"Content-Length": length}).items()
        self._flush(self._answered.set, is_last=True)

    def break_off(self) -> None:
        """Send what is buffered, but leave the response incomplete. The caller must close the connection."""
        self._flush(lambda: None)

    def _await_sent(self) -> None:
        """Wait until the socket has taken the previous part of the response. Raises ConnectionLost."""
        if self._is_sending:
            self._is_sending = False
            self._wait()

    def _flush(self, then: Callable[[], None], *, is_last: bool = False) -> None:
        """Post the step that sends what is buffered, and then calls a function."""
        head, data = self._head, b"".join(self._output)
        self._head, self._output, self._output_bytes = None, [], 0

        async def send() -> None:
            if head is not None:
                await self._socket.start_response(self.exchange, *head)
            await self.exchange.write(data, is_last=is_last)
            then()

        self._post(send)

    async def _start_reading(self) -> None:
        """Read in a task of its own, so that an error can be sent to a client that has stalled."""
        self._reading = asyncio.create_task(self._read())

    async def _read(self) -> None:
        """Give the worker the next part of the body. Runs in the event loop."""
        with suppress(ConnectionLost):  # The worker learns that from the socket.
            await self._socket.read(self.exchange, part := bytearray(), _READ_BYTES)
            self._report(part)

    def _post(self, step: Callable[[], Awaitable[None]]) -> None:
        """Queue a step for the event loop."""
        self._socket.loop.call_soon_threadsafe(self._steps.put_nowait, step)


async def _disconnect() -> None:
    """End the connection, as a step."""
    raise ConnectionLost
