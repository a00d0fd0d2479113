"""A statement's outcome is added to the transaction's write sets, with its captured changes.

Nothing here may fail for a reason in the data, so that a statement is buffered whole or not at all.
"""

from __future__ import annotations

from collections.abc import Sequence, Set

import numpy as np
import pyarrow as pa

from ...catalog.capture import DELTA_COLUMNS, delta_columns, delta_id, lowered
from ...catalog.objects import Table
from ...gateway.constraints.enforced_keys import Value
from ...gateway.participants.key_hashes import Shards, by_shard
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ...monitoring.recorder import CHANGE, work
from ...storage.change_batches import ChangeBatch, Chunk, insert_sql, take
from ...storage.key_values import Key, plain_keys
from ...storage.operations import CAPTURED, Operation
from ...transactions.lock_resources import note_append
from ...transactions.transaction import Transaction
from ...wal.rows import arrow_rows
from .tables import BatchTable


@dataclass(frozen=True, slots=True)
class Changes:
    """`Changes` are rows that a statement inserts, updates or deletes, at `positions` of its source.

    `new` has whole rows, and `old` at least the identifying key and the captured columns.
    """

    positions: Sequence[int]
    old: pa.RecordBatch | None
    new: pa.RecordBatch | None


def buffer_changes(
    transaction: Transaction,
    target: BatchTable,
    changes: Sequence[Changes],
    shards: Shards,
    assigned: Set[int],
    global_values: Sequence[tuple[int, Value]],
) -> None:
    """Buffer a statement's changes.

    `shards` has the shard of each source row, and `assigned` the updated columns. `global_values` has what the source
    rows at some positions add to keys that span shards.
    """
    table, batches, counts = target.table, dict[int, ChangeBatch](), dict[int, int]()
    is_streamed = target.capture is not None and target.capture.is_streamed
    for change in changes:
        keys = None if change.new is None else plain_keys(change.new, target.identity)
        is_whole = change.positions == range(len(shards))
        for shard, positions in by_shard(shards if is_whole else shards[change.positions]).items():
            number = table.placements[shard]
            batch = batches.get(number) or batches.setdefault(number, ChangeBatch())
            counts[number] = counts.get(number, 0) + len(positions)
            old, new = (None if rows is None else take(rows, positions) for rows in (change.old, change.new))
            _add(batch, target, old, new, keys and list(map(keys.__getitem__, positions.tolist())))
            if is_streamed:
                weighted = [
                    _with_constants(rows, weight=sign)
                    for rows, sign in ((old, -1), (new, 1))
                    if rows is not None
                ]
                captured = Operation(CAPTURED, list(lowered(table.key)), arrow_rows(weighted))
                transaction.write_set(number).captured.append(captured)
    for number, batch in batches.items():
        with work(CHANGE, number) as done:
            values = (value for at, value in global_values if table.placements[shards[at]] == number)
            transaction.write_set(number).add_batch(
                table.key, user_table(table), target.key_fields, batch, values, target.generated
            )
            done.rows = counts[number]
    for delta in target.capture.deltas if target.capture else ():
        _buffer_deltas(transaction, delta, changes, set(target.names(assigned)))


def _add(
    batch: ChangeBatch,
    target: BatchTable,
    old: pa.RecordBatch | None,
    new: pa.RecordBatch | None,
    keys: Sequence[Key] | None,
) -> None:
    """Add the deletion of some old rows and the insertion of their new versions, which have `keys`, to a batch."""
    if old is not None:
        key = target.names(target.identity)
        deleted = Chunk(target.delete_sql, old.select(key), tuple(range(len(key))))
        batch.delete(deleted, plain_keys(deleted.rows, deleted.key) if keys is None else keys)
    if new is not None:
        batch.insert(Chunk(target.insert_sql, new, target.identity), keys or ())


def _buffer_deltas(
    transaction: Transaction, delta: Table, changes: Sequence[Changes], assigned: Set[str]
) -> None:
    """Append old and new rows to the delta table of an incremental view, unless an update leaves its columns alone."""
    names, id_ = [column.name for column in delta_columns(delta)], delta_id(transaction.log_id)
    weighted = [
        _with_constants(
            rows.select(names),
            **dict(zip((column.name for column in DELTA_COLUMNS), (id_, sign), strict=True)),
        )
        for change in changes
        if change.old is None or change.new is None or not assigned.isdisjoint(names)
        for rows, sign in ((change.old, -1), (change.new, 1))
        if rows is not None
    ]
    if weighted:
        batch, rows, number = ChangeBatch(), pa.concat_batches(weighted), delta.placements[0]
        batch.insert(Chunk(insert_sql(user_table(delta), rows.schema.names, ()), rows, ()), ())
        note_append(transaction, delta, number)
        transaction.write_set(number).add_batch(delta.key, user_table(delta), (), batch)


def _with_constants(rows: pa.RecordBatch, /, **constants: int) -> pa.RecordBatch:
    """Return rows that begin with these BIGINT columns."""
    buffers = (pa.py_buffer(np.full(len(rows), value, np.int64)) for value in constants.values())
    columns = [pa.Array.from_buffers(pa.int64(), len(rows), [None, buffer]) for buffer in buffers]
    return pa.RecordBatch.from_arrays([*columns, *rows.columns], [*constants, *rows.schema.names])
