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
from contextlib import AbstractAsyncContextManager, nullcontext, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, ClassVar, cast

import h11

from duckraft.engine.api import is_loopback
from duckraft.engine.errors import OperationalError

from ..address import Address
from ..client_connection import ListenerState
from ..pending_connections import PendingConnections
from ..sockets import keep_alive, start_tls
from . import wire
from .attachment import PROTOCOL
from .failures import error_response
from .sessions import Sessions, common_version

if TYPE_CHECKING:
    from ..server import Server

_KEEP_ALIVE_S = 300.0
"""Idle sockets stay open this long, because a client that reuses one just as it closes loses its request."""
_SMALL_BYTES = 64 << 10
"""This limits both a request without a session and the read-ahead buffer."""
_HANDSHAKE = 0x16
"""A TLS handshake begins with this byte."""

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
        self.sockets: set[QuackConnection] = set()
        self.pending: PendingConnections[QuackConnection] = PendingConnections()
        server.at_end.append(self._close)

    async def _close(self) -> None:
        """Flush the last responses and close all sockets, after the sessions have ended."""
        tasks = [connection.leave() for connection in list(self.sockets)]
        if tasks:
            await asyncio.wait(tasks, timeout=1.0)
        for remaining in list(self.sockets):
            remaining.abort()


class QuackConnection(asyncio.Protocol):
    """A `QuackConnection` is the asyncio protocol of one HTTP socket."""

    protocol: ClassVar[str] = PROTOCOL
    is_whole_session: ClassVar[bool] = False

    def __init__(self, server: Server) -> None:
        self.listening = ListenerState(self.protocol, Address())
        self._server = server
        if PROTOCOL not in server.shared:
            server.shared[PROTOCOL] = _Shared(server)
        self._shared: _Shared = server.shared[PROTOCOL]
        self._http = h11.Connection(h11.SERVER)
        self._address = ""
        self._is_encrypted = False
        self._is_answering = False
        self._is_closing = False
        self._read_timeout_s = server.limits.login_timeout_s
        self._unread: list[bytes] = []
        self._unread_bytes = 0
        self._data_arrived = asyncio.Event()
        self._writable = asyncio.Event()
        self._writable.set()
        self._closed: asyncio.Future[None] = server.loop.create_future()
        self._transport: asyncio.Transport
        self._task: asyncio.Task[None] | None = None

    # asyncio callbacks.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Start serving a new socket. At the limit, evict an idle socket or reject this one."""
        self._transport = cast("asyncio.Transport", transport)
        peer = transport.get_extra_info("peername")
        if isinstance(peer, tuple):
            self._address = str(Address(peer[0], peer[1]))
            keep_alive(transport.get_extra_info("socket"))
        pending = self._shared.pending
        if len(pending) >= self._server.limits.quack_sockets:
            self.listening.refused += 1
            (pending.next_to_evict(lambda connection: connection._is_evictable) or self).abort()
        if not transport.is_closing():
            pending.join(self, self._address)
            self._shared.sockets.add(self)
            self._task = asyncio.create_task(self._serve())

    def data_received(self, data: bytes) -> None:
        """Buffer received bytes, and pause reading if there are too many or TLS may be starting."""
        self.listening.received_bytes += len(data)
        self._unread.append(data)
        self._unread_bytes += len(data)
        self._data_arrived.set()
        if self._unread_bytes > _SMALL_BYTES or self._may_be_handshake:
            self._transport.pause_reading()

    def pause_writing(self) -> None:
        """Delay the next request while the client reads slowly."""
        self._writable.clear()

    def resume_writing(self) -> None:
        """Allow the next HTTP request to be served, now that the write buffer has drained."""
        self._writable.set()

    def connection_lost(self, exc: Exception | None) -> None:  # noqa: ARG002  (asyncio names it)
        """Unregister the socket and cancel its request."""
        self._shared.pending.leave(self)
        self._shared.sockets.discard(self)
        if self._task is not None:
            self._task.cancel()
        if not self._closed.done():
            self._closed.set_result(None)

    def leave(self) -> asyncio.Future[None]:
        """Close the socket after the current response, and return a future that resolves once it is closed."""
        self._is_closing = True
        if not self._is_answering:
            self._transport.close()
        return self._closed

    def abort(self) -> None:
        """Close the socket immediately."""
        self._transport.abort()
        self.connection_lost(None)

    @property
    def _is_evictable(self) -> bool:
        """Return whether the socket is neither answering a request nor holding unsent output."""
        return not self._is_answering and not self._transport.get_write_buffer_size()

    @property
    def _may_be_handshake(self) -> bool:
        """Return whether the unread bytes of an idle, unencrypted TCP socket begin like a TLS handshake."""
        is_first = self._http.their_state is h11.IDLE and not self._is_encrypted and bool(self._address)
        return is_first and self._unread[0][0] == _HANDSHAKE

    # HTTP.

    async def _serve(self) -> None:
        """Start TLS if the client does, answer HTTP requests until one side stops, and close the socket."""
        try:
            await self._await_bytes()
            if self._may_be_handshake and not await self._encrypt():
                self.abort()
                return
            while await self._serve_one() and not self._is_closing:
                self._read_timeout_s = _KEEP_ALIVE_S
                self._http.start_next_cycle()
        except h11.RemoteProtocolError as error:
            with suppress(h11.LocalProtocolError):
                self._respond(HTTPStatus(error.error_status_hint), [_TEXT], _GREETING)
        except TimeoutError:
            self.abort()
        finally:
            self._is_answering = False
            self._transport.close()

    async def _encrypt(self) -> bool:
        """Upgrade the socket to TLS. Return False if the server has no certificate or the handshake fails."""
        context = self._server.tls
        prefix, self._unread, self._unread_bytes = b"".join(self._unread), [], 0
        self._is_encrypted = True
        found = None if context is None else await start_tls(self._transport, self, context, prefix)
        self._transport = found or self._transport
        return found is not None

    async def _await_bytes(self) -> None:
        """Wait until unread bytes are available. Raises TimeoutError."""
        if not self._unread:
            self._data_arrived.clear()
            if not self._transport.is_closing():
                self._transport.resume_reading()
            async with asyncio.timeout(self._read_timeout_s):
                await self._data_arrived.wait()

    async def _next_event(self) -> h11.Event:
        """Return the HTTP parser's next event, reading from the socket as needed. Raises TimeoutError."""
        while (event := self._http.next_event()) is h11.NEED_DATA:
            await self._await_bytes()
            for data in self._unread:
                self._http.receive_data(data)
            self._unread, self._unread_bytes = [], 0
            if not self._transport.is_closing():
                self._transport.resume_reading()  # Keep reading during the response, to notice a disconnect.
        return cast("h11.Event", event)

    async def _read(self, body: bytearray, max_bytes: int) -> bool:
        """Read the request body until it ends or exceeds `max_bytes` bytes. Return whether it stayed within the
        limit."""
        while len(body) <= max_bytes and self._http.their_state is h11.SEND_BODY:
            event = await self._next_event()
            if isinstance(event, h11.Data):
                body += event.data
        return len(body) <= max_bytes

    async def _serve_one(self) -> bool:
        """Answer one request, and return whether the socket can be reused."""
        request = await self._next_event()
        if not isinstance(request, h11.Request):
            return False
        if self._http.they_are_waiting_for_100_continue:
            self._write([self._http.send(h11.InformationalResponse(status_code=100, headers=[]))])
        body = bytearray()
        await self._read(body, _SMALL_BYTES)
        self._is_answering = True
        has_users = self._server.database.gateway.access.has_users
        more = _CORS_HEADERS if has_users else []
        match request.method, request.target.partition(b"?")[0]:
            case _ if not has_users and any(name == b"origin" for name, _ in request.headers):
                self._respond(HTTPStatus.FORBIDDEN, [_TEXT], b"Browsers come in once there are users.\n")
            case b"POST", b"/quack":
                self._respond(HTTPStatus.OK, [_MESSAGE, *more[:1]], *await self._answer(body))
            case b"OPTIONS", b"/quack":
                self._respond(HTTPStatus.NO_CONTENT, more, b"")
            case b"GET", b"/":
                self._respond(HTTPStatus.OK, [_TEXT], _GREETING)
            case _:
                self._respond(HTTPStatus.NOT_FOUND, [_TEXT], b"")
        self._is_answering = False
        # Drain the request, because a client that is cut off while sending never reads the error.
        while not await self._read(bytearray(), _SMALL_BYTES):
            pass
        async with asyncio.timeout(_KEEP_ALIVE_S):
            await self._writable.wait()
        return self._http.our_state is h11.DONE and self._http.their_state is h11.DONE

    def _respond(self, status: HTTPStatus, headers: list[tuple[str, str]], *body: wire.Bytes) -> None:
        """Send a complete HTTP response with a Content-Length, without copying the pieces of its body."""
        size = sum(map(len, body))
        sized = [*headers, ("Content-Length", str(size))]
        head = self._http.send(h11.Response(status_code=status.value, reason=status.phrase, headers=sized))
        # h11 only counts bytes, so it accepts any object with a length. Joining the pieces would copy all rows.
        if size:
            self._http.send_with_data_passthrough(h11.Data(cast("bytes", range(size))))
        self._http.send(h11.EndOfMessage())
        self._write([head, *filter(len, body)])

    def _write(self, pieces: list[wire.Bytes]) -> None:
        """Write the pieces to the socket and count their bytes, unless the socket is closing."""
        if not self._transport.is_closing():
            self._transport.writelines(pieces)
            self.listening.sent_bytes += sum(map(len, pieces))

    # Quack.

    async def _answer(self, body: bytearray) -> list[wire.Bytes]:
        """Read the rest of a Quack request, open or find its session, run it, and return the encoded response.

        `body` holds the bytes read so far. The response is a list of byte strings, and also reports any error.
        """
        sessions, version = self._shared.sessions, 1
        try:
            self._check_encryption()
            prefix = bytes(body)
            header = wire.read_header(prefix)
            if header.kind is wire.Kind.CONNECTION_REQUEST:
                await self._read_whole(body, _SMALL_BYTES)
                request = cast("wire.ConnectionRequest", wire.decode_request(prefix, version))
                version = common_version(request)
                return [await sessions.open(request, self.listening, self._address)]
            handler = sessions.find(header.connection_id)
            if handler is None:
                version, error = sessions.pop_end_reason(header.connection_id)
                raise error
            version = handler.version
            turn: AbstractAsyncContextManager[object] = nullcontext()
            async with handler.uploads if len(body) > _SMALL_BYTES else turn:
                await self._read_whole(body, self._server.limits.message_bytes)
                whole = bytes(body)
                body.clear()
                return wire.pieces_of(await handler.answer(header.kind, whole), version)
        except (h11.RemoteProtocolError, TimeoutError):
            raise
        except Exception as error:
            self.listening.errors += 1
            return wire.pieces_of(error_response(error), version)

    async def _read_whole(self, body: bytearray, max_bytes: int) -> None:
        """Read the rest of the request into `body`. Raises OperationalError (54000) beyond `max_bytes` bytes."""
        if not await self._read(body, max_bytes):
            raise OperationalError(f"message exceeds the limit of {max_bytes} bytes", sqlstate="54000")

    def _check_encryption(self) -> None:
        """Raise OperationalError (28000) for an unencrypted TCP socket if encryption is needed.

        It is needed if the server requires TLS, or if the database has users and the client is not on loopback.
        """
        if self._is_encrypted or not self._address:
            return
        hint = "Use ATTACH with DISABLE_SSL false. The server must be started with --tls-certificate."
        if self._server.requires_tls:
            raise OperationalError(
                "this server accepts only encrypted connections", sqlstate="28000", hint=hint
            )
        if self._server.database.gateway.access.has_users and not is_loopback(
            self._address.rpartition(":")[0]
        ):
            raise OperationalError(
                "cannot accept a password over an unencrypted connection", sqlstate="28000", hint=hint
            )
