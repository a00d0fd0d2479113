"""This module calls an etcd cluster's JSON gateway over HTTP/1.1, failing over between its endpoints.

A call goes to the endpoint that answered last. An endpoint that is unreachable or has no leader is skipped, until one
answers or the call times out; after a long outage, calls give up sooner. A write is retried only if it certainly had no
effect. Otherwise StoreUnavailableError reports that its outcome is unknown.

Connections are pooled, with one call at a time on each, and authentication happens on demand. `etcd.py` builds the
requests.
"""

from __future__ import annotations

import http.client
import json
import select
import ssl
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import field
from typing import Any
from urllib.parse import urlsplit

from ...errors import InterfaceError, ProgrammingError, StoreUnavailableError
from ...lazy import dataclass
from .etcd_responses import Code, RefusedError, Stream, parsed, refusal_in

CONNECT_S = 1.0
"""Connecting may take this long before the next endpoint is tried."""
ANSWER_S = 1.5
"""An idempotent request waits this long for an answer before the next endpoint is tried."""
SILENT_S = 3.0
"""After an outage this long, a call tries each endpoint only once instead of retrying until its timeout."""
_PAUSE_S = 0.05
"""A call pauses for this long between rounds over all endpoints."""

_BEFORE_PROPOSING = ("no leader", "too many requests", "raft proposal dropped", "not a primary lessor")
"""These etcd messages mean that a request had no effect, and may succeed elsewhere or later."""
_GAVE_UP = ("context deadline exceeded", "context canceled")
"""These etcd messages report a timeout, sometimes under the code for unknown errors."""
_LOGGED_OUT = ("invalid auth token", "revision in header is old", "revision of auth store is old")
"""These etcd messages mean that the client must log in again. The request had no effect."""

_NetworkError = (OSError, http.client.HTTPException)


@dataclass(frozen=True, slots=True)
class Login:
    """These are the credentials for an etcd that requires authentication."""

    user: str
    password: str = field(repr=False)


class _NoAnswerError(Exception):
    """An endpoint could not serve a request. `sent` means that the request may still take effect."""

    def __init__(self, reason: str, *, sent: bool) -> None:
        super().__init__(reason)
        self.sent = sent


@dataclass(slots=True)
class _EndPoint:
    """An `_EndPoint` is the URL of one etcd member, with its pool of idle connections."""

    url: str
    idle: list[http.client.HTTPConnection] = field(default_factory=list)


class Gateway:
    """A `Gateway` is a client for the endpoints of one etcd cluster."""

    def __init__(
        self, end_points: Sequence[str], tls: ssl.SSLContext | None = None, login: Login | None = None
    ) -> None:
        """Accept `http://host:port` or `https://…` endpoints, and raise ProgrammingError for other URLs.

        `tls` overrides the system's TLS defaults.
        """
        if not end_points:
            raise ProgrammingError("at least one etcd endpoint is required")
        for url in end_points:
            check_url(url)
        self._end_points = [_EndPoint(url) for url in end_points]
        self._tls = tls
        self._login = login
        self._token = ""
        self._silent_from_s: float | None = None
        self._lock = threading.Lock()
        self._preferred = 0
        self._closed = False

    def call(self, path: str, body: Mapping[str, Any], *, repeatable: bool, timeout_s: float) -> Any:
        """Send a request and return etcd's JSON response. `repeatable` means that the request is idempotent.

        Raises StoreUnavailableError, or RefusedError if every endpoint would refuse the request.
        """
        deadline = time.monotonic() + timeout_s
        reason = "timed out before the first attempt"
        tried = 0
        while (remaining_s := deadline - time.monotonic()) > 0:
            end_point = self._best()
            answer_s = min(remaining_s, ANSWER_S) if repeatable else remaining_s
            try:
                return self._ask(end_point, path, body, answer_s)
            except _NoAnswerError as error:
                reason = f"{end_point.url}: {error}"
                self._pass_over(end_point)
                silent_from_s = self._silent_from_s = self._silent_from_s or time.monotonic()
                if error.sent and not repeatable:
                    raise self._unavailable(reason, outcome_known=False) from None
            tried += 1
            if tried % len(self._end_points) == 0:
                time.sleep(min(_PAUSE_S, max(0.0, deadline - time.monotonic())))
                if time.monotonic() - silent_from_s > SILENT_S:
                    break
        raise self._unavailable(reason)

    def answers(self, url: str) -> bool:
        """Return whether an endpoint responds and has a leader."""
        with self._lock:
            end_point = next(each for each in self._end_points if each.url == url)
        try:
            self._ask(end_point, "/v3/kv/range", {"key": "AA=="}, ANSWER_S)  # This read needs a quorum.
        except _NoAnswerError:
            return False
        except RefusedError:
            pass  # A refusal also shows that the endpoint is up.
        return True

    def stream(self, path: str, body: Mapping[str, Any], begin_s: float) -> Stream:
        """Open a stream of JSON lines from one endpoint, allowing `begin_s` for the first line.

        The next stream uses the next endpoint. Raises OSError, HTTPException or RefusedError.
        """
        end_point = self._best()
        self._pass_over(end_point)
        token = self._token
        if self._login is not None and not token:
            try:
                token = self._log_in(end_point, self._login, begin_s)
            except _NoAnswerError as error:
                raise ConnectionError(str(error)) from None
        connection = self._new_connection(end_point, CONNECT_S)
        return Stream(end_point.url, connection, path, body, _authorization(token), begin_s)

    def log_out(self) -> bool:
        """Discard the token after a refused stream, and return whether there was one, so that a new login may help."""
        token, self._token = self._token, ""
        return bool(token)

    def close(self) -> None:
        """Close the connections that are idle; calls raise InterfaceError from now on."""
        with self._lock:
            self._closed = True
            idle = [connection for each in self._end_points for connection in each.idle]
            for each in self._end_points:
                each.idle.clear()
        for connection in idle:
            connection.close()

    def _best(self) -> _EndPoint:
        """Return the currently preferred endpoint. Raises InterfaceError if the gateway is closed."""
        with self._lock:
            if self._closed:
                raise InterfaceError("the coordination store is closed")
            return self._end_points[self._preferred]

    def _pass_over(self, end_point: _EndPoint) -> None:
        """Prefer the next endpoint, unless another thread has already moved on."""
        with self._lock:
            if self._end_points[self._preferred] is end_point:
                self._preferred = (self._preferred + 1) % len(self._end_points)

    def _ask(self, end_point: _EndPoint, path: str, body: Mapping[str, Any], timeout_s: float) -> Any:
        """Send a request to one endpoint, logging in if necessary, and return its response."""
        token = self._token  # Read it once, since other threads may replace it.
        if self._login is None or token:
            try:
                return self._attempt(end_point, path, body, timeout_s, token)
            except RefusedError as error:
                if self._login is None or not any(message in error.message for message in _LOGGED_OUT):
                    raise
        return self._attempt(
            end_point, path, body, timeout_s, self._log_in(end_point, self._login, timeout_s)
        )

    def _log_in(self, end_point: _EndPoint, login: Login, timeout_s: float) -> str:
        """Log in and return the new token."""
        body = {"name": login.user, "password": login.password}
        try:
            token = str(self._attempt(end_point, "/v3/auth/authenticate", body, timeout_s)["token"])
        except _NoAnswerError as error:
            raise _NoAnswerError(str(error), sent=False) from None  # The actual request was not sent.
        self._token = token
        return token

    def _attempt(
        self, end_point: _EndPoint, path: str, body: Mapping[str, Any], timeout_s: float, token: str = ""
    ) -> Any:
        """Send a request to one endpoint once, and return its JSON response.

        Raises _NoAnswerError if another endpoint might serve it, and otherwise RefusedError.
        """
        try:
            connection = self._connect(end_point, min(timeout_s, CONNECT_S))
        except _NetworkError as error:
            raise _NoAnswerError(str(error), sent=False) from None
        try:
            return self._exchange(end_point, connection, path, body, timeout_s, token)
        except _NetworkError as error:
            raise _NoAnswerError(str(error) or type(error).__name__, sent=True) from None
        except RefusedError as refused:
            if any(message in refused.message for message in _BEFORE_PROPOSING):
                raise _NoAnswerError(refused.message, sent=False) from None
            if refused.code in {Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED} or refused.message in _GAVE_UP:
                raise _NoAnswerError(refused.message, sent=True) from None
            raise

    def _connect(self, end_point: _EndPoint, timeout_s: float) -> http.client.HTTPConnection:
        """Return a pooled connection that still appears open, or a new one."""
        while True:
            with self._lock:
                connection = end_point.idle.pop() if end_point.idle else None
            if connection is None:
                return self._new_connection(end_point, timeout_s)
            if _is_silent(connection):
                return connection
            connection.close()

    def _new_connection(self, end_point: _EndPoint, timeout_s: float) -> http.client.HTTPConnection:
        """Open an HTTP or HTTPS connection to an endpoint, bypassing the pool."""
        address = urlsplit(end_point.url)
        host = address.hostname or ""
        connection: http.client.HTTPConnection
        if address.scheme == "https":
            connection = http.client.HTTPSConnection(host, address.port, timeout=timeout_s, context=self._tls)
        else:
            connection = http.client.HTTPConnection(host, address.port, timeout=timeout_s)
        try:
            connection.connect()
        except BaseException:
            connection.close()
            raise
        return connection

    def _exchange(
        self,
        end_point: _EndPoint,
        connection: http.client.HTTPConnection,
        path: str,
        body: Mapping[str, Any],
        timeout_s: float,
        token: str,
    ) -> Any:
        """POST a request, put the connection back in the pool, and return the JSON. Raises RefusedError."""
        try:
            connection.sock.settimeout(timeout_s)
            # Pass the timeout on, so that etcd gives up too.
            headers = {"Grpc-Timeout": f"{max(1, int(timeout_s * 1000))}m", **_authorization(token)}
            connection.request("POST", path, json.dumps(body).encode(), headers)
            response = connection.getresponse()
            answer = parsed(response.read())
        except BaseException:
            connection.close()
            raise
        with self._lock:
            keep = not (response.will_close or self._closed)
            if keep:
                end_point.idle.append(connection)
        if not keep:
            connection.close()
        if response.status != http.HTTPStatus.OK or "error" in answer:
            raise refusal_in(answer)
        self._silent_from_s = None
        return answer

    def _unavailable(self, reason: str, *, outcome_known: bool = True) -> StoreUnavailableError:
        """Return the error for an unreachable etcd: retryable, or 40003 if a write's outcome is unknown."""
        return StoreUnavailableError(
            "etcd cannot be reached, or has no quorum"
            if outcome_known
            else "etcd did not respond to a write; its outcome is unknown",
            detail=reason,
            hint=f"Endpoints: {', '.join(each.url for each in self._end_points)}.",
            sqlstate=None if outcome_known else "40003",
            retryable=outcome_known,
            outcome_known=outcome_known,
        )


def check_url(url: str) -> None:
    """Raise ProgrammingError unless `url` is a valid etcd endpoint."""
    try:
        address = urlsplit(url)
        good = address.scheme in {"http", "https"} and address.hostname and address.port
    except ValueError:
        good = False
    if not good:
        raise ProgrammingError(f'invalid etcd endpoint "{url}"', hint="Use the form http://HOST:PORT.")


def _authorization(token: str) -> dict[str, str]:
    """Return the Authorization header for a login token, or no headers without one."""
    return {"Authorization": token} if token else {}


def _is_silent(connection: http.client.HTTPConnection) -> bool:
    """Return whether an idle connection is still open. If it is readable, the peer has closed it."""
    waiting = select.poll()
    waiting.register(connection.sock, select.POLLIN)
    return not waiting.poll(0)
