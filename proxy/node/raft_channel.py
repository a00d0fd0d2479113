"""The Raft channel implements `duckraft.engine.consensus.raft.driver.Transport` on the node links."""

from __future__ import annotations

import logging
from collections.abc import Callable

from duckraft.engine.consensus.api import Malformed

from .links.links import Links

log = logging.getLogger("duckraft.node")


class RaftChannel:
    """A `RaftChannel` carries the messages of one Raft group."""

    def __init__(self, links: Links, channel: int) -> None:
        self._links = links
        self._channel = channel

    def send(self, to: int, message: bytes, *, in_order: bool) -> None:
        """Send a Raft message to another node, without any guarantee of delivery."""
        self._links.send(to, self._channel, message, in_order=in_order)

    def deliver_to(self, receive: Callable[[bytes], None]) -> None:
        """Deliver the channel's incoming messages to `receive` from now on."""

        def take(sender: int, message: bytes) -> None:
            try:
                receive(message)
            except Malformed as error:
                log.warning("malformed Raft message from %s: %s", self._links.describe(sender), error)

        self._links.on_message(self._channel, take)
