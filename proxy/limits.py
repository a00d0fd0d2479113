"""What a server allows its clients."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class Limits:
    """Bounds that keep one client, or many, from taking the server down.

    connections: at a time, over all listeners. login_timeout_s: from connecting to having logged in. idle_timeout_s:
    without a statement; None for as long as the client likes. drain_timeout_s: for what runs when the server stops.
    message_bytes: the longest message of a client. inbox, inbox_bytes: messages of one client that wait to be handled,
    beyond which its bytes are left in the network. unsent_bytes: what a client has not read yet, beyond which its
    statement waits.
    """

    connections: int = 1000
    login_timeout_s: float = 30.0
    idle_timeout_s: float | None = None
    drain_timeout_s: float = 30.0
    message_bytes: int = 256 << 20
    inbox: int = 1000
    inbox_bytes: int = 4 << 20
    unsent_bytes: int = 1 << 20

    @property
    def quack_sockets(self) -> int:
        """How many all clients of Quack may have, whose requests come over many at once."""
        return max(self.connections, 1024)
