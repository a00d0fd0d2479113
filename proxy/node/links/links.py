"""`Links` manages a node's connections to the other nodes of its cluster.

    links = Links(NodeIdentity(cluster, 1, "n1", directory_id), Credentials(secret))
    links.on_message(1, handler)                  # before peers can send
    links.serve("join", handler, joining=True)
    links.listen(Address("127.0.0.1", 7000))
    links.learn(2, "127.0.0.1:7001")              # maintains a link to node 2 from now on
    links.send(2, 1, b"…")                        # best effort
    links.ask(2, "checksums", b"…", timeout_s=5)  # yields the response, or raises node 2's error

An event loop in its own thread dials, performs handshakes, pings and reads messages. Worker threads answer requests.

All methods are thread-safe, but message handlers must not call the blocking ones. An unauthenticated peer can do no
harm, and memory is bounded whatever peers send. When a node is silent for `silence_s`, all its connections are closed.
Cluster membership and the meaning of messages and requests are up to the caller.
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
from typing import Any
from weakref import WeakSet

import uvloop

from duckraft.engine.errors import OperationalError, invariant
from duckraft.engine.lazy import dataclass
from duckraft.engine.threads import start_thread

from ...address import Address
from . import requests
from .connector import Connected, Connector, unreachable
from .handshake import Hello, Purpose
from .identity import JOINING, Credentials, NodeIdentity, PeerRegistry
from .link import Link
from .listener import Listener
from .services import RequestHandler, Services, SocketHandler
from .wire import PeerTraffic, Wire

MessageHandler = Callable[[int, bytes], object]
"""A handler gets the sender's number and the payload on the event loop. It must be quick, and may call `send`."""

SILENCE_S = 3.0
WAITING_BYTES_MAX = 128 << 20
CONNECT_S = 5.0
"""A peer that does not accept a connection within this time is unreachable, whatever the request's timeout."""
_HANDSHAKE_TIMEOUT_S = 5.0
_TICK, _QUIET = 1 / 10, 1 / 5
"""These fractions of `silence_s` are the polling interval, and the silence after which a peer is pinged.

Members send status reports more often than that (`reports.py`).
"""
_STALLED = 1 / 3
"""If ticks are this fraction of `silence_s` apart, this process was stalled and cannot judge its peers' silence."""

log = logging.getLogger("duckraft.node")


@dataclass(eq=False, slots=True)
class _PeerConnections:
    """A `_PeerConnections` holds all connections to one peer.

    `link` is the outgoing link, if the peer's address is known, and `keeping` is the task that maintains it. `accepted`
    holds the incoming message connections, and `sockets` those of requests and other protocols.
    """

    contact: PeerTraffic = field(default_factory=PeerTraffic)
    link: Link | None = None
    keeping: asyncio.Task[None] | None = None
    accepted: set[Wire] = field(default_factory=set)
    sockets: WeakSet[socket.socket] = field(default_factory=WeakSet)

    def cut(self, reason: str) -> None:
        """Close all incoming and outgoing connections to this peer. The outgoing message link then reconnects."""
        if self.link is not None:
            self.link.cut(reason)
        for wire in list(self.accepted):
            wire.close(reason)
        for sock in list(self.sockets):
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)


@dataclass(frozen=True, slots=True)
class LinkState:
    """A `LinkState` is the status of the link to one peer.

    `failure` says why messages cannot be sent, or is None. `dropped` counts the messages that could not be sent.
    """

    number: int
    address: str
    is_connected: bool
    failure: str | None
    dropped: int


class Links:
    """`Links` is a node's network endpoint. Its event loop runs from construction until `close`.

    `waiting_bytes_max` limits the send queue to each peer. Further messages are dropped, but a single message always
    fits. `cluster` names the peers' cluster in logs if this node is not a member of it. `shown` converts the name in a
    peer's greeting to a display name. `on_loss` is called on the event loop when a link fails.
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
        self._peers: dict[int, _PeerConnections] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._closed = False
        self._lock = threading.Lock()
        """This lock orders submissions to the event loop with its shutdown, so that no caller waits forever."""
        self._awake_at = self._ticked_at = time.monotonic()
        self._loop = uvloop.new_event_loop()
        self._is_watching = True
        self._ticking: asyncio.Handle = self._loop.call_soon(self._tick)
        self._thread = start_thread(self._run, name=f"duckraft-links-{me.number}", daemon=True)

    @property
    def me(self) -> NodeIdentity:
        """Return this node's identity."""
        return self._connector.me

    def adopt(self, me: NodeIdentity) -> None:
        """Take on the identity that this node was assigned when it joined."""

        async def adopt() -> None:
            invariant(self.me.number == JOINING, "a node joins once")
            self._connector.me = me
            self._connector.peer_registry = PeerRegistry(me)

        self._wait_for(adopt())

    def outside(self) -> Links:
        """Return a new network endpoint with this node's credentials, for sending requests to another cluster.

        It has no cluster ID or node number, so it may only use the services that are open to joining nodes.
        """
        me = replace(self.me, cluster="", number=JOINING, name=f"{self.me.name} of another cluster")
        return Links(me, self._credentials)

    def listen(self, address: Address) -> Address:
        """Listen for peers and return the bound address. Port 0 picks a free port. Raises OperationalError."""

        async def listen() -> Address:
            listener = Listener(address, self._accept_peer)
            self._start(listener.run())
            return listener.address

        return self._wait_for(listen())

    # Messages.

    def learn(self, number: int, address: str) -> None:
        """Set a node's HOST:PORT address and maintain a link to it. Raises ProgrammingError if it is malformed."""
        place = Address.parse(address)

        async def learn() -> None:
            if number == self.me.number:
                return
            node = self._peer(number)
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
        """Disconnect and forget a node that has left the cluster."""

        async def forget() -> None:
            self._connector.peer_registry.forget(number)
            node = self._peers.pop(number, None)
            if node is not None:
                if node.keeping is not None:
                    node.keeping.cancel()
                node.cut("the node left the cluster")

        self._wait_for(forget())

    def on_message(self, channel: int, handler: MessageHandler) -> None:
        """Register the handler of a channel (0 to 255). Messages on channels without a handler are dropped."""
        self._handlers[channel] = handler

    def send(self, to: int, channel: int, payload: bytes, *, in_order: bool = False) -> None:
        """Send a message on a best-effort basis, without blocking or raising.

        Messages may be reordered. With `in_order`, the message overtakes neither long messages nor other ordered ones.
        """
        node = self._peers.get(to)
        if node is not None and node.link is not None:
            node.link.send(channel, payload, in_order=in_order)

    def last_heard_s(self, number: int) -> float | None:
        """Return the `time.monotonic` of the last data from a node, or None if none came. Quiet nodes are pinged."""
        node = self._peers.get(number)
        if node is not None and not self._is_watching and node.link is not None and node.link.is_connected:
            return time.monotonic()
        return None if node is None else node.contact.heard_at

    def watch(self, is_watching: bool) -> None:
        """Enable (the default) or disable pinging. While it is disabled, any connected node counts as live."""
        with self._lock:
            if self._closed or is_watching == self._is_watching:
                return
            for number, node in list(self._peers.items()):
                node.contact.heard_at = self.last_heard_s(number)
            self._is_watching = is_watching
            self._loop.call_soon_threadsafe(self._tick)

    def is_lost(self, number: int) -> bool:
        """Return whether the connection to a node was lost or refused and has not been reestablished."""
        node = self._peers.get(number)
        return node is not None and node.link is not None and node.link.failure is not None

    def describe(self, number: int) -> str:
        """Describe a node for logs: by its name, or by its address before the first handshake."""
        node, name = self._peers.get(number), self._connector.peer_registry.name_of(number)
        if name is not None:
            text = f"node {self.shown(name)}"
        else:
            text = (
                "an unknown node" if node is None or node.link is None else f"the node at {node.link.address}"
            )
        return f"{text} of {self._cluster}" if self._cluster else text

    def states(self) -> list[LinkState]:
        """Return the link status of each node whose address is known, ordered by node number."""
        nodes = sorted(self._peers.copy().items())
        return [_state(node.link, node.contact) for _, node in nodes if node.link is not None]

    # Requests, and sockets for other protocols.

    def serve(self, name: str, handler: RequestHandler, *, joining: bool = False) -> None:
        """Register the handler of peers' requests to service `name`. `joining` opens it to nodes yet to join."""
        self._services.serve(name, handler, joining=joining)

    def ask(self, to: int | str, name: str, request: bytes, timeout_s: float) -> requests.ResponseStream:
        """Send a request to a node, given by number or address, and return its streamed response.

        `timeout_s` limits the wait for each piece of the response, and the node's silence while connecting. Raises the
        peer's error, or OperationalError: 08001 (retryable) if the peer is unreachable, and 08006 if the connection is
        lost.
        """
        sock = self._open(to, Purpose.REQUEST, name, min(timeout_s, CONNECT_S))
        return requests.ask(sock, request, timeout_s)

    def serve_sockets(self, name: str, handler: SocketHandler) -> None:
        """Register the handler of sockets that peers open under `name`."""
        self._services.serve_sockets(name, handler)

    def open_socket(self, to: int | str, name: str, argument: bytes, timeout_s: float) -> socket.socket:
        """Open a blocking socket to a peer's service `name`. Raises errors.Error, as `ask` does.

        The socket is shut down when the peer falls silent or this object is closed.
        """
        sock = self._open(to, Purpose.SOCKET, name, timeout_s)
        requests.send_argument(sock, argument, timeout_s)
        return sock

    def close(self) -> None:
        """Close all connections and wait for running request handlers. This is idempotent."""
        with self._lock:
            if self._closed:
                return
            self._closed = True
            ending = asyncio.run_coroutine_threadsafe(self._shut_down(), self._loop)
        ending.result()
        self._services.close()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()

    def __enter__(self) -> Links:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _open(self, to: int | str, purpose: Purpose, name: str, timeout_s: float) -> socket.socket:
        """Connect to a peer's service `name`, wait for the handshake, and return the authenticated socket."""

        async def dial() -> socket.socket:
            address, number = self._address(to)
            dialing = self._connector.dial(address, purpose, name, number, max(timeout_s, CONNECT_S))
            connected = await self._await_unless_silent(address, number, timeout_s, dialing)
            self._track(connected)
            return connected.socket

        return self._wait_for(dial())

    def _wait_for[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run a coroutine on the event loop from another thread, and return its result.

        Raises OperationalError (57P01) if the node is shutting down.
        """
        invariant(
            threading.current_thread() is not self._thread, "a message handler waits for its own thread"
        )
        with self._lock:
            if self._closed:
                work.close()
                raise _shutdown_error()
            future = asyncio.run_coroutine_threadsafe(work, self._loop)
        try:
            return future.result()
        except CancelledError:
            raise _shutdown_error() from None

    # The methods below run on the event loop.

    def _run(self) -> None:
        """Run the event loop in this thread until it is stopped, and then close it."""
        self._loop.run_forever()
        self._loop.close()

    def _start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Start a background task that runs until it is canceled."""
        task = self._loop.create_task(work)
        self._tasks.add(task)  # The event loop holds only weak references to tasks.
        task.add_done_callback(self._on_task_done)
        return task

    def _on_task_done(self, task: asyncio.Task[None]) -> None:
        """Forget a finished background task, and log its exception if it failed."""
        self._tasks.discard(task)
        if not task.cancelled() and (bug := task.exception()) is not None:
            log.error("node connection closed after an unexpected error", exc_info=bug)

    async def _shut_down(self) -> None:
        """Cancel all other tasks on the event loop, and close the connections to all peers."""
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for node in self._peers.values():
            node.cut("this node is shutting down")
        await self._connector.close()

    def _peer(self, number: int) -> _PeerConnections:
        """Return the record of a peer's connections, creating it on first use."""
        return self._peers.setdefault(number, _PeerConnections())

    def _address(self, to: int | str) -> tuple[Address, int | None]:
        """Resolve a node number or HOST:PORT to an address and the expected node number, None for HOST:PORT."""
        if isinstance(to, str):
            return Address.parse(to), None
        node = self._peers.get(to)
        if node is None or node.link is None:
            raise OperationalError(f"the address of node {to} is not known", sqlstate="08001", retryable=True)
        return node.link.address, to

    async def _accept_peer(self, sock: socket.socket) -> None:
        """Authenticate an incoming connection and dispatch it by its purpose."""
        connected = await self._connector.accept(sock, self._admit, _HANDSHAKE_TIMEOUT_S)
        if connected.hello.purpose in (Purpose.REQUEST, Purpose.SOCKET):
            self._track(connected)
            self._services.start(connected)
            return
        number = connected.hello.identity.number
        node = self._peer(number)
        wire = Wire(
            connected.socket,
            node.contact,
            self._waiting_bytes_max,
            partial(self._deliver, number),
            lambda _: node.accepted.discard(wire),
        )
        node.accepted.add(wire)
        if node.link is not None:
            node.link.wake()

    async def _await_unless_silent[T](
        self, address: Address, number: int | None, timeout_s: float, work: Coroutine[Any, Any, T]
    ) -> T:
        """Await `work`, and give up only if the node is silent for `timeout_s`.

        A busy node is slow to set up TLS, and repeated attempts would only add to its load.
        """
        future = self._loop.create_task(work)
        try:
            began_s = time.monotonic()
            while not (await asyncio.wait([future], timeout=timeout_s / 2))[0]:
                node = None if number is None else self._peers.get(number)
                heard_s = None if node is None else node.contact.heard_at
                if time.monotonic() - max(began_s, heard_s or began_s) >= timeout_s:
                    raise unreachable(address, "timed out")
                if node is not None and node.link is not None:
                    node.link.ping()  # The next regular ping may come too late.
            return future.result()
        finally:
            future.cancel()

    def _admit(self, hello: Hello) -> None:
        """Reject an incoming connection if this node has not joined yet, or the peer may not use the service."""
        if self.me.number == JOINING:
            raise OperationalError("this node has not joined a cluster yet", sqlstate="57P03", retryable=True)
        self._services.admit(hello)

    def _track(self, connected: Connected) -> None:
        """Register a connection to be shut down when the peer falls silent or this node stops."""
        node = self._peer(connected.hello.identity.number)
        node.sockets.add(connected.socket)
        if node.contact.heard_at is not None:
            node.contact.heard_at = time.monotonic()

    def _deliver(self, number: int, channel: int, payload: bytes) -> None:
        """Pass a received message to its channel's handler, if there is one, and log any exception."""
        handler = self._handlers.get(channel)
        if handler is not None:
            try:
                handler(number, payload)
            except Exception:
                log.exception(
                    "could not handle a message from %s on channel %d", self.describe(number), channel
                )

    def _tick(self) -> None:
        """Ping quiet peers, and disconnect those that stay silent."""
        self._ticking.cancel()
        if not self._is_watching:
            return
        self._ticking = self._loop.call_later(_TICK * self._silence_s, self._tick)
        now = time.monotonic()
        if now - self._ticked_at > _STALLED * self._silence_s:
            self._awake_at = now  # Data that arrived during the stall has yet to be read.
        self._ticked_at = now
        for node in self._peers.values():
            heard_at = node.contact.heard_at
            if heard_at is None or now - heard_at < _QUIET * self._silence_s:
                continue
            if node.link is not None:
                node.link.ping()
            if now - max(heard_at, self._awake_at) > self._silence_s:
                node.cut(f"no data received for {self._silence_s:g} s")


def _state(link: Link, contact: PeerTraffic) -> LinkState:
    """Return a snapshot of a link's status, with its count of dropped messages."""
    return LinkState(link.number, str(link.address), link.is_connected, link.failure, contact.dropped)


def _shutdown_error() -> OperationalError:
    """Return the error (57P01) for using the links while the node shuts down."""
    return OperationalError(
        "connections to other nodes are closed: this node is shutting down", sqlstate="57P01"
    )
