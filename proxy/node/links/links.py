"""The connections of one node to the others of its cluster.

    links = Links(NodeIdentity(cluster, 1, "n1", directory_id), Credentials(secret))
    links.on_message(1, handler)                  # before others can send
    links.serve("join", handler, joining=True)
    links.listen(Address("127.0.0.1", 7000))
    links.learn(2, "127.0.0.1:7001")              # there is a link to node 2 now, whenever that is possible
    links.send(2, 1, b"…")                        # arrives, or not
    links.ask(2, "checksums", b"…", timeout_s=5)  # the pieces of the answer, or the error that node 2 has raised

An event loop in a thread of its own dials, greets, pings and reads messages; workers answer requests.
Promises: any thread may call the methods, except that those which wait are not for message handlers; a stranger harms
nothing; memory is bounded, whatever others do; when a node is silent for `silence_s`, all connections with it end.
Leaves to others: who belongs to the cluster, what messages and requests mean.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import threading
import time
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError
from contextlib import suppress
from dataclasses import field, replace
from functools import partial
from typing import Any, TypeVar
from weakref import WeakSet

import uvloop

from duckraft.engine.errors import OperationalError, invariant
from duckraft.engine.lazy import dataclass
from duckraft.engine.threads import start_thread

from ...server import Address
from . import requests
from .connecting import Connected, Connector, unreachable
from .handshake import Hello, Purpose
from .identity import JOINING, Acquaintances, Credentials, NodeIdentity
from .link import Link
from .listening import Listener
from .services import RequestHandler, Services, SocketHandler
from .wire import Contact, Wire

T = TypeVar("T")
MessageHandler = Callable[[int, bytes], object]
"""Gets the sender's number and the payload, in the event loop: it must be quick, and may call `send`."""

SILENCE_S = 3.0
WAITING_BYTES_MAX = 128 << 20
CONNECT_S = 5.0
"""Whoever has not answered a dialer for so long is gone, however long an answer may take."""
_HANDSHAKE_TIMEOUT_S = 5.0
_TICK, _QUIET = 1 / 10, 1 / 5
"""As parts of `silence_s`: how often it is looked who says nothing, and after how long that one is pinged. Members
report more often than that (`reports.py`)."""
_ASLEEP = 1 / 3
"""Who has not looked for this part of the time was not running itself, and cannot say that others are silent."""

log = logging.getLogger("duckraft.node")


@dataclass(eq=False, slots=True)
class _Neighbour:
    """All that connects this node with another one.

    link: to send by, if its address is known. keeping: what keeps the link. accepted: connections on which it sends.
    sockets: of requests and other protocols.
    """

    contact: Contact = field(default_factory=Contact)
    link: Link | None = None
    keeping: asyncio.Task[None] | None = None
    accepted: set[Wire] = field(default_factory=set)
    sockets: WeakSet[socket.socket] = field(default_factory=WeakSet)

    def cut(self, reason: str) -> None:
        """End all connections; the link makes new ones."""
        if self.link is not None:
            self.link.cut(reason)
        for wire in list(self.accepted):
            wire.close(reason)
        for sock in list(self.sockets):
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)


@dataclass(frozen=True, slots=True)
class LinkState:
    """How things stand with another node.

    failure: why messages cannot go to it; None if they can. dropped: messages that could not.
    """

    number: int
    address: str
    is_connected: bool
    failure: str | None
    dropped: int


class Links:
    """Takes part from the moment it is made, until `close`.

    waiting_bytes_max: of messages to one node that wait for the network; more are dropped, but a single one never is.
    cluster: what the logs call that of the others, where this node is a guest. shown: makes of the name by which a
    node greets the one that people know. on_loss: called in the event loop when a link fails.
    """

    def __init__(
        self,
        me: NodeIdentity,
        credentials: Credentials,
        *,
        silence_s: float = SILENCE_S,
        waiting_bytes_max: int = WAITING_BYTES_MAX,
        cluster: str = "",
        shown: Callable[[str], str] = str,
    ) -> None:
        self.shown = shown
        self.on_loss: Callable[[], None] = lambda: None
        self._cluster = cluster
        self._credentials = credentials
        self._connector = Connector(me, credentials)
        self._silence_s = silence_s
        self._waiting_bytes_max = waiting_bytes_max
        self._services = Services()
        self._handlers: dict[int, MessageHandler] = {}
        self._neighbours: dict[int, _Neighbour] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed = False
        self._lock = threading.Lock()
        """Held while something is given to the event loop or that ends, so that nobody waits for an answer in vain."""
        self._awake_at = self._ticked_at = time.monotonic()
        self._loop = uvloop.new_event_loop()
        self._is_watching = True
        self._ticking: asyncio.Handle = self._loop.call_soon(self._tick)
        self._thread = start_thread(self._run, name=f"duckraft-links-{me.number}", daemon=True)

    @property
    def me(self) -> NodeIdentity:
        """This node."""
        return self._connector.me

    def adopt(self, me: NodeIdentity) -> None:
        """This node has joined: from now on it is this one."""

        async def adopt() -> None:
            invariant(self.me.number == JOINING, "a node joins once")
            self._connector.me = me
            self._connector.acquaintances = Acquaintances(me)

        self._wait_for(adopt())

    def outside(self) -> Links:
        """Others of this node, which belong to no cluster: they can ask nodes of any what those who join may ask."""
        me = replace(self.me, cluster="", number=JOINING, name=f"{self.me.name} of another cluster")
        return Links(me, self._credentials)

    def listen(self, address: Address) -> Address:
        """Take connections of other nodes. Port 0: any that is free. Raises OperationalError."""

        async def listen() -> Address:
            listener = Listener(address, self._greet)
            self._start(listener.run())
            return listener.address

        return self._wait_for(listen())

    # Messages.

    def learn(self, number: int, address: str) -> None:
        """A node is at HOST:PORT, from now on. Raises ProgrammingError for what is no address."""
        place = Address.parse(address)

        async def learn() -> None:
            if number == self.me.number:
                return
            node = self._neighbour(number)
            if node.link is None:
                node.link = Link(
                    *(number, place, self._connector, node.contact, self._waiting_bytes_max),
                    describe=partial(self.describe, number),
                    on_loss=lambda: self.on_loss(),
                )
                node.keeping = self._start(node.link.keep())
            else:
                node.link.move(place)

        self._wait_for(learn())

    def forget(self, number: int) -> None:
        """A node has left the cluster."""

        async def forget() -> None:
            self._connector.acquaintances.forget(number)
            node = self._neighbours.pop(number, None)
            if node is not None:
                if node.keeping is not None:
                    node.keeping.cancel()
                node.cut("the node left the cluster")

        self._wait_for(forget())

    def on_message(self, channel: int, handler: MessageHandler) -> None:
        """Have a handler called for each message on a channel, 0 to 255. Others are dropped."""
        self._handlers[channel] = handler

    def send(self, to: int, channel: int, payload: bytes, *, in_order: bool = False) -> None:
        """Have a message arrive, or not; neither blocks nor raises. Messages may overtake each other.

        in_order: it overtakes no other such message, nor a long one, and waits for them.
        """
        node = self._neighbours.get(to)
        if node is not None and node.link is not None:
            node.link.send(channel, payload, in_order=in_order)

    def last_heard_s(self, number: int) -> float | None:
        """When anything came from a node, by `time.monotonic`; None if nothing ever did. Quiet ones are pinged."""
        node = self._neighbours.get(number)
        if node is not None and not self._is_watching and node.link is not None and node.link.is_connected:
            return time.monotonic()
        return None if node is None else node.contact.heard_at

    def watch(self, is_watching: bool) -> None:
        """Whether to ping quiet nodes, as at first. While not, a node counts as heard as long as it is connected."""
        with self._lock:
            if self._closed or is_watching == self._is_watching:
                return
            for number, node in list(self._neighbours.items()):
                node.contact.heard_at = self.last_heard_s(number)
            self._is_watching = is_watching
            self._loop.call_soon_threadsafe(self._tick)

    def is_lost(self, number: int) -> bool:
        """Whether the connection to a node has ended or was refused, and there is no new one."""
        node = self._neighbours.get(number)
        return node is not None and node.link is not None and node.link.failure is not None

    def describe(self, number: int) -> str:
        """A node for the log: by its name, or by its address until it has greeted."""
        node, name = self._neighbours.get(number), self._connector.acquaintances.name_of(number)
        if name is not None:
            text = f"node {self.shown(name)}"
        else:
            text = (
                "an unknown node" if node is None or node.link is None else f"the node at {node.link.address}"
            )
        return f"{text} of {self._cluster}" if self._cluster else text

    def states(self) -> list[LinkState]:
        """How things stand with each node whose address is known, by number."""
        nodes = sorted(self._neighbours.copy().items())
        return [_state(node.link, node.contact) for _, node in nodes if node.link is not None]

    # Requests, and sockets for other protocols.

    def serve(self, name: str, handler: RequestHandler, *, joining: bool = False) -> None:
        """Answer requests. joining: those of nodes that have no number yet, too."""
        self._services.serve(name, handler, joining=joining)

    def ask(self, to: int | str, name: str, request: bytes, timeout_s: float) -> requests.Answer:
        """Ask a node by its number or its address. timeout_s: for each piece of the answer, and for connecting, as long
        as the node is silent.

        Raises the error that the other node has raised; OperationalError 08001 if it cannot be reached (retryable),
        08006 if it was lost on the way.
        """
        sock = self._open(to, Purpose.REQUEST, name, min(timeout_s, CONNECT_S))
        return requests.ask(sock, request, timeout_s)

    def serve_sockets(self, name: str, handler: SocketHandler) -> None:
        """Give sockets that others open by this name to a handler."""
        self._services.serve_sockets(name, handler)

    def open_socket(self, to: int | str, name: str, argument: bytes, timeout_s: float) -> socket.socket:
        """A blocking socket to what the other node serves by this name. Raises errors.Error, as `ask` does.

        It is shut down when the other node falls silent, and when this object is closed.
        """
        sock = self._open(to, Purpose.SOCKET, name, timeout_s)
        requests.introduce(sock, argument, timeout_s)
        return sock

    def close(self) -> None:
        """End all connections, and wait for the requests that are being answered. Closing twice is fine."""
        with self._lock:
            if self._closed:
                return
            self._closed = True
            ending = asyncio.run_coroutine_threadsafe(self._end(), self._loop)
        ending.result()
        self._services.close()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()

    def __enter__(self) -> Links:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _open(self, to: int | str, purpose: Purpose, name: str, timeout_s: float) -> socket.socket:
        """A connection for a request or another protocol."""

        async def dial() -> socket.socket:
            address, number = self._address(to)
            dialing = self._connector.dial(address, purpose, name, number, max(timeout_s, CONNECT_S))
            connected = await self._while_heard(address, number, timeout_s, dialing)
            self._track(connected)
            return connected.socket

        return self._wait_for(dial())

    def _wait_for(self, work: Coroutine[Any, Any, T]) -> T:
        """Have the event loop do something."""
        invariant(
            threading.current_thread() is not self._thread, "a message handler waits for its own thread"
        )
        with self._lock:
            if self._closed:
                work.close()
                raise _stopped()
            doing = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return doing.result()
        except CancelledError:
            raise _stopped() from None

    # All below runs in the event loop.

    def _run(self) -> None:
        self._loop.run_forever()
        self._loop.close()

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Have something done that ends by being cancelled."""
        task = self._loop.create_task(work)
        self._tasks.add(task)  # The event loop itself forgets tasks that nobody holds.
        task.add_done_callback(self._ended)
        return task

    def _ended(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        if not task.cancelled() and (bug := task.exception()) is not None:
            log.error("node connection closed after an unexpected error", exc_info=bug)

    async def _end(self) -> None:
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for node in self._neighbours.values():
            node.cut("this node is shutting down")
        await self._connector.close()

    def _neighbour(self, number: int) -> _Neighbour:
        return self._neighbours.setdefault(number, _Neighbour())

    def _address(self, to: int | str) -> tuple[Address, int | None]:
        if isinstance(to, str):
            return Address.parse(to), None
        node = self._neighbours.get(to)
        if node is None or node.link is None:
            raise OperationalError(f"the address of node {to} is not known", sqlstate="08001", retryable=True)
        return node.link.address, to

    async def _greet(self, sock: socket.socket) -> None:
        """Somebody has connected."""
        connected = await self._connector.accept(sock, self._admit, _HANDSHAKE_TIMEOUT_S)
        if connected.hello.purpose in (Purpose.REQUEST, Purpose.SOCKET):
            self._track(connected)
            self._services.start(connected)
            return
        number = connected.hello.identity.number
        node = self._neighbour(number)
        wire = Wire(
            connected.socket,
            node.contact,
            self._waiting_bytes_max,
            partial(self._deliver, number),
            lambda _: node.accepted.discard(wire),
        )
        node.accepted.add(wire)
        if node.link is not None:
            node.link.hurry()

    async def _while_heard(
        self, address: Address, number: int | None, timeout_s: float, work: Coroutine[Any, Any, T]
    ) -> T:
        """Do something as long as a node is not silent for `timeout_s`: one that is busy takes its time to encrypt,
        and would have even more to do if it were asked again and again."""
        doing = self._loop.create_task(work)
        try:
            began_s = time.monotonic()
            while not (await asyncio.wait([doing], timeout=timeout_s / 2))[0]:
                node = None if number is None else self._neighbours.get(number)
                heard_s = None if node is None else node.contact.heard_at
                if time.monotonic() - max(began_s, heard_s or began_s) >= timeout_s:
                    raise unreachable(address, "timed out")
                if node is not None and node.link is not None:
                    node.link.ping()  # The next regular one may come too late.
            return doing.result()
        finally:
            doing.cancel()

    def _admit(self, hello: Hello) -> None:
        if self.me.number == JOINING:
            raise OperationalError("this node has not joined a cluster yet", sqlstate="57P03", retryable=True)
        self._services.admit(hello)

    def _track(self, connected: Connected) -> None:
        """End this connection, too, when the other node falls silent, and when this one stops."""
        node = self._neighbour(connected.hello.identity.number)
        node.sockets.add(connected.socket)
        if node.contact.heard_at is not None:
            node.contact.heard_at = time.monotonic()

    def _deliver(self, number: int, channel: int, payload: bytes) -> None:
        handler = self._handlers.get(channel)
        if handler is not None:
            try:
                handler(number, payload)
            except Exception:
                log.exception(
                    "could not handle a message from %s on channel %d", self.describe(number), channel
                )

    def _tick(self) -> None:
        """Ping those that are quiet, and give up those that stay so."""
        self._ticking.cancel()
        if not self._is_watching:
            return
        self._ticking = self._loop.call_later(_TICK * self._silence_s, self._tick)
        now = time.monotonic()
        if now - self._ticked_at > _ASLEEP * self._silence_s:
            self._awake_at = now  # What has come meanwhile is still to be read.
        self._ticked_at = now
        for node in self._neighbours.values():
            heard_at = node.contact.heard_at
            if heard_at is None or now - heard_at < _QUIET * self._silence_s:
                continue
            if node.link is not None:
                node.link.ping()
            if now - max(heard_at, self._awake_at) > self._silence_s:
                node.cut(f"no data received for {self._silence_s:g} s")


def _state(link: Link, contact: Contact) -> LinkState:
    return LinkState(link.number, str(link.address), link.is_connected, link.failure, contact.dropped)


def _stopped() -> OperationalError:
    return OperationalError(
        "connections to other nodes are closed: this node is shutting down", sqlstate="57P01"
    )
