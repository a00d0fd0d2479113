"""A PostgreSQL cancel request is relayed to the node that has its session.

A request has only a process ID and a secret, and each node numbers its own sessions, so all nodes get it and compare
the secret. Anyone can send such requests. Each therefore costs one short message per node on the existing links, takes
no thread, and is never passed on twice. Nodes of earlier releases drop the message.
"""

from __future__ import annotations

import asyncio
import itertools
import struct
from collections.abc import Callable, Iterable
from contextlib import suppress

from duckraft.engine.lazy import dataclass

from .links.links import Links

CHANNEL = 6
MAX_PENDING = 1024
"""A node drops further requests while it waits for the answers to this many."""
TIMEOUT_S = 1.0

_HEADER = struct.Struct("<BQq")
"""A message has its kind, the request's number and the process ID. In a request, the secret follows."""
_REQUEST, _CANCELED, _UNKNOWN = range(3)


@dataclass(frozen=True, slots=True)
class _Pending:
    """A `_Pending` request has the `nodes` that have yet to answer."""

    nodes: set[int]
    done: Callable[[], None]
    timer: asyncio.TimerHandle


class CancelRelay:
    """A `CancelRelay` is created and used in the server's event loop.

    `members` returns the numbers of all nodes. `cancel_here` returns whether a local session matched.
    """

    def __init__(
        self, links: Links, members: Callable[[], Iterable[int]], cancel_here: Callable[[int, bytes], bool]
    ) -> None:
        self._links = links
        self._members = members
        self._cancel_here = cancel_here
        self._loop = asyncio.get_running_loop()
        self._numbers = itertools.count()
        self._pending: dict[int, _Pending] = {}
        links.on_message(CHANNEL, self._receive)

    def forward(self, process_id: int, secret: bytes, done: Callable[[], None]) -> None:
        """Send a request to the other nodes. Call `done` when one has canceled, all have declined, or time is up."""
        nodes = set(self._members()) - {self._links.me.number}
        if not nodes or len(self._pending) >= MAX_PENDING:
            done()
            return
        number = next(self._numbers)
        self._pending[number] = _Pending(nodes, done, self._loop.call_later(TIMEOUT_S, self._finish, number))
        for node in nodes:
            self._links.send(node, CHANNEL, _HEADER.pack(_REQUEST, number, process_id) + secret)

    def _receive(self, node: int, message: bytes) -> None:
        """Move a message from the event loop of the links to that of the server."""
        with suppress(RuntimeError):  # The server has stopped.
            self._loop.call_soon_threadsafe(self._handle, node, message)

    def _handle(self, node: int, message: bytes) -> None:
        """Answer another node's request, or record its answer."""
        kind, number, process_id = _HEADER.unpack_from(message)
        if kind == _REQUEST:
            answer = _CANCELED if self._cancel_here(process_id, message[_HEADER.size :]) else _UNKNOWN
            self._links.send(node, CHANNEL, _HEADER.pack(answer, number, process_id))
        elif (pending := self._pending.get(number)) is not None:
            pending.nodes.discard(node)
            if kind == _CANCELED or not pending.nodes:
                self._finish(number)

    def _finish(self, number: int) -> None:
        """Stop waiting for the answers to a request."""
        pending = self._pending.pop(number)
        pending.timer.cancel()
        pending.done()
