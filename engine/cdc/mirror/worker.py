"""A `Worker` runs one subscription on the primary, with a thread for its stream and another for its copies.

Every attempt starts from the catalog and the committed origin alone, so an error, a crash and a failover are all
recovered in the same way. A subscription that is disabled or stopped is still watched, since its slot retains WAL.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from functools import partial

from ...catalog.subscriptions import MirroredTable, Subscription
from ...errors import Error, QueryCanceledError, as_error
from ...gateway.gateway import Gateway
from ...threads import join_canceling, start_thread
from ..sessions import LocalSession, OpenSession, subscriber_session
from . import apply_loop, continuity, origins, records
from .connection import Connection
from .copier import Copier
from .failures import RestartError, TableError, is_permanent
from .migrations import Migrations
from .progress import Progress

log = logging.getLogger("duckraft.subscriptions")

COPY_RETRY_S = 10.0
"""A table whose copy has failed waits this long, or ten times as long as the copy has run."""

_RETRY_MIN_S, _RETRY_MAX_S = 0.05, 2.0


class Worker:
    """A worker starts immediately, and stops by itself when this node is no longer the primary."""

    def __init__(self, gateway: Gateway, open_session: OpenSession, name: str) -> None:
        self.progress = Progress()
        self._gateway, self._open_session, self._name = gateway, open_session, name
        self._stopping = threading.Event()
        self._sessions: set[LocalSession] = set()
        self._checked_start = ""
        """This is the publisher's start time as of the last check of its history."""
        self._copier: threading.Thread | None = None
        self._copying: frozenset[tuple[str, str]] = frozenset()
        self._retry_at_s: dict[tuple[str, str], float] = {}
        self._thread = start_thread(self._run, name=f"duckraft-subscription-{name}", daemon=True)

    @property
    def is_alive(self) -> bool:
        """Return whether the worker's thread is still running."""
        return self._thread.is_alive()

    def stop(self) -> None:
        """Stop the worker and wait for it. Uncommitted work is rolled back."""
        self._stopping.set()
        join_canceling(self._thread, self._cancel)

    def _cancel(self) -> None:
        """Cancel the running statements of all the worker's local sessions."""
        for session in self._sessions.copy():
            session.cancel()

    @property
    def _should_run(self) -> bool:
        """Return whether the worker should go on: it was not stopped, and this node accepts writes."""
        return not self._stopping.is_set() and self._gateway.accepts_writes

    def _check(self, *, is_copy: bool = False) -> None:
        """Raise QueryCanceledError if the worker must stop or, for a copy, the subscription is inactive."""
        if not self._should_run or (is_copy and not self._subscription.is_active):
            raise QueryCanceledError("the subscription's worker was stopped")

    @property
    def _subscription(self) -> Subscription:
        """Return the worker's subscription as the current catalog has it."""
        return records.find(self._gateway, self._name)

    @contextmanager
    def _session(self) -> Iterator[LocalSession]:
        """Open a local session as the subscription's owner, which stopping the worker cancels."""
        with subscriber_session(self._open_session, self._name, self._subscription.owner) as session:
            self._sessions.add(session)
            try:
                yield session
            finally:
                self._sessions.discard(session)

    def _run(self) -> None:
        """Keep replicating from PostgreSQL in the worker's thread, retrying with backoff, until the worker stops.

        One table's error marks it as stale, unless `stops_on_change`. Other permanent errors stop the subscription.
        """
        delay_s = _RETRY_MIN_S
        while self._should_run:
            error = self._run_and_log_error(self._attempt)
            delay_s = min(2 * delay_s, _RETRY_MAX_S) if error and self.progress.error else _RETRY_MIN_S
            if isinstance(error, TableError) and not self._subscription.stops_on_change:
                self._update(
                    error.key,
                    partial(MirroredTable.marked_stale, reason=error.reason, as_of_us=self.progress.as_of_us),
                )
            elif error is not None:
                self.progress.error = error
                self._stop_if_permanent(error)
            self._stopping.wait(delay_s)
        if self._copier is not None:
            join_canceling(self._copier, self._cancel)

    def _run_and_log_error(self, attempt: Callable[[], None]) -> Error | None:
        """Call a function, and log and return its error. Success, a restart request or a stop gives None."""
        try:
            with suppress(RestartError):
                attempt()
        except Error as error:
            if not self._should_run:
                return None
            if error.message not in (
                error and error.message for error in (self.progress.error, self.progress.copy_error)
            ):
                log.warning("subscription %s: %s", self._name, error.message)
            return error
        except Exception as error:  # A bug must show in the status, rather than end the thread.
            log.exception("subscription %s", self._name)
            return as_error(error)
        return None

    def _attempt(self) -> None:
        """Connect to PostgreSQL, check the slot, follow schema changes, start table copies, and apply the stream.

        This returns when a newly copied table needs the stream restarted. An inactive subscription's slot is only
        sampled.
        """
        subscription, progress = self._subscription, self.progress
        connect = partial(Connection, subscription.conninfo, self._check)
        with self._session() as session:
            origin = origins.read(session, self._name)
            progress.lsn, progress.as_of_us = origin.lsn, max(origin.as_of_us, progress.as_of_us)
            with closing(connect()) as control:
                state = apply_loop.sample_slot(control, subscription, progress)
                if not subscription.is_active:
                    progress.error = None
                    self._stopping.wait(apply_loop.IDLE_S)
                    return
                continuity.check_slot(subscription, state, origin.lsn)
                if self._checked_start != state.started_at:
                    with closing(connect(is_replication=True)) as connection:
                        continuity.check_history(connection, subscription, state, origin)
                    self._checked_start = state.started_at
                records.update(
                    self._gateway,
                    self._name,
                    lambda subscription: replace(
                        subscription.at_generation(origin.generation), system_id=state.system_id
                    ),
                )
                migrations = Migrations(session, control, self._name, progress, lambda: self._copying)
                migrations.follow()
                self._poll_copies()
                if (
                    self._copying
                    and self._copier
                    and not any(table.is_streamed or table.error for table in self._subscription.tables)
                ):
                    progress.error = None
                    self._copier.join(apply_loop.SAMPLE_S)  # No table needs the stream yet.
                    return
                stream = apply_loop.Stream(session, control, self._subscription, origin, progress, migrations)
                with closing(connect(is_replication=True)) as connection:
                    stream.run(connection, self._poll_copies)

    def _poll_copies(self) -> bool:
        """Start a thread that copies the stale tables that are due, and return whether one was already running.

        A new copy's snapshot is later than everything committed so far, so that can still be confirmed to the
        publisher. No copy starts while a table is joining. Raises RestartError if the subscription has stopped.
        """
        is_running, subscription, now_s = bool(self._copying), self._subscription, time.monotonic()
        if not subscription.is_active:
            raise RestartError("a copy has stopped the subscription")
        if is_running or any(table.is_joining for table in subscription.tables):
            return is_running
        waiting = [table for table in subscription.tables if table.stale and not table.is_gone]
        due = [table for table in waiting if self._retry_at_s.get(table.key, 0) <= now_s]
        if not waiting:
            self.progress.copy_error = None
        if due := [table for table in due if not table.error] or due[:1]:
            self._copying = frozenset(table.key for table in due)
            try:
                self._copier = start_thread(
                    partial(self._copy, due), name=f"duckraft-copy-{self._name}", daemon=True
                )
            except Error:
                self._copying = frozenset()
                raise
        return False

    def _copy(self, tables: Sequence[MirroredTable]) -> None:
        """Copy stale tables once, in the copy thread. On failure, record the error and when to retry."""

        def attempt() -> None:
            with self._session() as session:
                Copier(session, self._subscription, self.progress, partial(self._check, is_copy=True)).run(
                    tables
                )

        began_s = time.monotonic()
        error = self._run_and_log_error(attempt)
        now_s = time.monotonic()
        if isinstance(error, TableError) and not (self._subscription.stops_on_change and is_permanent(error)):
            self._retry_at_s[error.key] = now_s + max(
                COPY_RETRY_S, 10 * (now_s - began_s) * is_permanent(error)
            )
            if is_permanent(error):
                self._update(
                    error.key,
                    partial(MirroredTable.with_staleness, error=error.message, hint=error.hint, staged=None),
                )
        elif error is not None:
            self.progress.copy_error = error
            self._retry_at_s |= dict.fromkeys(self._copying, now_s + _RETRY_MAX_S)
            self._stop_if_permanent(error)
        self._copying = frozenset()

    def _update(self, key: tuple[str, str], change: Callable[[MirroredTable], MirroredTable]) -> None:
        """Apply `change` to a mirrored table's catalog record. A failure is only noted in the progress."""
        try:
            records.update(
                self._gateway,
                self._name,
                lambda subscription: subscription.with_table(change(subscription.table(key))),
            )
        except Error as error:  # The next attempt meets the cause again.
            self.progress.error = error

    def _stop_if_permanent(self, error: Error) -> None:
        """Record an error in the catalog, which stops the subscription, if a retry cannot fix it."""
        if is_permanent(error):
            hint = error.hint or f"Remove the cause, then run ALTER SUBSCRIPTION {self._name} ENABLE."
            oid = error.oid if isinstance(error, TableError) else 0
            oid = continuity.ALL_TABLES if isinstance(error, continuity.GapError) else oid
            with suppress(Error):  # Then the next attempt meets the error again.
                records.update(
                    self._gateway,
                    self._name,
                    lambda now: now.with_error(error.message, hint, oid) if now.is_active else now,
                )
