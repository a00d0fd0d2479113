"""What a node does for others when they ask: requests and sockets by their names, each in a worker thread.

Promises: a node that joins reaches only what is meant for it; an unknown name is refused before anything is sent.
"""

from __future__ import annotations

import logging
import socket
from collections.abc import Callable, Iterable

from duckraft.engine.errors import Error, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass

from ...workers import Workers
from . import requests
from .connecting import Connected
from .handshake import Hello, Purpose
from .identity import JOINING, NodeIdentity


@dataclass(frozen=True, slots=True)
class Peer:
    """Who asks. program: the version of duckraft there."""

    node: NodeIdentity
    program: str


RequestHandler = Callable[[Peer, bytes], Iterable[bytes]]
"""Gets the request; what it returns is sent while it is made. It may raise errors.Error, which the asker gets."""
SocketHandler = Callable[[Peer, bytes, socket.socket], None]
"""Gets the argument and a blocking socket, which belongs to it from now on."""

log = logging.getLogger("duckraft.node")


class Services:
    """The names that others may ask for."""

    def __init__(self) -> None:
        self._requests: dict[str, RequestHandler] = {}
        self._sockets: dict[str, SocketHandler] = {}
        self._joining: set[str] = set()
        self._workers = Workers()

    def serve(self, name: str, handler: RequestHandler, *, joining: bool) -> None:
        """Answer requests of this name. joining: of nodes without a number, too."""
        self._requests[name] = handler
        if joining:
            self._joining.add(name)

    def serve_sockets(self, name: str, handler: SocketHandler) -> None:
        """Give sockets of this name to the handler."""
        self._sockets[name] = handler

    def admit(self, hello: Hello) -> None:
        """Raise errors.Error if this node cannot have what it asks for."""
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
        """Have a worker do what the connection is for."""
        hello, sock = connected.hello, connected.socket
        peer = Peer(hello.identity, hello.program)
        if hello.purpose is Purpose.REQUEST:
            handler = self._requests[hello.service]
            self._workers.start(lambda: requests.respond(sock, lambda request: handler(peer, request)))
        else:
            self._workers.start(lambda: _hand_over(sock, peer, self._sockets[hello.service]))

    def close(self) -> None:
        """Wait for what is being done."""
        self._workers.close()


def _hand_over(sock: socket.socket, peer: Peer, handler: SocketHandler) -> None:
    try:
        argument = requests.argument(sock)
        sock.settimeout(None)
        handler(peer, argument, sock)
    except (Error, OSError) as error:
        log.warning("connection from %s closed: %s", peer.node, error)
        sock.close()
    except BaseException:
        sock.close()
        raise
