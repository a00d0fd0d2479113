"""The apply loop applies a subscription's stream in batches, and confirms its slot."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator

from ... import crashpoints
from ...catalog.subscriptions import Subscription
from ...errors import invariant
from ..sessions import LocalSession
from . import origins, pgoutput, records, source
from .batch import Batch
from .connection import Connection
from .continuity import check_slot
from .failures import RestartError, TableError
from .migrations import Migrations
from .origins import Origin
from .progress import Progress

INTERVAL_S = 0.4
"""Batches begin at most this often: one costs much the same whatever its size."""
SAMPLE_S = 1.0
IDLE_S = 10.0
"""A position without changes is stored this often."""

_BACKLOG_SHARE, _BACKLOG_MAX_S = 0.25, 10.0
"""While messages keep arriving, a batch takes them for this share of the lag, so that it works off a backlog."""


def sample_slot(control: Connection, subscription: Subscription, progress: Progress) -> source.SlotState:
    """Query the publisher's replication slot, record its state in `progress` and return it. Raises errors.Error."""
    asked_at_s = time.monotonic()
    progress.observe(state := source.slot_state(control, subscription.slot), asked_at_s)
    return state


class Stream:
    """A stream is valid until its first error. `control` is the connection for the publisher's catalog and slot."""

    def __init__(
        self,
        session: LocalSession,
        control: Connection,
        subscription: Subscription,
        origin: Origin,
        progress: Progress,
        migrations: Migrations,
    ) -> None:
        self._session, self._control, self._migrations = session, control, migrations
        self._subscription, self._name, self._progress = subscription, subscription.name, progress
        self._origin, self._next_origin = origin, origin
        tables = [
            (table, table.stale.start_lsn if table.stale else origin.lsn)
            for table in subscription.tables
            if table.is_streamed
        ]
        starts = [lsn for _, lsn in tables] or [origin.lsn]
        self._first_lsn = max(origin.lsn, *starts)
        """From here on, all tables are at the same position."""
        self._generation = max([origin.generation, *(table.generation for table, _ in tables)])
        self._batch = Batch(session, self._name, tables, min(starts), self._begin)
        self._batch.last_commit = origin.last_commit if min(starts) <= origin.lsn else None
        self._in_transaction = False
        self._sampled_at_s = self._compared_at_s = float("-inf")

    def run(self, connection: Connection, poll_copies: Callable[[], bool]) -> None:
        """Apply PostgreSQL's replication stream in batches, committing each and confirming the slot.

        Return when a newly copied table needs the stream restarted from its LSN. `poll_copies` starts a table copy if
        one is due, and returns whether an earlier one is running.
        """
        batch, began_at_s, full_at_s = self._batch, float("-inf"), time.monotonic() + self._backlog_s()
        for is_drained, wants_reply in self._boundaries(connection, poll_copies):
            now_s = time.monotonic()
            if batch.lsn < self._first_lsn:
                continue
            if (
                has_changes := self._in_transaction
                or batch.has_changes
                or self._generation > self._origin.generation
            ):
                is_due = (is_drained or now_s >= full_at_s) and now_s - began_at_s >= INTERVAL_S
            else:
                if self._compared_at_s < self._sampled_at_s:
                    self._check_source_schema()
                self._progress.reach(batch.lsn)
                self._progress.error = None
                # A source that shuts down asks for a reply until all that it has sent is confirmed.
                is_due = batch.lsn > self._origin.lsn and now_s - began_at_s >= (
                    INTERVAL_S if wants_reply else IDLE_S
                )
            if is_due:
                self._commit(batch.lsn)
                self._confirm(connection, is_copying=poll_copies())
                began_at_s, full_at_s = now_s, time.monotonic() + self._backlog_s()
            if (is_due or not has_changes) and any(table.is_joining for table in self._current().tables):
                return

    def advance(self, connection: Connection, lsn: int) -> None:
        """Apply and commit exactly the publisher's transactions that committed before an LSN."""
        for _ in self._boundaries(connection, lambda: False, lsn):
            pass
        self._commit(lsn)

    def _current(self) -> Subscription:
        """Return the subscription as the current catalog has it."""
        return records.find(self._session.context.gateway, self._name)

    def _backlog_s(self) -> float:
        """Return how long a batch may keep taking messages, which grows with the lag up to 10 seconds."""
        return min(INTERVAL_S + _BACKLOG_SHARE * (self._progress.lag_s or 0), _BACKLOG_MAX_S)

    def _boundaries(
        self, connection: Connection, poll_copies: Callable[[], bool], end_lsn: int | None = None
    ) -> Iterator[tuple[bool, bool]]:
        """Add the stream's messages to the batch, and yield between transactions.

        Each yield says whether the stream is drained, and whether the source has asked for a reply.
        """
        batch, subscription, transaction_id = self._batch, self._subscription, 0
        for messages in source.stream(connection, subscription.slot, subscription.publications, batch.lsn):
            # The source silently skips what is confirmed, so the slot is checked again once this stream holds it.
            if time.monotonic() - self._sampled_at_s >= SAMPLE_S:
                self._sampled_at_s = time.monotonic()
                state = sample_slot(self._control, subscription, self._progress)
                check_slot(subscription, state, min(self._origin.lsn, batch.lsn))
                self._confirm(connection, is_copying=poll_copies())
            for data in messages:
                if isinstance(message := pgoutput.decode(raw := bytes(data)), pgoutput.Begin):
                    transaction_id = pgoutput.transaction_id(raw)
                try:
                    if not batch.add(message, len(raw), end_lsn):
                        return
                except TableError:
                    self._check_for_migration(transaction_id)
                    raise
                if batch.is_whole:
                    yield False, isinstance(message, pgoutput.Keepalive) and message.wants_reply
            if not messages and batch.is_whole:
                yield True, False

    def _check_for_migration(self, transaction_id: int) -> None:
        """Raise RestartError if a schema change may explain a transaction's error, even one that is not visible yet."""
        was_running = source.is_running(self._control, transaction_id)
        self._check_source_schema()
        if was_running:
            raise RestartError("the publisher's catalog does not show a streamed transaction yet")

    def _check_source_schema(self) -> None:
        """Compare the publisher's catalog with the mirror's, and raise RestartError if a table has changed."""
        self._compared_at_s = time.monotonic()
        if self._migrations.has_pending():
            raise RestartError("a published table has changed")

    def _begin(self) -> None:
        """Begin the batch's transaction if necessary, and write the subscription's position in it.

        Raises SerializationError if another worker has advanced the position.
        """
        if not self._in_transaction:
            self._session.execute("BEGIN").close()
        if not self._in_transaction or self._next_origin is not self._origin:
            origins.advance(self._session, self._name, self._origin, self._next_origin)
        self._in_transaction = True

    def _commit(self, lsn: int) -> None:
        """Check for schema changes, commit the batch together with its end LSN, and update the progress."""
        batch, progress = self._batch, self._progress
        invariant(
            batch.is_whole and lsn >= self._first_lsn, "a batch must end between transactions, for all tables"
        )
        self._check_source_schema()
        time_us = max(batch.last_commit.time_us if batch.last_commit else 0, progress.time_at(lsn))
        self._next_origin = Origin(lsn, self._generation, time_us, batch.last_commit)
        batch.flush()
        crashpoints.reach("subscription-applied")
        origins.commit(self._session)
        crashpoints.reach("subscription-committed")
        has_joined, self._origin, self._in_transaction = (
            self._generation > self._origin.generation,
            self._next_origin,
            False,
        )
        if has_joined:
            records.update(
                self._session.context.gateway,
                self._name,
                lambda subscription: subscription.at_generation(self._generation),
            )
        progress.reach(lsn, time_us)
        progress.lsn, progress.error = lsn, None

    def _confirm(self, connection: Connection, *, is_copying: bool) -> None:
        """Report the committed LSN to the publisher, so that it may discard the WAL before it.

        While a table copy needs the changes since its snapshot, zero is sent, which leaves the slot as it is.
        """
        is_held = is_copying or any(
            table.stale and (table.stale.staged or table.is_joining) for table in self._current().tables
        )
        durable_lsn = 0 if is_held else self._origin.lsn
        connection.put(pgoutput.status_update(self._batch.lsn, durable_lsn, time.time_ns() // 1000))
