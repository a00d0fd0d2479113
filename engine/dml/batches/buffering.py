"""Adds the rows of a change batch to the transaction's write sets, with its captured changes.

Nothing here may fail for a reason in the data, so that a statement is buffered whole or not at all.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Sequence, Set
from itertools import chain

import numpy as np
import pyarrow as pa

from ...catalog.capture import DELTA_COLUMNS, delta_columns, delta_id, lowered
from ...catalog.objects import Table
from ...gateway.constraints.enforced_keys import Value
from ...gateway.participants.key_hashes import Shards, by_shard, spans_of
from ...gateway.shards.names import user_table
from ...lazy import dataclass
from ...monitoring.recorder import CHANGE, work
from ...storage.change_batches import ChangeBatch, Chunk, insert_sql
from ...storage.key_values import Key
from ...storage.operations import CAPTURED, Operation
from ...storage.row_selection import concatenated, take
from ...transactions.lock_resources import note_append
from ...transactions.transaction import Transaction
from ...wal.rows import arrow_rows
from .row_lookup import KeyValues, values_in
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
    source: KeyValues,
    assigned: Set[int],
    global_values: Sequence[tuple[int, Value]],
) -> None:
    """Buffer a statement's changes to the rows of its `source`.

    `assigned` has the updated columns. `global_values` has what the source rows at some positions add to keys that
    span shards.
    """
    table, batches, counts = target.table, defaultdict[int, ChangeBatch](ChangeBatch), Counter[int]()
    key, shards = target.names(target.identity), source.shards
    for change in changes:
        if change.new is None and change.old is not None:
            deleted = _ByShard(target, source, change.old.select(key), change.positions)
            for number, span in deleted.spans.items():
                _delete(batches[number], target, deleted.rows, span, deleted.keys)
                counts[number] += span.stop - span.start
    # The updated rows come first, so that they also do on each shard.
    if written := sorted((one for one in changes if one.new is not None), key=lambda one: one.old is None):
        positions = [*chain.from_iterable(one.positions for one in written)]
        new = _ByShard(target, source, concatenated([one.new for one in written]), positions)
        updated = sum(len(one.positions) for one in written if one.old is not None)
        replaced = new.rows.select(key) if updated else None
        for number, span in new.spans.items():
            end = bisect_left(new.order, updated, span.start, span.stop)
            if replaced is not None and end > span.start:
                _delete(batches[number], target, replaced, slice(span.start, end), new.keys)
            batches[number].insert(_chunk(target.insert_sql, new.rows, span, target.identity), new.keys[span])
            counts[number] += span.stop - span.start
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


class _ByShard:
    """`_ByShard` sorts rows by shard once, so that each shard's are a slice. They stem from `positions` of the source.

    `order` has the former position of each of the `rows`, `keys` its identifying key, and `spans` the rows of each
    database shard.
    """

    def __init__(
        self, target: BatchTable, source: KeyValues, rows: pa.RecordBatch, positions: Sequence[int]
    ) -> None:
        sources = np.asarray(positions, np.intp)
        shards = source.shards[sources]
        order = shards.argsort(kind="stable")
        self.order: list[int] = order.tolist()
        self.rows = take(rows, order)
        self.spans = {target.table.placements[shard]: span for shard, span in spans_of(shards).items()}
        is_identifying = source.key is not None and not source.key.name
        self.keys = (
            source.plain_at(sources[order].tolist())
            if is_identifying
            else values_in(target, self.rows, target.identity)
        )


def _chunk(sql: str, rows: pa.RecordBatch, span: slice, key: tuple[int, ...]) -> Chunk:
    """Return the chunk of one shard's rows."""
    count = span.stop - span.start
    return Chunk(sql, rows.slice(span.start, count), key, count / len(rows))


def _delete(
    batch: ChangeBatch, target: BatchTable, rows: pa.RecordBatch, span: slice, keys: Sequence[Key]
) -> None:
    """Add the deletion of a span of some keys to a batch. `rows` has only their columns."""
    batch.delete(_chunk(target.delete_sql, rows, span, tuple(range(rows.num_columns))), keys[span])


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
