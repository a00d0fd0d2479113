"""This module lets loads into a local table lock their keys instead of the table, so producers run concurrently.

A batch locks all its keys at once, or none. If it is small, has only new keys and can be checked here, it then joins
the transaction's write sets, and reaches DuckDB with the next flush of the memtables. In any doubt DuckDB writes it,
and the usual checks raise the error. A bulk insert locks its keys after it has written its rows, which no other
transaction can see until then.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
import pyarrow as pa

from ...catalog.capture import DELTA_COLUMNS, delta_columns, delta_id
from ...catalog.model import Table
from ...lazy import dataclass
from ...sharding.arrow_keys import TYPES
from ...sharding.keys import types_of
from ...storage import duck
from ...storage.input_stream import projected
from ...storage.rows import ROWS_NAME, compact
from ...transactions import writer
from ...transactions.batch_keys import BatchKeys, combine_hashes, part_hash_sql, part_hashes
from ...transactions.duckdb_hash import hash_columns, is_computable
from ...transactions.hash_runs import NONE, Words, duplicates
from ...transactions.locks import Mode
from ...transactions.mapped_keys import as_uint64, mapped_key
from ...transactions.transactions import note_append, rows_of
from ...transactions.write_set import Batches
from ...types import fold, quote_identifier
from ..columns import described_columns
from ..shards.definitions import nullable_columns, table_ddl
from ..shards.names import table_on
from .capture import Captures
from .interface import Write
from .unique_checks import check_keys

if TYPE_CHECKING:
    from ..connections import SessionConnections
    from ..gateway import Gateway

MAX_LOCKED_ROWS = 1 << 23
"""Beyond this many rows, whose hashes take 128 MB, a transaction's batches lock their table."""


class LocalBatch:
    """A `LocalBatch` locks and checks the keys of one load, and buffers its rows in the write sets if it can.

    Its transaction holds intention locks on the table. `write` inserts the rows without resolving conflicts. `upsert`
    is the actual statement if the load is an upsert. All methods raise errors.Error.
    """

    def __init__(
        self, gateway: Gateway, connections: SessionConnections, write: Write, upsert: str | None
    ) -> None:
        self._gateway = gateway
        self._transactions = connections.transactions
        self._write = write
        self._table = table = write.table
        self._upsert, self._is_upsert = upsert, upsert is not None
        self._types = types_of(table.strategy.key) if table.shard_key else ()
        given = {fold(column.name) for column in write.columns}
        keys = [mapped_key(table, key) for key in table.local_keys]
        self._unique = [key for key in keys if given.issuperset(key.columns)]  # The other columns are NULL.
        self._hashes: dict[int, list[list[Words]]] = {}
        self._rows = self._transactions.shared.locks.batch_rows(self._transactions.open().id)
        self._keys: dict[int, BatchKeys] = {}
        self._is_locked = False

    def note(self, batch: pa.RecordBatch) -> pa.RecordBatch:
        """Record a batch's key hashes for later locking, and return the batch. Its last column is the shard number."""
        if not (self._types or self._unique) or self._rows > MAX_LOCKED_ROWS:
            return batch
        connect = self._transactions.shared.stores[self._table.shard_numbers[0]].key_maps.connect
        named = {fold(one.name): batch.column(at) for at, one in enumerate(self._write.columns)}
        unique = [[named[name] for name in key.columns] for key in self._unique]
        if (
            all(kind.name in TYPES for kind in self._types)
            and all(TYPES.issuperset(key.types) and is_computable(key, connect) for key in self._unique)
            and not any(column.null_count for columns in unique for column in columns)
        ):
            shard_key = [named[fold(name)] for name in self._table.shard_key]
            self._record_hashes(batch.column(-1), shard_key, map(hash_columns, self._unique, unique))
        else:
            with connect() as connection:
                self._record_selected_hashes(
                    projected(connection, batch, self._select(quote_identifier(batch.schema.names[-1])))
                )
        return batch

    def record_staged_keys(self, connection: duck.Connection, stage: str, shard: str) -> None:
        """Record the keys of the rows in a staging table, whose column `shard` has the shard number."""
        self._record_selected_hashes(
            duck.arrow_stream(
                connection, f"SELECT {self._select(shard)} FROM {stage}", None, duck.ROW_GROUP_ROWS
            )
        )

    def _select(self, shard: str) -> str:
        """Return a select list of each row's shard, and the hashes of its shard key columns and unique keys."""
        parts = map(part_hash_sql, self._types, map(quote_identifier, self._table.shard_key))
        return ", ".join([shard, *parts, *(key.row_hash for key in self._unique)])

    def _record_selected_hashes(self, selected: Iterable[pa.RecordBatch]) -> None:
        """Record for locking the key hashes that DuckDB has computed with the select list of `_select`."""
        for numbers, *columns in (batch.columns for batch in selected):
            self._record_hashes(numbers, columns, map(as_uint64, columns[len(self._types) :]))

    def _record_hashes(
        self, numbers: pa.Array, shard_key: Sequence[pa.Array], unique: Iterable[Words]
    ) -> None:
        """Count rows, and record their shard key and unique key hashes by shard, unless there are too many to lock."""
        self._rows += len(numbers)
        if not len(numbers) or numbers.null_count or self._rows > MAX_LOCKED_ROWS:
            return  # A row without a shard ends the load.
        shards = np.frombuffer(numbers.buffers()[1], np.uint16, len(numbers), 2 * numbers.offset)
        columns = [combine_hashes(list(map(part_hashes, self._types, shard_key))), *unique]
        for shard, rows in enumerate(
            np.split(np.argsort(shards, kind="stable"), np.bincount(shards).cumsum()[:-1])
        ):
            if len(rows):
                self._hashes.setdefault(shard, []).append([one[rows] if len(one) else one for one in columns])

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
        self._is_locked = True
        for shard in range(len(table.placements)):
            chunks = self._hashes.pop(shard, None) or [[NONE] * (1 + len(self._unique))]
            shard_keys, *unique = (np.sort(np.concatenate(column)) for column in zip(*chunks, strict=True))
            by_key = {key: hashes[hashes != 0] for key, hashes in zip(self._unique, unique, strict=True)}
            self._keys[shard] = BatchKeys(self._types, shard_keys, by_key)
        wanted = {
            rows_of(table, table.placements[shard]): replace(keys, unique=None) if self._is_upsert else keys
            for shard, keys in self._keys.items()
        }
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
        self._keys.clear()
        for (
            number
        ) in self._table.shard_numbers:  # Otherwise two loads that do this would wait for each other.
            own.shared.locks.release(transaction.id, rows_of(self._table, number), Mode.INTENTION_EXCLUSIVE)
        for number in self._table.shard_numbers:
            own.shared.lock(transaction, self._table, number, None, timeout_s=own.lock_timeout_s)

    def buffer(self, pieces: Sequence[tuple[int, pa.RecordBatch]]) -> bool:
        """Buffer a load's locked rows in the transaction's memory instead of DuckDB, and return whether it did.

        It does so only if they are small and certainly violate no constraint.
        """
        table, transaction = self._table, self._transactions.open()
        if not self._keys or transaction.writers or transaction.write_sets:
            return False
        # A query on another shard reads a reference table without a flush, and foreign keys are checked in DuckDB.
        if table.is_reference or table.foreign_keys:
            return False
        if any(rows.nbytes >= writer.LARGE_BYTES for _, rows in pieces) or not self._are_valid(pieces):
            return False
        if not all(self._are_new(shard) for shard, _ in pieces):
            return False
        capture = self._gateway.shared(Captures).of(table)
        deltas = () if capture is None else capture.deltas
        for delta in deltas:
            if (memtable := self._transactions.shared.stores[delta.placements[0]].memtable).is_full:
                memtable.flush()
        self._gateway.sequences.settle()  # The commit of a write set does not reserve sequence values.
        names = tuple(map(quote_identifier, table.shard_key))
        for shard in {shard for shard, _ in pieces}:
            sql = self._write.sql(shard, ROWS_NAME)
            inserts = tuple((sql, _copied(rows)) for number, rows in pieces if number == shard)
            transaction.write_set(table.placements[shard]).append(
                table.key, Batches(names, self._keys[shard], inserts)
            )
        if deltas and pieces:
            self._buffer_deltas(deltas, pa.concat_batches([compact(rows) for _, rows in pieces]))
        return True

    def _buffer_deltas(self, deltas: Sequence[Table], rows: pa.RecordBatch) -> None:
        """Buffer inserted rows for the change tables of incremental views. A column that the rows lack is NULL."""
        transaction, given = self._transactions.open(), [one.name for one in self._write.columns]
        # The id is a column, so that the batches of many transactions can be flushed by one statement.
        ids = pa.py_buffer(np.full(rows.num_rows, delta_id(transaction.log_id), np.int64))
        id_column = pa.Array.from_buffers(pa.int64(), rows.num_rows, [None, ids])
        for delta in deltas:
            number, names = (
                delta.placements[0],
                [one.name for one in delta_columns(delta) if one.name in given],
            )
            listed = ", ".join(map(quote_identifier, [*names, *(one.name for one in DELTA_COLUMNS)]))
            sql = f"INSERT INTO {table_on(number, delta.schema, delta.name)} ({listed}) SELECT *, 1 FROM {ROWS_NAME}"
            selected = rows.select([*map(given.index, names)]).append_column(DELTA_COLUMNS[0].name, id_column)
            note_append(transaction, delta, number)
            transaction.write_set(number).append(
                delta.key, Batches((), BatchKeys((), NONE, {}), ((sql, selected),))
            )

    def _are_valid(self, pieces: Sequence[tuple[int, pa.RecordBatch]]) -> bool:
        """Return whether rows may be buffered without DuckDB: they need no default or CHECK, and satisfy NOT NULL.

        A table that is streamed or being resharded never qualifies, nor does an upsert that DuckDB has not run.
        """
        gateway, table = self._gateway, self._table
        capture = gateway.shared(Captures).of(table)
        if (capture is not None and capture.is_streamed) or gateway.transactions.watches.covers(table.key):
            return False
        facts, given = gateway.shared(_BufferedTables).of(table), [one.name for one in self._write.columns]
        if (
            facts is None
            or (self._is_upsert and self._upsert != facts.upsert)
            or not facts.defaulted <= {*given}
        ):
            return False
        return all(
            name in given and not any(rows.column(given.index(name)).null_count for _, rows in pieces)
            for name in facts.required
        )

    def accept(self) -> None:
        """Record that DuckDB has run the upsert. If it recurs with only new keys, it can run as a plain insert."""
        if self._is_upsert and (facts := self._gateway.shared(_BufferedTables).of(self._table)) is not None:
            facts.upsert = self._upsert

    def _are_new(self, shard: int) -> bool:
        """Return whether it is certain that no two rows of a shard would have the same value of a key."""
        store, keys = self._transactions.shared.stores[self._table.placements[shard]], self._keys[shard]
        # The memtable comes first, because a flush may move its rows to DuckDB at any time.
        if store.memtable.is_full or store.memtable.may_conflict(self._table.key, keys):
            store.memtable.flush()
        maps = store.key_maps.of(self._table.key)
        return not any(
            maps is None or len(duplicates(hashes)) or maps.current(key).runs.may_have(hashes).any()
            for key, hashes in (keys.unique or {}).items()
        )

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
                own.shared.show([number])
                refresh = partial(own.snapshots.refresh, transaction, None, [number])
                check_keys(transaction.writers[number], table, table.local_keys, count, refresh)


def _copied(rows: pa.RecordBatch) -> pa.RecordBatch:
    """Return rows in buffers of their own. The caller of the statement may overwrite its buffers before the flush."""
    return pa.concat_batches([compact(rows)])


@dataclass(slots=True)
class _Buffered:
    """This has a table's NOT NULL columns (`required`), its columns with defaults, and its last accepted upsert."""

    required: list[str]
    defaulted: set[str]
    upsert: str | None = None


class _BufferedTables:
    """This caches which tables can be buffered, because they have no constraint that only DuckDB can check."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._cache: dict[tuple[str, str], tuple[Table, _Buffered | None]] = {}

    def of(self, table: Table) -> _Buffered | None:
        """Return a table's cached NOT NULL and default columns, or None if only DuckDB can check its rows."""
        known = self._cache.get(table.key)
        if known is None or known[0] is not table:
            known = self._cache[table.key] = table, self._read(table)
        return known[1]

    def _read(self, table: Table) -> _Buffered | None:
        """Read a table's NOT NULL and default columns. Return None if it has a CHECK, generated or state column."""
        described = described_columns(self._gateway, table)
        with self._gateway.internal_connection(about_rows=False) as connection:
            if described.generated or described.like or "CHECK(" in (table_ddl(connection, table) or ""):
                return None
            nullable = nullable_columns(connection, table)
        return _Buffered(
            [one.name for one in table.columns if fold(one.name) not in nullable],
            {one.column.name for one in described.insertable if one.default is not None},
        )
