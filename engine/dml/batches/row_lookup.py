"""Looks up the current rows for many keys: in the write set, in the memtable, and then by the key map.

The order matters, because a flush may move a row from the memtable to DuckDB at any time. A row whose key the
transaction has locked cannot change, so the result for it is exact.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import field
from functools import cached_property
from itertools import chain, compress, count, repeat

import numpy as np
import pyarrow as pa

from ...gateway.connections.transactions import SessionTransactions
from ...gateway.participants.key_hashes import KeyHashes, Shards, by_shard, hash_keys, shards_of
from ...lazy import dataclass
from ...storage.failures import UnsupportedError
from ...storage.hash_runs import Words
from ...storage.key_map import Connect, TableMaps
from ...storage.key_values import Key, plain_keys
from ...storage.row_selection import concatenated, take
from ...storage.tuple_batches import tuples_as_arrow
from ...storage.write_set import PendingRows
from ...wal.rows import empty_batch
from .tables import BatchTable, LocalKey


class KeyValues:
    """`KeyValues` has the value of one key for each of some rows, whose columns have the table's names.

    Each form of the values is computed once, for locks, lookups and write sets. The properties raise
    UnsupportedError if a row has no shard, or errors.Error.
    """

    def __init__(
        self, connect: Connect, target: BatchTable, key: LocalKey | None, rows: pa.RecordBatch
    ) -> None:
        self.key = key
        self.rows = rows
        self.statements = 1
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

    @cached_property
    def position_of(self) -> dict[Key, int]:
        """Return the position of the last row with each plain value."""
        return dict(zip(self.plain, count()))

    @cached_property
    def positions(self) -> dict[int, dict[Key, int]]:
        """Return `position_of` for the rows of each database shard."""
        return {
            number: dict(zip(self.plain_at(own), own, strict=True)) for number, own in self.by_shard.items()
        }

    def followed_by(self, others: Sequence[KeyValues]) -> KeyValues:
        """Return these values and those of further rows, which have the same key and schema."""
        if not others:
            return self
        parts = [self, *others]
        joined = KeyValues(self._connect, self._target, self.key, concatenated([part.rows for part in parts]))
        joined.plain = [*chain.from_iterable(part.plain for part in parts)]
        joined.statements = len(parts)
        return joined

    def plain_at(self, positions: Iterable[int]) -> list[Key]:
        """Return the plain values of some rows."""
        return list(map(self.plain.__getitem__, positions))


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


@dataclass(slots=True)
class _Found:
    """`_Found` has the candidates of a lookup on all shards.

    A `stored` row is current only if its identifying key is in `unknown`, which no write set has.
    """

    pending: list[pa.RecordBatch] = field(default_factory=list)
    stored: list[pa.RecordBatch] = field(default_factory=list)
    unknown: dict[Key, int] = field(default_factory=dict)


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
        key = wanted.key or self.target.keys[0]
        found = self._by_other_key(key, wanted, columns) if key.name else self._by_identity(wanted, columns)
        if not found.pending and not found.stored:
            return [], empty_batch(self.target.schema_at(columns))
        rows = self._joined([*found.pending, *found.stored], columns)
        identities = values_in(self.target, rows, self.target.identity)
        values = values_in(self.target, rows, key.positions) if key.name else identities
        start = sum(map(len, found.pending))
        is_current = chain(repeat(True, start), map(found.unknown.__contains__, identities[start:]))
        located = dict(compress(zip(map(wanted.position_of.get, values, repeat(-1)), count()), is_current))
        positions = sorted(located.keys() - {-1})
        return positions, take(rows, list(map(located.__getitem__, positions)))

    def possible_rows(self, wanted: KeyValues) -> list[int]:
        """Return the positions of the identifying keys that may have a row, without any query."""
        may_exist = np.ones(len(wanted.rows), np.bool_)
        for number, values in wanted.positions.items():
            if number not in self._transaction.writers:
                pending = self._pending(number, PendingRows(dict(values), wants_rows=False))
                unknown = list(pending.unknown.values())
                runs = self._maps(number).current(self.target.keys[0].mapped).runs
                may_exist[unknown] = runs.may_have(wanted.hashes.unique[0][unknown])
        return list(np.flatnonzero(may_exist).tolist())

    def _by_identity(self, wanted: KeyValues, columns: Sequence[int]) -> _Found:
        """Return the candidates for some identifying keys."""
        found, written = _Found(), []
        for number, values in wanted.positions.items():
            written.append(pending := self._pending(number, PendingRows(dict(values))))
            if pending.unknown:
                hashes = wanted.hashes.unique[0][list(pending.unknown.values())]
                found.stored += self._stored(number, self.target.keys[0], hashes, columns)
                found.unknown.update(pending.unknown)
        found.pending = self._selected(written, columns)
        return found

    def _by_other_key(self, key: LocalKey, wanted: KeyValues, columns: Sequence[int]) -> _Found:
        """Return the candidates for the rows that have or had some values of another key."""
        table, found, written = self.target.table.key, _Found(), []
        for number, values in wanted.positions.items():
            own = self._transaction.write_sets.get(number)
            memtable, batch = self._stores[number].memtable, own and own.batch_of(table)
            owners = memtable.owners(table, key.positions, values) | (
                batch.owners(key.positions, values) if batch else set()
            )
            written.append(pending := self._pending(number, PendingRows(dict.fromkeys(owners, 0))))
            if stored := self._stored(number, key, wanted.hashes.unique[0][list(values.values())], columns):
                rows = self._joined(stored, columns)
                # The owners that a flush has just moved are among the stored rows.
                known = owners - pending.unknown.keys()
                others = set(values_in(self.target, rows, self.target.identity)) - known
                written.append(newer := self._pending(number, PendingRows(dict.fromkeys(others, 0))))
                found.stored.append(rows)
                found.unknown.update(newer.unknown)
        found.pending = self._selected(written, columns)
        return found

    def _pending(self, number: int, found: PendingRows) -> PendingRows:
        """Look keys up in the transaction's write set, and then in the memtable unless a writer's snapshot has that."""
        if (own := self._transaction.write_sets.get(number)) is not None:
            own.find(self.target.table.key, found)
        if number not in self._transaction.writers:
            self._stores[number].memtable.find(self.target.table.key, found)
        return found

    def _selected(self, written: Sequence[PendingRows], columns: Sequence[int]) -> list[pa.RecordBatch]:
        """Return some columns of the rows that write sets have."""
        pieces = [*chain.from_iterable(pending.arrow for pending in written)]
        found = [concatenated(pieces).select(columns)] if pieces else []
        for pending in written:
            if pending.layout is not None:
                fields = pending.layout.fields
                if not dict(fields).keys() >= set(self.target.selection_at(columns).columns):
                    raise UnsupportedError("a point statement has written only some columns of a row")
                found.append(tuples_as_arrow(fields, pending.tuples, self.target.schema_at(columns)))
        return found

    def _stored(
        self, number: int, key: LocalKey, hashes: Words, columns: Sequence[int]
    ) -> list[pa.RecordBatch]:
        """Return some columns of the rows in DuckDB that may have these hashes of a key."""
        writer, selection = self._transaction.writers.get(number), self.target.selection_at(columns)
        connection = None if writer is None else writer.connection
        return self._stores[number].rows.read(self._maps(number), key.mapped, hashes, selection, connection)

    def _joined(self, batches: Sequence[pa.RecordBatch], columns: Sequence[int]) -> pa.RecordBatch:
        """Return one or more batches with some of the table's columns as one, in the table's types."""
        return self.target.conformed(concatenated(batches).columns, columns)

    def _maps(self, number: int) -> TableMaps:
        """Return the table's key maps on a shard."""
        if (maps := self._stores[number].key_maps.of(self.target.table.key)) is None:
            raise UnsupportedError("the table has no key map")
        return maps
