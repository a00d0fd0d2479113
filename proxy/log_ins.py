"""Log-ins of one server, whatever protocol they come by: who is checked how, and how often one may fail.

Leaves to others: the messages (the protocols), the exchange itself (`authentication.py`), how long somebody who has
failed must wait (`rate_limit.py`), who there is (`duckraft.engine.gateway.services.access_control`).
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable
from ipaddress import IPv4Address, ip_address, ip_network
from typing import TYPE_CHECKING

from duckraft.engine.errors import Error

from .authentication import Authentication
from .rate_limit import RateLimit

if TYPE_CHECKING:
    from duckraft.engine.database import Database

_NETWORK_BITS = 64
_WRONG = frozenset({"28P01", "28000", "08P01"})
"""SQLSTATEs of log-ins that somebody who guesses would get."""


class LogIns:
    """Made by the server. Safe for threads. certificate_hash: as in `Authentication`. now: as in `RateLimit`."""

    def __init__(
        self,
        database: Database,
        certificate_hash: bytes | None = None,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        access = database.gateway.access
        # It lasts as long as the database, so that users who do not exist look the same tomorrow.
        secret = hashlib.sha256(b"log-ins of " + database.catalog.database_id.encode()).digest()
        self.authentication = Authentication(access.authenticate_lookup, secret, certificate_hash)
        self._limit = RateLimit(now)

    def check_rate(self, user: str, address: str) -> None:
        """Raise OperationalError if too many log-ins of this user, or from this address, have failed lately."""
        self._limit.check(user, customer(address))

    def failed(self, user: str, address: str, error: Error) -> None:
        """A log-in was refused. One that came too early is no guess, and makes nobody wait longer."""
        if error.sqlstate in _WRONG and not came_too_early(error):
            self._limit.failed(user, customer(address))

    def succeeded(self, user: str, address: str) -> None:
        """A user has proved who it is."""
        self._limit.succeeded(user, customer(address))


def came_too_early(error: Error) -> bool:
    """Whether a log-in was refused because others had failed, without a look at it.

    It is not worth a line in the audit log: somebody who knocks all the time would push everything else out of that.
    """
    return error.sqlstate in _WRONG and error.retryable


def customer(address: str) -> str:
    """Who is counted as one: the address without its port, of IPv6 the network that one customer has at the least."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        found = ip_address(host.partition("%")[0])
    except ValueError:
        return host
    if isinstance(found, IPv4Address):
        return host
    return str(found.ipv4_mapped or ip_network((found, _NETWORK_BITS), strict=False))
