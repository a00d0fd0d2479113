"""TLS below, a plain socket above: whoever uses the connection does not see that it is encrypted.

The event loop encrypts and decrypts between the network and one end of a local pair of sockets; the other end is used
like a connection without TLS, by threads or by event loops.
Promises: both nodes have shown certificates of the cluster's authority. Names in them are not looked at, since nodes
move; the proof of the secret is bound to the certificates (`Encrypted.binding`).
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

_LOOKS, _LOOK_S = 100, 0.01
"""How often to look whether all has ended, and how long to wait in between. The event loop may never tell of some."""


@dataclass(frozen=True, slots=True)
class Encrypted:
    """plain: what to use. binding: both certificates, the dialer's first. network: knows what went wrong with TLS."""

    plain: socket.socket
    binding: bytes
    network: End


class Encryption:
    """Raises OperationalError for files that cannot be used."""

    def __init__(self, tls: NodeTls) -> None:
        self._acceptor = server_context(tls.certificate, tls.key, tls.authority)
        self._dialer = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._dialer.check_hostname = False
        self._dialer.load_cert_chain(tls.certificate, tls.key)
        self._dialer.load_verify_locations(tls.authority)
        for context in (self._acceptor, self._dialer):
            context.minimum_version = ssl.TLSVersion.TLSv1_3
        self._mine = _fingerprint(_first_certificate(tls))
        self._open: set[End] = set()

    async def encrypt(self, sock: socket.socket, *, is_dialer: bool) -> Encrypted:
        """Begin TLS on a connection, which belongs to the result from now on. Raises OperationalError."""
        loop = asyncio.get_running_loop()
        network = End(self._open)
        try:
            if is_dialer:
                await loop.create_connection(lambda: network, sock=sock, ssl=self._dialer, server_hostname="")
            else:
                await loop.connect_accepted_socket(lambda: network, sock, ssl=self._acceptor)
            theirs = _fingerprint(network.certificate())
            plain = await self._bridge(network)
        except OSError as error:  # ssl.SSLError is one.
            raise tls_failed(error) from None
        except BaseException:
            network.abort()
            raise
        return Encrypted(plain, self._mine + theirs if is_dialer else theirs + self._mine, network)

    async def _bridge(self, network: End) -> socket.socket:
        """A socket that has what comes from the network, and sends there."""
        plain, inner = socket.socketpair()
        local = End(self._open, network)
        try:
            plain.setblocking(False)
            await asyncio.get_running_loop().create_unix_connection(lambda: local, sock=inner)
        except BaseException:
            # Who is cancelled here may have made the connection already, and then nobody tells that it has ended.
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
        """End all connections at once."""
        for _ in range(_LOOKS):
            # Each time: a handshake may have ended meanwhile, though nobody waits for it any more.
            for end in list(self._open):
                end.abort()
            await asyncio.sleep(0)
            if not self._open:
                return
            await asyncio.sleep(_LOOK_S)


class End(asyncio.Protocol):
    """One side of the bridge: what comes here leaves by the other, and no faster than that takes it.

    open_: has all that are open. other: None for the side of the network, which begins and waits for the other.
    """

    def __init__(self, open_: set[End], other: End | None = None) -> None:
        self.other = other
        self.failure: Exception | None = None
        """What ended it."""
        self._open = open_
        self._transport: asyncio.Transport | None = None

    @property
    def transport(self) -> asyncio.Transport:
        """Only for ends that were made into connections."""
        invariant(self._transport is not None, "a bridge is used before it stands")
        return cast("asyncio.Transport", self._transport)

    def certificate(self) -> bytes:
        """What the other node has shown, in DER."""
        found = self.transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        return cast("bytes", found)

    def abort(self) -> None:
        """End the connection, if there is one, whatever was not sent yet."""
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The event loop has taken the socket."""
        self._transport = cast("asyncio.Transport", transport)
        self._open.add(self)
        if self.other is None:
            self._transport.pause_reading()

    def data_received(self, data: bytes) -> None:
        """Hand it on."""
        if self.other is not None:
            self.other.transport.write(data)

    def pause_writing(self) -> None:
        """This side takes no more for now."""
        if self.other is not None:
            self.other.transport.pause_reading()

    def resume_writing(self) -> None:
        """It does again."""
        if self.other is not None and not self.other.transport.is_closing():
            self.other.transport.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """The other side ends when it has sent what it has."""
        self.failure = exc
        self._open.discard(self)
        if self.other is not None:
            self.other.transport.close()


def tls_failed(error: Exception) -> OperationalError:
    """The error for a connection that could not be encrypted, or was ended by the other side's TLS."""
    return OperationalError(
        f"TLS handshake between nodes failed: {error}",
        sqlstate="28000",
        hint="Either give every node a certificate signed by the cluster's CA, or use no certificates.",
    )


def _first_certificate(tls: NodeTls) -> bytes:
    text = tls.certificate.read_text()
    begin, end = text.index(ssl.PEM_HEADER), text.index(ssl.PEM_FOOTER) + len(ssl.PEM_FOOTER)
    return ssl.PEM_cert_to_DER_cert(text[begin:end])


def _fingerprint(certificate: bytes) -> bytes:
    return hashlib.sha256(certificate).digest()
