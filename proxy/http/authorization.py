"""HTTP authorization lets a visitor see what the same user could see through SQL.

If the database has users, a visitor logs in with HTTP Basic and needs the MONITOR privilege. Passwords are accepted
only over HTTPS or loopback. Without users, anyone who reaches the node has access, but foreign host names are rejected
so that another site cannot use a visitor's browser (DNS rebinding).

`duckraft.proxy.logins` throttles failed logins, and `application.py` serves the content.
"""

from __future__ import annotations

import hashlib
import hmac
import re
import secrets
import time
from base64 import b64decode
from collections.abc import Mapping
from ipaddress import ip_address
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from duckraft.engine.api import Client, Privilege, is_loopback
from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

from ..logins import is_rate_limited

if TYPE_CHECKING:
    from starlette.requests import Request

    from duckraft.engine.api import Verifier

    from ..server import Server

_LOGIN_CACHE_SIZE = 100
_LOGIN_CACHE_TTL_S = 3600.0
_CHALLENGE_HEADERS = {"WWW-Authenticate": 'Basic realm="duckraft", charset="UTF-8"'}


class RefusedError(Exception):
    """This error rejects a request with an HTTP `status` and a `message` for the client."""

    def __init__(self, status: int, message: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.headers = headers or {}


@dataclass(frozen=True, slots=True)
class Visitor:
    """A `Visitor` is an admitted client. `user` is empty if there are no users, and `verifier` checked its password."""

    user: str
    address: str
    verifier: Verifier | None = None


class Authorizer:
    """This thread-safe class authorizes the visitors of one server, which listens on `host`."""

    def __init__(self, server: Server, host: str, protocol: str = "http") -> None:
        self._protocol = protocol
        self._database = server.database
        self._access = server.database.gateway.access
        self._logins = server.logins
        self._host = host.lower()
        self._key = secrets.token_bytes(32)
        self._login_cache: BoundedCache[bytes, tuple[float, Visitor]] = BoundedCache(_LOGIN_CACHE_SIZE)

    def admit(self, request: Request) -> Visitor:
        """Return an HTTP request's visitor after checking its Basic login and MONITOR privilege. This may block.

        If the database has no users, only the host name is checked. Raises RefusedError.
        """
        address = "" if request.client is None else f"{request.client.host}:{request.client.port}"
        visitor = self.identify(request.headers, address, is_private=request.url.scheme == "https")
        if not self.is_still_authorized(visitor):
            raise RefusedError(
                403, f"{visitor.user} needs the MONITOR privilege: GRANT MONITOR ON SYSTEM TO …"
            )
        return visitor

    def identify(self, headers: Mapping[str, str], address: str, *, is_private: bool) -> Visitor:
        """Return who has sent a request with these headers, whatever their privileges. Raises RefusedError."""
        if not self._access.has_users:
            self._check_host(re.sub(r":\d*\Z", "", headers.get("host", "localhost")))
            return Visitor("", address)
        if not (is_private or is_loopback(address.rpartition(":")[0])):
            raise RefusedError(
                403, "Passwords are accepted only over HTTPS. Start the server with --tls-certificate."
            )
        if not (header := headers.get("authorization", "")):
            needs = " with the MONITOR privilege" * (self._protocol == "http")
            raise RefusedError(401, f"Log in as a database user{needs}.", _CHALLENGE_HEADERS)
        return self._authenticate(header, address)

    def is_still_authorized(self, visitor: Visitor) -> bool:
        """Return whether a visitor still has its password and MONITOR, or if anonymous, no user exists yet."""
        if not visitor.user:
            return not self._access.has_users
        return self._has_same_password(visitor) and self._access.rules.may(visitor.user, Privilege.MONITOR)

    def may_operate(self, visitor: Visitor) -> bool:
        """Return whether a visitor may cancel or end sessions. Unlike in SQL, anonymous visitors may not."""
        return bool(visitor.user) and self._access.rules.may(visitor.user, Privilege.OPERATE)

    def run(self, visitor: Visitor, sql: str) -> None:
        """Run a statement in an ordinary session of the visitor's user. Raises RefusedError."""
        if not visitor.user:
            raise RefusedError(403, "This action requires a logged-in user, and the database has no users.")
        try:
            with self._database.session(Client(visitor.user, "http", visitor.address)) as session:
                session.execute(sql).close()
        except Error as error:
            raise RefusedError(403 if error.sqlstate == "42501" else 409, error.message) from None

    def _has_same_password(self, visitor: Visitor) -> bool:
        """Return whether the user can still log in with the same password."""
        return self._access.authenticate_lookup(visitor.user) == visitor.verifier

    def _check_host(self, name: str) -> None:
        """Prevent DNS rebinding: raise RefusedError unless the host is this server's, localhost or an IP address."""
        if name.lower() not in (self._host, "localhost") and not _is_ip_address(name):
            raise RefusedError(
                421,
                "This server has no users, so it must be accessed by its address, not by another host name.",
            )

    def _authenticate(self, header: str, address: str) -> Visitor:
        """Authenticate an Authorization header. Successes are cached, since browsers send it with every request."""
        digest = hmac.digest(self._key, header.encode(), hashlib.sha256)
        until, known = self._login_cache.get(digest, (0.0, None))
        if known is not None and until > time.monotonic() and self._has_same_password(known):
            return Visitor(known.user, address, known.verifier)
        user, password = _user_and_password(header)
        client = Client(user, self._protocol, address)
        # Read the verifier before the check, so that a concurrent password change forces a new login.
        verifier = self._access.authenticate_lookup(user)
        try:
            self._logins.check_rate(user, address)
            self._logins.authentication.check(user, password)
        except Error as error:
            self._logins.failed(user, address, error)
            if not is_rate_limited(error):
                self._access.record(client, "refused", outcome=error.sqlstate)
            raise RefusedError(429 if error.retryable else 401, error.message, _CHALLENGE_HEADERS) from None
        self._logins.succeeded(user, address)
        self._access.record(client, "log-in")
        visitor = Visitor(user, address, verifier)
        self._login_cache[digest] = (time.monotonic() + _LOGIN_CACHE_TTL_S, visitor)
        return visitor


def check_origin(request: Request) -> None:
    """Raise RefusedError unless a state-changing request comes from this server's own monitoring page."""
    origin = request.headers.get("origin", "")
    if urlsplit(origin).netloc != request.headers.get("host") or not origin:
        raise RefusedError(403, "This request is accepted only from the server's own monitoring page.")


def _user_and_password(header: str) -> tuple[str, str]:
    """Parse an HTTP Basic header into (user, password). Raises RefusedError (401) if it is malformed."""
    scheme, _, encoded = header.partition(" ")
    try:
        text = b64decode(encoded, validate=True).decode()
    except ValueError:
        text = ""
    if scheme.lower() != "basic" or ":" not in text:
        raise RefusedError(401, "Log in with HTTP Basic authentication.", _CHALLENGE_HEADERS)
    user, _, password = text.partition(":")
    return user, password


def _is_ip_address(host: str) -> bool:
    """Return whether a host is a literal IPv4 or IPv6 address, with or without brackets."""
    try:
        ip_address(host.strip("[]"))
    except ValueError:
        return False
    return True
