"""The subscriptions of one database: their statements, and a worker for each on the primary.

Promises: the catalog has a subscription before the source has its slot and until that is dropped, so no crash leaves a
slot that nobody watches. A worker never runs while its subscription is being changed.
"""

from __future__ import annotations

import re
import threading
import uuid
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime

from ... import interruption
from ...catalog.standby import takes_no_changes
from ...catalog.subscriptions import MirroredTable, SourceTable, Subscription
from ...errors import Error, Notice, OperationalError, ProgrammingError
from ...gateway.gateway import Gateway
from ...gateway.services.subscriptions import NewSubscription, SubscriptionStatus
from ...parser.names import folded
from ...threads import close_at_exit
from . import origins, records, schema, source
from .connection import Connection, SourceError, address_of
from .pgoutput import lsn_text
from .progress import Progress
from .sessions import LocalSession, OpenSession, subscriber_session
from .worker import Worker

_SLOT_NAME = re.compile(r"[a-z0-9_]{1,63}")


class SubscriptionService:
    """Implements `SubscriptionControl`. Safe for threads."""

    def __init__(self, gateway: Gateway, open_session: OpenSession) -> None:
        close_at_exit(self)
        self._gateway, self._open_session = gateway, open_session
        self._statement = interruption.CancellableLock()
        """Held for a whole statement, which may wait for the source."""
        self._guard = threading.Lock()
        self._workers: dict[str, Worker] = {}
        self._paused = ""
        self._is_closed = False

    def create(self, new: NewSubscription, user: str) -> Sequence[Notice]:
        subscription = Subscription(
            new.name, new.conninfo, address_of(new.conninfo), new.publications, _slot_name(new), new.enabled
        )
        with (
            self._changing(new.name, is_new=True),
            closing(Connection(new.conninfo, interruption.check)) as connection,
        ):
            source.check_can_publish(connection)
            self._planned(subscription, connection, copy_data=new.copy_data)
            _check_slot_is_free(connection, subscription.slot, is_wanted=not new.create_slot)
            records.put(self._gateway, new.name, subscription)
            try:
                interruption.go_on()  # The slot may have to wait, and all this is undone if it fails.
                with subscriber_session(self._open_session, new.name, user) as session:
                    if new.create_slot:
                        source.create_slot(connection, subscription.slot)
                    origins.create(
                        session, new.name, source.slot_state(connection, subscription.slot).confirmed_lsn or 0
                    )
                    notices = self._refresh(session, connection, subscription, copy_data=new.copy_data)
            except BaseException:
                connection.close()
                with interruption.undisturbed(), suppress(Error):  # Else it stays, for DROP SUBSCRIPTION.
                    self._drop(subscription if new.create_slot else replace(subscription, slot=""))
                raise
        created = (
            [Notice(f'created replication slot "{subscription.slot}" on publisher')]
            if new.create_slot
            else []
        )
        return [*created, *notices]

    def refresh(self, name: str, user: str, *, copy_data: bool) -> Sequence[Notice]:
        with self._changing(name), subscriber_session(self._open_session, name, user) as session:
            subscription = _with_slot(records.find(self._gateway, name))
            with closing(Connection(subscription.conninfo, interruption.check)) as connection:
                return self._refresh(session, connection, subscription, copy_data=copy_data)

    def set_enabled(self, name: str, *, is_enabled: bool) -> None:
        if is_enabled:
            self._alter(name, lambda one: replace(_with_slot(one).with_error(), is_enabled=True))
        else:
            self._alter(name, lambda one: replace(one, is_enabled=False))

    def set_connection(self, name: str, conninfo: str) -> None:
        address = address_of(conninfo)
        self._alter(name, lambda one: replace(one, conninfo=conninfo, address=address))

    def release_slot(self, name: str) -> None:
        self._alter(name, lambda one: replace(one, slot="", is_enabled=False))

    def drop(self, name: str) -> Sequence[Notice]:
        with self._changing(name):
            return self._drop(records.find(self._gateway, name))

    def statuses(self) -> Sequence[SubscriptionStatus]:
        workers = self._workers if self._gateway.makes_changes else {}
        return [
            _status(one, None if (worker := workers.get(one.name)) is None else worker.progress)
            for one in self._gateway.catalog.subscriptions
        ]

    def wake(self) -> None:
        with self._guard:
            if self._is_closed or not self._gateway.makes_changes:
                return
            self._workers = {name: one for name, one in self._workers.items() if one.is_alive}
            for one in self._gateway.catalog.subscriptions:
                if one.slot and one.name != self._paused and one.name not in self._workers:
                    self._workers[one.name] = Worker(self._gateway, self._open_session, one.name)

    def close(self) -> None:
        with self._guard:
            self._is_closed = True
        for worker in list(self._workers.values()):
            worker.stop()

    @contextmanager
    def _changing(self, name: str, *, is_new: bool = False) -> Iterator[None]:
        if self._gateway.catalog.standby is not None:
            raise takes_no_changes()
        with self._statement:
            if not is_new:
                records.find(self._gateway, name)
            elif any(one.name == name for one in self._gateway.catalog.subscriptions):
                raise ProgrammingError(f'subscription "{name}" already exists', sqlstate="42710")
            with self._guard:
                self._paused, worker = name, self._workers.get(name)
            try:
                if worker is not None:
                    worker.stop()
                yield
            finally:
                self._paused = ""
                self.wake()

    def _alter(self, name: str, changed: Callable[[Subscription], Subscription]) -> None:
        with self._changing(name):
            records.update(self._gateway, name, changed)

    def _drop(self, subscription: Subscription) -> Sequence[Notice]:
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
            origins.drop(session, name)
        if slot and not is_dropped:
            message = (
                f'replication slot "{slot}" was not found at {subscription.address}, and was not dropped'
            )
            return [Notice(message, sqlstate="01000", severity="WARNING")]
        return [Notice(f'dropped replication slot "{slot}" on publisher')] if slot else []

    def _refresh(
        self, session: LocalSession, connection: Connection, subscription: Subscription, *, copy_data: bool
    ) -> Sequence[Notice]:
        """Make the subscription's tables those of its publications, and clear its error."""
        planned = self._planned(subscription, connection, copy_data=copy_data)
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
            with interruption.undisturbed(), suppress(Error):
                if session.context.connections.transactions.explicit is not None:
                    session.execute("ROLLBACK").close()
                for table in created:
                    if self._gateway.catalog.subscription_of(table.key) is None:
                        session.execute(f"DROP TABLE {schema.sql_name(table)}").close()
            raise
        if planned.tables:
            return []
        return [Notice("the publications have no tables", severity="WARNING", sqlstate="01000")]

    def _planned(
        self, subscription: Subscription, connection: Connection, *, copy_data: bool
    ) -> Subscription:
        """What a refresh would make of a subscription. It changes nothing."""
        with source.catalog_snapshot(connection):
            published = source.published_tables(connection, subscription.publications)
        schema.check_names(published.values())
        planned = replace(subscription.with_error(), tables=())
        for now in published.values():
            planned = planned.with_table(self._planned_table(subscription, now, copy_data=copy_data))
        if len(planned.tables) < len(published):
            raise ProgrammingError(
                "a renamed table and a new one would be mirrored under the same name",
                sqlstate="42P07",
                hint="Remove the renamed table from the publication and refresh, drop it here, then add it again.",
            )
        return planned

    def _planned_table(
        self, subscription: Subscription, now: SourceTable, *, copy_data: bool
    ) -> MirroredTable:
        catalog, generation = self._gateway.catalog, subscription.generation + 1
        name = schema.local_name(now)
        key = folded(name[0]), folded(name[1])
        same = [one for one in subscription.tables if one.source.oid == now.oid]
        for table in same or [one for one in subscription.tables if one.key == key]:
            if same and now.oid != subscription.failed_oid and not schema.conflict(table.source, now):
                return table
            # Its old definition stays until the copy, which has to know what to change.
            return replace(table, source=replace(table.source, oid=now.oid), generation=generation)
        if (other := catalog.subscription_of(key)) is not None:
            raise ProgrammingError(
                f'table "{now.name}" is already mirrored by subscription "{other.name}"', sqlstate="42710"
            )
        is_missing = catalog.listed_table(*name) is None
        table = MirroredTable(*name, now, generation if copy_data else 0, now.last_number, is_missing)
        if not is_missing:
            schema.target_of(catalog, table)
        return table


def _slot_name(new: NewSubscription) -> str:
    """By default one that no other database has, even if its subscription has the same name."""
    if not new.slot_name and new.create_slot:
        return f"duckraft_{re.sub('[^a-z0-9]', '_', new.name)[:40]}_{uuid.uuid4().hex[:8]}"
    if _SLOT_NAME.fullmatch(slot := new.slot_name or new.name) is None:
        raise ProgrammingError(
            f'invalid replication slot name "{slot}"',
            sqlstate="42602",
            hint="Use at most 63 lower case letters, digits and underscores.",
        )
    return slot


def _check_slot_is_free(connection: Connection, slot: str, *, is_wanted: bool) -> None:
    is_there = source.slot_state(connection, slot).confirmed_lsn is not None
    if is_there and not is_wanted:
        raise ProgrammingError(
            f'replication slot "{slot}" already exists on the publisher',
            sqlstate="42710",
            hint="Choose another slot_name, or use the slot with create_slot = false.",
        )
    if is_wanted and not is_there:
        raise ProgrammingError(f'the published database has no pgoutput slot "{slot}"', sqlstate="42704")


def _with_slot(subscription: Subscription) -> Subscription:
    if not subscription.slot:
        raise OperationalError(
            f'subscription "{subscription.name}" has no replication slot',
            sqlstate="55000",
            hint="Drop it, and create it again.",
        )
    return subscription


def _check_is_empty(session: LocalSession, table: MirroredTable) -> None:
    """Also keeps it so, until the transaction ends: the copy would delete its rows."""
    session.execute(f"LOCK TABLE {schema.sql_name(table)}").close()
    if session.execute(f"SELECT 1 FROM {schema.sql_name(table)} LIMIT 1").fetchall():
        raise OperationalError(
            f'table "{table.name}" already has rows',
            sqlstate="55000",
            hint="Truncate or drop it. If it already equals the published table, specify WITH (copy_data = false).",
        )


def _status(subscription: Subscription, progress: Progress | None) -> SubscriptionStatus:
    known = progress or Progress()
    error, hint = subscription.error or None, subscription.hint or None
    if subscription.error or not subscription.is_enabled:
        state: str | None = "stopped" if subscription.is_enabled else "disabled"
    elif known.error is not None:
        state, error, hint = "retrying", known.error.message, known.error.hint
    elif progress is None:
        state = None
    else:
        state = "starting" if not known.lsn else "copying" if known.is_copying else "streaming"
    return SubscriptionStatus(
        subscription.name,
        state,
        None if (lag_s := known.lag_s) is None else round(lag_s, 3),
        known.retained_bytes,
        len(subscription.tables),
        known.copied_rows,
        known.estimated_rows,
        error,
        hint,
        lsn_text(known.lsn) if known.lsn else None,
        datetime.fromtimestamp(known.as_of_us / 1e6, UTC) if known.as_of_us else None,
        subscription.address,
        ", ".join(subscription.publications),
        subscription.slot or None,
    )
