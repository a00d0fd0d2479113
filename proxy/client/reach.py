"""A picklable value lets another process connect to the same database.

It contains a password only if the URL had one or the user was prompted. Otherwise each process looks up its own. The
URL's security options apply to every node. Pickles of earlier releases fix the names of this module and its class.
"""

from __future__ import annotations

from dataclasses import replace

from duckraft.engine.lazy import dataclass

from .login import log_in_anywhere
from .session import RemoteSession
from .target import Target

_NODE_TIMEOUT_S = 5.0
"""This timeout is short because a node's own address may be firewalled, and the URL is then tried next."""


@dataclass(frozen=True, slots=True)
class Reach:
    """This class implements the connector interface of `duckraft.engine.dbapi.partitions`."""

    target: Target

    def session(self, address: str | None) -> RemoteSession:
        """Open a session on the node at `HOST:PORT`, or for None at the URL's servers. Raises OperationalError."""
        target = self.target
        if address is not None and not target.socket:
            timeout_s = min(target.connect_timeout_s, _NODE_TIMEOUT_S)
            target = replace(target.at(address), connect_timeout_s=timeout_s)
        return RemoteSession(log_in_anywhere(target)[0])
