"""A PostgreSQL client's connection handles TLS, authentication, cancellation and message dispatch.

`reader.py` does the framing, `states.py` checks the order of messages, and `backend.py` executes statements.
"""

from __future__ import annotations

import asyncio
import hmac
import os
import re
from collections.abc import Callable, Generator, Iterable
from contextlib import suppress
from dataclasses import field
from typing import TYPE_CHECKING

from duckraft.engine.api import NO_USER, Client, console
from duckraft.engine.errors import Error, NotSupportedError, OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.api import backend_pid
from duckraft.engine.tasks import Task

from ..databases import NAMES_OF_MAIN
from ..direct import LINGER_S
from ..first_user import LOGINS_OFF
from ..logins import is_rate_limited
from ..tls import ALPN
from ..tls_upgrade import UpgradableConnection
from ..wire_protocol import ConnectionLost
from . import messages, writer
from .backend import Backend
from .reader import merge_copy_data, sasl_initial_response
from .state import ClientState
from .states import ProtocolStateMachine, State

if TYPE_CHECKING:
    from duckraft.engine.data_api import Piece

    from ..server import Server

_CACHED_SERIES_BYTES_MAX = 1024
"""The response to a series is cached only if the series has at most this many bytes."""
_CACHED_RESPONSES_MAX = 64
_HANDSHAKE = b"\x16"
"""TLS begins with this byte. No valid startup packet is long enough to begin with it."""
_OPTION = re.compile(r"(?:[^\s\\]|\\.)+", re.ASCII | re.DOTALL)


@dataclass(slots=True)
class Registry:
    """A `Registry` maps the process IDs given to clients to their connections, for cancel requests."""

    connections: dict[int, PostgresConnection] = field(default_factory=dict)
    forward: Callable[[int, bytes, Callable[[], None]], None] | None = None
    """In a cluster, this passes a cancel request to the other nodes, and calls back once they have handled it."""

    @classmethod
    def of(cls, server: Server) -> Registry:
        """Return a server's registry."""
        registry: Registry = server.shared.setdefault(PostgresConnection.protocol, cls())
        return registry

    def cancel(self, process_id: int, secret: bytes) -> bool:
        """Cancel the statement of the connection with this ID and secret, and return whether that exists."""
        known = self.connections.get(process_id)
        if known is None or not hmac.compare_digest(known._key, secret):
            return False
        known.cancel()
        return True


@dataclass(slots=True)
class Series:
    """A `Series` is Bind through Sync, or one Query, received in one piece on an idle connection.

    `data` holds the raw bytes, `last` the final message, and `sent` the response so far.
    """

    data: bytes
    last: messages.Message
    sent: list[bytes] = field(default_factory=list)


class PostgresConnection(UpgradableConnection[messages.Message]):
    """A `PostgresConnection` serves one client, starting with its first byte."""

    protocol = "postgres"
    reads_directly = True
    defers_admission = True
    """A cancel request needs no connection slot, so it must be read even when all slots are taken."""

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        self._state_machine = ProtocolStateMachine(server.limits.message_bytes)
        self._registry = Registry.of(server)
        self._is_cancel_request = False
        self._process_id = 0
        self._key = b""
        self._startup_steps: Generator[None, messages.Message] | None = None
        """This generator runs the remaining authentication steps, one per client message."""
        self._user = ""
        self._identity = ""
        """This is the identity of the role whose password was requested."""
        self._application = ""
        self._backend: Backend | None = None
        self._series: Series | None = None
        self._cached_responses: dict[bytes, bytes] = {}
        """This caches constant responses, keyed by the bytes of their series."""

    def parse(self, data: bytes) -> Iterable[messages.Message]:
        """Decode received bytes and return the complete client messages. A TLS handshake starts TLS instead."""
        if self._backend is None and data[:1] == _HANDSHAKE and self._may_begin_encrypted():
            self._upgrade = asyncio.ensure_future(self._encrypt_directly(data))
            return ()
        begins = self._state_machine.is_between_messages and self.is_idle
        found = self._state_machine.receive(data)
        self._series = None
        if begins and self._state_machine.is_between_messages and self._backend is not None:
            self._begin_series(data, found)
        return merge_copy_data(found) if found and isinstance(found[0], messages.CopyData) else found

    def _may_begin_encrypted(self) -> bool:
        """Return whether direct TLS (`sslnegotiation=direct`) may begin. If so, pause reading until it has."""
        transport = self.transport
        if (
            not self.can_encrypt
            or transport is None
            or self._state_machine.state is not State.START
            or not self._state_machine.is_between_messages
        ):
            return False
        transport.pause_reading()
        return True

    async def _encrypt_directly(self, begun: bytes) -> bool:
        """Start direct TLS and return whether it succeeded. Like PostgreSQL, reject any other ALPN protocol."""
        if not await self.encrypt(begun):
            return False
        transport = self.transport
        tls = None if transport is None else transport.get_extra_info("ssl_object")
        if tls is None or tls.selected_alpn_protocol() != ALPN:
            self.close()
            return False
        return True

    def try_fast_path(self, data: bytes) -> bytes | Task[None] | None:
        """Try to answer raw client bytes on the event loop, from a cached plan or a cached constant response.

        Return the response, a task that sends it, or None if a worker thread must handle the bytes.
        """
        backend, state_machine = self._backend, self._state_machine
        if backend is None or state_machine.state is not State.READY or not state_machine.is_between_messages:
            return None
        if not self.server.may_run.is_set():
            return None
        if self._cached_responses and (known := self._cached_responses.get(data)) is not None:
            self.listening.statements += 1
            return known
        if (answer := backend.try_cached(data)) is not None and self._cached_responses:
            self._cached_responses.clear()  # The cached responses report that no transaction is open.
        return answer

    def _begin_series(self, data: bytes, found: list[messages.Message]) -> None:
        """Start recording the response for the cache, if the messages end in their only Sync or Query."""
        backend, first = self._backend, found[0] if found else None
        if isinstance(first, messages.Bind) and first.values:
            return  # The response depends on parameter values.
        ends = sum(isinstance(message, messages.Sync | messages.Query) for message in found)
        if backend is None or ends != 1 or not isinstance(found[-1], messages.Sync | messages.Query):
            return
        backend.is_cacheable = len(data) <= _CACHED_SERIES_BYTES_MAX
        self._series = Series(data, found[-1])

    def _end_series(self, backend: Backend, series: Series) -> None:
        """Stop recording a response, and cache it by its request bytes if constant and outside a transaction."""
        self._series = None
        if (
            backend.is_cacheable
            and backend.status == b"I"
            and len(self._cached_responses) < _CACHED_RESPONSES_MAX
        ):
            self._cached_responses[series.data] = b"".join(series.sent)

    def send(self, data: bytes, *more: Piece) -> None:
        """Send bytes to the client, and record them if the response may be cached. Raises ConnectionLost."""
        series, backend = self._series, self._backend
        if series is not None and backend is not None and backend.is_cacheable:
            series.sent.append(b"".join((data, *more)))
        super().send(data, *more)

    def handle_urgent(self, message: messages.Message) -> bool:
        """Handle encryption and cancel requests on the event loop. Return whether the message was one."""
        match message:
            case _ if self._is_cancel_request:
                pass  # A connection gets one guess at a secret.
            case messages.SslRequest() if self.can_encrypt:
                self.accept_encryption(writer.ACCEPTED)
            case messages.SslRequest() | messages.GssRequest():
                self._write(writer.REFUSED)
            case messages.CancelRequest(number, key):
                self._is_cancel_request = True
                if self._registry.cancel(number, key) or self._registry.forward is None:
                    self.close()
                else:  # Clients wait for the close, so that the request cannot hit their next statement.
                    self._registry.forward(number, key, self.close)
            case _:
                return False
        return True

    def handle(self, message: messages.Message) -> None:
        """Pass a client message to the backend, or before login to the startup and authentication steps.

        This runs in a worker thread. Raises ConnectionLost.
        """
        if not self._should_handle(message):
            return
        backend = self._backend
        if backend is not None:
            backend.handle(message)
            series = self._series
            if series is not None and message is series.last:
                self._end_series(backend, series)
            if self._cached_responses and not backend.is_cacheable:
                self._cached_responses.clear()
        elif isinstance(message, messages.StartupMessage):
            self._startup_steps = self._start(message)
            next(self._startup_steps, None)
        elif self._startup_steps is not None:
            with suppress(StopIteration):
                self._startup_steps.send(message)

    def refuse(self, error: Error) -> None:
        """Send an error with severity FATAL."""
        self.send(writer.error_response(error, "FATAL"))

    def client(self) -> Client:
        """Return the client's user, protocol, address and application name, which identify its session."""
        return Client(self._user, self.protocol, self.address, self._application, identity=self._identity)

    def ended(self) -> None:
        """Unregister the closed connection and close its backend."""
        self._registry.connections.pop(self._process_id, None)
        if self._backend is not None:
            with suppress(Error):
                self._backend.close()

    # The `Link` interface for the backend.

    def receive(self) -> messages.Message:
        """Wait for the client's next message that is not to be skipped, and return it.

        Raises ConnectionLost, or the decoding error of a malformed message.
        """
        while True:
            message = super().receive()
            if self._should_handle(message):
                if isinstance(message, messages.Malformed):
                    raise message.error
                return message

    def read_ahead(self) -> bool:
        """Wait briefly in a worker for more messages, and return whether any were queued. Raises ConnectionLost."""
        count = len(self._inbox)
        if self._worker_has_socket:
            self._read_directly(is_ahead=True)
        else:
            with self._changed:
                self._changed.wait_for(lambda: len(self._inbox) > count or self.lost, LINGER_S)
        return len(self._inbox) > count

    def failed(self) -> None:
        """Record that the current message has failed, so that an extended query's messages are skipped until Sync."""
        self._state_machine.failed()

    def copy_in(self) -> None:
        """Switch the protocol state to COPY FROM STDIN, in which the client sends CopyData."""
        self._state_machine.copy_in()

    def copied(self) -> None:
        """Return the protocol to its normal state after a COPY FROM STDIN."""
        self._state_machine.copied()

    def _should_handle(self, message: messages.Message) -> bool:
        """Return whether to handle a message or skip it. Raises ConnectionLost if it ends the connection."""
        try:
            taken = self._state_machine.take(message)
        except Error as error:
            self._end_from_worker(error)
        if isinstance(message, messages.Terminate):
            raise ConnectionLost
        return taken

    # Authentication.

    def _start(self, message: messages.StartupMessage) -> Generator[None, messages.Message]:
        """Authenticate the client, open its session, and send the startup responses through ReadyForQuery.

        This generator yields for each client message, so that no thread blocks. Raises ConnectionLost if the client is
        rejected.
        """
        parameters = dict(message.parameters)
        self._user = parameters.pop("user", "")
        database = parameters.pop("database", "") or self._user
        self._application = parameters.get("application_name", "")
        try:
            negotiated = self._state_machine.negotiate(message)
            if negotiated:
                self.send(negotiated)
            self._check_encryption()
            yield from self._log_in(database)
            options = parameters.pop("options", "")
            settings = {name: value for name, value in parameters.items() if not name.startswith("_pq_.")}
            start = {**self.server.settings_of(self._user), **settings, **_options(options)}
            state = ClientState(self.served, lambda: self.session, start, self._role_settings())
            self._process_id = backend_pid(state.session.name)
            reported = self.served.gateway.transactions.memory.run_small(state.settings.reported)
        except Error as error:
            self._end_from_worker(error)
        self._backend = Backend(self, state, self.listening, is_console=database == console.DATABASE)
        self.logged_in()
        self._state_machine.started()
        self._key = os.urandom(self._state_machine.cancel_key_bytes)
        self._registry.connections[self._process_id] = self
        self.send(writer.authentication_ok())
        if not self._user and dict(message.parameters)["user"] != NO_USER:
            self.send(writer.notice(LOGINS_OFF))
        for name, value in reported:
            self.send(writer.parameter_status(name, value))
        self.send(writer.backend_key_data(self._process_id, self._key))
        self.send(writer.ready_for_query(b"I"))
        self.flush()

    def _check_encryption(self) -> None:
        """Raise OperationalError (28000) if the server requires TLS and the client is neither encrypted nor local."""
        if self.server.requires_tls and not self.is_private:
            raise OperationalError(
                "this server accepts only encrypted connections",
                sqlstate="28000",
                hint="Connect with sslmode=require.",
            )

    def _log_in(self, database: str) -> Generator[None, messages.Message]:
        """Authenticate the client and admit it to `database`. Raises errors.Error."""
        access = self.server.database.gateway.access
        needs_password = access.has_users
        if not self._user:
            raise ProgrammingError("no user name specified in startup packet", sqlstate="28000")
        try:
            if needs_password:
                self.server.logins.check_rate(self._user, self.address)
                self._identity = access.identity_of(self._user)
                yield from self._run_scram()
            refused = self.server.admit(self, is_superuser=access.rules.is_superuser(self._user))
            if refused is not None:
                raise refused
            # If no database is named, libpq sends the user name.
            self.server.databases.enter(self, database, (*NAMES_OF_MAIN, self._user))
            if needs_password:
                access.admit(self._user, lambda: self.session)
        except Error as error:
            self.listening.refused += 1
            self.server.logins.failed(self._user, self.address, error)
            if not is_rate_limited(error):
                access.record(self.client(), "refused", outcome=error.sqlstate)
            raise
        if needs_password:
            self.server.logins.succeeded(self._user, self.address)
            access.record(self.client(), "log-in")
        else:
            self._user = ""

    def _role_settings(self) -> dict[str, str]:
        """Return the settings that describe the client's role. Without users, every client is a superuser."""
        role = self.server.database.gateway.access.rules.find(self._user) if self._user else None
        if role is None:
            return {}
        return {"session_authorization": role.name, "is_superuser": "on" if role.superuser else "off"}

    def _run_scram(self) -> Generator[None, messages.Message]:
        """Run the SCRAM exchange that proves the client's password. Raises errors.Error."""
        exchange = self.server.logins.authentication.exchange(self._user, is_encrypted=self.is_encrypted)
        self.send(writer.authentication_sasl(exchange.mechanisms))
        answer = exchange.first(*sasl_initial_response(_password((yield))))
        self.send(writer.authentication_sasl_continue(answer))
        proof = _password((yield))
        # Other attempts may have failed meanwhile, and parallel connections must not speed up guessing.
        self.server.logins.check_rate(self._user, self.address)
        self.send(writer.authentication_sasl_final(exchange.final(proof)))


def _password(message: messages.Message) -> bytes:
    """Return the payload of an authentication message. Raises errors.Error for any other message."""
    if isinstance(message, messages.Malformed):
        raise message.error
    if not isinstance(message, messages.PasswordMessage):
        raise OperationalError("expected an authentication message", sqlstate="08P01")
    return message.data


def _options(text: str) -> dict[str, str]:
    """Return the settings given as `-c name=value` or `--name=value` in the startup parameter `options`.

    Raises NotSupportedError for anything else.
    """
    # A backslash escapes the space after it.
    words = [re.sub(r"\\(.)", r"\1", word, flags=re.DOTALL) for word in _OPTION.findall(text)]
    found: dict[str, str] = {}
    while words:
        word = words.pop(0)
        if word == "-c" and words:
            word = words.pop(0)
        elif word.startswith(("-c", "--")):
            word = word[2:]
        else:
            raise NotSupportedError(f'the option "{word}" is not supported', hint="Use -c name=value.")
        name, equals, value = word.partition("=")
        if not equals:
            raise NotSupportedError(f'the option "{word}" has no value', hint="Use -c name=value.")
        found[name.replace("-", "_")] = value
    return found
