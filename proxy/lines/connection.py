"""A line protocol connection handles TLS, login, and then the client's statements one at a time."""

from __future__ import annotations

import logging
import threading
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, NoReturn

from duckraft.engine.api import BATCH_ROWS, Client, Result, version_stamp
from duckraft.engine.errors import (
    Error,
    InternalError,
    OperationalError,
    ProgrammingError,
    QueryCanceledError,
    as_error,
)
from duckraft.engine.parser.api import StatementKind, classify

from ..authentication import Exchange
from ..logins import is_rate_limited
from ..server import RUN_WHILE_PAUSED
from ..tls_upgrade import UpgradableConnection
from ..wire_protocol import ConnectionLost, Fatal
from . import replies, requests
from .framing import Frame
from .held_query import AHEAD_BYTES, HeldQuery
from .jobs import Job, check_cancelled, result_format_of, statements_of
from .routes import check_state, route_reply
from .rows import row_encoder
from .states import State, next_state

if TYPE_CHECKING:
    from ..server import Server
    from .upload_buffer import UploadBuffer

MAX_LINE_BYTES = 16 << 20
"""A request has at most this size, or the server's message limit if that is lower."""

DATABASE = "duckraft"

PROBE_S = 1.0
"""A client that has closed its sending side but awaits replies gets an empty line at this interval."""

_MAX_LOGIN_LINE_BYTES = 64 << 10
_CANCEL_AGAIN_S = 0.02
"""A cancel is repeated at this interval, because it has no effect between two steps of a statement."""

log = logging.getLogger("duckraft.lines")


Message = requests.Request | Job


class LinesConnection(UpgradableConnection[Message]):
    """This class answers requests in order, except pings and cancels, and never writes inside a line or frame."""

    protocol = "lines"
    answers_after_eof = True
    is_trusted = False
    """If true, uploaded rows are not validated."""

    def __init__(self, server: Server) -> None:
        super().__init__(server)
        self._access = server.database.gateway.access
        self._state = State.GUARDED if self._access.has_users else State.OPEN
        self.defers_admission = self._state is State.GUARDED
        self._max_line_bytes = min(MAX_LINE_BYTES, server.limits.message_bytes)
        self._reader = requests.Reader(
            self._max_line_bytes if self._state is State.OPEN else _MAX_LOGIN_LINE_BYTES
        )
        self._login: requests.Login | None = None
        self._exchange: Exchange | None = None
        self._user = ""
        self._identity = ""
        self._jobs: deque[Job] = deque()
        self._jobs_lock = threading.Lock()
        self._sent: UploadBuffer | None = None
        self._held: HeldQuery | None = None
        self._may_hold = False
        self._is_subscribed = False
        """This is true while a SUBSCRIBE runs, which a shutdown cannot wait for."""

    # In the event loop.

    def greet(self) -> None:
        """Send the greeting to a new client."""
        if self._state is State.OPEN:
            self.logged_in()
        self._write(self._greeting())

    def parse(self, data: bytes) -> Iterable[Message]:
        """Return the requests that these bytes complete."""
        found = self._reader.feed(data)
        begins = next(
            (index for index, request in enumerate(found) if isinstance(request, requests.StartTls)), None
        )
        if begins is not None and (begins + 1 < len(found) or not self._reader.splitter.is_at_boundary):
            raise OperationalError("received unencrypted data after starttls", sqlstate="08P01")
        return [self._to_message(request) for request in found]

    def eof_received(self) -> bool:
        """Handle the end of the client's input, whose last line may lack its line break."""
        if self._reader.splitter.is_in_frame:
            self._put([Fatal(OperationalError("connection closed inside a frame", sqlstate="08P01"))])
        elif not self._reader.splitter.is_at_boundary:
            self._put(self._messages(b"\n"))
        self.server.loop.call_later(PROBE_S, self._probe)
        return super().eof_received()

    def close_when_idle(self) -> None:
        """Begin a graceful shutdown, but end a running SUBSCRIBE at once."""
        super().close_when_idle()
        if self._is_subscribed:
            self.cancel(_shutdown_error())
            self._end(_shutdown_error())

    def _probe(self) -> None:
        """Send an empty line periodically, since only a write reveals whether a half-closed client is gone."""
        transport = self.transport
        if transport is not None and not transport.is_closing():
            if self._writable:
                self._write(b"\n")
            self.server.loop.call_later(PROBE_S, self._probe)

    def handle_urgent(self, message: Message) -> bool:
        """Handle pings, cancels and `starttls` ahead of the queue, and return whether the message is done."""
        match message:
            case requests.Ping(token) if self._writable:
                self._write(replies.pong(token))
            case requests.Cancel(identifier, spares):
                self._cancel_jobs(identifier, interrupts=not (spares and self.in_transaction))
                return not self._may_hold  # The worker discards held rows, in request order.
            case requests.StartTls() if self.can_encrypt and not self.is_busy:
                self.accept_encryption(replies.starttls())
            case _:
                return False
        return True

    def _to_message(self, request: requests.Request) -> Message:
        """Register a statement request as a cancelable job and return that, or return any other request as is."""
        return self._new_job(request) if isinstance(request, requests.Statements) else request

    def _new_job(self, request: requests.Statements) -> Job:
        """Register a statement request as a cancelable job, and return the job."""
        job = Job(request)
        self._may_hold |= request.hold
        with self._jobs_lock:
            self._jobs.append(job)
        return job

    def _cancel_jobs(self, identifier: requests.Id, *, interrupts: bool = True) -> None:
        """Cancel the statement requests with this ID, or the oldest request if `identifier` is None.

        With `interrupts`, a request that is already running also has its statement interrupted.
        """
        with self._jobs_lock:
            jobs = list(self._jobs)
        for job in jobs if identifier is not None else jobs[:1]:
            if identifier is None or job.request.id == identifier:
                job.is_cancelled = True
                if interrupts and job is jobs[0]:
                    self._interrupt(job)

    def _interrupt(self, job: Job) -> None:
        """Cancel a request's running statement, and repeat that until it ends or the client disconnects."""
        # The lock keeps the job from ending, and the next from starting, until the cancel is delivered.
        with self._jobs_lock:
            if job.is_over or self.lost:
                return
            self.cancel()
        self.server.loop.call_later(_CANCEL_AGAIN_S, self._interrupt, job)

    @property
    def can_encrypt(self) -> bool:
        """Return whether the client may request TLS, which is possible only before login."""
        return self._state in (State.OPEN, State.GUARDED) and super().can_encrypt

    async def encrypt(self, begun: bytes = b"") -> bool:
        """Upgrade to TLS, and repeat the greeting, because the client now has more options."""
        is_encrypted = await super().encrypt(begun)
        if is_encrypted:
            self._write(self._greeting())
        return is_encrypted

    def _greeting(self) -> bytes:
        """Encode the server's greeting, with this connection's login and TLS options and its line size limit."""
        return replies.greeting(
            needs_login=self._state is State.GUARDED,
            can_encrypt=self.can_encrypt,
            is_encrypted=self.is_encrypted,
            takes_password=self.is_private,
            max_line_bytes=self._max_line_bytes,
            has_routes=bool(self.server.cluster_id),
        )

    # In a worker.

    def handle(self, message: Message) -> None:
        """Handle one request. Raises ConnectionLost."""
        request = message.request if isinstance(message, Job) else message
        if self._state is State.OPEN and self._access.has_users:
            self._state = State.GUARDED  # A user has been created since the client connected.
        state = next_state(self._state, request)
        if state is None:
            self._reject_out_of_order(request)
            return
        if not self.is_private and self.server.requires_tls and not isinstance(request, requests.Ping):
            self._end_from_worker(
                OperationalError(
                    "this server accepts only encrypted connections",
                    sqlstate="28000",
                    hint="Send starttls first.",
                )
            )
        match message:
            case Job():
                self._state = state
                self._run(message)
                self._after_statements()
            case requests.Rows(data):
                self._state = state
                self._store_upload(data)
            case requests.Cancel(identifier):
                if self._held is not None and identifier in (None, self._held.id):
                    self._release()
            case requests.Undefined():
                self._state = state
                self._reply_undefined(message)
            case requests.Malformed(error, identifier):
                if self._state is not State.READY and self._state is not State.OPEN:
                    self._end_from_worker(error)
                if identifier is not None:
                    self._after_statements()
                elif self._sent is not None:
                    self._sent.fail(error)  # The malformed line may have contained rows.
                self.send(replies.error(identifier, error))
            case requests.Login():
                self._log_in(message)
            case requests.Response(scram):
                self._check_response(scram)
            case requests.Ping(token):
                self.send(replies.pong(token))
            case _:
                self._reject_out_of_order(request)
        self.flush()

    def refuse(self, error: Error) -> None:
        """Send the error that ends the connection."""
        self.send(replies.error(None, error))

    def ended(self) -> None:
        """Discard any uploaded rows whose statement never arrived."""
        self._discard_upload()
        super().ended()

    def client(self) -> Client:
        """Return the identity of the session's client."""
        application = self._login.application if self._login is not None else ""
        return Client(self._user, self.protocol, self.address, application, identity=self._identity)

    def initial_settings(self) -> Mapping[str, str]:
        """Return the user's initial settings, except for `client_encoding`."""
        settings = self.server.settings_of(self._user)
        return {name: value for name, value in settings.items() if name != "client_encoding"}

    def _reject_out_of_order(self, request: requests.Request) -> None:
        """Reject a request that the connection's state forbids, disconnecting for TLS or a missing login."""
        if isinstance(request, requests.StartTls):
            self._end_from_worker(
                OperationalError("TLS is not available on this connection", sqlstate="0A000")
            )
        if self._state in (State.GUARDED, State.CHALLENGED):
            hint = 'The first request must be {"login": …}.'
            self._end_from_worker(OperationalError("not logged in", sqlstate="28000", hint=hint))
        identifier = request.id if isinstance(request, requests.Statements) else None
        error = ProgrammingError("request is not allowed in the current connection state", sqlstate="08P01")
        self.send(replies.error(identifier, error))
        self.flush()

    # Login.

    def _log_in(self, login: requests.Login) -> None:
        """Handle a login request. Raises ConnectionLost if the login fails."""
        self._login = login
        if self._state is State.OPEN:
            self._welcome(None)
            return
        try:
            self.server.logins.check_rate(login.user, self.address)
            self._identity = self._access.identity_of(login.user)
            if login.scram is not None:
                self._exchange = self.server.logins.authentication.exchange(login.user)
                answer = self._exchange.first(replies.SCRAM, login.scram.encode())
                self._state = State.CHALLENGED
                self.send(replies.challenge(answer.decode()))
                return
            self._check_password(login)
        except Error as error:
            self._refuse_login(error)
        self._welcome(None)

    def _check_password(self, login: requests.Login) -> None:
        """Verify a login's cleartext password.

        Raises OperationalError if it is missing or wrong, or came over unencrypted TCP.
        """
        if login.password is None:
            raise OperationalError(
                "login requires a password",
                sqlstate="28000",
                hint='Send "scram" (SCRAM-SHA-256), or "password".',
            )
        if not self.is_private:
            raise OperationalError(
                "cannot accept a password over an unencrypted connection",
                sqlstate="28000",
                hint="Send starttls first, or log in with SCRAM-SHA-256.",
            )
        self.server.logins.authentication.check(login.user, login.password)

    def _check_response(self, scram: str) -> None:
        """Verify the client's final SCRAM message, and complete the login or end the connection."""
        exchange = self._exchange
        if exchange is None:
            raise InternalError("received a response without a challenge")
        try:
            if self._login is not None:
                # Check again, so that many concurrent exchanges do not allow faster guessing.
                self.server.logins.check_rate(self._login.user, self.address)
            answer = exchange.final(scram.encode())
        except Error as error:
            self._refuse_login(error)
        self._welcome(answer.decode())

    def _welcome(self, scram: str | None) -> None:
        """Complete a login: select the database, take a connection slot and send the welcome reply."""
        if self._login is not None:
            try:
                self.server.databases.enter(self, self._login.database or DATABASE, (DATABASE,))
            except Error as error:
                self._refuse_login(error)
        if self._login is not None and self._state is not State.OPEN:
            self._user = self._login.user
            try:
                refused = self.server.admit(self, is_superuser=self._access.rules.is_superuser(self._user))
                if refused is not None:
                    raise refused
                self._access.admit(self._user, lambda: self.session)
            except Error as error:
                self._refuse_login(error)
            self.server.logins.succeeded(self._user, self.address)
            self._access.record(self.client(), "log-in")
            self._login = replace(self._login, password=None, scram=None)
        self._state = State.READY
        self._reader.splitter.max_bytes = self._max_line_bytes
        self.logged_in()
        self.send(replies.welcome(self._user, scram))

    def _refuse_login(self, error: Error) -> NoReturn:
        """Count and audit a failed login, send its error, and disconnect by raising ConnectionLost.

        Rate-limited attempts are not audited.
        """
        self._user = self._login.user if self._login is not None else ""
        self.listening.refused += 1
        self.server.logins.failed(self._user, self.address, error)
        if not is_rate_limited(error):
            self._access.record(self.client(), "refused", outcome=error.sqlstate)
        self._end_from_worker(error)

    # Uploaded rows.

    def _reply_undefined(self, request: requests.Undefined) -> None:
        """Reply with those of the requested names that match no table or view."""
        try:
            self.send(replies.undefined(request.id, self.session.undefined(request.names)))
        except Error as error:
            self.send(replies.error(request.id, error, self._transaction))

    def _store_upload(self, data: bytes | Frame) -> None:
        """Buffer uploaded Arrow rows for the next statement. Empty data discards the rows uploaded so far."""
        if not data:
            self._discard_upload()
            return
        if self._sent is None:
            from .upload_buffer import UploadBuffer  # Imported lazily: it loads Arrow.

            trusted = self.session.context if self.is_trusted else None
            self._sent = UploadBuffer(self.served.gateway.scratch.path, trusted=trusted)
        self._sent.add(data)

    def _discard_upload(self) -> None:
        """Discard any rows that the client has uploaded for its next statement."""
        sent, self._sent = self._sent, None
        if sent is not None:
            sent.close()

    def _after_statements(self) -> None:
        """Discard the uploaded rows once their request has been answered, whatever its outcome."""
        self._discard_upload()

    # Statements.

    def _run(self, job: Job) -> None:
        """Run all statements of a request, up to the first that fails."""
        request = job.request
        base = 0
        try:
            if isinstance(request, requests.Fetch):
                self._fetch(job)
                return
            check_state(self, request)
            statements = statements_of(request)
            if self._sent is not None and len(statements) > 1 and not self.is_trusted:
                raise ProgrammingError("uploaded rows require a single statement", sqlstate="42601")
            if not statements:
                self._send_end(job, "", None)
            for index, statement in enumerate(statements):
                base = statement.start
                self._run_one(job, statement.text, more=index + 1 < len(statements))
        except ConnectionLost:
            raise
        except Exception as error:
            self._fail(request, error, base)
        finally:
            self._end_job(job)

    def _end_job(self, job: Job) -> None:
        """Mark a statement request as finished and unregister it, so that cancels no longer affect it."""
        self._is_subscribed = False
        with self._jobs_lock:
            job.is_over = True
            self._jobs.remove(job)

    def _run_one(self, job: Job, sql: str, *, more: bool) -> None:
        """Execute one statement of a request and send its result, first waiting if the server is paused.

        Any result held for a fetch is discarded. `more` means that further statements of the request follow.
        """
        request = job.request
        self._release()
        kind = None if self.in_transaction else classify(sql).kind
        if kind is not None and kind not in RUN_WHILE_PAUSED:
            self.wait_while_paused()
        self._is_subscribed = kind is StatementKind.SUBSCRIBE
        if self._is_subscribed and self._is_draining:
            raise _shutdown_error()
        check_cancelled(job)
        self.listening.statements += 1
        since = version_stamp(self.session.context.gateway) if request.hold and not more else None
        result = self.execute(sql, request)
        if since is not None and result.again is not None:
            self._hold(job, HeldQuery(request.id, self.session, result, since))
        else:
            self._send_result(job, result, more=more)

    def _send_result(self, job: Job, result: Result, *, more: bool, zone: str = "") -> None:
        """Send a result's rows, if any, and the `end` reply with its tag and row count, and close it."""
        try:
            rows = (
                self._send_rows(job, result, zone) if result.columns else _rowcount_or_none(result.rowcount)
            )
        finally:
            result.close()
        self._send_end(job, result.tag, rows, more=more)

    def _send_end(
        self, job: Job, tag: str, rows: int | None, *, more: bool = False, held: bool = False
    ) -> None:
        """Send the `end` reply of a statement, with its notices and any route that was requested."""
        notices = self.session.take_notices() if self.has_session else ()
        route = route_reply(self, job.request)
        self.send(
            replies.end(job.request.id, tag, rows, self._transaction, more, notices, held=held, route=route)
        )

    def _hold(self, job: Job, held: HeldQuery) -> None:
        """Send a result's first rows as JSON, and keep the query so the client can fetch the rest, or Arrow."""
        result, notices = held.result, self.session.take_notices()
        try:
            self.send(
                replies.header(
                    held.id, result.columns, result.tag, result.rowcount, result.plan, notices, again=True
                )
            )
            rows = self._send_values(job, result, only_ahead=True)
            if result.streaming and not held.may_wait():
                rows += self._send_values(job, result)
        except BaseException:
            result.close()
            raise
        self._held = held
        self._send_end(job, result.tag, rows, held=result.streaming)

    def _fetch(self, job: Job) -> None:
        """Send the rest of the query that awaits a fetch, or rerun it as Arrow if requested, and discard it."""
        held = self._held
        if held is None or held.id != job.request.id:
            raise QueryCanceledError(
                "canceling statement due to user request",
                detail="No rows are buffered for this id. A cancel request or the next statement discards them.",
            )
        try:
            second = held.as_arrow() if job.request.arrow else None
            if second is not None:
                self._send_result(job, second, more=False)
            else:
                check_cancelled(job)
                self._send_result(job, held.result, more=False, zone=held.zone() if job.request.arrow else "")
        finally:
            self._release()

    def _release(self) -> None:
        """Close and discard the query that is held for a fetch, if any."""
        held, self._held = self._held, None
        if held is not None:
            held.result.close()

    def execute(self, sql: str, request: requests.Statements) -> Result:
        """Run one statement of a request. Raises errors.Error."""
        rows = None if self._sent is None else self._sent.reader()
        return self.session.execute(sql, request.parameters, rows, arrow=result_format_of(request))

    def _send_rows(self, job: Job, result: Result, zone: str) -> int:
        """Send a result's header and all its rows, as Arrow or JSON, and return the number of rows."""
        request = job.request
        if result.comes_as_arrow:
            return self._send_batches(job, result)
        notices = self.session.take_notices()
        self.send(
            replies.header(
                request.id, result.columns, result.tag, result.rowcount, result.plan, notices, zone=zone
            )
        )
        return self._send_values(job, result)

    def _send_values(self, job: Job, result: Result, *, only_ahead: bool = False) -> int:
        """Send a result's remaining rows as JSON, or with `only_ahead` a bounded part. Return their number."""
        encoder = row_encoder(result.columns)
        count = size = 0
        while rows := result.fetchmany(BATCH_ROWS):
            check_cancelled(job)
            lines = encoder.lines(rows, job.request.rows_per_line)
            self.send(lines)
            if result.is_live:
                self.flush()
            count, size = count + len(rows), size + len(lines)
            if only_ahead and (count + BATCH_ROWS > requests.AHEAD_ROWS or size >= AHEAD_BYTES):
                break
        return count

    def _send_batches(self, job: Job, result: Result) -> int:
        """Send a result's header and its rows as Arrow batches, and return the number of rows."""
        from .batches import batch_reply, encode_schema  # Imported lazily: it loads Arrow.

        reader, notices = result.fetch_record_batch(), self.session.take_notices()
        schema = encode_schema(reader.schema)
        self.send(
            replies.header(job.request.id, result.columns, result.tag, result.rowcount, None, notices, schema)
        )
        count = 0
        for batch in result.batches():
            check_cancelled(job)
            self.send(*batch_reply(batch, frames=job.request.frames))
            count += batch.num_rows
        return count

    def _fail(self, request: requests.Statements, error: Exception, base: int = 0) -> None:
        """Count a request's error and send it to the client, with its position shifted by `base`."""
        if isinstance(error, Error):
            if error.position is not None:
                error.position += base  # Make the position relative to the whole request.
        else:
            if not isinstance(error, RecursionError):
                log.exception("unexpected error while running a statement")
            error = as_error(error)
        self.listening.errors += 1
        self.send(replies.error(request.id, error, self._transaction))

    @property
    def _transaction(self) -> str:
        """Return the state of the client's transaction: `none`, `open` or `failed`."""
        return self.session.transaction_state if self.has_session else "none"


def _shutdown_error() -> QueryCanceledError:
    """Return the retryable error (57P01) that ends a statement because the server is shutting down."""
    return QueryCanceledError("terminating connection due to shutdown", sqlstate="57P01", retryable=True)


def _rowcount_or_none(count: int) -> int | None:
    """Return a row count, or None if it is negative, which means unknown."""
    return count if count >= 0 else None
