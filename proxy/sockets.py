"""What a client's socket is told to do: notice that the other end is gone, and encrypt.

Leaves to others: what follows when it does not work (`connection.py`).
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress
from typing import Any

_KEEPALIVE = {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
"""A client whose machine or network is gone is noticed after two minutes, and its locks are free again."""
_HANDSHAKE_TIMEOUT_S = 10.0


def keep_alive(client: socket.socket) -> None:
    """Have the system ask now and then whether the client is still there."""
    client.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        if hasattr(socket, name):  # Each system has some of them.
            client.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)


def await_handshake(transport: asyncio.Transport | None) -> None:
    """Read nothing until `encrypted` does. To be called before the client is told to begin: its handshake may come
    before the loop gets to anything else, and is no message."""
    if transport is not None:
        transport.pause_reading()


class _Early(asyncio.Protocol):
    """Takes what comes encrypted before whoever waits for the handshake has gone on."""

    def __init__(self) -> None:
        self.data = b""
        self.is_over = False

    def data_received(self, data: bytes) -> None:
        """asyncio: bytes have come."""
        self.data += data

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  (asyncio names it)
        """asyncio: the client is gone."""
        self.is_over = True

    def hand_over(self, transport: asyncio.Transport, protocol: asyncio.Protocol) -> None:
        """Give the protocol what has come, and the transport, in one step: else later bytes could pass these."""
        if not self.is_over:
            transport.set_protocol(protocol)
        if self.data:
            protocol.data_received(self.data)
        if self.is_over:
            protocol.connection_lost(None)


async def encrypted(
    transport: asyncio.Transport, protocol: asyncio.Protocol, context: ssl.SSLContext, begun: bytes = b""
) -> asyncio.Transport | None:
    """Where bytes are encrypted from now on; None if the client did not agree in time, or has gone.

    Then `transport` is closed, and the protocol was not told so. Else it gets what comes once the caller has gone on.
    begun: what has come already of the handshake; the transport must have paused since.
    """
    loop, early, found = asyncio.get_running_loop(), _Early(), None
    with suppress(OSError, TimeoutError):
        handshake = asyncio.ensure_future(
            loop.start_tls(
                transport, early, context, server_side=True, ssl_handshake_timeout=_HANDSHAKE_TIMEOUT_S
            )
        )
        if begun:
            # The loop gives the transport its new protocol, and in the next turn it is told so.
            await asyncio.sleep(0)
            await asyncio.sleep(0)
            taker: Any = transport.get_protocol()
            taker.get_buffer(len(begun))[: len(begun)] = begun
            taker.buffer_updated(len(begun))
        found = await handshake
    if found is None or transport.is_closing() or early.is_over:
        transport.abort()
        return None
    loop.call_soon(early.hand_over, found, protocol)
    return found
