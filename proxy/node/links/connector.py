"""The connector dials and accepts connections between nodes, up to the end of the handshake.

The peer of a returned connection has proved that it belongs to the cluster or is joining it. Every failure closes the
socket and raises an actionable duckraft error. `wire.py` and `requests.py` use the connections, and `link.py` decides
when to retry.
"""

from __future__ import annotations

import asyncio
import errno
import os
import socket
from collections.abc import Callable

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.lazy import dataclass

from ...address import Address
from .encryption import Encryption, tls_failed
from .handshake import Handshake, Hello, Purpose
from .handshake_io import accept_handshake, initiate_handshake
from .identity import JOINING, Credentials, NodeIdentity, PeerRegistry

_KEEPALIVE_IDLE_S = 10
_UNACKNOWLEDGED_MS = 10_000
"""This TCP timeout applies only to messages, whose receivers always read. A reader of responses may take longer."""


@dataclass(frozen=True, slots=True)
class Connected:
    """`Connected` holds an established connection and the peer's greeting."""

    socket: socket.socket
    hello: Hello


class Connector:
    """A `Connector` establishes one node's connections, on its event loop."""

    def __init__(self, me: NodeIdentity, credentials: Credentials) -> None:
        self.me = me
        self.peer_registry = PeerRegistry(me)
        self._secret = credentials.secret
        self._encryption = None if credentials.tls is None else Encryption(credentials.tls)

    async def dial(
        self, address: Address, purpose: Purpose, service: str, number: int | None, timeout_s: float
    ) -> Connected:
        """Connect to another node and authenticate it. Return the socket and the peer's greeting.

        `number` is the node expected at `address`, if known. Raises errors.Error.
        """

        def check(hello: Hello) -> None:
            if number is not None and hello.identity.number != number:
                raise OperationalError(
                    f"{address} is the address of {hello.identity}, not of node {number}",
                    sqlstate="28000",
                    hint="One of the two nodes has changed its address. Check the node addresses.",
                )
            if self.me.number != JOINING:  # A joining node may meet nodes of several clusters.
                self.peer_registry.admit(hello.identity)

        try:
            async with asyncio.timeout(timeout_s):
                sock = await _connect_tcp(address)
                if purpose in (Purpose.MESSAGES, Purpose.BULK):
                    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, _UNACKNOWLEDGED_MS)
                return await self._handshake(sock, check, purpose, service)
        except TimeoutError:
            raise unreachable(address, "timed out") from None
        except UnicodeError:
            raise unreachable(address, "invalid host name") from None
        except OSError as error:
            # The system's error text is more informative than the event loop's.
            number = error.errno or 0
            why = os.strerror(number) if number in errno.errorcode else error.strerror or str(error)
            raise unreachable(address, why) from None

    async def accept(
        self, sock: socket.socket, admit: Callable[[Hello], None], timeout_s: float
    ) -> Connected:
        """Authenticate a node that has connected, and return the socket and the peer's greeting.

        Raises errors.Error, as `admit` does to reject the node.
        """

        def check(hello: Hello) -> None:
            admit(hello)
            self.peer_registry.admit(hello.identity)

        try:
            async with asyncio.timeout(timeout_s):
                _configure_socket(sock)
                return await self._handshake(sock, check)
        except TimeoutError:
            raise OperationalError("handshake timed out", sqlstate="08006") from None
        except OSError as error:
            raise OperationalError(
                f"handshake was interrupted: {error.strerror or error}", sqlstate="08006"
            ) from None

    async def close(self) -> None:
        """Close all encrypted connections."""
        if self._encryption is not None:
            await self._encryption.close()

    async def _handshake(
        self,
        sock: socket.socket,
        check: Callable[[Hello], None],
        purpose: Purpose | None = None,
        service: str = "",
    ) -> Connected:
        """Start any configured TLS, authenticate the peer, and return the socket and the peer's greeting.

        Only the dialer passes a `purpose`. A failure closes the socket.
        """
        encrypted = None
        binding = b""
        try:
            if self._encryption is not None:
                encrypted = await self._encryption.encrypt(sock, is_dialer=purpose is not None)
                sock, binding = encrypted.plain, encrypted.binding
            handshake = Handshake(self.me, self._secret, purpose, service, binding)
            if purpose is None:
                return Connected(sock, await accept_handshake(sock, handshake, check))
            hello = await initiate_handshake(sock, handshake)
            check(hello)
            return Connected(sock, hello)
        except OSError:
            sock.close()
            if encrypted is not None and encrypted.network.failure is not None:
                # With TLS 1.3 the dialer learns only now that its certificate was refused.
                raise tls_failed(encrypted.network.failure) from None
            raise
        except BaseException:
            sock.close()
            raise


async def _connect_tcp(address: Address) -> socket.socket:
    """Connect to the first of the host's addresses that answers."""
    loop = asyncio.get_running_loop()
    failure = OSError("host name has no address")
    for family, kind, protocol, _, place in await loop.getaddrinfo(
        address.host, address.port, type=socket.SOCK_STREAM
    ):
        sock = socket.socket(family, kind, protocol)
        try:
            _configure_socket(sock)
            await loop.sock_connect(sock, place)
            return sock
        except OSError as error:
            sock.close()
            failure = error
        except BaseException:
            sock.close()
            raise
    raise failure


def _configure_socket(sock: socket.socket) -> None:
    """Make a socket non-blocking, disable Nagle's algorithm and enable TCP keepalive."""
    sock.setblocking(False)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, _KEEPALIVE_IDLE_S)


def unreachable(address: Address, why: str) -> Error:
    """Return the retryable error (08001) for a failed connection attempt."""
    return OperationalError(
        f"cannot reach the node at {address}: {why}",
        sqlstate="08001",
        hint="Check that the node is running and listens for other nodes on this address.",
        retryable=True,
    )
