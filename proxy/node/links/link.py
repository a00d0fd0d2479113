"""The way to one other node: two connections, made again whenever they are lost.

Each node dials all others and sends on what it has dialed, so that nobody has to agree on who dials whom. Short
messages and long ones have a connection each.
Promises: after a loss the next attempt is at once, then twice as long after each that fails, `RETRY_S` at most, and
at once again when the other node is heard from or has moved; what goes wrong is logged once, not at each attempt.
Leaves to others: where nodes are, and when one counts as silent (`links.py`).
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections.abc import Callable
from contextlib import suppress

from duckraft.engine.errors import Error

from ...server import Address
from .connecting import Connector
from .handshake import Purpose
from .wire import SHORT_BYTES, Contact, Wire

RETRY_S = 0.5
_FIRST_RETRY_S = 0.02
_DIAL_TIMEOUT_S = 1.5

log = logging.getLogger("duckraft.node")


class Link:
    """Sends to one node. waiting_bytes_max: of messages that wait on each of the two connections.

    describe: gives what the logs call the other node. on_loss: called when `failure` changes to a reason.
    """

    def __init__(
        self,
        number: int,
        address: Address,
        connector: Connector,
        contact: Contact,
        waiting_bytes_max: int,
        *,
        describe: Callable[[], str],
        on_loss: Callable[[], None],
    ) -> None:
        self.number = number
        self.address = address
        self.failure: str | None = None
        """Why there is no connection; None if there is one, or was no attempt."""
        self._describe = describe
        self._on_loss = on_loss
        self._contact = contact
        self._connector = connector
        self._waiting_bytes_max = waiting_bytes_max
        self._short: Wire | None = None
        self._bulk: Wire | None = None
        self._hurry = asyncio.Event()
        self._lost: asyncio.Future[str]

    @property
    def is_connected(self) -> bool:
        """Whether messages can go now."""
        return self._short is not None

    def send(self, channel: int, payload: bytes, *, in_order: bool) -> None:
        """Have a message arrive, or not. Any thread may call it. in_order: behind the long ones, though it be short."""
        wire = self._bulk if in_order or len(payload) > SHORT_BYTES else self._short
        if wire is None or not wire.send(channel, payload):
            self._contact.dropped += 1

    def ping(self) -> None:
        """Ask whether the node is there, if there is a connection."""
        if self._short is not None:
            self._short.ping()

    def move(self, address: Address) -> None:
        """The node is somewhere else now."""
        if address != self.address:
            self.address = address
            self.cut("the node address changed")
            self.hurry()

    def hurry(self) -> None:
        """The node is there: connect now if that is still to be done."""
        self._hurry.set()

    def cut(self, reason: str) -> None:
        """Give the connections up; new ones are made."""
        for wire in (self._short, self._bulk):
            if wire is not None:
                wire.close(reason)

    async def keep(self) -> None:
        """Connect, again and again, until this is cancelled."""
        pause_s = _FIRST_RETRY_S
        while True:
            self._hurry.clear()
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
                    await self._hurry.wait()
            pause_s = min(2 * pause_s, RETRY_S)

    async def _dial(self, purpose: Purpose) -> Wire:
        connected = await self._connector.dial(self.address, purpose, "", self.number, _DIAL_TIMEOUT_S)
        return Wire(connected.socket, self._contact, self._waiting_bytes_max, _ignore, self._wire_lost)

    def _connected(self) -> None:
        self.failure = None
        log.info("connected to %s at %s", self._describe(), self.address)

    def _wire_lost(self, reason: str) -> None:
        if not self._lost.done():
            self._lost.set_result(reason)

    def _failed(self, why: str) -> None:
        if why != self.failure:
            self.failure = why
            log.warning("no connection to %s: %s", self._describe(), why)
            self._on_loss()


def _ignore(_channel: int, _payload: bytes) -> None:
    """Messages come on the connections that the others have dialed."""
