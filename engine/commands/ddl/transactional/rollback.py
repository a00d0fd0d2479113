"""The end of definitions that a transaction has changed: they are kept, or undone.

Its COMMIT writes its id into the reference shard, together with its last rows. That is the decision; all else follows
from it and from the catalog, so anybody may do it, and begin again wherever somebody else was stopped.
Promises: undone, tables with their rows, views, macros, types, schemas, comments, owners and grants are as they were.
A sequence that was changed or dropped goes on where it was then; of others no value comes twice.
"""

from __future__ import annotations

import contextvars
from collections.abc import Iterator, Mapping, Set
from contextlib import closing, contextmanager
from dataclasses import replace

from .... import crashpoints
from ....catalog.model import REFERENCE_SHARD, Catalog, GroupedTable, Sequence
from ....catalog.uncommitted import Image, Key, Level, Uncommitted, is_confined, locked_names, redefined
from ....errors import SerializationError
from ....executor.layout_changes import MovedError
from ....gateway.composed import Composed
from ....gateway.connections import SessionConnections
from ....gateway.gateway import Gateway
from ....gateway.shards.definitions import last_committed, note_committed
from ....gateway.showing import show_change
from ....transactions.transaction import Transaction
from ....transactions.writer import ShardWriter
from ..objects import finish_logs
from ..shard_changes import change_shards, redo
from ..tables import sweep, without_tables
from .images import dropping_copies, is_as_taken, restoring, with_copy


class CatalogUndo:
    """The `Undo` of a database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def admit(self, keys: Set[Key], version: int) -> None:
        """As in `Undo`. An undo that is still due may be slow or fail, so only the statements that need it try it."""
        catalog = self._gateway.catalog
        if catalog.uncommitted is None:
            return
        if self._is_due() and not (
            is_confined(catalog) and locked_names(catalog).isdisjoint(name for _, name in keys)
        ):
            self.settle()
            catalog = self._gateway.catalog
        if catalog.uncommitted is not None and catalog.version != version:
            raise MovedError

    @contextmanager
    def committing(self, transaction: Transaction, writer: ShardWriter) -> Iterator[None]:
        """As in `Undo`."""
        with self._gateway.write_lock:
            uncommitted_of(self._gateway, transaction)
            note_committed(writer, transaction.id)
            crashpoints.reach("definitions-committing")
            yield
            crashpoints.reach("definitions-committed")

    def go_back(self, transaction: Transaction, level: int) -> None:
        """As in `Undo`."""
        contextvars.Context().run(self._go_back, transaction, level)

    def _go_back(self, transaction: Transaction, level: int) -> None:
        with self._gateway.write_lock:
            uncommitted = self._gateway.catalog.uncommitted
            if uncommitted is not None and level < len(uncommitted_of(self._gateway, transaction).levels):
                _undo(self._gateway, uncommitted, level)
            elif level:  # Its last level may have failed to begin, but those before must be there.
                uncommitted_of(self._gateway, transaction)

    def settle(self) -> None:
        """As in `Undo`. On another node than the primary, and in a standby, there is nothing to do."""
        if self._is_due() and self._gateway.makes_changes:
            # In a context of its own: neither does a cancel stop it, nor does a statement's user own what comes back.
            contextvars.Context().run(self._settle)

    def _is_due(self) -> bool:
        uncommitted = self._gateway.catalog.uncommitted
        return uncommitted is not None and uncommitted.transaction not in self._gateway.transactions.active

    def _settle(self) -> None:
        with self._gateway.write_lock:
            if self._is_due():
                self.end()

    def end(self) -> None:
        """Keep or undo what is uncommitted. Its transaction does not go on. The caller holds the write lock."""
        gateway = self._gateway
        if gateway.cluster is not None and not _is_committed(gateway):
            # A COMMIT whose outcome nobody knew has one once the log has taken something behind it.
            gateway.catalogs.publish(gateway.catalog)
        if _is_committed(gateway):
            _conclude(gateway, None)
        elif gateway.catalog.uncommitted is not None:
            _undo(gateway, gateway.catalog.uncommitted, 0)


def uncommitted_of(gateway: Gateway, transaction: Transaction) -> Uncommitted:
    """What a transaction has defined. Raises SerializationError if a new primary has undone that."""
    uncommitted = gateway.catalog.uncommitted
    if uncommitted is None or uncommitted.transaction != transaction.id:
        raise SerializationError(
            "transaction aborted: its DDL was rolled back after a failover",
            hint="Nothing was committed. Retry the transaction.",
        )
    return uncommitted


def _is_committed(gateway: Gateway) -> bool:
    uncommitted = gateway.catalog.uncommitted
    gateway.transactions.stores[REFERENCE_SHARD].check()
    with gateway.asking() as connection:
        return uncommitted is not None and last_committed(connection) == uncommitted.transaction


def _conclude(gateway: Gateway, kept: Uncommitted | None) -> None:
    """Drop the copies that are no longer needed; then all but `kept` counts as committed. Raises errors.Error."""
    dropping = dropping_copies(gateway, kept)
    if dropping:
        with gateway.writing() as transactions, transactions.atomic(sorted(dict(dropping))) as writers:
            for home, sql in dropping:
                writers[home].execute(sql)
    gateway.catalogs.publish(replace(gateway.catalog, uncommitted=kept))


def _undo(gateway: Gateway, uncommitted: Uncommitted, level: int) -> None:
    """Go back to a level: tables go before what they name, and come back behind it. Raises errors.Error."""
    if gateway.catalog.pending is not None:
        before = gateway.catalog
        redo(gateway)
        show_change(gateway, before)
    before = uncommitted.levels[level].before
    gateway.transactions.watches.end()  # Who follows changes by their keys would miss these.
    # As one more level, what is in force now stays closed to others until the gateway shows it no longer.
    uncommitted = replace(uncommitted, levels=(*uncommitted.levels, Level.of(gateway.catalog)))
    undone = redefined(gateway.catalog, before) | uncommitted.images_at(level).keys()
    images = _drop_changed(gateway, uncommitted, level)
    crashpoints.reach("definitions-dropped")
    _restore_definitions(gateway, before, uncommitted.sequences_at(level))
    _restore_tables(gateway, before, images)
    gateway.transactions.note_ddl(undone | uncommitted.sequences_at(level).keys())
    kept = gateway.catalog.uncommitted or uncommitted
    levels = kept.levels[:level]
    if any(image.copy for image in kept.all_images()):
        # Who would begin again behind a crash must not look for copies that are dropped.
        rest = levels or (Level.of(gateway.catalog),)
        gateway.catalogs.publish(replace(gateway.catalog, uncommitted=replace(kept, levels=rest)))
    _conclude(gateway, replace(kept, levels=levels) if levels else None)


def _drop_changed(gateway: Gateway, uncommitted: Uncommitted, level: int) -> list[Image]:
    """Drop the tables that are new since a level, or not as they were; the images of those that are to come back."""
    before, images = uncommitted.levels[level].before, uncommitted.images_at(level)
    changed = [
        table
        for table in gateway.catalog.ready_tables()
        if before.table(*table.key) is None
        or (table.key in images and not is_as_taken(gateway, images[table.key], table))
    ]
    for table in changed:
        uncommitted = with_copy(gateway, uncommitted, table)
    was = gateway.catalog
    catalog, _ = without_tables(was, changed)
    gateway.catalogs.publish(replace(catalog, sequences=was.sequences, uncommitted=uncommitted))
    left = [table for table in gateway.catalog.tables.values() if gateway.catalog.table(*table.key) is None]
    for table in left:
        gateway.views.hide(table)
    sweep(gateway, left)
    return [
        image for image in uncommitted.images_at(level).values() if gateway.catalog.table(*image.key) is None
    ]


def _restore_definitions(gateway: Gateway, before: Catalog, changed: Mapping[Key, Sequence]) -> None:
    """Have all that is not on the shards be as it was. changed: sequences that have not only been drawn from."""
    now = gateway.catalog
    drawn = {one.key: one for one in now.sequences}
    counted = [(one, changed.get(one.key) or drawn.get(one.key, one)) for one in before.sequences]
    sequences = tuple(replace(one, reserved=far.reserved, first=far.first) for one, far in counted)
    after = replace(now, definitions=before.definitions, comments=before.comments, sequences=sequences)
    after = replace(after, grouped=_over_groups(before, now), strays=before.strays)
    if after == now and not changed:
        return
    finish_logs(gateway, (one for one in now.definitions if one not in before.definitions))
    gateway.catalogs.publish(after.next_version())
    for sequence in changed.values():
        gateway.sequences.hide(sequence)
    show_change(
        gateway, replace(now, sequences=tuple(one for one in now.sequences if one.key not in changed))
    )
    for sequence in changed.values():
        gateway.sequences.pass_block(sequence)


def _over_groups(before: Catalog, now: Catalog) -> dict[Key, GroupedTable]:
    """The tables over groups as they were, whose groups undo their parts themselves. No plan fits one that is back."""
    return {
        key: one
        if now.grouped.get(key) == one
        else replace(one, table=replace(one.table, version=now.version + 1))
        for key, one in before.grouped.items()
    }


def _restore_tables(gateway: Gateway, before: Catalog, images: list[Image]) -> None:
    """Make tables again, with their owners, grants and options, as one change."""
    now = after = gateway.catalog
    for table in before.ready_tables():
        if now.table(*table.key) != table:
            after = after.with_table(table)
    after = replace(after.with_access(before.access.with_roles_of(now.access)), options=before.options)
    statements: dict[int, list[Composed]] = {}
    for home, sql in restoring(gateway, images):
        statements.setdefault(home, []).append(Composed(((sql, None),)))
    if statements:
        with closing(SessionConnections(gateway.instance, gateway.transactions)) as connections:
            change_shards(gateway, connections, statements, lambda _: after)
    else:
        gateway.catalogs.publish(after)
    gateway.views.show_since(before.version)
    gateway.expression_indexes.forget()
