"""A TLS connection is wrapped in a plain socket, so that encryption is transparent to its user.

The event loop encrypts and decrypts between the network and one end of a local socket pair. Threads or event loops use
the other end like an unencrypted connection.

Both nodes must present certificates signed by the cluster's CA. Host names are not verified, since nodes move. The
proof of the cluster secret is bound to the certificates (`Encrypted.binding`).
"""

from __future__ import annotations

import asyncio
import hashlib
import socket
import ssl
from typing import cast

from duckraft.engine.errors import OperationalError, invariant
from duckraft.engine.lazy import dataclass

from ...tls import server_context
from .identity import NodeTls

_CLOSE_POLLS, _CLOSE_POLL_S = 100, 0.01
"""`close` polls this many times, at this interval. The event loop may never report the end of some connections."""


@dataclass(frozen=True, slots=True)
class Encrypted:
    """`Encrypted` is a TLS connection that is used through the socket `plain`.

    `binding` holds the fingerprints of both certificates, the dialer's first. `network` records any TLS failure.
    """

    plain: socket.socket
    binding: bytes
    network: BridgeEnd


class Encryption:
    """`Encryption` manages a node's TLS connections. Raises OperationalError for unusable PEM files."""

    def __init__(self, tls: NodeTls) -> None:
        self._acceptor = server_context(tls.certificate, tls.key, tls.authority)
        self._dialer = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._dialer.check_hostname = False
        self._dialer.load_cert_chain(tls.certificate, tls.key)
        self._dialer.load_verify_locations(tls.authority)
        for context in (self._acceptor, self._dialer):
            context.minimum_version = ssl.TLSVersion.TLSv1_3
        self._own_fingerprint = _fingerprint(_first_certificate(tls))
        self._open: set[BridgeEnd] = set()

    async def encrypt(self, sock: socket.socket, *, is_dialer: bool) -> Encrypted:
        """Start TLS on `sock`, and return a plain local socket relayed through it, with the channel binding.

        The result owns `sock`. Raises OperationalError.
        """
        loop = asyncio.get_running_loop()
        network = BridgeEnd(self._open)
        try:
            if is_dialer:
                await loop.create_connection(lambda: network, sock=sock, ssl=self._dialer, server_hostname="")
            else:
                await loop.connect_accepted_socket(lambda: network, sock, ssl=self._acceptor)
            theirs = _fingerprint(network.certificate())
            plain = await self._bridge(network)
        except OSError as error:  # This includes ssl.SSLError.
            raise tls_failed(error) from None
        except BaseException:
            network.abort()
            raise
        return Encrypted(
            plain, self._own_fingerprint + theirs if is_dialer else theirs + self._own_fingerprint, network
        )

    async def _bridge(self, network: BridgeEnd) -> socket.socket:
        """Return a local socket whose data is relayed to and from `network`."""
        plain, inner = socket.socketpair()
        local = BridgeEnd(self._open, network)
        try:
            plain.setblocking(False)
            await asyncio.get_running_loop().create_unix_connection(lambda: local, sock=inner)
        except BaseException:
            # A canceled call may already have made the connection, whose end would then never be reported.
            self._open.discard(local)
            plain.close()
            inner.close()
            raise
        network.other = local
        if network.transport.is_closing():
            local.transport.close()
        else:
            network.transport.resume_reading()
        return plain

    async def close(self) -> None:
        """Abort all of the node's TLS connections, and wait about a second at most for them to close."""
        for _ in range(_CLOSE_POLLS):
            # Abort in every round, because an abandoned handshake may have completed meanwhile.
            for end in list(self._open):
                end.abort()
            await asyncio.sleep(0)
            if not self._open:
                return
            await asyncio.sleep(_CLOSE_POLL_S)


class BridgeEnd(asyncio.Protocol):
    """A `BridgeEnd` is one side of the bridge. It forwards received data to the other side, with backpressure.

    `open_` is the set of all open ends. `other` is None for the network side, which starts first and waits for the
    local side.
    """

    def __init__(self, open_: set[BridgeEnd], other: BridgeEnd | None = None) -> None:
        self.other = other
        self.failure: Exception | None = None
        """This is the error that ended the connection, if any."""
        self._open = open_
        self._transport: asyncio.Transport | None = None

    @property
    def transport(self) -> asyncio.Transport:
        """Return the transport. The connection must already have been made."""
        invariant(self._transport is not None, "a bridge is used before it stands")
        return cast("asyncio.Transport", self._transport)

    def certificate(self) -> bytes:
        """Return the peer's certificate in DER format."""
        found = self.transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        return cast("bytes", found)

    def abort(self) -> None:
        """Abort the connection, if there is one, discarding unsent data."""
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Register the transport, and pause reading until the other side exists."""
        self._transport = cast("asyncio.Transport", transport)
        self._open.add(self)
        if self.other is None:
            self._transport.pause_reading()

    def data_received(self, data: bytes) -> None:
        """Relay received bytes to the opposite end of the bridge between a TLS connection and its local socket."""
        if self.other is not None:
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        """Stop reading from the other side while this side's buffer is full."""
        if self.other is not None:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        """Resume reading from the other side."""
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Close the other side once it has flushed its buffer."""
        self.failure = exc
        self._open.discard(self)
        if self.other is not None:
            self.other.transport.close()


def tls_failed(error: Exception) -> OperationalError:
    """Return the error for a TLS handshake that failed or that the peer rejected."""
    return OperationalError(
        f"TLS handshake between nodes failed: {error}",
        sqlstate="28000",
        hint="Either give every node a certificate signed by the cluster's CA, or use no certificates.",
    )


def _first_certificate(tls: NodeTls) -> bytes:
    """Return this node's own certificate, the first in its PEM file, in DER format."""
    text = tls.certificate.read_text()
    begin, end = text.index(ssl.PEM_HEADER), text.index(ssl.PEM_FOOTER) + len(ssl.PEM_FOOTER)
    return ssl.PEM_cert_to_DER_cert(text[begin:end])


def _fingerprint(certificate: bytes) -> bytes:
    """Return the SHA-256 digest of a DER certificate."""
    return hashlib.sha256(certificate).digest()
