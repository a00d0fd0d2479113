"""A transaction's DDL is committed or undone when the transaction ends.

COMMIT writes the transaction's id to the reference shard, together with its last rows, which decides the outcome.
Everything else follows from that and from the catalog, so any session can do it, or resume it after an interruption.

An undo restores tables with their rows, views, macros, types, schemas, comments, owners and grants. A sequence that was
altered or dropped continues from its position at that time, and other sequences never repeat a value.
"""

from __future__ import annotations

import contextvars
from collections.abc import Iterator, Mapping, Set
from contextlib import closing, contextmanager
from dataclasses import replace

from ... import crashpoints
from ...adapter.composed_sql import ComposedSql
from ...catalog.model import Catalog, Image, Key, Level, Uncommitted
from ...catalog.objects import REFERENCE_SHARD, DistributedTable, Sequence
from ...catalog.uncommitted import affects_only_locked_names, locked_names, redefined_objects
from ...errors import SerializationError
from ...executor.layout_changes import MovedError
from ...gateway.connections import SessionConnections
from ...gateway.gateway import Gateway
from ...gateway.schema.catalog_sync import sync_with_catalog
from ...gateway.shards.definitions import last_ddl_commit, record_ddl_commit
from ...transactions.transaction import Transaction
from ...transactions.writer import ShardWriter
from ..objects import checkpoint_before_drop
from ..shard_changes import change_shards, redo
from ..tables import sweep, without_tables
from .images import drop_copy_statements, matches_image, restore_statements, with_copy


class CatalogUndo:
    """This class commits or rolls back the DDL of one database's transactions. It implements `Undo`."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def admit(self, keys: Set[Key], version: int) -> None:
        """Before a statement uses the tables `keys`, commit or undo any ended transaction's DDL that affects them.

        That may be slow or fail. Raises MovedError if there is uncommitted DDL and the catalog is no longer at
        `version`.
        """
        catalog = self._gateway.catalog
        if catalog.uncommitted is None:
            return
        if self._has_unresolved_ddl() and not (
            affects_only_locked_names(catalog) and locked_names(catalog).isdisjoint(name for _, name in keys)
        ):
            self.settle()
            catalog = self._gateway.catalog
        if catalog.uncommitted is not None and catalog.version != version:
            raise MovedError

    @contextmanager
    def committing(self, transaction: Transaction, writer: ShardWriter) -> Iterator[None]:
        """Record the commit of a transaction's DDL in `writer`, and hold the write lock while the block commits it."""
        with self._gateway.write_lock:
            uncommitted_of(self._gateway, transaction)
            record_ddl_commit(writer, transaction.id)
            crashpoints.reach("definitions-committing")
            yield
            crashpoints.reach("definitions-committed")

    def go_back(self, transaction: Transaction, level: int) -> None:
        """Roll a transaction's DDL back to a savepoint `level`."""
        contextvars.Context().run(self._roll_back_to, transaction, level)

    def _roll_back_to(self, transaction: Transaction, level: int) -> None:
        """Undo a transaction's DDL since savepoint `level`, under the write lock.

        Raises SerializationError if a new primary has undone the DDL before that level too.
        """
        with self._gateway.write_lock:
            uncommitted = self._gateway.catalog.uncommitted
            if uncommitted is not None and level < len(uncommitted_of(self._gateway, transaction).levels):
                _undo(self._gateway, uncommitted, level)
            elif level:  # Its last level may have failed to begin, but those before must be there.
                uncommitted_of(self._gateway, transaction)

    def settle(self) -> None:
        """Commit or undo the DDL of a transaction that has ended. This does nothing on a replica or a standby."""
        if self._has_unresolved_ddl() and self._gateway.accepts_writes:
            # A fresh context keeps a cancel from stopping this, and the statement's user from owning restored objects.
            contextvars.Context().run(self._settle)

    def _has_unresolved_ddl(self) -> bool:
        """Return whether the catalog has uncommitted DDL whose transaction has already ended."""
        uncommitted = self._gateway.catalog.uncommitted
        return uncommitted is not None and uncommitted.transaction not in self._gateway.transactions.active

    def _settle(self) -> None:
        """Take the write lock, and commit or undo an ended transaction's DDL if that is still to be done."""
        with self._gateway.write_lock:
            if self._has_unresolved_ddl():
                self.end()

    def end(self) -> None:
        """Commit or undo the uncommitted DDL, whose transaction has ended. The caller holds the write lock."""
        gateway = self._gateway
        if gateway.cluster is not None and not _is_committed(gateway):
            # A COMMIT with an unknown outcome is resolved once the Raft log has accepted a later entry.
            gateway.catalogs.publish(gateway.catalog)
        if _is_committed(gateway):
            _conclude(gateway, None)
        elif gateway.catalog.uncommitted is not None:
            _undo(gateway, gateway.catalog.uncommitted, 0)


def uncommitted_of(gateway: Gateway, transaction: Transaction) -> Uncommitted:
    """Return a transaction's undo information. Raises SerializationError if a new primary has undone its DDL."""
    uncommitted = gateway.catalog.uncommitted
    if uncommitted is None or uncommitted.transaction != transaction.id:
        raise SerializationError(
            "transaction aborted: its DDL was rolled back after a failover",
            hint="Nothing was committed. Retry the transaction.",
        )
    return uncommitted


def _is_committed(gateway: Gateway) -> bool:
    """Return whether the reference shard records a commit of the transaction whose DDL is still unsettled."""
    uncommitted = gateway.catalog.uncommitted
    gateway.transactions.stores[REFERENCE_SHARD].check()
    with gateway.internal_connection() as connection:
        return uncommitted is not None and last_ddl_commit(connection) == uncommitted.transaction


def _conclude(gateway: Gateway, kept: Uncommitted | None) -> None:
    """Finalize transactional DDL: drop the unneeded backup tables, and cut the catalog's undo record to `kept`.

    All other DDL then counts as committed. Raises errors.Error.
    """
    dropping = drop_copy_statements(gateway, kept)
    if dropping:
        with gateway.writing() as transactions, transactions.atomic(sorted(dict(dropping))) as writers:
            for home, sql in dropping:
                writers[home].execute(sql)
    gateway.catalogs.publish(replace(gateway.catalog, uncommitted=kept))


def _undo(gateway: Gateway, uncommitted: Uncommitted, level: int) -> None:
    """Undo a transaction's DDL since a savepoint level, or all of it at 0, restoring tables and other objects.

    Tables are dropped before their dependencies, and restored after them. Raises errors.Error.
    """
    if gateway.catalog.pending is not None:
        before = gateway.catalog
        redo(gateway)
        sync_with_catalog(gateway, before)
    before = uncommitted.levels[level].before
    gateway.transactions.watches.end()  # Watches that track written keys would miss these changes.
    # As an extra level, the current schema stays locked against other sessions until it has left the gateway.
    uncommitted = replace(uncommitted, levels=(*uncommitted.levels, Level.of(gateway.catalog)))
    undone = redefined_objects(gateway.catalog, before) | uncommitted.images_at(level).keys()
    images = _drop_changed(gateway, uncommitted, level)
    crashpoints.reach("definitions-dropped")
    _restore_definitions(gateway, before, uncommitted.sequences_at(level))
    _restore_tables(gateway, before, images)
    gateway.transactions.note_ddl(undone | uncommitted.sequences_at(level).keys())
    kept = gateway.catalog.uncommitted or uncommitted
    levels = kept.levels[:level]
    if any(image.copy for image in kept.all_images()):
        # Recovery after a crash must not look for copies that have been dropped.
        rest = levels or (Level.of(gateway.catalog),)
        gateway.catalogs.publish(replace(gateway.catalog, uncommitted=replace(kept, levels=rest)))
    _conclude(gateway, replace(kept, levels=levels) if levels else None)


def _drop_changed(gateway: Gateway, uncommitted: Uncommitted, level: int) -> list[Image]:
    """Drop the tables created or altered since a savepoint, and return the saved states of those to restore."""
    before, images = uncommitted.levels[level].before, uncommitted.images_at(level)
    changed = [
        table
        for table in gateway.catalog.ready_tables()
        if before.table(*table.key) is None
        or (table.key in images and not matches_image(gateway, images[table.key], table))
    ]
    for table in changed:
        gateway.transactions.flush_memtables(table.shard_numbers)
        uncommitted = with_copy(gateway, uncommitted, table)
    was = gateway.catalog
    catalog, _ = without_tables(was, changed)
    gateway.catalogs.publish(replace(catalog, sequences=was.sequences, uncommitted=uncommitted))
    left = [table for table in gateway.catalog.tables.values() if gateway.catalog.table(*table.key) is None]
    for table in left:
        gateway.views.drop_views(table)
    sweep(gateway, left)
    return [
        image for image in uncommitted.images_at(level).values() if gateway.catalog.table(*image.key) is None
    ]


def _restore_definitions(gateway: Gateway, before: Catalog, changed: Mapping[Key, Sequence]) -> None:
    """Roll views, macros, types, schemas, sequences and distributed tables' entries back to an earlier catalog.

    `changed` holds the altered or dropped sequences.
    """
    now = gateway.catalog
    drawn = {sequence.key: sequence for sequence in now.sequences}
    counted = [
        (sequence, changed.get(sequence.key) or drawn.get(sequence.key, sequence))
        for sequence in before.sequences
    ]
    sequences = tuple(replace(sequence, reserved=far.reserved, first=far.first) for sequence, far in counted)
    after = replace(now, definitions=before.definitions, comments=before.comments, sequences=sequences)
    after = replace(after, grouped=_restored_distributed_tables(before, now), strays=before.strays)
    if after == now and not changed:
        return
    checkpoint_before_drop(
        gateway, (definition for definition in now.definitions if definition not in before.definitions)
    )
    gateway.catalogs.publish(after.next_version())
    for sequence in changed.values():
        gateway.sequences.drop(sequence)
    sync_with_catalog(
        gateway,
        replace(now, sequences=tuple(sequence for sequence in now.sequences if sequence.key not in changed)),
    )
    for sequence in changed.values():
        gateway.sequences.skip_block(sequence)


def _restored_distributed_tables(before: Catalog, now: Catalog) -> dict[Key, DistributedTable]:
    """Return the earlier distributed tables, with new versions for changed ones so that no cached plan matches.

    Their groups undo their own parts.
    """
    return {
        key: distributed
        if now.grouped.get(key) == distributed
        else replace(distributed, table=replace(distributed.table, version=now.version + 1))
        for key, distributed in before.grouped.items()
    }


def _restore_tables(gateway: Gateway, before: Catalog, images: list[Image]) -> None:
    """Recreate tables and their rows for a DDL rollback, with owners, grants and options, as one change."""
    now = after = gateway.catalog
    for table in before.ready_tables():
        if now.table(*table.key) != table:
            after = after.with_table(table)
    after = replace(after.with_access(before.access.with_roles_of(now.access)), options=before.options)
    statements: dict[int, list[ComposedSql]] = {}
    for home, sql in restore_statements(gateway, images):
        statements.setdefault(home, []).append(ComposedSql(((sql, None),)))
    if statements:
        with closing(SessionConnections(gateway.instance, gateway.transactions)) as connections:
            change_shards(gateway, connections, statements, lambda _: after)
    else:
        gateway.catalogs.publish(after)
    gateway.views.refresh_since(before.version)
    gateway.expression_indexes.forget()
