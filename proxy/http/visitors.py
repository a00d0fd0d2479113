"""Who may look at a node by HTTP: whoever could see the same by SQL.

Promises: where there are users, a visitor logs in as one of them (HTTP Basic) and needs the right MONITOR; a password
is taken only where nobody can read along. Where there are none, everybody who reaches the node may look, but not a page
of another site in the browser of somebody who does: that would come under a name of that site.
Leaves to others: log-ins that fail often (`duckraft.proxy.log_ins`), what visitors see (`application.py`).
"""

from __future__ import annotations

import hashlib
import hmac
import secrets
import time
from base64 import b64decode
from ipaddress import ip_address
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from duckraft.engine.access.login import is_loopback
from duckraft.engine.access.rights import Right
from duckraft.engine.cache import BoundedCache
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.lazy import dataclass

from ..log_ins import came_too_early

if TYPE_CHECKING:
    from starlette.requests import Request

    from duckraft.engine.access.verifiers import Verifier

    from ..server import Server

_REMEMBERED = 100
_REMEMBERED_S = 3600.0
_ASK = {"WWW-Authenticate": 'Basic realm="duckraft", charset="UTF-8"'}


class RefusedError(Exception):
    """A request that is not answered. status: of HTTP. message: for whoever has sent it."""

    def __init__(self, status: int, message: str, headers: dict[str, str] | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.message = message
        self.headers = headers or {}


@dataclass(frozen=True, slots=True)
class Visitor:
    """Somebody who may look. user: empty where there are no users. verifier: what the password was checked with."""

    user: str
    address: str
    verifier: Verifier | None = None


class Visitors:
    """Made for one server. Safe for threads. host: where it listens."""

    def __init__(self, server: Server, host: str) -> None:
        self._database = server.database
        self._access = server.database.gateway.access
        self._log_ins = server.log_ins
        self._host = host.lower()
        self._key = secrets.token_bytes(32)
        self._known: BoundedCache[bytes, tuple[float, Visitor]] = BoundedCache(_REMEMBERED)

    def admit(self, request: Request) -> Visitor:
        """Who has sent a request for something that not everybody may see. Raises RefusedError. It may take a while."""
        address = "" if request.client is None else f"{request.client.host}:{request.client.port}"
        if not self._access.has_users:
            self._check_host(request.url.hostname or "")
            return Visitor("", address)
        given = request.headers.get("authorization", "")
        is_private = request.url.scheme == "https" or is_loopback(address.rpartition(":")[0])
        if not is_private:
            raise RefusedError(
                403, "Passwords are accepted only over HTTPS. Start the server with --tls-certificate."
            )
        if not given:
            raise RefusedError(401, "Log in as a database user with the MONITOR privilege.", _ASK)
        visitor = self._logged_in(given, address)
        if not self.may_stay(visitor):
            raise RefusedError(
                403, f"{visitor.user} needs the MONITOR privilege: GRANT MONITOR ON SYSTEM TO …"
            )
        return visitor

    def may_stay(self, visitor: Visitor) -> bool:
        """Whether somebody who was admitted may still look."""
        if not visitor.user:
            return not self._access.has_users
        return self._is_same(visitor) and self._access.rules.may(visitor.user, Right.MONITOR)

    def may_operate(self, visitor: Visitor) -> bool:
        """Whether somebody may stop what others do. Who has not logged in may not, though by SQL everybody may then."""
        return bool(visitor.user) and self._access.rules.may(visitor.user, Right.OPERATE)

    def run(self, visitor: Visitor, sql: str) -> None:
        """Run a statement for a visitor, as one of any other client. Raises RefusedError."""
        if not visitor.user:
            raise RefusedError(403, "This action requires a logged-in user, and the database has no users.")
        try:
            with self._database.session(Client(visitor.user, "http", visitor.address)) as session:
                session.execute(sql).close()
        except Error as error:
            raise RefusedError(403 if error.sqlstate == "42501" else 409, error.message) from None

    def _is_same(self, visitor: Visitor) -> bool:
        """Whether the user can still log in, and with the same password."""
        return self._access.authenticate_lookup(visitor.user) == visitor.verifier

    def _check_host(self, name: str) -> None:
        """Refuse a name that somebody else may have given to this address."""
        if name.lower() not in (self._host, "localhost") and not _is_number(name):
            raise RefusedError(
                421,
                "This server has no users, so it must be accessed by its address, not by another host name.",
            )

    def _logged_in(self, given: str, address: str) -> Visitor:
        """Who has sent this header. What was right is remembered for a while: browsers send it again and again."""
        mark = hmac.digest(self._key, given.encode(), hashlib.sha256)
        until, known = self._known.get(mark, (0.0, None))
        if known is not None and until > time.monotonic() and self._is_same(known):
            return Visitor(known.user, address, known.verifier)
        user, password = _user_and_password(given)
        client = Client(user, "http", address)
        # Before the check: should the password be changed meanwhile, the visitor has to log in again.
        verifier = self._access.authenticate_lookup(user)
        try:
            self._log_ins.check_rate(user, address)
            self._log_ins.authentication.check(user, password)
        except Error as error:
            self._log_ins.failed(user, address, error)
            if not came_too_early(error):
                self._access.record(client, "refused", outcome=error.sqlstate)
            raise RefusedError(429 if error.retryable else 401, error.message, _ASK) from None
        self._log_ins.succeeded(user, address)
        self._access.record(client, "log-in")
        visitor = Visitor(user, address, verifier)
        self._known[mark] = (time.monotonic() + _REMEMBERED_S, visitor)
        return visitor


def check_origin(request: Request) -> None:
    """Raise RefusedError for a request that changes something, unless it comes from a page of this server."""
    origin = request.headers.get("origin", "")
    if urlsplit(origin).netloc != request.headers.get("host") or not origin:
        raise RefusedError(403, "This request is accepted only from the server's own dashboard.")


def _user_and_password(header: str) -> tuple[str, str]:
    scheme, _, encoded = header.partition(" ")
    try:
        text = b64decode(encoded, validate=True).decode()
    except ValueError:
        text = ""
    if scheme.lower() != "basic" or ":" not in text:
        raise RefusedError(401, "Log in with HTTP Basic authentication.", _ASK)
    user, _, password = text.partition(":")
    return user, password


def _is_number(host: str) -> bool:
    try:
        ip_address(host.strip("[]"))
    except ValueError:
        return False
    return True
