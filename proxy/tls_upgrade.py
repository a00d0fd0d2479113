"""Upgrades a client's connection to TLS, for the protocols that begin in plain text and negotiate it."""

from __future__ import annotations

import asyncio

from .connection import Connection
from .sockets import pause_for_handshake, start_tls


class UpgradableConnection[M](Connection[M]):
    """This connection can go on with TLS on the same socket."""

    _upgrade: asyncio.Task[bool] | None = None

    @property
    def can_encrypt(self) -> bool:
        """Return whether the client may request TLS."""
        return self.server.tls is not None and not self.is_private

    def accept_encryption(self, answer: bytes) -> None:
        """Send the reply that accepts a TLS request, and start the handshake. Runs in the event loop."""
        pause_for_handshake(self.transport)
        self._write(answer)
        self._upgrade = asyncio.ensure_future(self.encrypt())

    async def encrypt(self, begun: bytes = b"") -> bool:
        """Upgrade to TLS, or end the connection and return False. `begun` has handshake bytes already read."""
        transport, context = self.transport, self.server.tls
        if transport is None or context is None:
            return False
        found = await start_tls(transport, self, context, begun)
        if found is None:
            self.connection_lost(None)
            return False
        self.transport = found
        self.is_encrypted = True
        return True
