"""A link is the backend's interface to a client connection, which `connection.py` implements."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from . import messages


class Link(Protocol):
    """A `Link` is the client connection, as seen by the thread that handles its messages."""

    def send(self, data: bytes) -> None:
        """Send bytes, with the next `flush` at the latest."""
        ...

    def flush(self) -> None:
        """Send the buffered bytes."""
        ...

    def receive(self) -> messages.Message:
        """Wait for the next message and return it."""
        ...

    def put_first(self, first: Sequence[messages.Message], /) -> None:
        """Put client messages at the front of the queue of received messages, so that they are handled next."""

    def peek(self, ahead: int = 0) -> messages.Message | None:
        """Return the queued message at offset `ahead` without consuming it, or None if it has not arrived."""
        ...

    def read_ahead(self) -> bool:
        """Wait briefly for more messages, and return whether any were queued."""
        ...

    def wait_while_paused(self) -> None:
        """Wait while the server has paused new statements."""
        ...

    def failed(self) -> None:
        """Record that the current message has failed, so that messages up to the next Sync are skipped."""
        ...

    def copy_in(self) -> None:
        """Enter copy-in mode, in which the client sends rows."""
        ...

    def copied(self) -> None:
        """Return the protocol to its normal state after a COPY FROM STDIN."""
        ...
