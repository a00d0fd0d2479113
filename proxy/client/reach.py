"""How another process logs in where a connection has: a value that can be pickled.

Promises: it has a password only if the URL had one, or a person was asked; else each process finds its own. Whatever
the URL asks for safety holds for every node.
"""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.lazy import dataclass

from .login import log_in_anywhere
from .session import RemoteSession
from .target import Target

_NODE_S = 5.0
"""A node's own address may be behind a firewall; the way by the URL is still to be tried then."""


@dataclass(frozen=True, slots=True)
class Reach:
    """As `duckraft.engine.dbapi.partitions` has it."""

    target: Target

    def session(self, address: str | None) -> RemoteSession:
        """A new session at the node with this `HOST:PORT`; None for where the URL says. Raises OperationalError."""
        target = self.target
        if address is not None and not target.socket:
            host, _, port = address.rpartition(":")
            target = replace(
                target,
                host=host.strip("[]"),
                port=int(port),
                others=(),
                password=target.find_password(),  # The password file knows the server by its name in the URL.
                connect_timeout_s=min(target.connect_timeout_s, _NODE_S),
            )
        return RemoteSession(log_in_anywhere(target)[0])
