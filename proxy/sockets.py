"""Client sockets are set up with TCP keepalive and TLS. `connection.py` handles their failures."""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import Any

_KEEPALIVE = {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
"""These settings detect a dead client machine or network after two minutes, which frees the client's locks."""
_HANDSHAKE_TIMEOUT_S = 10.0


def keep_alive(client: socket.socket) -> None:
    """Enable TCP keepalive on a client's socket."""
    client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        if hasattr(socket, name):  # Not every platform has all of these options.
            client.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def pause_for_handshake(transport: asyncio.Transport | None) -> None:
    """Pause reading a client's socket until the TLS handshake takes it over.

    Call this before telling the client to start TLS. Its handshake could otherwise be parsed as a protocol message.
    """
    if transport is not None:
        transport.pause_reading()


class _EarlyDataBuffer(asyncio.Protocol):
    """This protocol buffers data that arrives after the TLS handshake, before the handshake's caller resumes."""

    def __init__(self) -> None:
        self.data = b""
        self.is_over = False

    def data_received(self, data: bytes) -> None:
        """Buffer decrypted bytes until `hand_over` passes them on."""
        self.data += data

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  (asyncio names it)
        """Record the disconnect, which `hand_over` reports to the real protocol."""
        self.is_over = True

    def hand_over(self, transport: asyncio.Transport, protocol: asyncio.Protocol) -> None:
        """Pass the transport and buffered data to `protocol` in one step, so later bytes cannot overtake them."""
        if not self.is_over:
            transport.set_protocol(protocol)
        if self.data:
            protocol.data_received(self.data)
        if self.is_over:
            protocol.connection_lost(None)


async def start_tls(
    transport: asyncio.Transport, protocol: asyncio.Protocol, context: ssl.SSLContext, begun: bytes = b""
) -> asyncio.Transport | None:
    """Run the server's TLS handshake, and return the new transport, or None if it fails or times out.

    On failure, `transport` is closed without notifying `protocol`. On success, `protocol` receives data once the caller
    has resumed. `begun` has handshake bytes that were already read, after which the transport must have been paused.
    """
    loop, early, found = asyncio.get_running_loop(), _EarlyDataBuffer(), None
    with suppress(OSError, TimeoutError):
        handshake = asyncio.ensure_future(
            loop.start_tls(
                transport, early, context, server_side=True, ssl_handshake_timeout=_HANDSHAKE_TIMEOUT_S
            )
        )
        if begun:
            # The loop installs the transport's new protocol in one iteration, and notifies it in the next.
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            tls_protocol: Any = transport.get_protocol()
            tls_protocol.get_buffer(len(begun))[: len(begun)] = begun
            tls_protocol.buffer_updated(len(begun))
        found = await handshake
    if found is None or transport.is_closing() or early.is_over:
        transport.abort()
        return None
    loop.call_soon(early.hand_over, found, protocol)
    return found
