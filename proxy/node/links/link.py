"""A link maintains the two outgoing connections to a peer: one for short messages and one for long ones.

Each node dials all others and sends only on the connections it has dialed, so nodes need not agree on who dials whom.

A lost connection is retried at once, and then with exponential backoff up to `RETRY_S`. The wait ends early when the
peer is heard from or changes its address. A failure is logged once, not at each attempt. `links.py` tracks addresses
and detects silent peers.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable
from contextlib import suppress

from duckraft.engine.errors import Error

from ...address import Address
from .connector import Connector
from .handshake import Purpose
from .wire import SHORT_BYTES, PeerTraffic, Wire

RETRY_S = 0.5
_FIRST_RETRY_S = 0.02
_DIAL_TIMEOUT_S = 1.5

log = logging.getLogger("duckraft.node")


class Link:
    """A `Link` sends messages to one peer.

    `waiting_bytes_max` limits the send queue of each connection. `describe` returns the peer's name for logs. `on_loss`
    is called when `failure` changes to a new reason.
    """

    def __init__(
        self,
        number: int,
        address: Address,
        connector: Connector,
        contact: PeerTraffic,
        waiting_bytes_max: int,
        *,
        describe: Callable[[], str],
        on_loss: Callable[[], None],
    ) -> None:
        self.number = number
        self.address = address
        self.failure: str | None = None
        """This says why the link is down. It is None while connected and before the first attempt."""
        self._describe = describe
        self._on_loss = on_loss
        self._contact = contact
        self._connector = connector
        self._waiting_bytes_max = waiting_bytes_max
        self._short: Wire | None = None
        self._bulk: Wire | None = None
        self._wakeup = asyncio.Event()
        self._lost: asyncio.Future[str]

    @property
    def is_connected(self) -> bool:
        """Return whether messages can be sent now."""
        return self._short is not None

    def send(self, channel: int, payload: bytes, *, in_order: bool) -> None:
        """Send a message to the peer on a best-effort basis, from any thread.

        `in_order` queues a short message after the long ones, which it could otherwise overtake.
        """
        wire = self._bulk if in_order or len(payload) > SHORT_BYTES else self._short
        if wire is None or not wire.send(channel, payload):
            self._contact.dropped += 1

    def ping(self) -> None:
        """Ping the peer if the link is connected."""
        if self._short is not None:
            self._short.ping()

    def move(self, address: Address) -> None:
        """Reconnect to `address` if the peer's address has changed."""
        if address != self.address:
            self.address = address
            self.cut("the node address changed")
            self.wake()

    def wake(self) -> None:
        """End any reconnection backoff, because the peer is known to be up."""
        self._wakeup.set()

    def cut(self, reason: str) -> None:
        """Close both connections, which makes the link reconnect."""
        for wire in (self._short, self._bulk):
            if wire is not None:
                wire.close(reason)

    async def keep(self) -> None:
        """Keep the link connected until this task is canceled."""
        pause_s = _FIRST_RETRY_S
        while True:
            self._wakeup.clear()
            self._lost = asyncio.get_running_loop().create_future()
            try:
                self._bulk = await self._dial(Purpose.BULK)
                self._short = await self._dial(Purpose.MESSAGES)
                self._connected()
                pause_s = _FIRST_RETRY_S
                self._failed(f"the connection was lost: {await self._lost}")
            except Error as error:
                self._failed(error.message)
            finally:
                self.cut("the other connection was lost")
                self._short = self._bulk = None
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s * random.uniform(0.5, 1)):
                    await self._wakeup.wait()
            pause_s = min(2 * pause_s, RETRY_S)

    async def _dial(self, purpose: Purpose) -> Wire:
        """Open an authenticated connection to the peer, and return the `Wire` that sends on it."""
        connected = await self._connector.dial(self.address, purpose, "", self.number, _DIAL_TIMEOUT_S)
        return Wire(connected.socket, self._contact, self._waiting_bytes_max, _ignore, self._wire_lost)

    def _connected(self) -> None:
        """Clear the link's failure, and log that it is up."""
        self.failure = None
        log.info("connected to %s at %s", self._describe(), self.address)

    def _wire_lost(self, reason: str) -> None:
        """Report why a connection to the peer was lost to the link's background task, which then reconnects."""
        if not self._lost.done():
            self._lost.set_result(reason)

    def _failed(self, why: str) -> None:
        """Record and log why the link is down and call `on_loss`, unless the reason is unchanged."""
        if why != self.failure:
            self.failure = why
            log.warning("no connection to %s: %s", self._describe(), why)
            self._on_loss()


def _ignore(_channel: int, _payload: bytes) -> None:
    """Discard a message. Messages only arrive on connections that peers have dialed."""
