"""A server imposes limits on its clients."""

from __future__ import annotations

from duckraft.engine.lazy import dataclass


@dataclass(frozen=True, slots=True)
class Limits:
    """These limits keep clients from taking the server down.

    - `connections` limits the concurrent connections over all listeners.
    - `login_timeout_s` limits the time from connecting to being logged in.
    - `idle_timeout_s` limits the time without a statement. None means no limit.
    - `drain_timeout_s` limits how long running work may continue at shutdown.
    - `message_bytes` limits the size of a client's message.
    - `inbox` and `inbox_bytes` limit a client's queued messages. Beyond them, its socket is not read.
    - `unsent_bytes` limits the output that a client has not read. Beyond it, its statement waits.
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
        """Return the total socket limit for Quack clients, which send requests over many sockets at once."""
        return max(self.connections, 1024)
