"""Locks the keys of a bulk load into a local table instead of the table, so that loads run concurrently.

A load locks all its keys at once, or none. A large one does so after it has written its rows, which no other
transaction can see until then. Smaller loads are usually change batches (`dml/batches`), which lock alike.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa

from ...adapter import duck
from ...storage.hash_runs import NONE, Words
from ...storage.mapped_keys import mapped_key
from ...transactions.batch_keys import BatchKeys
from ...transactions.lock_resources import note_append, rows_of
from ...transactions.locks import Mode
from ...types import fold
from .interface import Write
from .key_hashes import (
    KeyHashes,
    as_shards,
    by_shard,
    hash_keys,
    hashes_sql,
    selected_hashes,
    shard_key_types,
)
from .unique_checks import check_keys

if TYPE_CHECKING:
    from ..connections import SessionConnections

MAX_LOCKED_ROWS = 1 << 23
"""Beyond this many rows, whose hashes take 128 MB, a transaction's batches lock their table."""


class LocalBatch:
    """A `LocalBatch` locks and checks the keys of one load, whose transaction holds intention locks on the table.

    All methods raise errors.Error.
    """

    def __init__(self, connections: SessionConnections, write: Write, *, is_upsert: bool) -> None:
        self._transactions = connections.transactions
        self._table = table = write.table
        self._is_upsert = is_upsert
        self._types = shard_key_types(table)
        given = {fold(column.name) for column in write.columns}
        keys = [mapped_key(table, key) for key in table.local_keys]
        self._unique = [key for key in keys if given.issuperset(key.columns)]  # The other columns are NULL.
        self._hashes: dict[int, list[list[Words]]] = {}
        self._rows = self._transactions.shared.locks.batch_rows(self._transactions.open().id)
        self._is_locked = False

    def note(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Record a batch's key hashes for later locking, and return the batch. Its last column is the shard number."""
        if not (self._types or self._unique) or self._rows > MAX_LOCKED_ROWS:
            return batch
        connect = self._transactions.shared.stores[self._table.shard_numbers[0]].key_maps.connect
        self._record_hashes(batch.column(-1), hash_keys(connect, self._table, self._unique, batch))
        return batch

    def record_staged_keys(self, connection: duck.Connection, stage: str, shard: str) -> None:
        """Record the keys of the rows in a staging table, whose column `shard` has the shard number."""
        query = f"SELECT {shard}, {hashes_sql(self._table, self._unique)} FROM {stage}"
        for numbers, *columns in (
            batch.columns for batch in duck.arrow_stream(connection, query, None, duck.DEFAULT_ROW_GROUP_ROWS)
        ):
            self._record_hashes(numbers, selected_hashes(self._table, columns))

    def _record_hashes(self, numbers: pa.Array, hashes: KeyHashes) -> None:
        """Count rows, and record their shard key and unique key hashes by shard, unless there are too many to lock."""
        self._rows += len(numbers)
        if not len(numbers) or numbers.null_count or self._rows > MAX_LOCKED_ROWS:
            return  # A row without a shard ends the load.
        for shard, rows in by_shard(as_shards(numbers)).items():
            columns = (hashes.shard_keys, *hashes.unique)
            self._hashes.setdefault(shard, []).append(
                [column[rows] if len(column) else column for column in columns]
            )

    def lock_first(self, *, has_all_rows: bool) -> bool:
        """Before a load writes, lock its keys if all rows are known, or its table if the rows cannot be replayed.

        Return whether `check` must verify the unique keys afterwards.
        """
        own = self._transactions
        if has_all_rows:
            self.lock(refreshes=self._is_upsert)
            return bool(own.open().writers) and not self._is_upsert
        if own.shared.wal is None and own.explicit is None:
            self._lock_table()  # Nothing records the rows, so `check` could not repeat them on a newer snapshot.
            self._rows = MAX_LOCKED_ROWS + 1
            return False
        return True

    def lock(self, *, refreshes: bool) -> None:
        """Lock all keys of a load at once, or its whole table if there are too many or that is not possible.

        With `refreshes`, the transaction then sees the latest commits.
        """
        own, table, transaction = self._transactions, self._table, self._transactions.open()
        self._is_locked, wanted = True, {}
        for shard in range(len(table.placements)):
            chunks = self._hashes.pop(shard, None) or [[NONE] * (1 + len(self._unique))]
            shard_keys, *unique = (np.sort(np.concatenate(column)) for column in zip(*chunks, strict=True))
            by_key = {key: hashes[hashes != 0] for key, hashes in zip(self._unique, unique, strict=True)}
            keys = BatchKeys(self._types, shard_keys, None if self._is_upsert else by_key)
            wanted[rows_of(table, table.placements[shard])] = keys
        if self._rows > MAX_LOCKED_ROWS or not own.shared.locks.acquire_batch(
            transaction.id, wanted, own.lock_timeout_s
        ):
            self._lock_table()
        for number in table.shard_numbers:
            own.shared.stores[number].check()
            note_append(transaction, table, number)
        own.check_layout()
        if refreshes:
            own.snapshots.start_statement(table.shard_numbers)

    def _lock_table(self) -> None:
        """Lock a load's whole table exclusively on all its shards, in place of its intention locks and keys."""
        own, transaction = self._transactions, self._transactions.open()
        for (
            number
        ) in self._table.shard_numbers:  # Otherwise two loads that do this would wait for each other.
            own.shared.locks.release(transaction.id, rows_of(self._table, number), Mode.INTENTION_EXCLUSIVE)
        for number in self._table.shard_numbers:
            own.shared.lock(transaction, self._table, number, None, timeout_s=own.lock_timeout_s)

    def check(self, counts: dict[int, int]) -> None:
        """Lock a load's keys if not yet done, and raise IntegrityError if its rows duplicate a per-shard unique key.

        `counts` has the written rows per shard. The writers may predate the locks.
        """
        if not self._is_locked:
            self.lock(refreshes=False)
        own, table, transaction = self._transactions, self._table, self._transactions.open()
        for shard, count in counts.items():
            if count and table.local_keys:
                number = table.placements[shard]
                own.shared.flush_memtables([number])
                refresh = partial(own.snapshots.refresh, transaction, None, [number])
                check_keys(transaction.writers[number], table, table.local_keys, count, refresh)
