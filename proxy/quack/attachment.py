"""One client's session, from its log-in to its end, over however many sockets its requests come.

To the server it is a connection like those of other protocols, which has a place, is listed, killed and drained. It
has no socket, and its messages are jobs: whatever needs the engine's session is one, and they run in turn.
Promises: every job is answered, at the latest when the session has ended. A client that has gone silent loses its
session, and with it its transaction and locks.
Leaves to others: what requests ask for (`conversation.py`), their sockets (`connection.py`).
"""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeVar

from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.gateway.services.databases import MAIN
from duckraft.engine.gateway.services.sessions import Client
from duckraft.engine.lazy import dataclass

from ..connection import Connection, ConnectionLost
from ..log_ins import came_too_early
from ..server import SWEEP_S
from .failures import interrupted
from .tokens import Token

if TYPE_CHECKING:
    from ..server import Listening, Server

T = TypeVar("T")

PROTOCOL = "quack"

_AGAIN = "Run DETACH, then ATTACH again."

# Version 1 has no lease: nothing tells a user who thinks from a process that was killed.
_IDLE_IN_TRANSACTION = "10min"
_LOSES_PLACE_S = 600.0
"""After so long without a request it makes way, if all places are taken."""
_IDLE_S = 12 * 3600.0

_READING_S = 2.0
"""A client that has asked for rows so lately is waited for when the server stops."""
_CANCEL_AGAIN_S = 0.02
"""A cancel has no effect while a statement is between two steps: then it is repeated."""
_NOT_FOR_QUACK = ("client_encoding", "dialect")
"""Settings of a user or of the server that a session does not begin with: a DuckDB prints its own SQL."""


@dataclass(slots=True, eq=False)
class Purpose:
    """What several jobs are for, and are cancelled with."""

    is_cancelled: bool = False


@dataclass(frozen=True, slots=True, eq=False)
class Job:
    """Work for the session's worker. outcome: gets what it returns or raises."""

    work: Callable[[], Any]
    purpose: Purpose
    outcome: asyncio.Future[Any]


class Attachment(Connection[Job]):
    """Methods are for the event loop, unless they say otherwise.

    lease_s: for how long it lives without any message; None in version 1.
    """

    protocol = PROTOCOL
    is_heard_first = True
    is_heard = True

    def __init__(
        self, server: Server, listening: Listening, address: str, application: str, lease_s: int | None
    ) -> None:
        super().__init__(server)
        self.listening = listening
        self.address = address
        self.over: asyncio.Future[Error] = server.loop.create_future()
        """Done when the session is closed: what a client is told that comes then."""
        self.has_rows_open: Callable[[], bool] = lambda: False
        """Whether the client is still to fetch or to send some."""
        self._application = application
        self._lease_s = lease_s
        self._access = server.database.gateway.access
        self._user = ""
        self._identity = ""
        self._why: Error = invalid_id()
        self._silent_s = 0.0
        self._requests = 0
        self._jobs: set[Job] = set()
        self._running: Job | None = None
        self._running_lock = threading.Lock()

    # Its life.

    async def log_in(self, token: Token) -> None:
        """Begin the session. Raises errors.Error, and then it is over."""
        refused = self.server.joined(self)
        if refused is not None:
            raise refused
        try:
            await self.call(lambda: self._log_in(token))
        except BaseException:
            self.close()
            raise
        self._let_in()

    def _log_in(self, token: Token) -> None:
        """In the worker."""
        must_prove, log_ins = self._access.has_users, self.server.log_ins
        try:
            if must_prove:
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
            if must_prove and not came_too_early(error):
                self._access.record(self.client(), "refused", outcome=error.sqlstate)
            raise
        if must_prove:
            log_ins.succeeded(self._user, self.address)
            self._access.record(self.client(), "log-in")

    def _check_password(self, token: Token) -> None:
        self.server.log_ins.check_rate(token.user, self.address)
        self._identity = self._access.identity_of(token.user)
        try:
            self.server.log_ins.authentication.check(token.user, token.password)
        except Error as error:
            hint = "The token is USER:PASSWORD, or USER/DATABASE:PASSWORD."
            raise OperationalError("Authentication failed", sqlstate=error.sqlstate, hint=hint) from None

    def client(self) -> Client:
        """For whom the session works."""
        return Client(self._user, self.protocol, self.address, self._application, identity=self._identity)

    def initial_settings(self) -> Mapping[str, str]:
        """What the session begins with."""
        own = {"idle_in_transaction_session_timeout": _IDLE_IN_TRANSACTION} if self._lease_s is None else {}
        settings = {**own, **self.server.settings_of(self._user)}
        return {name: value for name, value in settings.items() if name not in _NOT_FOR_QUACK}

    def renew_lease(self) -> None:
        """A message of the client has come."""
        self._silent_s = 0.0

    def count_request(self, change: int) -> None:
        """One more request is being answered that uses the session, or one less."""
        self._requests += change
        self.last_used_at, self.is_heard = time.monotonic(), True
        if self._retiring and not self.lost:
            self.retire()

    @property
    def is_busy(self) -> bool:
        """Whether a request is being answered."""
        return self._requests > 0 or super().is_busy

    def is_under_way(self) -> bool:
        """Also while rows are being fetched or sent. Any thread may ask."""
        is_reading = self.has_rows_open() and time.monotonic() - self.last_used_at < _READING_S
        return self._requests > 0 or is_reading or super().is_under_way()

    def watch(self) -> None:
        """End it if its client seems gone."""
        if self.lost:
            return
        if self._retiring:
            self.retire()
        idle_s = time.monotonic() - self.last_used_at
        if self._lease_s is None:
            # The server takes the place of one that it has not heard.
            self.is_heard = self.is_busy or self.in_transaction or idle_s < _LOSES_PLACE_S
            if idle_s > _IDLE_S and not self.is_busy:
                self.expire()
        # By sweeps and not by the clock: while this process stands still, it hears no heartbeats either.
        elif self._silent_s >= self._lease_s and self._is_logged_in:
            self._end(OperationalError("Connection heartbeat lease expired", sqlstate="08006", hint=_AGAIN))
        self._silent_s += SWEEP_S

    def refuse(self, error: Error) -> None:
        """Keep why it ends, for whoever asks next. Any thread may call it."""
        self._why = OperationalError(error.message, sqlstate=error.sqlstate, hint=error.hint or _AGAIN)

    def abort(self) -> None:
        """End it now."""
        self.connection_lost(None)

    def _close(self) -> None:
        self.connection_lost(None)

    def ended(self) -> None:
        """It is over. In the worker."""
        try:
            if self.has_session:
                self.session.close()  # Before anybody is told so.
        finally:
            self.server.loop.call_soon_threadsafe(self._tell_end)

    def _tell_end(self) -> None:
        if not self.over.done():
            self.over.set_result(self._why)
        for job in list(self._jobs):
            self._settle(job, None, self._why)

    # Its jobs.

    def call(self, work: Callable[[], T], purpose: Purpose | None = None) -> asyncio.Future[T]:
        """Have work done in the session's worker, behind what was given before."""
        job = Job(work, purpose or Purpose(), self.server.loop.create_future())
        self._jobs.add(job)
        if self.over.done():
            self._settle(job, None, self._why)
        elif not self.lost:
            self._put([job])
        return job.outcome

    def handle(self, message: Job) -> None:
        """Do a job. In the worker. Raises ConnectionLost."""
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
        self.server.loop.call_soon_threadsafe(self._settle, message, found, failure)

    def check_cancelled(self) -> None:
        """Raise QueryCanceledError if the job that runs is wanted no more. In the worker."""
        if self._running is not None and self._running.purpose.is_cancelled:
            raise interrupted()

    def interrupt(self, purpose: Purpose) -> None:
        """Stop the job that runs, if it has this purpose."""
        # It does not end, and the next one does not begin, until it was cancelled.
        with self._running_lock:
            if self._running is None or self._running.purpose is not purpose:
                return
            self.cancel(interrupted())
        self.server.loop.call_later(_CANCEL_AGAIN_S, self.interrupt, purpose)

    def _settle(self, job: Job, found: object, failure: Exception | None) -> None:
        self._jobs.discard(job)
        if job.outcome.done():
            return
        if failure is None:
            job.outcome.set_result(found)
        else:
            job.outcome.set_exception(failure)


def invalid_id() -> OperationalError:
    """For a request of a session that is not there, in the words that clients know."""
    return OperationalError(
        "Invalid connection id",
        sqlstate="08003",
        hint=f"The session has ended or belongs to another node. {_AGAIN}",
    )
