"""The subscription service executes the subscription statements, and runs a worker per subscription on the primary.

The catalog has a subscription from before its slot is created until after it is dropped, so no crash leaves an orphaned
slot. A worker never runs while its subscription is being changed.
"""

from __future__ import annotations

import re
import threading
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace

from ... import interruption
from ...catalog.standby import standby_write_error
from ...catalog.subscriptions import MirroredTable, Subscription
from ...errors import Error, Notice, OperationalError, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.services.subscriptions import NewSubscription, SubscriptionStatus, VerifiedTable
from ..sessions import LocalSession, OpenSession, subscriber_session
from . import continuity, origins, publications, records, schema, source, verification
from .connection import Connection, SourceError, address_of
from .copier import drop_staging_tables
from .migrations import match_sources, new_table
from .progress import status_of
from .worker import Worker

_SLOT_NAME = re.compile(r"[a-z0-9_]{1,63}")


class SubscriptionService:
    """This is the thread-safe implementation of `SubscriptionControl`."""

    def __init__(self, gateway: Gateway, open_session: OpenSession) -> None:
        self._gateway, self._open_session = gateway, open_session
        self._statement = interruption.CancellableLock()
        """This lock is held for a whole statement, which may wait for the source."""
        self._workers_lock = threading.Lock()
        self._workers: dict[str, Worker] = {}
        self._paused = ""
        self._is_closed = False

    def create(self, new: NewSubscription, user: str) -> Sequence[Notice]:
        """Create a subscription with its slot and local tables, and return notices. A failure undoes this."""
        subscription = Subscription(
            new.name,
            new.conninfo,
            address_of(new.conninfo),
            new.publications,
            _slot_name(new),
            new.enabled,
            stops_on_change=new.stops_on_change,
            has_failover=new.failover,
            owner=user,
        )
        with (
            self._worker_paused(new.name, is_new=True),
            closing(Connection(new.conninfo, interruption.check)) as connection,
        ):
            source.check_can_publish(connection, has_failover=new.failover)
            with subscriber_session(self._open_session, new.name, user) as session:
                _plan_refresh(session, connection, subscription, copy_data=new.copy_data)
            _check_slot_existence(connection, subscription.slot, is_wanted=not new.create_slot)
            records.put(self._gateway, new.name, subscription)
            try:
                interruption.allow_cancel()  # The slot may have to wait, and all this is undone if it fails.
                with subscriber_session(self._open_session, new.name, user) as session:
                    if new.create_slot:
                        source.create_slot(connection, subscription.slot, has_failover=new.failover)
                    origins.create(
                        session, new.name, source.slot_state(connection, subscription.slot).confirmed_lsn or 0
                    )
                    notices = self._refresh(session, connection, subscription, copy_data=new.copy_data)
            except BaseException:
                connection.close()
                # If this fails, the subscription remains for DROP SUBSCRIPTION.
                with interruption.uninterruptible(), suppress(Error):
                    self._drop(subscription if new.create_slot else replace(subscription, slot=""))
                raise
        created = (
            [Notice(f'created replication slot "{subscription.slot}" on publisher')]
            if new.create_slot
            else []
        )
        return [*created, *notices]

    def refresh(self, name: str, user: str, *, copy_data: bool, resync: bool = False) -> Sequence[Notice]:
        """Match a subscription's tables to its publications, clear its error, and return any notices.

        If changes were lost, the slot is recreated and all tables are copied again. `resync` also copies all.
        """
        with self._worker_paused(name), subscriber_session(self._open_session, name, user) as session:
            subscription = _require_slot(records.find(self._gateway, name))
            with closing(Connection(subscription.conninfo, interruption.check)) as connection:
                subscription = self._recreate_slot_after_gap(session, connection, subscription)
                return self._refresh(session, connection, subscription, copy_data=copy_data, resync=resync)

    def verify(self, name: str) -> Sequence[VerifiedTable]:
        """Compare each mirrored table's row count and checksum with the publisher's, at one LSN."""
        with (
            subscriber_session(self._open_session, name) as session,
            closing(
                Connection(
                    records.find(self._gateway, name).conninfo, interruption.check, is_replication=True
                )
            ) as snapshot,
        ):
            with self._worker_paused(name):
                aligned = verification.align(session, snapshot, records.find(self._gateway, name))
            interruption.allow_cancel()
            return verification.compare(session, snapshot, *aligned)

    def set_stops_on_change(self, name: str, *, stops: bool) -> None:
        """Set whether a schema change on the publisher stops the subscription, instead of being followed."""
        self._alter(name, lambda subscription: replace(subscription, stops_on_change=stops))

    def set_enabled(self, name: str, *, is_enabled: bool) -> None:
        """Pause a subscription, or resume it and clear its errors. Resuming requires a slot."""
        if is_enabled:
            self._alter(
                name,
                lambda subscription: replace(_without_errors(_require_slot(subscription)), is_enabled=True),
            )
        else:
            self._alter(name, lambda subscription: replace(subscription, is_enabled=False))

    def set_connection(self, name: str, conninfo: str) -> None:
        """Store a new connection string, and refresh the subscription if it was restored without its password."""
        address = address_of(conninfo)
        self._alter(name, lambda subscription: replace(subscription, conninfo=conninfo, address=address))
        if (subscription := records.find(self._gateway, name)).lacks_password and subscription.slot:
            self.refresh(name, subscription.owner, copy_data=True)

    def release_slot(self, name: str) -> None:
        """Disable a subscription and forget its replication slot, which stays on the publisher."""
        self._alter(name, lambda subscription: replace(subscription, slot="", is_enabled=False))

    def drop(self, name: str) -> Sequence[Notice]:
        """Stop and drop a subscription with its slot, and return notices about the slot. The tables stay."""
        with self._worker_paused(name):
            return self._drop(records.find(self._gateway, name))

    def statuses(self) -> Sequence[SubscriptionStatus]:
        """Return each subscription's status. Progress and lag are known only on the primary."""
        workers = self._workers if self._gateway.accepts_writes else {}
        # The lag comes first: a table is marked stale before the others move on.
        lags_s = {name: worker.progress.lag_s for name, worker in list(workers.items())}
        return [
            status_of(
                subscription,
                workers[subscription.name].progress if subscription.name in lags_s else None,
                lags_s.get(subscription.name),
            )
            for subscription in self._gateway.catalog.subscriptions
        ]

    def wake(self) -> None:
        """On the primary, start a worker for each subscription that has a slot and no running worker."""
        with self._workers_lock:
            if self._is_closed or not self._gateway.accepts_writes:
                return
            self._workers = {name: worker for name, worker in self._workers.items() if worker.is_alive}
            for subscription in self._gateway.catalog.subscriptions:
                if (
                    subscription.slot
                    and subscription.name != self._paused
                    and subscription.name not in self._workers
                ):
                    self._workers[subscription.name] = Worker(
                        self._gateway, self._open_session, subscription.name
                    )

    def close(self) -> None:
        """Stop all workers and wait for them, and let no new ones start."""
        with self._workers_lock:
            self._is_closed = True
        for worker in list(self._workers.values()):
            worker.stop()

    @contextmanager
    def _worker_paused(self, name: str, *, is_new: bool = False) -> Iterator[None]:
        """Serialize subscription statements, and keep this subscription's worker stopped during the block.

        Raises errors.Error on a standby, or if the subscription is missing or, with `is_new`, exists.
        """
        if self._gateway.catalog.standby is not None:
            raise standby_write_error()
        with self._statement:
            if not is_new:
                records.find(self._gateway, name)
            elif any(subscription.name == name for subscription in self._gateway.catalog.subscriptions):
                raise ProgrammingError(f'subscription "{name}" already exists', sqlstate="42710")
            with self._workers_lock:
                self._paused, worker = name, self._workers.get(name)
            try:
                if worker is not None:
                    worker.stop()
                yield
            finally:
                self._paused = ""
                self.wake()

    def _alter(self, name: str, changed: Callable[[Subscription], Subscription]) -> None:
        """Apply `changed` to a subscription's catalog record while its worker is stopped."""
        with self._worker_paused(name):
            records.update(self._gateway, name, changed)

    def _drop(self, subscription: Subscription) -> Sequence[Notice]:
        """Drop a subscription's slot, catalog record, staging tables and stored position, and return notices."""
        name, slot, is_dropped = subscription.name, subscription.slot, False
        try:
            if slot:
                with closing(Connection(subscription.conninfo, interruption.check)) as connection:
                    is_dropped = source.drop_slot(connection, slot)
        except SourceError as error:
            error.hint = (
                f"To drop the subscription anyway, first run ALTER SUBSCRIPTION {name} SET (slot_name = NONE)."
                f' The publisher then retains WAL until slot "{slot}" is dropped there.'
            )
            raise
        records.put(self._gateway, name, None)
        with subscriber_session(self._open_session, name) as session:
            drop_staging_tables(session, name)
            origins.drop(session, name)
        if slot and not is_dropped:
            message = (
                f'replication slot "{slot}" was not found at {subscription.address}, and was not dropped'
            )
            return [Notice(message, sqlstate="01000", severity="WARNING")]
        return [Notice(f'dropped replication slot "{slot}" on publisher')] if slot else []

    def _recreate_slot_after_gap(
        self, session: LocalSession, connection: Connection, subscription: Subscription
    ) -> Subscription:
        """Recreate a subscription's replication slot if changes were lost, and return the updated subscription.

        In that case, all its tables are marked for a new copy.
        """
        name, slot, origin = subscription.name, subscription.slot, origins.read(session, subscription.name)
        with suppress(continuity.GapError):
            continuity.check_slot(subscription, source.slot_state(connection, slot), origin.lsn)
            if subscription.failed_oid != continuity.ALL_TABLES:
                return subscription.at_generation(origin.generation)
        _plan_refresh(session, connection, subscription, copy_data=True)
        source.drop_slot(connection, slot)  # This fails while the original of a restored database uses it.
        tables = (table.marked_stale("changes were lost", origin.as_of_us) for table in subscription.tables)
        records.put(
            self._gateway, name, subscription := replace(subscription, tables=tuple(tables), system_id="")
        )
        interruption.allow_cancel()
        source.create_slot(connection, slot, has_failover=subscription.has_failover)
        lsn = source.slot_state(connection, slot).confirmed_lsn or 0
        origins.advance(session, name, origin, replace(origin, lsn=lsn, last_commit=None))
        return subscription

    def _refresh(
        self,
        session: LocalSession,
        connection: Connection,
        subscription: Subscription,
        *,
        copy_data: bool,
        resync: bool = False,
    ) -> Sequence[Notice]:
        """Save the currently published tables in a subscription, create missing ones, and clear its error.

        With `copy_data`, added tables must be empty. The result has a warning if no table is published.
        """
        planned = _plan_refresh(session, connection, subscription, copy_data=copy_data, resync=resync)
        added = [table for table in planned.tables if table.key not in subscription.keys]
        created: list[MirroredTable] = []
        try:
            for table in added:
                if table.is_created:
                    schema.create_table(session, table)
                    created.append(table)
            session.execute("BEGIN").close()
            for table in added if copy_data else ():
                _check_is_empty(session, table)
            records.update(self._gateway, subscription.name, lambda _: planned)
            session.execute("ROLLBACK").close()
        except BaseException:
            with interruption.uninterruptible(), suppress(Error):
                if session.context.connections.transactions.explicit is not None:
                    session.execute("ROLLBACK").close()
                for table in created:
                    if self._gateway.catalog.subscription_of(table.key) is None:
                        session.execute(f"DROP TABLE {schema.sql_name(table)}").close()
            raise
        if planned.tables:
            return []
        return [Notice("the publications have no tables", severity="WARNING", sqlstate="01000")]


def _plan_refresh(
    session: LocalSession,
    connection: Connection,
    subscription: Subscription,
    *,
    copy_data: bool,
    resync: bool = False,
) -> Subscription:
    """Return the subscription with the tables that are published now, without saving it.

    Tables that need a copy are marked as stale, and errors are cleared.
    """
    with publications.catalog_snapshot(connection):
        published = publications.published_tables(connection, subscription)
    schema.check_names(published.values())
    as_of_us = origins.read(session, subscription.name).as_of_us if subscription.tables else 0
    planned = replace(subscription, tables=(), lacks_password=False)
    for key, current in match_sources(subscription, published).items():
        table = subscription.table(key)
        if resync:
            known = replace(
                table.source, options_version=current.options_version, omits_deletes=current.omits_deletes
            )
            table = replace(
                table.marked_stale("a resync was requested", as_of_us),
                source=known,
                keeps_rows=False,
                notices=(),
            )
        elif reason := schema.conflict_reason(table.source, current) or subscription.error * (
            current.oid == subscription.failed_oid
        ):
            table = table.marked_stale(reason, as_of_us) if table.is_streamed else table
        planned = planned.with_table(table)
        del published[current.oid]
    for current in published.values():
        table = new_table(session, current)
        planned = planned.with_table(replace(table, stale=schema.NEW) if copy_data else table)
    return _without_errors(planned)


def _without_errors(subscription: Subscription) -> Subscription:
    """Return the subscription with its own error and its tables' copy errors cleared."""
    tables = tuple(table.with_staleness(error="", hint="") for table in subscription.tables)
    return replace(subscription.with_error(), tables=tables)


def _slot_name(new: NewSubscription) -> str:
    """Return a new subscription's slot name: the given one, or a generated unique one. Raises ProgrammingError.

    If the slot is not to be created, the default is the subscription's name.
    """
    if not new.slot_name and new.create_slot:
        return f"duckraft_{re.sub('[^a-z0-9]', '_', new.name)[:40]}_{uuid.uuid4().hex[:8]}"
    if _SLOT_NAME.fullmatch(slot := new.slot_name or new.name) is None:
        raise ProgrammingError(
            f'invalid replication slot name "{slot}"',
            sqlstate="42602",
            hint="Use at most 63 lower case letters, digits and underscores.",
        )
    return slot


def _check_slot_existence(connection: Connection, slot: str, *, is_wanted: bool) -> None:
    """Raise errors.Error if a slot to create exists, or a slot to use (`is_wanted`) is missing or two-phase."""
    continuity.check_is_one_phase(slot, state := source.slot_state(connection, slot))
    exists = state.confirmed_lsn is not None
    if exists and not is_wanted:
        raise ProgrammingError(
            f'replication slot "{slot}" already exists on the publisher',
            sqlstate="42710",
            hint="Choose another slot_name, or use the slot with create_slot = false.",
        )
    if is_wanted and not exists:
        raise ProgrammingError(f'the published database has no pgoutput slot "{slot}"', sqlstate="42704")


def _require_slot(subscription: Subscription) -> Subscription:
    """Return the subscription unchanged, or raise OperationalError (55000) if it has no slot."""
    if not subscription.slot:
        raise OperationalError(
            f'subscription "{subscription.name}" has no replication slot',
            sqlstate="55000",
            hint="Drop it, and create it again.",
        )
    return subscription


def _check_is_empty(session: LocalSession, table: MirroredTable) -> None:
    """Check that a table is empty, and lock it until the transaction ends, since the copy would delete its rows."""
    session.execute(f"LOCK TABLE {schema.sql_name(table)}").close()
    if session.execute(f"SELECT 1 FROM {schema.sql_name(table)} LIMIT 1").fetchall():
        raise OperationalError(
            f'table "{table.name}" already has rows',
            sqlstate="55000",
            hint="Truncate or drop it. If it already equals the published table, specify WITH (copy_data = false).",
        )
