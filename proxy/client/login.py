"""The client performs its side of the line protocol's greeting, TLS negotiation and login."""

from __future__ import annotations

import json
from functools import lru_cache
from typing import Any

from duckraft.engine import errors
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.lazy import logger

from ..first_user import LOGINS_OFF
from ..lines.replies import SCRAM
from ..lines.requests import VERSION
from .target import Target
from .wire import Wire

PASSWORD_NEEDED = "28P01"

_PORT_HINT = (
    "Check that this is the line protocol port (--lines), and connect to it with duckraft://HOST:PORT."
)
_BLANK_LINES = b"\n" * 8
"""A line protocol server ignores these lines, and speaks first.

A PostgreSQL server would wait for its client. These bytes make it respond at once, which reveals the wrong port.
"""


def log_in(target: Target) -> Wire:
    """Connect and log in, and return a connection that is ready for statements. Raises OperationalError.

    A missing password raises 28P01, after which the caller may prompt for one and retry.
    """
    wire = Wire(target)
    try:
        greeting = _greeting(wire, target)
        if greeting.get("protocol") != VERSION:
            raise OperationalError(
                f"{target} does not support version {VERSION} of the line protocol",
                sqlstate="08P01",
                hint=_PORT_HINT,
            )
        if target.sslmode != "disable" and not target.socket:
            if greeting.get("starttls") is True:
                _send(wire, {"starttls": True})
                read(wire)
                wire.encrypt()
                greeting = read(wire)
            elif target.sslmode != "prefer":
                raise OperationalError(f"{target} does not support TLS", sqlstate="08006")
        _authenticate(wire, target, bool(greeting.get("login")))
        wire.max_line_bytes = int(greeting.get("max_line_bytes", 0))
        wire.takes_arrow = greeting.get("arrow") is True
        wire.supports_frames = greeting.get("frames") is True
        wire.has_routes = greeting.get("routes") is True
        wire.established()
    except BaseException:
        wire.close()
        raise
    return wire


def log_in_anywhere(target: Target) -> tuple[Wire, Target]:
    """Log in to the first available server. Return the connection, and the target with that server first.

    If all servers fail, raise the first error. An authentication error is raised at once.
    """
    failure: OperationalError | None = None
    for candidate in target.each():
        try:
            return log_in(candidate), candidate
        except OperationalError as error:
            if str(error.sqlstate).startswith("28"):
                raise
            failure = failure or error
    raise failure or OperationalError("there is no server to connect to")


def _greeting(wire: Wire, target: Target) -> dict[str, Any]:
    """Read the server's greeting."""
    try:
        wire.send(_BLANK_LINES)
        return read(wire)
    except OperationalError as error:
        if error.sqlstate != "08006":
            raise
        raise OperationalError(
            f"{target} closed the connection without a greeting", sqlstate="08006", hint=_PORT_HINT
        ) from None


def read(wire: Wire) -> dict[str, Any]:
    """Read a reply object. Raise the error that it reports, or OperationalError if it is not an object."""
    line = wire.receive()
    try:
        reply = json.loads(line) if isinstance(line, bytes) else None
    except ValueError:
        reply = None
    if not isinstance(reply, dict):
        raise OperationalError(
            "server response is not valid line protocol", sqlstate="08P01", hint="Is this the right port?"
        )
    if "error" in reply:
        raise error_of(reply["error"])
    return reply


def error_of(fields: dict[str, Any]) -> Error:
    """Convert an error reply to the exception that an embedded database would raise."""
    kind = getattr(errors, str(fields.get("class")), errors.DatabaseError)
    if not (isinstance(kind, type) and issubclass(kind, Error)):
        kind = errors.DatabaseError
    return kind(
        str(fields.get("message", "")),
        sqlstate=fields.get("sqlstate"),
        hint=fields.get("hint"),
        detail=fields.get("detail"),
        position=fields.get("position"),
        retryable=fields.get("retryable"),
        outcome_known=bool(fields.get("outcome_known", True)),
        violated=_violated(fields.get("violated")),
    ).because(
        next((reason for reason in errors.Reason if reason == fields.get("reason")), None),
        fields.get("catalog_version"),
    )


def _violated(fields: Any) -> errors.Violated | None:
    """Parse an error reply's violated table, constraint and column, or return None if it has none."""
    if not isinstance(fields, dict):
        return None
    return errors.Violated(
        str(fields.get("schema", "")),
        str(fields.get("table", "")),
        fields.get("constraint"),
        fields.get("column"),
    )


@lru_cache(64)
def _warn_once(user: str) -> None:
    """Log that a server has ignored a user name."""
    logger("duckraft.client").warning('connected as "%s", but %s', user, LOGINS_OFF.message)


def _authenticate(wire: Wire, target: Target, is_needed: bool) -> None:
    """Send the login request, with a SCRAM exchange if a password `is_needed`. Raises errors.Error."""
    login: dict[str, Any] = {"protocol": VERSION, "user": target.user, "application": target.application}
    if target.database:
        login["database"] = target.database
    if not is_needed:
        _send(wire, {"login": login})
        read(wire)
        if target.is_user_named:
            _warn_once(target.user)
        return
    password = target.find_password()
    if password is None:
        raise OperationalError(
            f'a password is required for user "{target.user}"',
            sqlstate=PASSWORD_NEEDED,
            hint="Set DUCKRAFT_PASSWORD, or add the password to ~/.duckraftpass.",
        )
    from scramp import ScramClient, ScramException

    try:
        # The server takes the user name from the login request, but the SCRAM message needs a non-empty one.
        client = ScramClient([SCRAM], "user", password)
        _send(wire, {"login": {**login, "scram": client.get_client_first()}})
        client.set_server_first(str(read(wire).get("challenge")))
        _send(wire, {"response": client.get_client_final()})
        client.set_server_final(str(read(wire).get("welcome", {}).get("scram")))
    except ScramException as error:
        raise OperationalError(f"login failed: {error}", sqlstate="28000") from None


def _send(wire: Wire, request: dict[str, Any]) -> None:
    """Send a request to the server as one line of JSON."""
    wire.send(json.dumps(request).encode() + b"\n")
