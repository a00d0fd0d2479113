"""The thread of one subscription on the primary: it copies tables, applies changes, and watches the slot.

Promises: every attempt starts from the catalog and the committed origin alone, so an error, a crash and a failover are
all recovered in the same way. A subscription that is disabled or stopped is still watched, since its slot retains WAL.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from ...catalog.subscriptions import MirroredTable, SourceTable, Subscription
from ...errors import Error, QueryCanceledError, as_error
from ...gateway.gateway import Gateway
from ...threads import join_canceling, start_thread
from . import copy_text, origins, pgoutput, records, schema, source
from .applier import Applier
from .batch import Batch
from .connection import Connection
from .failures import RestartError, TableError, about, check_slot, is_lasting, unfollowable
from .origins import Origin
from .progress import Progress
from .sessions import LocalSession, OpenSession, subscriber_session

log = logging.getLogger("duckraft.subscriptions")

INTERVAL_S = 0.4
"""Batches begin at most this often: one costs much the same whatever its size."""
_BACKLOG_SHARE, _BACKLOG_MAX_S = 0.25, 10.0
"""While messages keep arriving, a batch takes them for this share of the lag, so that it works off a backlog."""
SAMPLE_S = 1.0
IDLE_S = 10.0
"""How often a position without changes is stored, the source's catalog compared, and an unused slot looked at."""
_RETRY_MIN_S, _RETRY_MAX_S = 0.05, 2.0
_CHUNK_BYTES = 32 << 20


class Worker:
    """It starts at once, and ends by itself when this node is no longer the primary."""

    def __init__(self, gateway: Gateway, open_session: OpenSession, name: str) -> None:
        self.progress = Progress()
        self._gateway, self._open_session, self._name = gateway, open_session, name
        self._stopping = threading.Event()
        self._session: LocalSession | None = None
        self._thread = start_thread(self._run, name=f"duckraft-subscription-{name}", daemon=True)

    @property
    def is_alive(self) -> bool:
        """Whether it has not ended."""
        return self._thread.is_alive()

    def stop(self) -> None:
        """Return when it has ended. What it has not committed is rolled back."""
        self._stopping.set()
        join_canceling(self._thread, self._cancel)

    def _cancel(self) -> None:
        if (session := self._session) is not None:
            session.cancel()

    @property
    def _is_wanted(self) -> bool:
        return not self._stopping.is_set() and self._gateway.makes_changes

    def _check(self) -> None:
        if not self._is_wanted:
            raise QueryCanceledError("the subscription's worker was stopped")

    def _run(self) -> None:
        delay_s = _RETRY_MIN_S
        while self._is_wanted:
            try:
                self._attempt()
            except RestartError:
                pass
            except Error as error:
                delay_s = min(2 * delay_s, _RETRY_MAX_S) if self.progress.error else _RETRY_MIN_S
                self._note(error)
            except Exception as error:  # A bug must show in the status, rather than end the thread.
                log.exception("subscription %s", self._name)
                self._note(as_error(error))
            self._stopping.wait(delay_s)

    def _attempt(self) -> None:
        subscription = records.find(self._gateway, self._name)
        with subscriber_session(self._open_session, self._name) as self._session:
            origin = origins.read(self._session, self._name)
            self.progress.lsn, self.progress.as_of_us = (
                origin.lsn,
                max(origin.as_of_us, self.progress.as_of_us),
            )
            self.progress.is_copying = any(one.generation > origin.generation for one in subscription.tables)
            connect = partial(Connection, subscription.conninfo, self._check)
            with closing(connect()) as control:
                attempt = _Attempt(self._session, control, connect, subscription, origin, self.progress)
                if subscription.is_active:
                    attempt.run()
                while not subscription.is_active and self._is_wanted:
                    attempt.look_at_slot()
                    self.progress.error = None
                    self._stopping.wait(IDLE_S)

    def _note(self, error: Error) -> None:
        if not self._is_wanted:
            return
        if self.progress.error is None or self.progress.error.message != error.message:
            log.warning("subscription %s: %s", self._name, error.message)
        self.progress.error = error
        if is_lasting(error):
            hint = error.hint or f"Remove the cause, then run ALTER SUBSCRIPTION {self._name} ENABLE."
            oid = error.oid if isinstance(error, TableError) else 0
            with suppress(Error):  # Then the next attempt meets the error again.
                records.update(
                    self._gateway,
                    self._name,
                    lambda now: now.with_error(error.message, hint, oid) if now.is_active else now,
                )


class _Attempt:
    """All that is valid until the first error. control: for catalog and slot. connect: opens another connection."""

    def __init__(
        self,
        session: LocalSession,
        control: Connection,
        connect: partial[Connection],
        subscription: Subscription,
        origin: Origin,
        progress: Progress,
    ) -> None:
        self._session, self._control, self._connect = session, control, connect
        self._gateway, self._progress = session.context.gateway, progress
        self._subscription, self._name = subscription, subscription.name
        self._ready = [table for table in subscription.tables if table.generation <= origin.generation]
        self._pending = [table for table in subscription.tables if table.generation > origin.generation]
        self._batch = Batch(session, self._name, origin, self._ready, self._verify)
        self._sampled_at_s = self._verified_at_s = float("-inf")

    def run(self) -> None:
        """Copy the tables that await it; if there are none, apply changes until an error is raised."""
        self._sample()
        self._follow_schema()
        if self._pending:
            with closing(self._connect(is_replication=True)) as snapshot:
                self._copy(snapshot)
        else:
            with closing(self._connect(is_replication=True)) as connection:
                self._apply(connection)

    def look_at_slot(self) -> source.SlotState:
        """Its state, which the progress has too."""
        self._sampled_at_s = time.monotonic()
        state = source.slot_state(self._control, self._subscription.slot)
        self._progress.observe(state, self._sampled_at_s)
        return state

    def _sample(self) -> None:
        check_slot(self._subscription.slot, self.look_at_slot(), self._batch.origin.lsn)

    # Changes

    def _apply(self, connection: Connection) -> None:
        batch, began_at_s, ended_at_s = self._batch, float("-inf"), time.monotonic()
        for is_drained, wants_reply in self._boundaries(connection):
            now_s = time.monotonic()
            if batch.has_changes:
                is_full = is_drained or now_s - ended_at_s >= self._backlog_s()
                is_due = is_full and now_s - began_at_s >= INTERVAL_S
            else:
                self._progress.reach(batch.lsn)
                self._progress.error = None
                # A source that shuts down asks for a reply until all that it has sent is confirmed.
                interval_s = INTERVAL_S if wants_reply else IDLE_S
                is_due = batch.lsn > batch.origin.lsn and now_s - began_at_s >= interval_s
            if is_due:
                self._commit(batch.lsn, batch.origin.generation)
                self._confirm(connection)
                began_at_s, ended_at_s = now_s, time.monotonic()
            if now_s - self._verified_at_s >= IDLE_S:
                self._verify()

    def _backlog_s(self) -> float:
        return min(INTERVAL_S + _BACKLOG_SHARE * (self._progress.lag_s or 0), _BACKLOG_MAX_S)

    def _boundaries(
        self, connection: Connection, before_lsn: int | None = None
    ) -> Iterator[tuple[bool, bool]]:
        """Add the stream to the batch, up to an LSN if one is given, and pause between transactions.

        Each pause tells whether no more messages have arrived, and whether the source has asked for a reply.
        """
        batch, subscription, is_first = self._batch, self._subscription, True
        for messages in source.stream(connection, subscription.slot, subscription.publications, batch.lsn):
            # The source skips what is confirmed without a word, so the slot is checked again once it is ours.
            if is_first or time.monotonic() - self._sampled_at_s >= SAMPLE_S:
                self._sample()
                self._confirm(connection)
                is_first = False
            for data in messages:
                message = pgoutput.decode(bytes(data))
                if before_lsn and isinstance(message, pgoutput.Begin) and message.commit_lsn >= before_lsn:
                    return
                batch.add(message, len(data))
                if batch.is_whole:
                    if before_lsn and batch.lsn >= before_lsn:
                        return
                    yield False, isinstance(message, pgoutput.Keepalive) and message.wants_reply
            if not messages and batch.is_whole:
                yield True, False

    def _commit(self, lsn: int, generation: int) -> None:
        batch, progress = self._batch, self._progress
        batch.commit(Origin(lsn, generation, max(batch.time_us, progress.time_at(lsn))))
        progress.reach(lsn, batch.origin.as_of_us)
        progress.lsn, progress.error = lsn, None

    def _confirm(self, connection: Connection) -> None:
        connection.put(
            pgoutput.status_update(self._batch.lsn, self._batch.origin.lsn, time.time_ns() // 1000)
        )

    # Definitions

    def _follow_schema(self) -> None:
        """Adopt the changes that need no consent. Outside a transaction, in which DDL would copy the tables."""
        with source.catalog_snapshot(self._control):
            changed = self._changed_tables()
            for table, now in changed:
                with about(self._name, table):
                    schema.check_names([now])
                    is_followed = schema.add_columns(self._session, self._control, table, now)
                    generation = table.generation if is_followed else self._subscription.generation + 1
                self._record(replace(table, source=now, generation=generation))
        if changed:
            raise RestartError("a published table has changed")

    def _verify(self) -> None:
        with source.catalog_snapshot(self._control):
            if self._changed_tables():
                raise RestartError("a published table has changed")

    def _changed_tables(self) -> list[tuple[MirroredTable, SourceTable]]:
        """The followed tables that have changed without a conflict, and how they are now."""
        published = source.published_tables(self._control, self._subscription.publications)
        self._verified_at_s, changed = time.monotonic(), []
        for at, table in enumerate(self._ready):
            if reason := schema.conflict(table.source, published.get(table.source.oid)):
                raise unfollowable(self._name, table, reason)
            now = published[table.source.oid]
            if (now.columns, now.membership) != (table.source.columns, table.source.membership):
                changed.append((table, now))
            elif now != table.source:
                self._ready[at] = self._record(replace(table, source=now))
        return changed

    def _record(self, table: MirroredTable) -> MirroredTable:
        records.update(self._gateway, self._name, lambda subscription: subscription.with_table(table))
        return table

    # Copies

    def _copy(self, snapshot: Connection) -> None:
        lsn = source.begin_snapshot(snapshot)
        tables = self._prepare(snapshot)
        self._progress.estimated_rows = source.estimated_rows(snapshot, [table.source for table in tables])
        self._progress.copied_rows, self._progress.error = 0, None
        if self._ready:
            with closing(self._connect(is_replication=True)) as connection:
                for _ in self._boundaries(connection, before_lsn=lsn):
                    pass
        self._batch.flush()
        for table in tables:
            with about(self._name, table):
                self._copy_table(snapshot, table)
        self._commit(lsn, self._subscription.generation)
        for table in tables:  # After a crash before this, the table only seems to have changed again.
            self._record(table)
        self._progress.estimated_rows = self._progress.copied_rows
        log.info("subscription %s: copied %d rows", self._name, self._progress.copied_rows)

    def _prepare(self, snapshot: Connection) -> Sequence[MirroredTable]:
        """Begin the transaction; the pending tables, with the columns that they have in the snapshot."""
        published = source.published_tables(snapshot, self._subscription.publications)
        for table in self._pending:
            if table.source.oid not in published:
                raise unfollowable(self._name, table, schema.conflict(table.source, None))
        wanted = [published[table.source.oid] for table in self._pending]
        source.lock(snapshot, wanted)
        with source.catalog_snapshot(self._control):
            latest = source.published_tables(self._control, self._subscription.publications)
        if any(latest.get(now.oid) != now for now in wanted):
            raise RestartError("a published table was rewritten after the snapshot")
        pairs = list(zip(self._pending, wanted, strict=True))
        for table, now in pairs:
            with about(self._name, table):
                schema.check_names([now])
                schema.add_empty_columns(self._session, table, now)
        self._session.execute("BEGIN").close()
        for table, now in pairs:
            with about(self._name, table):
                schema.adopt_conflicts(self._session, table, now)
        return [replace(table, source=now, copied_number=now.last_number) for table, now in pairs]

    def _copy_table(self, snapshot: Connection, table: MirroredTable) -> None:
        names = [column.name for column in table.source.columns]
        applier = Applier(self._session, table, schema.target_of(self._gateway.catalog, table), names)
        applier.truncate()
        for chunk in copy_text.chunks(source.copy_rows(snapshot, table.source), _CHUNK_BYTES):
            texts = copy_text.columns(chunk, len(names))
            applier.insert(texts)
            self._progress.copied_rows = (self._progress.copied_rows or 0) + len(texts[0])
            if time.monotonic() - self._sampled_at_s >= SAMPLE_S:
                self._sample()
