"""A requester logs in, routes and runs the requests of one socket of the HTTP API, in order.

Each request logs in by itself, since a reverse proxy mixes its clients. The session is kept only while the user and the
database stay the same, and no statement may have changed it. No body is stored before its request has logged in.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from http import HTTPStatus
from itertools import chain
from typing import TYPE_CHECKING, cast
from urllib.parse import parse_qsl

from duckraft.engine.api import API, MAIN, Client
from duckraft.engine.errors import Error, as_error

from ..connection import Connection
from ..first_user import LOGINS_OFF
from ..http.authorization import Authorizer, RefusedError
from ..server import RUN_WHILE_PAUSED
from ..wire_protocol import ConnectionLost
from .bodies import received, stored
from .loads import Load
from .messages import MAX_RECORD_BYTES, HttpError, Request, Response, encoded, error_response
from .openapi import description
from .queries import Query
from .relay import Relay

if TYPE_CHECKING:
    from ..http.client_socket import ClientSocket
    from ..http.exchange import Exchange
    from ..server import Server

_TABLES, _QUERY, _DESCRIPTION = "/v1/tables/", "/v1/query", "/v1/openapi.json"
_ABSOLUTE = re.compile(r"https?://([^/?]*)", re.IGNORECASE)
_BLOCK_BYTES = 1 << 16


class Requester(Connection[Relay | bytearray]):
    """A `Requester` is the server's view of an API client. Its messages are requests, and what their relays report."""

    protocol = API
    defers_admission = True
    is_heard = True

    def __init__(self, server: Server, socket: ClientSocket) -> None:
        super().__init__(server)
        self.listening, self.address, self.is_local = socket.listening, socket.address, not socket.address
        self._socket = socket
        self._relay: Relay | None = None
        """This belongs to the request that the event loop is serving."""
        self._is_closing = self._is_login_ignored = False
        self._user = self._identity = self._database = ""

    async def answer(self, exchange: Exchange) -> None:
        """Have a worker answer a request. Runs in the event loop. Raises ConnectionLost."""
        self.is_encrypted = self._socket.is_encrypted
        relay = Relay(
            self._socket, exchange, lambda part: self._put([part]), lambda: cast("bytearray", self.receive())
        )
        await relay.prefetch()
        if not self._is_closing:
            self._relay = relay
            self._put([relay])
            try:
                await relay.run()
            finally:
                self._relay = None
        if self._is_closing:
            raise ConnectionLost

    def handle(self, message: Relay | bytearray) -> None:
        """Answer a request. Raises ConnectionLost."""
        relay = cast("Relay", message)
        request = _request(relay.exchange)
        try:
            self._route(request, relay)
        except ConnectionLost:
            raise
        except Exception as error:
            self.listening.errors += 1
            if relay.has_started:  # Only a missing last chunk can show the error now.
                relay.break_off()
                raise ConnectionLost from None
            self._respond(relay, error_response(as_error(error)))
        if self.in_transaction:
            self._drop_session()
        elif self.has_session:
            self.session.take_notices()

    def refuse(self, error: Error) -> None:
        """Send the error that ends the connection, if a request can take it for its answer."""
        if (relay := self._relay) is not None and not relay.has_started:
            response = error_response(error)
            self._respond(relay, replace(response, headers={**response.headers, "Connection": "close"}))

    def abort(self) -> None:
        """Close the socket immediately, discarding unsent output. Runs in the event loop."""
        self._socket.transport.abort()

    def _close(self) -> None:
        """Close the socket after the output of the request in progress. Runs in the event loop."""
        self._is_closing = True
        if self._relay is None:
            self._socket.close()
        else:
            self._relay.disconnect()

    def client(self) -> Client:
        """Return the client of the latest request that has logged in."""
        return Client(self._user, self.protocol, self.address, identity=self._identity)

    def initial_settings(self) -> Mapping[str, str]:
        """Return the defaults of the server and the user."""
        return self.server.settings_of(self._user)

    def _route(self, request: Request, relay: Relay) -> None:
        """Check and run a request, and send its response. Raises errors.Error."""
        if "origin" in request.headers:
            raise HttpError(HTTPStatus.FORBIDDEN, "web pages may not use this API", "42501")
        if request.path not in (_QUERY, _DESCRIPTION) and not request.path.startswith(_TABLES):
            raise HttpError(HTTPStatus.NOT_FOUND, f"there is no such route; {_DESCRIPTION} lists them")
        if request.method not in (methods := ("GET", "HEAD") if request.path == _DESCRIPTION else ("POST",)):
            raise HttpError(
                HTTPStatus.METHOD_NOT_ALLOWED, f"this route takes {methods[0]}", Allow=", ".join(methods)
            )
        limit_bytes = self.server.limits.message_bytes
        if request.path == _DESCRIPTION:
            self._respond(relay, Response(encoded(description(limit_bytes))))
            return
        self._log_in(request)
        self.listening.statements += 1
        receive = partial(received, request, relay.body(), directory=self.served.gateway.scratch.path)
        if request.path == _QUERY:
            with receive(min(limit_bytes, MAX_RECORD_BYTES)) as body:
                self._query(Query(request, body), relay)
        else:
            load = Load(self.session, request, request.path.removeprefix(_TABLES), limit_bytes)
            with receive(limit_bytes) as body:
                self.wait_while_paused()
                self._respond(relay, load.run(body))

    def _query(self, query: Query, relay: Relay) -> None:
        """Run a query, and send its rows."""
        if query.kind not in RUN_WHILE_PAUSED:
            self.wait_while_paused()
        try:
            self._respond(relay, query.run(self.session))
        finally:
            if query.may_change_session or self.session.context.temporaries.has_state:
                self._drop_session()

    def _log_in(self, request: Request) -> None:
        """Authenticate a request, and give the connection a session for it. Raises errors.Error."""
        server, access, host = self.server, self.server.database.gateway.access, self.listening.address.host
        if server.requires_tls and not self.is_private:
            raise HttpError(HTTPStatus.FORBIDDEN, "this server accepts only HTTPS", "28000")
        if (name := f"{API} {host}") not in server.shared:
            server.shared[name] = Authorizer(server, host, API)
        try:
            user = (
                server.shared[name].identify(request.headers, self.address, is_private=self.is_private).user
            )
        except RefusedError as error:
            self.listening.refused += 1
            sqlstate = "28P01" if error.status == HTTPStatus.UNAUTHORIZED else "28000"
            raise HttpError(error.status, error.message, sqlstate, **error.headers) from None
        self._is_login_ignored = not user and "authorization" in request.headers
        login = user, access.identity_of(user), request.options.get("database", MAIN)
        if (
            self.has_session
            and not self.session.closed
            and login == (self._user, self._identity, self._database)
        ):
            return
        self._drop_session()
        (self._user, self._identity, self._database), self.served = login, server.databases.main
        try:
            server.databases.enter(self, self._database, (MAIN,))
            if (refusal := server.admit(self, is_superuser=access.rules.is_superuser(user))) is not None:
                raise refusal
            access.admit(user, lambda: self.session)
        except Error:
            self._drop_session()
            raise
        self.logged_in()

    def _drop_session(self) -> None:
        """Close the session, if there is one."""
        session, self._session = self._session, None
        if session is not None:
            session.close()

    def _respond(self, relay: Relay, response: Response) -> None:
        """Send a response. If its first chunk fails, nothing has been sent."""
        body, headers = response.body, [("Content-Type", response.media_type), *response.headers.items()]
        if self._is_login_ignored:
            headers.append(("Duckraft-Notice", LOGINS_OFF.message))
        if isinstance(body, bytes):
            relay.start(response.status, headers)
            relay.end(body)
            return
        with closing(body), ExitStack() as files:
            chunks: Iterator[bytes] = body
            if relay.exchange.version == "1.0":
                # Without chunks, only a length tells a complete body from one that an error has ended.
                what, limit_bytes = "a response over HTTP/1.0", self.server.limits.message_bytes
                file = files.enter_context(stored(body, what, limit_bytes, self.served.gateway.scratch.path))
                headers.append(("Content-Length", str(file.seek(0, os.SEEK_END))))
                file.seek(0)
                chunks = iter(partial(file.read, _BLOCK_BYTES), b"")
            first = next(chunks, b"")
            relay.start(response.status, headers)
            for chunk in chain([first], chunks):
                relay.write(chunk)
        relay.end()


def _request(exchange: Exchange) -> Request:
    """Return the request of an exchange."""
    path, headers = exchange.path, exchange.headers
    if absolute := _ABSOLUTE.match(path):  # Its host takes the place of the header's (RFC 9112, 3.2.2).
        path, headers = path[absolute.end() :], {**headers, "host": absolute[1]}
    return Request(exchange.method, path, dict(parse_qsl(exchange.query, True)), headers)
