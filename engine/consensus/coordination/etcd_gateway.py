"""The etcd client calls a cluster's JSON gateway over HTTP/1.1, failing over between its endpoints.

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
from .etcd_responses import Code, RefusedError, Stream, error_in_response, parse_response

CONNECT_TIMEOUT_S = 1.0
"""Connecting may take this long before the next endpoint is tried."""
RESPONSE_TIMEOUT_S = 1.5
"""An idempotent request waits this long for an answer before the next endpoint is tried."""
FAIL_FAST_AFTER_S = 3.0
"""After an outage this long, a call tries each endpoint only once instead of retrying until its timeout."""
_PAUSE_S = 0.05
"""A call pauses for this long between rounds over all endpoints."""

_NOT_PROPOSED_MESSAGES = ("no leader", "too many requests", "raft proposal dropped", "not a primary lessor")
"""These etcd messages mean that a request had no effect, and may succeed elsewhere or later."""
_TIMEOUT_MESSAGES = ("context deadline exceeded", "context canceled")
"""These etcd messages report a timeout, sometimes under the code for unknown errors."""
_STALE_TOKEN_MESSAGES = ("invalid auth token", "revision in header is old", "revision of auth store is old")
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
class _Endpoint:
    """An `_Endpoint` is the URL of one etcd member, with its pool of idle connections."""

    url: str
    idle: list[http.client.HTTPConnection] = field(default_factory=list)


class Gateway:
    """A `Gateway` is a client for the endpoints of one etcd cluster."""

    def __init__(
        self, endpoints: Sequence[str], tls: ssl.SSLContext | None = None, login: Login | None = None
    ) -> None:
        """Accept `http://host:port` or `https://…` endpoints, and raise ProgrammingError for other URLs.

        `tls` overrides the system's TLS defaults.
        """
        if not endpoints:
            raise ProgrammingError("at least one etcd endpoint is required")
        for url in endpoints:
            check_url(url)
        self._endpoints = [_Endpoint(url) for url in endpoints]
        self._tls = tls
        self._login = login
        self._token = ""
        self._outage_start_s: float | None = None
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
            endpoint = self._preferred_endpoint()
            answer_s = min(remaining_s, RESPONSE_TIMEOUT_S) if repeatable else remaining_s
            try:
                return self._request(endpoint, path, body, answer_s)
            except _NoAnswerError as error:
                reason = f"{endpoint.url}: {error}"
                self._skip_endpoint(endpoint)
                outage_start_s = self._outage_start_s = self._outage_start_s or time.monotonic()
                if error.sent and not repeatable:
                    raise self._unavailable(reason, outcome_known=False) from None
            tried += 1
            if tried % len(self._endpoints) == 0:
                time.sleep(min(_PAUSE_S, max(0.0, deadline - time.monotonic())))
                if time.monotonic() - outage_start_s > FAIL_FAST_AFTER_S:
                    break
        raise self._unavailable(reason)

    def answers(self, url: str) -> bool:
        """Return whether an endpoint responds and has a leader."""
        with self._lock:
            endpoint = next(each for each in self._endpoints if each.url == url)
        try:
            self._request(
                endpoint, "/v3/kv/range", {"key": "AA=="}, RESPONSE_TIMEOUT_S
            )  # This read needs a quorum.
        except _NoAnswerError:
            return False
        except RefusedError:
            pass  # A refusal also shows that the endpoint is up.
        return True

    def stream(self, path: str, body: Mapping[str, Any], begin_s: float) -> Stream:
        """Open a stream of JSON lines from one endpoint, allowing `begin_s` for the first line.

        The next stream uses the next endpoint. Raises OSError, HTTPException or RefusedError.
        """
        endpoint = self._preferred_endpoint()
        self._skip_endpoint(endpoint)
        token = self._token
        if self._login is not None and not token:
            try:
                token = self._log_in(endpoint, self._login, begin_s)
            except _NoAnswerError as error:
                raise ConnectionError(str(error)) from None
        connection = self._new_connection(endpoint, CONNECT_TIMEOUT_S)
        return Stream(endpoint.url, connection, path, body, _authorization(token), begin_s)

    def log_out(self) -> bool:
        """Discard the token after a refused stream, and return whether there was one, so that a new login may help."""
        token, self._token = self._token, ""
        return bool(token)

    def close(self) -> None:
        """Close the connections that are idle; calls raise InterfaceError from now on."""
        with self._lock:
            self._closed = True
            idle = [connection for each in self._endpoints for connection in each.idle]
            for each in self._endpoints:
                each.idle.clear()
        for connection in idle:
            connection.close()

    def _preferred_endpoint(self) -> _Endpoint:
        """Return the currently preferred endpoint. Raises InterfaceError if the gateway is closed."""
        with self._lock:
            if self._closed:
                raise InterfaceError("the coordination store is closed")
            return self._endpoints[self._preferred]

    def _skip_endpoint(self, endpoint: _Endpoint) -> None:
        """Prefer the next endpoint, unless another thread has already moved on."""
        with self._lock:
            if self._endpoints[self._preferred] is endpoint:
                self._preferred = (self._preferred + 1) % len(self._endpoints)

    def _request(self, endpoint: _Endpoint, path: str, body: Mapping[str, Any], timeout_s: float) -> Any:
        """Send a request to one endpoint, logging in if necessary, and return its response."""
        token = self._token  # Read it once, since other threads may replace it.
        if self._login is None or token:
            try:
                return self._attempt(endpoint, path, body, timeout_s, token)
            except RefusedError as error:
                if self._login is None or not any(
                    message in error.message for message in _STALE_TOKEN_MESSAGES
                ):
                    raise
        return self._attempt(endpoint, path, body, timeout_s, self._log_in(endpoint, self._login, timeout_s))

    def _log_in(self, endpoint: _Endpoint, login: Login, timeout_s: float) -> str:
        """Log in and return the new token."""
        body = {"name": login.user, "password": login.password}
        try:
            token = str(self._attempt(endpoint, "/v3/auth/authenticate", body, timeout_s)["token"])
        except _NoAnswerError as error:
            raise _NoAnswerError(str(error), sent=False) from None  # The actual request was not sent.
        self._token = token
        return token

    def _attempt(
        self, endpoint: _Endpoint, path: str, body: Mapping[str, Any], timeout_s: float, token: str = ""
    ) -> Any:
        """Send a request to one endpoint once, and return its JSON response.

        Raises _NoAnswerError if another endpoint might serve it, and otherwise RefusedError.
        """
        try:
            connection = self._connect(endpoint, min(timeout_s, CONNECT_TIMEOUT_S))
        except _NetworkError as error:
            raise _NoAnswerError(str(error), sent=False) from None
        try:
            return self._exchange(endpoint, connection, path, body, timeout_s, token)
        except _NetworkError as error:
            raise _NoAnswerError(str(error) or type(error).__name__, sent=True) from None
        except RefusedError as refused:
            if any(message in refused.message for message in _NOT_PROPOSED_MESSAGES):
                raise _NoAnswerError(refused.message, sent=False) from None
            if (
                refused.code in {Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED}
                or refused.message in _TIMEOUT_MESSAGES
            ):
                raise _NoAnswerError(refused.message, sent=True) from None
            raise

    def _connect(self, endpoint: _Endpoint, timeout_s: float) -> http.client.HTTPConnection:
        """Return a pooled connection that still appears open, or a new one."""
        while True:
            with self._lock:
                connection = endpoint.idle.pop() if endpoint.idle else None
            if connection is None:
                return self._new_connection(endpoint, timeout_s)
            if _is_still_open(connection):
                return connection
            connection.close()

    def _new_connection(self, endpoint: _Endpoint, timeout_s: float) -> http.client.HTTPConnection:
        """Open an HTTP or HTTPS connection to an endpoint, bypassing the pool."""
        address = urlsplit(endpoint.url)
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
        endpoint: _Endpoint,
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
            answer = parse_response(response.read())
        except BaseException:
            connection.close()
            raise
        with self._lock:
            keep = not (response.will_close or self._closed)
            if keep:
                endpoint.idle.append(connection)
        if not keep:
            connection.close()
        if response.status != http.HTTPStatus.OK or "error" in answer:
            raise error_in_response(answer)
        self._outage_start_s = None
        return answer

    def _unavailable(self, reason: str, *, outcome_known: bool = True) -> StoreUnavailableError:
        """Return the error for an unreachable etcd: retryable, or 40003 if a write's outcome is unknown."""
        return StoreUnavailableError(
            "etcd cannot be reached, or has no quorum"
            if outcome_known
            else "etcd did not respond to a write; its outcome is unknown",
            detail=reason,
            hint=f"Endpoints: {', '.join(each.url for each in self._endpoints)}.",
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


def _is_still_open(connection: http.client.HTTPConnection) -> bool:
    """Return whether an idle connection is still open. If it is readable, the peer has closed it."""
    waiting = select.poll()
    waiting.register(connection.sock, select.POLLIN)
    return not waiting.poll(0)
