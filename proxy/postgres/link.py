"""A client's connection as its statements see it.

Leaves to others: the connection itself (`connection.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from . import messages


class Link(Protocol):
    """The way to the client, for the thread that handles its messages."""

    def send(self, data: bytes) -> None:
        """Send bytes, with the next `flush` at the latest."""
        ...

    def flush(self) -> None:
        """Send what was gathered."""
        ...

    def receive(self) -> messages.Message:
        """The next message, when it has come."""
        ...

    def put_first(self, first: Sequence[messages.Message], /) -> None:
        """Have these messages handled next."""

    def peek(self, ahead: int = 0) -> messages.Message | None:
        """The next message, or one so many behind it, if it has come. It stays where it is."""
        ...

    def wait_while_paused(self) -> None:
        """Wait while the server lets no statements begin."""
        ...

    def failed(self) -> None:
        """The message that is handled has failed: those up to the next Sync are passed over."""
        ...

    def copy_in(self) -> None:
        """From now on the client sends rows."""
        ...

    def copied(self) -> None:
        """It does not any more."""
        ...
