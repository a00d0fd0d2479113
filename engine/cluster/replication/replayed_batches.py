"""Turns logged change batches back into the write sets that the primary had, so that a replica can use its memtables.

In DuckDB, each replayed commit would cost as much as a flush of every shard that it touches. The write sets are
complete, so a replica that is promoted with pending rows needs no flush either.
"""

from __future__ import annotations

from collections.abc import Iterable

from ...gateway.gateway import Gateway
from ...gateway.shards.names import user_table
from ...parser.target import name_of_target
from ...storage.change_batches import ChangeBatch, marked_table
from ...storage.operations import Operation
from ...storage.write_set import WriteSet
from ...wal.rows import deserialize_batches


def as_write_set(gateway: Gateway, operations: Iterable[Operation], max_bytes: int) -> WriteSet | None:
    """Return the net effect of one shard's operations, or None unless all are batches as this node would log them.

    The result is also None if it would be empty, or take more than `max_bytes` of memory. The catalog must describe the
    shard's tables as they are. Raises errors.Error.
    """
    writes = WriteSet()
    for operation in operations:
        if not _add(gateway, writes, operation) or writes.batch_bytes > max_bytes:
            return None
    return None if writes.is_empty else writes


def _add(gateway: Gateway, writes: WriteSet, operation: Operation) -> bool:
    """Add an operation to a write set if it is a part of a change batch, and return whether it is."""
    sql, rows = operation.sql, operation.rows
    if marked_table(sql) is None or rows is None or rows.format != "arrow" or operation.settings:
        return False
    from ...dml.batches.plan_cache import batch_plans  # Imported lazily: it needs Arrow and NumPy.

    table = (name := name_of_target(sql)) and gateway.find_table(name)
    target = batch_plans(gateway).table(table) if table else None
    # The values that a batch adds to a global key are not logged.
    if target is None or target.enforced.uniques or sql not in (target.insert_sql, target.delete_sql):
        return False
    batches = list(deserialize_batches(rows.data))
    schema = target.schema if sql == target.insert_sql else target.schema_at(target.identity)
    if not all(batch.schema.equals(schema) for batch in batches):
        return False
    batch, quoted = ChangeBatch.logged(sql, iter(batches)), user_table(target.table)
    writes.add_batch(target.table.key, quoted, target.key_fields, batch, generated=target.generated)
    return True
