"""Peers' requests and sockets are dispatched to named handlers, each in a worker thread.

A joining node can reach only the services meant for it. An unknown name is rejected before any payload is sent.
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Callable, Iterable

from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

from ...workers import Workers
from . import requests
from .connector import Connected
from .handshake import Hello, Purpose
from .identity import JOINING, NodeIdentity


@dataclass(frozen=True, slots=True)
class Peer:
    """A `Peer` identifies the requesting node. `program` is its duckraft version."""

    node: NodeIdentity
    program: str


RequestHandler = Callable[[Peer, bytes], Iterable[bytes]]
"""A handler gets the request, and its result is streamed back. An errors.Error it raises goes to the peer."""
SocketHandler = Callable[[Peer, bytes, socket.socket], None]
"""A handler gets the argument and takes ownership of a blocking socket."""

log = logging.getLogger("duckraft.node")


class Services:
    """`Services` is the registry of the handlers that peers may call by name."""

    def __init__(self) -> None:
        self._requests: dict[str, RequestHandler] = {}
        self._sockets: dict[str, SocketHandler] = {}
        self._joining: set[str] = set()
        self._workers = Workers()

    def serve(self, name: str, handler: RequestHandler, *, joining: bool) -> None:
        """Register the handler of peers' requests to service `name`. `joining` opens it to nodes yet to join."""
        self._requests[name] = handler
        if joining:
            self._joining.add(name)

    def serve_sockets(self, name: str, handler: SocketHandler) -> None:
        """Register the handler of sockets that peers open under `name`."""
        self._sockets[name] = handler

    def admit(self, hello: Hello) -> None:
        """Raise errors.Error if the requested service is unknown or not open to the peer."""
        is_joining = hello.identity.number == JOINING
        if is_joining and not (hello.purpose is Purpose.REQUEST and hello.service in self._joining):
            raise OperationalError(
                f"{hello.identity} has not joined the cluster",
                sqlstate="28000",
                hint="Add the node to the cluster first.",
            )
        is_unknown = (hello.purpose is Purpose.REQUEST and hello.service not in self._requests) or (
            hello.purpose is Purpose.SOCKET and hello.service not in self._sockets
        )
        if is_unknown:
            raise ProgrammingError(
                f'this node does not support the {hello.purpose} "{hello.service}"',
                sqlstate="42704",
                hint="Check that both nodes run the same version of duckraft.",
            )

    def start(self, connected: Connected) -> None:
        """Run the connection's handler in a worker thread."""
        hello, sock = connected.hello, connected.socket
        peer = Peer(hello.identity, hello.program)
        if hello.purpose is Purpose.REQUEST:
            handler = self._requests[hello.service]
            self._workers.start(lambda: requests.respond(sock, lambda request: handler(peer, request)))
        else:
            self._workers.start(lambda: _hand_over(sock, peer, self._sockets[hello.service]))

    def close(self) -> None:
        """Wait for the running handlers to finish."""
        self._workers.close()


def _hand_over(sock: socket.socket, peer: Peer, handler: SocketHandler) -> None:
    """Read a peer's opening message, and call `handler` with it and the socket. Close the socket on failure."""
    try:
        argument = requests.read_argument(sock)
        sock.settimeout(None)
        handler(peer, argument, sock)
    except (Error, OSError) as error:
        log.warning("connection from %s closed: %s", peer.node, error)
        sock.close()
    except BaseException:
        sock.close()
        raise
