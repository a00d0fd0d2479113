"""A statement's outcome is added to the transaction's write sets, with its captured changes.

Nothing here may fail for a reason in the data, so that a statement is buffered whole or not at all.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence, Set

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
    table, batches, counts = target.table, defaultdict[int, ChangeBatch](ChangeBatch), Counter[int]()
    key = target.names(target.identity)
    for change in changes:
        if change.new is None and change.old is not None:
            for number, _, rows in _by_placement(table, _at(shards, change), change.old.select(key)):
                _delete(batches[number], target, rows, plain_keys(rows, range(len(key))))
                counts[number] += len(rows)
    # The updated rows come first, so that they also do on each shard.
    if written := sorted((one for one in changes if one.new is not None), key=lambda one: one.old is None):
        new = written[0].new if len(written) == 1 else pa.concat_batches([one.new for one in written])
        sources = np.concatenate([_at(shards, one) for one in written])
        updated = sum(len(one.positions) for one in written if one.old is not None)
        for number, positions, rows in _by_placement(table, sources, new):
            keys = plain_keys(rows, target.identity)
            if replaced := bisect_left(positions, updated):
                _delete(batches[number], target, rows.select(key).slice(0, replaced), keys[:replaced])
            batches[number].insert(Chunk(target.insert_sql, rows, target.identity), keys)
            counts[number] += len(rows)
    for number, batch in batches.items():
        with work(CHANGE, number) as done:
            values = (value for at, value in global_values if table.placements[shards[at]] == number)
            transaction.write_set(number).add_batch(
                table.key, user_table(table), target.key_fields, batch, values, target.generated
            )
            done.rows = counts[number]
    for change in changes if target.capture is not None and target.capture.is_streamed else ():
        _buffer_stream(transaction, table, change, _at(shards, change))
    for delta in target.capture.deltas if target.capture else ():
        _buffer_deltas(transaction, delta, changes, set(target.names(assigned)))


def _at(shards: Shards, change: Changes) -> Shards:
    """Return the shard of each row of a change, given those of the source."""
    return shards if change.positions == range(len(shards)) else shards[change.positions]


def _by_placement(
    table: Table, shards: Shards, rows: pa.RecordBatch
) -> Iterator[tuple[int, list[int], pa.RecordBatch]]:
    """Divide rows by their shards. Yield each database shard with the positions of its rows, and these rows."""
    for shard, positions in by_shard(shards).items():
        yield table.placements[shard], positions.tolist(), take(rows, positions)


def _delete(batch: ChangeBatch, target: BatchTable, rows: pa.RecordBatch, keys: Sequence[Key]) -> None:
    """Add the deletion of some keys to a batch. `rows` has only their columns."""
    batch.delete(Chunk(target.delete_sql, rows, tuple(range(rows.num_columns))), keys)


def _buffer_stream(transaction: Transaction, table: Table, change: Changes, shards: Shards) -> None:
    """Capture old and new rows for subscribers. `shards` has the shard of each."""
    for shard, positions in by_shard(shards).items():
        weighted = [
            _with_constants(take(rows, positions), weight=sign)
            for rows, sign in ((change.old, -1), (change.new, 1))
            if rows is not None
        ]
        captured = Operation(CAPTURED, list(lowered(table.key)), arrow_rows(weighted))
        transaction.write_set(table.placements[shard]).captured.append(captured)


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
