"""A connection serves one socket of a Quack client: sequential HTTP requests, each a message of some session.

- Every request that is read gets a response. As Quack requires, errors also have status 200.
- Only a request that names a session may be large.
- Passwords and session IDs are accepted only over encrypted or local connections.
- While there are no users, requests from web pages are rejected.
- Sockets are limited in number, and do not take connection slots.

`sessions.py` manages the sessions, and `request_handler.py` handles their requests.
"""

from __future__ import annotations

import asyncio
from contextlib import AbstractAsyncContextManager, nullcontext
from http import HTTPStatus
from typing import TYPE_CHECKING, ClassVar, cast

from duckraft.engine.api import is_loopback
from duckraft.engine.errors import OperationalError

from ..http.client_socket import ClientSocket
from ..http.connection import SocketLimit
from ..http.exchange import Exchange, Headers
from ..wire_protocol import ConnectionLost
from . import wire
from .attachment import PROTOCOL
from .failures import error_response
from .sessions import Sessions, common_version

if TYPE_CHECKING:
    from ..server import Server

_KEEP_ALIVE_S = 300.0
"""Idle sockets stay open this long, because a client that reuses one just as it closes loses its request."""
_SMALL_BYTES = 64 << 10
"""This limits a request without a session."""

_MESSAGE = ("Content-Type", "application/vnd.duckdb")
_TEXT = ("Content-Type", "text/plain")
_CORS_HEADERS = [
    ("Access-Control-Allow-Origin", "*"),
    ("Access-Control-Allow-Methods", "GET, POST, OPTIONS"),
    ("Access-Control-Allow-Headers", "*"),
]
_GREETING = (
    b"This is duckraft, speaking Quack. In a DuckDB: ATTACH 'quack:HOST:PORT' AS x (TOKEN 'USER:PASSWORD')\n"
)


class _Shared:
    """`_Shared` holds the state that all Quack sockets of a server share."""

    def __init__(self, server: Server) -> None:
        self.sessions = Sessions(server)
        self.limit = SocketLimit(server.limits.quack_sockets, server.limits.login_timeout_s, _KEEP_ALIVE_S)
        server.at_end.append(self._close)

    async def _close(self) -> None:
        """Flush the last responses and close all sockets, after the sessions have ended."""
        sockets = cast("list[QuackConnection]", list(self.limit.sockets))
        for socket in sockets:
            if socket.is_idle:
                socket.close()
            else:
                socket.shutdown()
        if sockets:
            await asyncio.wait([socket.closed for socket in sockets], timeout=1.0)
        for remaining in list(self.limit.sockets):
            remaining.transport.abort()


class QuackConnection(ClientSocket):
    """A `QuackConnection` answers the HTTP requests of one socket."""

    protocol: ClassVar[str] = PROTOCOL
    is_whole_session: ClassVar[bool] = False
    invalid_request = _TEXT[1], _GREETING

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        if PROTOCOL not in server.shared:
            server.shared[PROTOCOL] = _Shared(server)
        shared: _Shared = server.shared[PROTOCOL]
        self.limit, self._sessions = shared.limit, shared.sessions
        self._is_answering = False

    @property
    def is_idle(self) -> bool:
        """Return whether no request is being answered. One whose beginning is still arriving does not count."""
        return not self._is_answering

    @property
    def is_evictable(self) -> bool:
        """Return whether the socket is neither answering a request nor holding unsent output."""
        return self.is_idle and not self.transport.get_write_buffer_size()

    async def answer(self, exchange: Exchange) -> None:
        """Answer a request."""
        await self.read(exchange, body := bytearray(), _SMALL_BYTES)
        self._is_answering = True
        try:
            status, headers, pieces = await self._route(exchange, body)
        finally:
            self._is_answering = False
        await self.respond(exchange, status, headers, pieces)

    async def _route(self, exchange: Exchange, body: bytearray) -> tuple[int, Headers, list[wire.Bytes]]:
        """Return the status, the headers and the body of the response to a request that begins with `body`."""
        has_users = self._server.database.gateway.access.has_users
        more = _CORS_HEADERS if has_users else []
        match exchange.method, exchange.path:
            case _ if not has_users and "origin" in exchange.headers:
                return HTTPStatus.FORBIDDEN, [_TEXT], [b"Browsers come in once there are users.\n"]
            case "POST", "/quack":
                return HTTPStatus.OK, [_MESSAGE, *more[:1]], await self._run(exchange, body)
            case "OPTIONS", "/quack":
                return HTTPStatus.NO_CONTENT, more, []
            case "GET", "/":
                return HTTPStatus.OK, [_TEXT], [_GREETING]
            case _:
                return HTTPStatus.NOT_FOUND, [_TEXT], []

    async def _run(self, exchange: Exchange, body: bytearray) -> list[wire.Bytes]:
        """Read the rest of a Quack request, open or find its session, run it, and return the encoded response.

        `body` holds the bytes read so far. The response is a list of byte strings, and also reports any error.
        """
        sessions, version = self._sessions, 1
        try:
            self._check_encryption()
            prefix = bytes(body)
            header = wire.read_header(prefix)
            if header.kind is wire.Kind.CONNECTION_REQUEST:
                await self._read_whole(exchange, body, _SMALL_BYTES)
                request = cast("wire.ConnectionRequest", wire.decode_request(prefix, version))
                version = common_version(request)
                return [await sessions.open(request, self.listening, self.address)]
            handler = sessions.find(header.connection_id)
            if handler is None:
                version, error = sessions.pop_end_reason(header.connection_id)
                raise error
            version = handler.version
            turn: AbstractAsyncContextManager[object] = nullcontext()
            async with handler.uploads if len(body) > _SMALL_BYTES else turn:
                await self._read_whole(exchange, body, self._server.limits.message_bytes)
                whole = bytes(body)
                body.clear()
                return wire.pieces_of(await handler.answer(header.kind, whole), version)
        except ConnectionLost:
            raise
        except Exception as error:
            self.listening.errors += 1
            return wire.pieces_of(error_response(error), version)

    async def _read_whole(self, exchange: Exchange, body: bytearray, max_bytes: int) -> None:
        """Read the rest of the request into `body`. Raises OperationalError (54000) beyond `max_bytes` bytes."""
        if not await self.read(exchange, body, max_bytes):
            raise OperationalError(f"message exceeds the limit of {max_bytes} bytes", sqlstate="54000")

    def _check_encryption(self) -> None:
        """Raise OperationalError (28000) for an unencrypted TCP socket if encryption is needed.

        It is needed if the server requires TLS, or if the database has users and the client is not on loopback.
        """
        if self.is_encrypted or not self.address:
            return
        hint = "Use ATTACH with DISABLE_SSL false. The server must be started with --tls-certificate."
        if self._server.requires_tls:
            raise OperationalError(
                "this server accepts only encrypted connections", sqlstate="28000", hint=hint
            )
        if self._server.database.gateway.access.has_users and not is_loopback(
            self.address.rpartition(":")[0]
        ):
            raise OperationalError(
                "cannot accept a password over an unencrypted connection", sqlstate="28000", hint=hint
            )
