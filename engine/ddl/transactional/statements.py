"""A DDL statement can run as part of the session's transaction.

The undo information is saved in the catalog before anything changes on a shard or in the catalog. The statement itself
runs as it does outside a transaction.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial

from ...catalog import objects
from ...catalog.model import Catalog, Level, Uncommitted
from ...catalog.resharding import Stage
from ...errors import InternalError, OperationalError
from ...executor.context import Context
from ...executor.uncommitted_ddl import check_visible
from ...executor.used_tables import read_by
from ...gateway.connections.table_locks import check_not_redefined
from ...gateway.gateway import Gateway
from ...parser.classify import StatementKind
from ...parser.statement import Statement
from ...transactions.transaction import Transaction
from .changed_tables import changed_by, keys_affected_by
from .images import with_images
from .rollback import CatalogUndo, uncommitted_of


@contextmanager
def in_transaction(context: Context, transaction: Transaction, statement: Statement) -> Iterator[None]:
    """Hold the write lock and record undo information while a transaction, which has its table locks, runs DDL.

    Raises errors.Error.
    """
    gateway, defining = context.gateway, context.connections.transactions.definitions
    gateway.transactions.definitions = CatalogUndo(gateway)
    defining.prepare(transaction, keys_affected_by(gateway, statement))
    check_not_redefined(transaction, partial(read_by, context, statement.text))
    if transaction.unseen:
        check_visible(context, transaction, statement)
    with gateway.write_lock:
        # The reference shard will record whether the transaction has committed.
        gateway.shard_files.ensure([])
        uncommitted = _build_undo_record(context, transaction, statement)
        if uncommitted != gateway.catalog.uncommitted:
            gateway.catalogs.publish(replace(gateway.catalog.next_version(), uncommitted=uncommitted))
        ends_sequences = statement.kind in (StatementKind.DROP, StatementKind.ALTER) or statement.or_replace
        sequences = gateway.sequences.trim_reservations() if ends_sequences else gateway.catalog.sequences
        with (
            defining.alone(transaction),
            gateway.catalogs.watched(partial(_with_undo_for_dropped, gateway, sequences)),
        ):
            yield
    context.connections.snapshots.retake(transaction)


def _build_undo_record(context: Context, transaction: Transaction, statement: Statement) -> Uncommitted:
    """Save the tables that a transaction has written or its DDL will alter, and return its new undo record."""
    gateway, defining = context.gateway, context.connections.transactions.definitions
    catalog = gateway.catalog
    if any(task.stage is Stage.SWITCHING for task in catalog.resharding.tasks):
        raise OperationalError(
            "cannot run DDL in a transaction block while a table is switching to a new layout",
            sqlstate="55006",
            hint="Retry the transaction shortly. SHOW TASKS shows whether the switch is blocked.",
            retryable=True,
        )
    levels = uncommitted_of(gateway, transaction).levels if defining.level else ()
    if defining.begin_level(transaction):
        levels = (*levels, Level.of(catalog))
    uncommitted = Uncommitted(transaction.id, levels)
    written = [table for key in sorted(defining.written(transaction)) if (table := catalog.table(*key))]
    uncommitted = with_images(gateway, uncommitted, written, with_rows=True)
    if statement.kind in (StatementKind.ACCESS, StatementKind.FILES):
        return uncommitted
    tables, may_lose = changed_by(gateway, statement)
    uncommitted = with_images(gateway, uncommitted, tables, with_rows=may_lose)
    if statement.kind is StatementKind.ALTER and tables:
        return uncommitted.with_altered(tables[0].key)
    return uncommitted


def _with_undo_for_dropped(
    gateway: Gateway, sequences: Sequence[objects.Sequence], after: Catalog
) -> Catalog:
    """Add undo information for dropped tables and changed sequences to a catalog that is about to be saved.

    `sequences` holds the sequences and their positions from before the statement.
    """
    before = gateway.catalog
    if before.uncommitted is None:
        raise InternalError("transaction ran DDL that is not recorded in the catalog")
    gone = [table for table in before.ready_tables() if after.table(*table.key) is None]
    uncommitted = with_images(gateway, before.uncommitted, gone, with_rows=True)
    level, now = uncommitted.levels[-1], {sequence.key: sequence for sequence in after.sequences}
    changed = {
        sequence.key for sequence in before.sequences if not _is_unchanged(sequence, now.get(sequence.key))
    }
    changed -= {sequence.key for sequence in level.sequences}
    kept = (*level.sequences, *(sequence for sequence in sequences if sequence.key in changed))
    return replace(after, uncommitted=uncommitted.with_last(replace(level, sequences=kept)))


def _is_unchanged(before: objects.Sequence, after: objects.Sequence | None) -> bool:
    """Return whether a sequence is unchanged, apart from its owner."""
    return after is not None and (after.sql, after.reserved, after.first) == (
        before.sql,
        before.reserved,
        before.first,
    )
