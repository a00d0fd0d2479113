"""An attachment is a Quack client's session, whose requests may arrive on any number of sockets.

The server treats it like any other connection: it takes a slot, and can be listed, killed and drained. It has no
socket. Its messages are jobs, which run serially and do all work that needs the engine's session.

Every job is answered, at the latest when the session ends. A client that goes silent loses its session, and with it its
transaction and locks. `request_handler.py` handles the requests, and `connection.py` their sockets.
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from duckraft.engine.api import MAIN, Client
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.lazy import dataclass

from ..connection import Connection
from ..logins import is_rate_limited
from ..server import SWEEP_S
from ..wire_protocol import ConnectionLost
from .failures import interrupted
from .tokens import Token

if TYPE_CHECKING:
    from ..client_connection import ListenerState
    from ..server import Server


PROTOCOL = "quack"

_REATTACH_HINT = "Run DETACH, then ATTACH again."

# Version 1 has no lease, so an idle user cannot be told from a killed process.
_IDLE_IN_TRANSACTION = "10min"
_EVICTABLE_AFTER_S = 600.0
"""After this long without a request, a version 1 session may be evicted if all slots are taken."""
_IDLE_S = 12 * 3600.0

_READING_S = 2.0
"""On shutdown, the server waits for a client that has requested rows this recently."""
_CANCEL_AGAIN_S = 0.02
"""A cancel has no effect while a statement is between two steps, so it is repeated at this interval."""
_EXCLUDED_SETTINGS = ("client_encoding", "dialect")
"""A Quack session does not inherit these user or server settings, because DuckDB generates its own SQL."""


@dataclass(slots=True, eq=False)
class CancelScope:
    """A `CancelScope` groups jobs so that they can be canceled together."""

    is_cancelled: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Job:
    """A `Job` is work for the session's worker. `outcome` receives its result or exception."""

    work: Callable[[], Any]
    purpose: CancelScope
    outcome: asyncio.Future[Any]


class Attachment(Connection[Job]):
    """An `Attachment` is a Quack session. Its methods run on the event loop unless they say otherwise.

    `lease_s` is how long it survives without any message, or None in version 1.
    """

    protocol = PROTOCOL
    defers_admission = True
    is_heard = True

    def __init__(
        self, server: Server, listening: ListenerState, address: str, application: str, lease_s: int | None
    ) -> None:
        super().__init__(server)
        self.listening = listening
        self.address = address
        self.over: asyncio.Future[Error] = server.loop.create_future()
        """This future resolves when the session closes, to the error that later requests receive."""
        self.has_rows_open: Callable[[], bool] = lambda: False
        """This callback returns whether the client still has rows to fetch or send."""
        self._application = application
        self._lease_s = lease_s
        self._access = server.database.gateway.access
        self._user = ""
        self._identity = ""
        self._end_reason: Error = invalid_id()
        self._silent_s = 0.0
        self._requests = 0
        self._jobs: set[Job] = set()
        self._running: Job | None = None
        self._running_lock = threading.Lock()

    # Lifecycle.

    async def log_in(self, token: Token) -> None:
        """Authenticate the client and start the session. Raises errors.Error, which ends the session."""
        refused = self.server.register(self)
        if refused is not None:
            raise refused
        try:
            await self.call(lambda: self._log_in(token))
        except BaseException:
            self.close()
            raise
        self._finish_login()

    def _log_in(self, token: Token) -> None:
        """Authenticate and admit the client. This runs in the worker."""
        needs_password, log_ins = self._access.has_users, self.server.logins
        try:
            if needs_password:
                self._user = token.user
                self._check_password(token)
            self.server.databases.enter(self, token.database or MAIN, (MAIN,))
            refused = self.server.admit(self, is_superuser=self._access.rules.is_superuser(self._user))
            if refused is not None:
                raise refused
            self._access.admit(self._user, lambda: self.session)
        except Error as error:
            self.listening.refused += 1
            log_ins.failed(self._user, self.address, error)
            if needs_password and not is_rate_limited(error):
                self._access.record(self.client(), "refused", outcome=error.sqlstate)
            raise
        if needs_password:
            log_ins.succeeded(self._user, self.address)
            self._access.record(self.client(), "log-in")

    def _check_password(self, token: Token) -> None:
        """Apply the login rate limit, and verify the token's user and password. Raises errors.Error."""
        self.server.logins.check_rate(token.user, self.address)
        self._identity = self._access.identity_of(token.user)
        try:
            self.server.logins.authentication.check(token.user, token.password)
        except Error as error:
            hint = "The token is USER:PASSWORD, or USER/DATABASE:PASSWORD."
            raise OperationalError("Authentication failed", sqlstate=error.sqlstate, hint=hint) from None

    def client(self) -> Client:
        """Return the client's user, protocol, address and application name, which identify its session."""
        return Client(self._user, self.protocol, self.address, self._application, identity=self._identity)

    def initial_settings(self) -> Mapping[str, str]:
        """Return a new Quack session's settings: the server's and user's defaults, except encoding and dialect.

        A version 1 session, which has no lease, also gets a default idle-in-transaction timeout.
        """
        own = {"idle_in_transaction_session_timeout": _IDLE_IN_TRANSACTION} if self._lease_s is None else {}
        settings = {**own, **self.server.settings_of(self._user)}
        return {name: value for name, value in settings.items() if name not in _EXCLUDED_SETTINGS}

    def renew_lease(self) -> None:
        """Restart the session's heartbeat timeout, because a message has arrived from the client."""
        self._silent_s = 0.0

    def count_request(self, change: int) -> None:
        """Add `change` to the count of in-flight requests, and mark the session as just used.

        During a shutdown, this also checks again whether the session can close.
        """
        self._requests += change
        self.last_used_at, self.is_heard = time.monotonic(), True
        if self._is_draining and not self.lost:
            self.close_when_idle()

    @property
    def is_busy(self) -> bool:
        """Return whether the session has a request in flight or a job to run."""
        return self._requests > 0 or super().is_busy

    def has_work_in_progress(self) -> bool:
        """Return whether work is in progress, including fetching or sending rows. This is thread-safe."""
        is_reading = self.has_rows_open() and time.monotonic() - self.last_used_at < _READING_S
        return self._requests > 0 or is_reading or super().has_work_in_progress()

    def watch(self) -> None:
        """End the session if its heartbeat lease has expired or, without a lease, it has been idle for too long.

        The server calls this periodically.
        """
        if self.lost:
            return
        if self._is_draining:
            self.close_when_idle()
        idle_s = time.monotonic() - self.last_used_at
        if self._lease_s is None:
            # The server may evict a connection whose `is_heard` is False.
            self.is_heard = self.is_busy or self.in_transaction or idle_s < _EVICTABLE_AFTER_S
            if idle_s > _IDLE_S and not self.is_busy:
                self.expire()
        # Count sweeps rather than clock time, because a stalled process receives no heartbeats either.
        elif self._silent_s >= self._lease_s and self._is_logged_in:
            self._end(
                OperationalError("Connection heartbeat lease expired", sqlstate="08006", hint=_REATTACH_HINT)
            )
        self._silent_s += SWEEP_S

    def refuse(self, error: Error) -> None:
        """Record why the session ends, for the client's next request. This is thread-safe."""
        self._end_reason = OperationalError(
            error.message, sqlstate=error.sqlstate, hint=error.hint or _REATTACH_HINT
        )

    def abort(self) -> None:
        """End the session immediately."""
        self.connection_lost(None)

    def _close(self) -> None:
        """End the session as if its connection were lost, since it has no socket to close."""
        self.connection_lost(None)

    def ended(self) -> None:
        """Close the engine's session and fail the pending jobs. This runs in the worker."""
        try:
            if self.has_session:
                self.session.close()  # Close the session before reporting that it has ended.
        finally:
            self.server.loop.call_soon_threadsafe(self._notify_end)

    def _notify_end(self) -> None:
        """Resolve the session's end-of-life future with the reason why it ended, and fail all pending jobs with it."""
        if not self.over.done():
            self.over.set_result(self._end_reason)
        for job in list(self._jobs):
            self._resolve_job(job, None, self._end_reason)

    # Jobs.

    def call[T](self, work: Callable[[], T], purpose: CancelScope | None = None) -> asyncio.Future[T]:
        """Queue work for the session's worker, and return a future of its result."""
        job = Job(work, purpose or CancelScope(), self.server.loop.create_future())
        self._jobs.add(job)
        if self.over.done():
            self._resolve_job(job, None, self._end_reason)
        elif not self.lost:
            self._put([job])
        return job.outcome

    def handle(self, message: Job) -> None:
        """Run a queued job in the worker, and pass its result or exception to its future. Raises ConnectionLost."""
        found, failure = None, None
        with self._running_lock:
            self._running = message
        try:
            self.check_cancelled()
            found = message.work()
        except ConnectionLost:
            raise
        except Exception as error:
            failure = error
        finally:
            with self._running_lock:
                self._running = None
        self.server.loop.call_soon_threadsafe(self._resolve_job, message, found, failure)

    def check_cancelled(self) -> None:
        """Raise QueryCanceledError if the running job was canceled. This runs in the worker."""
        if self._running is not None and self._running.purpose.is_cancelled:
            raise interrupted()

    def interrupt(self, purpose: CancelScope) -> None:
        """Cancel the running statement, repeatedly until it stops, if its job is in the cancel scope `purpose`."""
        # The lock keeps the job from ending, and the next from starting, until the cancel is delivered.
        with self._running_lock:
            if self._running is None or self._running.purpose is not purpose:
                return
            self.cancel(interrupted())
        self.server.loop.call_later(_CANCEL_AGAIN_S, self.interrupt, purpose)

    def _resolve_job(self, job: Job, found: object, failure: Exception | None) -> None:
        """Forget a job, and resolve its future with its result or exception unless that is already done."""
        self._jobs.discard(job)
        if job.outcome.done():
            return
        if failure is None:
            job.outcome.set_result(found)
        else:
            job.outcome.set_exception(failure)


def invalid_id() -> OperationalError:
    """Return the error for an unknown session ID, in the wording that clients recognize."""
    return OperationalError(
        "Invalid connection id",
        sqlstate="08003",
        hint=f"The session has ended or belongs to another node. {_REATTACH_HINT}",
    )
