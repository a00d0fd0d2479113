"""The current rows for many keys are looked up in the write set, in the memtable, and then by the key map.

The order matters, because a flush may move a row from the memtable to DuckDB at any time. A row whose key the
transaction has locked cannot change, so the result for it is exact.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import groupby

import numpy as np
import pyarrow as pa

from ...gateway.connections.transactions import SessionTransactions
from ...gateway.connections.transport import are_plain
from ...gateway.participants.key_hashes import KeyHashes, Shards, by_shard, hash_keys, shards_of
from ...storage.change_batches import take
from ...storage.failures import UnsupportedError
from ...storage.hash_runs import Words
from ...storage.key_map import Connect, TableMaps
from ...storage.key_values import Key, plain_keys
from ...storage.shared_reads import Selection
from ...storage.tuple_batches import tuples_as_arrow
from ...storage.write_set import PendingRows
from ...types import quote_identifier
from ...wal.rows import empty_batch
from .tables import BatchTable, LocalKey


class KeyValues:
    """`KeyValues` has the value of one key for each of some rows, whose columns have the table's names.

    Its properties raise UnsupportedError if a row has no shard, or errors.Error.
    """

    def __init__(
        self, connect: Connect, target: BatchTable, key: LocalKey | None, rows: pa.RecordBatch
    ) -> None:
        self.key = key
        self.rows = rows
        self._connect = connect
        self._target = target

    @cached_property
    def plain(self) -> list[Key]:
        """Return the plain values."""
        return [] if self.key is None else values_in(self._target, self.rows, self.key.positions)

    @cached_property
    def shards(self) -> Shards:
        """Return the shard of each row."""
        if (shards := shards_of(self._connect, self._target.table, self.rows)) is None:
            raise UnsupportedError("a row has no shard")
        return shards

    @cached_property
    def hashes(self) -> KeyHashes:
        """Return the hashes of the shard key and of this key."""
        return hash_keys(
            self._connect, self._target.table, [] if self.key is None else [self.key.mapped], self.rows
        )

    @cached_property
    def by_shard(self) -> dict[int, list[int]]:
        """Return the positions of the rows by database shard."""
        placements = self._target.table.placements
        return {placements[shard]: positions.tolist() for shard, positions in by_shard(self.shards).items()}


def values_in(target: BatchTable, rows: pa.RecordBatch, positions: Sequence[int]) -> list[Key]:
    """Return the plain values of the table's columns at these positions, from rows that have at least those."""
    return plain_keys(rows, list(map(rows.schema.get_field_index, target.names(positions))))


def distinct_prefix(keys: Sequence[Key]) -> int:
    """Return how many keys precede the first one that is repeated."""
    first = dict(zip(reversed(keys), reversed(range(len(keys))), strict=True))
    return next((at for at, key in enumerate(keys) if first[key] < at), len(keys))


def without_nulls(rows: pa.RecordBatch, names: Sequence[str]) -> Sequence[int]:
    """Return the positions of the rows that have a value in all these columns."""
    masks = [column.is_valid().to_pylist() for column in map(rows.column, names) if column.null_count]
    return (
        [at for at, valid in enumerate(zip(*masks, strict=True)) if all(valid)] if masks else range(len(rows))
    )


class RowLookup:
    """A `RowLookup` reads one table for the open transaction. Its methods raise UnsupportedError or errors.Error."""

    def __init__(self, transactions: SessionTransactions, target: BatchTable) -> None:
        self.target = target
        self._transaction = transactions.open()
        self._stores = transactions.shared.stores

    def values(self, key: LocalKey | None, rows: pa.RecordBatch) -> KeyValues:
        """Return the values that one or more rows have for a key. None may be NULL."""
        return KeyValues(
            self._stores[self.target.table.placements[0]].key_maps.connect, self.target, key, rows
        )

    def rows(self, wanted: KeyValues, columns: Sequence[int]) -> tuple[list[int], pa.RecordBatch]:
        """Return the ascending positions of those distinct values that a row has, and some columns of these rows.

        The columns must include the key's, and the identifying key's. For any other key than that one, a row may be
        returned that has just lost the value, unless it is locked.
        """
        key, found = wanted.key or self.target.keys[0], list[pa.RecordBatch]()
        for number, positions in wanted.by_shard.items():
            values = dict(zip(map(wanted.plain.__getitem__, positions), positions, strict=True))
            find = self._by_other_key if key.name else self._by_identity
            found += find(number, key, values, wanted, columns)
        if not found:
            return [], empty_batch(pa.schema(map(self.target.schema.field, columns)))
        rows, position_of = (
            pa.concat_batches(found),
            dict(zip(wanted.plain, range(len(wanted.plain)), strict=True)),
        )
        located = {
            position_of.get(value): at for at, value in enumerate(values_in(self.target, rows, key.positions))
        }
        positions = sorted(position for position in located if position is not None)
        return positions, take(rows, [located[position] for position in positions])

    def possible_rows(self, wanted: KeyValues) -> list[int]:
        """Return the positions of the identifying keys that may have a row, without any query."""
        may_exist = np.ones(len(wanted.rows), np.bool_)
        for number, positions in wanted.by_shard.items():
            if number not in self._transaction.writers:
                values = dict(zip(map(wanted.plain.__getitem__, positions), positions, strict=True))
                unknown = list(self._pending(number, PendingRows(values, wants_rows=False)).unknown.values())
                runs = self._maps(number).current(self.target.keys[0].mapped).runs
                may_exist[unknown] = runs.may_have(wanted.hashes.unique[0][unknown])
        return list(np.flatnonzero(may_exist).tolist())

    def _by_identity(
        self, number: int, key: LocalKey, values: dict[Key, int], wanted: KeyValues, columns: Sequence[int]
    ) -> Iterator[pa.RecordBatch]:
        """Yield a shard's rows for some identifying keys, each given with its position in `wanted`."""
        pending = self._pending(number, PendingRows(values))
        yield from self._selected(pending, columns)
        if pending.unknown:
            hashes = wanted.hashes.unique[0][list(pending.unknown.values())]
            yield from self._only(self._stored(number, key, hashes, columns), pending.unknown)

    def _by_other_key(
        self, number: int, key: LocalKey, values: dict[Key, int], wanted: KeyValues, columns: Sequence[int]
    ) -> Iterator[pa.RecordBatch]:
        """Yield the latest versions of a shard's rows that have or had these values of another key."""
        table, own = self.target.table.key, self._transaction.write_sets.get(number)
        memtable, batch = self._stores[number].memtable, own and own.batch_of(table)
        owners = memtable.owners(table, key.positions, values) | (
            batch.owners(key.positions, values) if batch else set()
        )
        pending = self._pending(number, PendingRows(dict.fromkeys(owners, 0)))
        yield from self._selected(pending, columns)
        stored = self._stored(number, key, wanted.hashes.unique[0][list(values.values())], columns)
        # The owners that a flush has just moved are among the stored rows.
        known = owners - pending.unknown.keys()
        identities = {
            value: 0 for rows in stored for value in values_in(self.target, rows, self.target.identity)
        }
        newer = self._pending(number, PendingRows({value: 0 for value in identities if value not in known}))
        yield from self._selected(newer, columns)
        yield from self._only(stored, newer.unknown)

    def _pending(self, number: int, found: PendingRows) -> PendingRows:
        """Look keys up in the transaction's write set, and then in the memtable unless a writer's snapshot has that."""
        if (own := self._transaction.write_sets.get(number)) is not None:
            own.find(self.target.table.key, found)
        if number not in self._transaction.writers:
            self._stores[number].memtable.find(self.target.table.key, found)
        return found

    def _selected(self, pending: PendingRows, columns: Sequence[int]) -> Iterator[pa.RecordBatch]:
        """Yield some columns of the rows that write sets have."""
        if pending.arrow:
            yield pa.concat_batches(pending.arrow).select(columns)
        if pending.layout is not None:
            fields = pending.layout.fields
            if not dict(fields).keys() >= set(map(quote_identifier, self.target.names(columns))):
                raise UnsupportedError("a point statement has written only some columns of a row")
            yield tuples_as_arrow(fields, pending.tuples, pa.schema(map(self.target.schema.field, columns)))

    def _stored(
        self, number: int, key: LocalKey, hashes: Words, columns: Sequence[int]
    ) -> list[pa.RecordBatch]:
        """Return some columns of the rows in DuckDB that may have these hashes of a key."""
        target, writer = self.target, self._transaction.writers.get(number)
        selection = Selection(
            tuple(map(quote_identifier, target.names(columns))), are_plain(target.at(columns))
        )
        connection = None if writer is None else writer.connection
        found = self._stores[number].rows.read(self._maps(number), key.mapped, hashes, selection, connection)
        alike = groupby(filter(len, found), key=lambda rows: rows.schema)
        return [target.conformed(pa.concat_batches([*parts]).columns, columns) for _, parts in alike]

    def _only(self, found: Sequence[pa.RecordBatch], keys: dict[Key, int]) -> Iterator[pa.RecordBatch]:
        """Yield the rows that have one of these identifying keys."""
        for rows in found:
            kept = [
                at for at, key in enumerate(values_in(self.target, rows, self.target.identity)) if key in keys
            ]
            yield rows if len(kept) == len(rows) else take(rows, kept)

    def _maps(self, number: int) -> TableMaps:
        """Return the table's key maps on a shard."""
        if (maps := self._stores[number].key_maps.of(self.target.table.key)) is None:
            raise UnsupportedError("the table has no key map")
        return maps
