"""Locks the rows of a change batch: a few as any statement does, and many as one sorted array of hashes."""

from __future__ import annotations

from typing import Any

from ...gateway.connections.locked_rows import MAX_KEYS, LockedRows, PinnedRow, lock_order, row_order
from ...gateway.connections.transactions import SessionTransactions
from ...gateway.participants import batches
from ...gateway.participants.key_hashes import shard_key_types, sorted_by_shard
from ...gateway.participants.row_locks import lock_batch, note_writes
from ...sharding import UNDECIDED
from ...storage.failures import UnsupportedError
from ...transactions.batch_keys import BatchKeys
from ...transactions.locks import NEW_ROW
from .row_lookup import KeyValues
from .tables import BatchTable

_MAX_SINGLE_LOCKS = 8
"""A lock for each of more rows costs more than the arrays."""
_MAX_NAMED_ROWS = 1 << 20
"""Beyond this many rows, a batch blocks single writes to all rows of its shard key values, which saves memory."""


def lock_rows(transactions: SessionTransactions, target: BatchTable, values: KeyValues) -> None:
    """Lock the values of a key, whether or not a row has them, and refresh the transaction's snapshots.

    Without a key, only the shard key values are protected. Raises UnsupportedError or errors.Error.
    """
    table, rows = target.table, _named_rows(target, values) if len(values.rows) <= _MAX_SINGLE_LOCKS else None
    if rows is None:
        _lock_hashes(transactions, target, values)
        return
    keys = tuple(sorted({row[:2] for row in rows}, key=lock_order))
    is_shard_key = values.key is not None and len(values.key.positions) == len(table.shard_key)
    named = None if is_shard_key else tuple(sorted(set(rows), key=row_order))
    transactions.lock([LockedRows(table, tuple(sorted(values.by_shard)), keys, rows=named)])


def _named_rows(target: BatchTable, values: KeyValues) -> list[PinnedRow] | None:
    """Return the lock of each row, or None if Python cannot represent a shard key value."""
    table, columns = target.table, list[list[Any]]()
    for name, kind in zip(table.shard_key, shard_key_types(table), strict=True):
        try:
            typed = [
                None if value is None else kind.coerce(value)
                for value in values.rows.column(name).to_pylist()
            ]
        except OverflowError, ValueError:
            return None
        if any(value is UNDECIDED for value in typed):
            return None
        columns.append([None if value is None else kind.canonical(value) for value in typed])
    names = (
        [NEW_ROW] * len(values.rows)
        if values.key is None
        else [(values.key.name, value) for value in values.plain]
    )
    numbers = [table.placements[shard] for shard in values.shards.tolist()]
    return list(zip(numbers, zip(*columns, strict=True), names, strict=True))


def _lock_hashes(transactions: SessionTransactions, target: BatchTable, values: KeyValues) -> None:
    """Lock all values at once."""
    table, key, hashes, shared = target.table, values.key, values.hashes, transactions.shared
    count, wanted = shared.locks.batch_rows(transactions.open().id) + len(values.rows), {}
    if count > batches.MAX_LOCKED_ROWS:
        raise UnsupportedError("the transaction has locked too many rows")
    is_named, unique = count <= _MAX_NAMED_ROWS, {} if key is None else {key.mapped: hashes.unique[0]}
    by_key = {mapped: sorted_by_shard(own, values.shards) for mapped, own in unique.items()}
    types = shard_key_types(table)
    for shard, shard_keys in sorted_by_shard(hashes.shard_keys, values.shards).items():
        number = table.placements[shard]
        rows = {key.name: values.positions[number].keys()} if key is not None and is_named else {}
        wanted[number] = BatchKeys(
            types,
            shard_keys,
            {mapped: own[shard] for mapped, own in by_key.items()},
            rows if is_named else None,
        )
    if not lock_batch(transactions, table, wanted):
        raise UnsupportedError("other transactions keep locking its rows")
    # Without the shard key values, any later write to these shards at REPEATABLE READ would conflict, and resharding
    # would compare the whole table, even while it blocks writes.
    is_few = len(values.rows) <= MAX_KEYS * values.statements
    named = _named_rows(target, values) if is_few or shared.watches.covers(table.key) else None
    note_writes(transactions, table, values.by_shard, named or ())
