"""The logins of all protocols combine authentication and rate limiting.

The protocols carry the messages, `authentication.py` runs the exchange, and `rate_limit.py` computes the delays.
`duckraft.engine.gateway.services.access_control` has the users.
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
    from duckraft.engine.api import Database

_NETWORK_BITS = 64
_FAILED_LOGIN_SQLSTATES = frozenset({"28P01", "28000", "08P01"})
"""Password guessing produces these SQLSTATEs."""


class Logins:
    """This is a server's thread-safe login state.

    See `Authentication` for `certificate_hash`, `RateLimit` for `now`.
    """

    def __init__(
        self,
        database: Database,
        certificate_hash: bytes | None = None,
        now: Callable[[], float] = time.monotonic,
    ) -> None:
        access = database.gateway.access
        # The secret lasts as long as the database, so the mock verifiers of unknown users never change.
        secret = hashlib.sha256(b"log-ins of " + database.catalog.database_id.encode()).digest()
        self.authentication = Authentication(access.authenticate_lookup, secret, certificate_hash)
        self._limit = RateLimit(now)

    def check_rate(self, user: str, address: str) -> None:
        """Raise OperationalError if too many recent logins from this address have failed, for this user or overall."""
        self._limit.check(user, client_origin(address))

    def failed(self, user: str, address: str, error: Error) -> None:
        """Record a failed login. A rate-limited attempt is not a guess, and does not extend the delay."""
        if error.sqlstate in _FAILED_LOGIN_SQLSTATES and not is_rate_limited(error):
            self._limit.failed(user, client_origin(address))

    def succeeded(self, user: str, address: str) -> None:
        """Clear the rate limit's count of failed logins for this user and address."""
        self._limit.succeeded(user, client_origin(address))


def is_rate_limited(error: Error) -> bool:
    """Return whether a login was rejected by the rate limit, without being checked.

    Such attempts are not audited, because a persistent client would push everything else out of the audit log.
    """
    return error.sqlstate in _FAILED_LOGIN_SQLSTATES and error.retryable


def client_origin(address: str) -> str:
    """Return the origin under which a client is counted: its host, or its /64 network for IPv6."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        found = ip_address(host.partition("%")[0])
    except ValueError:
        return host
    if isinstance(found, IPv4Address):
        return host
    return str(found.ipv4_mapped or ip_network((found, _NETWORK_BITS), strict=False))
