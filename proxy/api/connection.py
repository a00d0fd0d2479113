"""An `ApiConnection` serves the HTTP/1.1 requests of one socket, in order.

Each request logs in by itself, since a reverse proxy mixes its clients. The session is kept only while the user and the
database stay the same, and no statement may have changed it. No body is stored before its request has logged in.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, closing, suppress
from functools import partial
from http import HTTPStatus
from itertools import chain
from typing import TYPE_CHECKING
from urllib.parse import parse_qsl, unquote

import h11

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

if TYPE_CHECKING:
    from ..server import Server

_TABLES, _QUERY, _DESCRIPTION = "/v1/tables/", "/v1/query", "/v1/openapi.json"
_ABSOLUTE = re.compile(r"https?://([^/?]*)", re.IGNORECASE)
_BLOCK_BYTES = 1 << 16
_HANDSHAKE = b"\x16"


class ApiConnection(Connection[bytes]):
    """The messages of an `ApiConnection` are bytes as they arrive, which its worker parses."""

    protocol = API
    defers_admission = True

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        self._http = h11.Connection(h11.SERVER)
        self._has_begun = self._is_login_ignored = False
        self._user = self._identity = self._database = ""

    def parse(self, data: bytes) -> Iterable[bytes]:
        """Pass bytes on, unless they begin a TLS handshake."""
        is_first, self._has_begun = not self._has_begun, True
        if is_first and data[:1] == _HANDSHAKE and self.can_encrypt and self.transport is not None:
            self.transport.pause_reading()
            self._upgrade = asyncio.ensure_future(self.encrypt(data))
            return ()
        return (data,)

    def handle(self, message: bytes) -> None:
        """Answer the requests whose heads these bytes complete. Raises ConnectionLost."""
        self._http.receive_data(message)
        try:
            while (event := self._http.next_event()) is not h11.NEED_DATA:
                # The body of a refused request is dropped, since a client that is cut off would not read its error.
                if isinstance(event, h11.Request):
                    self._answer(event)
                if self._http.their_state is not h11.SEND_BODY:
                    if (self._http.our_state, self._http.their_state) != (h11.DONE, h11.DONE):
                        self._end_from_worker(None)
                    self._http.start_next_cycle()
        except h11.RemoteProtocolError as error:
            status = min(error.error_status_hint, HTTPStatus.BAD_REQUEST)
            self._end_from_worker(HttpError(status, "invalid HTTP request"))

    def refuse(self, error: Error) -> None:
        """Send the error that ends the connection, unless no request could take it for its answer."""
        if (
            self._http.our_state is h11.SEND_RESPONSE
            or self._http.their_state is h11.ERROR
            or not self._has_begun
        ):
            with suppress(h11.LocalProtocolError):
                self._respond(error_response(error), closes=True)

    def client(self) -> Client:
        """Return the client of the latest request that has logged in."""
        return Client(self._user, self.protocol, self.address, identity=self._identity)

    def initial_settings(self) -> Mapping[str, str]:
        """Return the defaults of the server and the user."""
        return self.server.settings_of(self._user)

    def _answer(self, head: h11.Request) -> None:
        """Send the response to a request."""
        target = head.target.decode("latin-1")
        headers = {name.decode(): value.decode("latin-1") for name, value in head.headers}
        if absolute := _ABSOLUTE.match(target):  # Its host takes the place of the header's (RFC 9112, 3.2.2).
            target, headers["host"] = target[absolute.end() :], absolute[1]
        path, _, options = target.partition("?")
        request = Request(head.method.decode(), unquote(path), dict(parse_qsl(options, True)), headers)
        try:
            self._route(request)
        except (ConnectionLost, h11.RemoteProtocolError):
            raise
        except Exception as error:
            self.listening.errors += 1
            if (
                self._http.our_state is not h11.SEND_RESPONSE
            ):  # Only a missing last chunk can show the error now.
                self._end_from_worker(None)
            is_unread = self._http.they_are_waiting_for_100_continue
            self._respond(
                error_response(as_error(error)), closes=is_unread, has_body=request.method != "HEAD"
            )
        if self.in_transaction:
            self._drop_session()
        elif self.has_session:
            self.session.take_notices()

    def _route(self, request: Request) -> None:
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
            self._respond(Response(encoded(description(limit_bytes))), has_body=request.method == "GET")
            return
        self._log_in(request)
        self.listening.statements += 1
        receive = partial(received, request, self._body(), directory=self.served.gateway.scratch.path)
        if request.path == _QUERY:
            with receive(min(limit_bytes, MAX_RECORD_BYTES)) as body:
                self._query(Query(request, body))
        else:
            load = Load(self.session, request, request.path.removeprefix(_TABLES), limit_bytes)
            with receive(limit_bytes) as body:
                self.wait_while_paused()
                self._respond(load.run(body))

    def _query(self, query: Query) -> None:
        """Run a query, and send its rows."""
        if query.kind not in RUN_WHILE_PAUSED:
            self.wait_while_paused()
        try:
            self._respond(query.run(self.session))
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

    def _body(self) -> Iterator[bytes]:
        """Yield the body of the current request as it arrives."""
        if self._http.they_are_waiting_for_100_continue:
            self._send(h11.InformationalResponse(status_code=HTTPStatus.CONTINUE, headers=[]))
        while self._http.their_state is h11.SEND_BODY:
            if (event := self._http.next_event()) is h11.NEED_DATA:
                self._http.receive_data(self.receive())
            elif isinstance(event, h11.Data):
                yield event.data

    def _respond(self, response: Response, *, closes: bool = False, has_body: bool = True) -> None:
        """Send a response. If its first chunk fails, nothing has been sent."""
        body, status = response.body, HTTPStatus(response.status)
        headers = [
            ("Content-Type", response.media_type),
            *response.headers.items(),
            *[("Connection", "close")] * closes,
        ]
        if self._is_login_ignored:
            headers.append(("Duckraft-Notice", LOGINS_OFF.message))
        if isinstance(body, bytes):
            headers.append(("Content-Length", str(len(body))))
            body = (whole for whole in [body * has_body])
        with closing(body), ExitStack() as files:
            chunks: Iterator[bytes] = body
            if not isinstance(response.body, bytes) and self._http.their_http_version == b"1.0":
                # Without chunks, only a length tells a complete body from one that an error has ended.
                what, limit_bytes = "a response over HTTP/1.0", self.server.limits.message_bytes
                file = files.enter_context(stored(body, what, limit_bytes, self.served.gateway.scratch.path))
                headers.append(("Content-Length", str(file.seek(0, os.SEEK_END))))
                file.seek(0)
                chunks = iter(partial(file.read, _BLOCK_BYTES), b"")
            first = next(chunks, b"")
            self._send(h11.Response(status_code=status, reason=status.phrase, headers=headers))
            for chunk in filter(None, chain([first], chunks)):
                self._send(h11.Data(chunk))
        self._send(h11.EndOfMessage())
        self.flush()

    def _send(self, event: h11.Event) -> None:
        """Buffer the bytes of an event."""
        self.send(self._http.send(event) or b"")
