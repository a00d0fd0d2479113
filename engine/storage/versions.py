"""Versions give queries the pending rows of a table: those that are committed, but not yet flushed to DuckDB.

A version is immutable, and all readers between two commits share it. Making one only copies the memtable's indexes. The
rows are merged into Arrow when the first reader needs them, outside the locks that writers use. The versions between
two flushes share that work too, so each change batch is merged and indexed once.

A version holds only on top of the DuckDB snapshot that has exactly the flushes before it (`Memtable.fits`). On a later
one, its inserts would count twice, and its rows would hide newer ones.
"""

from __future__ import annotations

import threading
from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping, Sequence, Set
from dataclasses import field
from itertools import accumulate, chain, compress, count
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from ..lazy import dataclass
from ..types import Row, quote_identifier
from .key_values import plain_column, plain_value
from .row_selection import FEW_ROWS, concatenated, take, without
from .row_writes import Field, RowFilter
from .write_set import TableWrites

if TYPE_CHECKING:
    import pyarrow as pa

_Conditions = Sequence[Mapping[Field, Set[Any]]]
"""A row passes if, for any of these mappings, it has one of the listed values in each column."""


@dataclass(frozen=True, slots=True)
class PendingChanges:
    """`PendingChanges` turn the stored rows of a table into its committed ones. They apply in this order.

    The rows with a key in `replaced` are removed, and `rows` are added. A column that those lack is NULL, unless
    `generated` has its expression. Then each of the `patches` sets some columns of the row with its `key`. Only a point
    update of a table with types that Python cannot hold is a patch. Any other update replaces its row.
    """

    key: tuple[Field, ...]
    replaced: pa.RecordBatch | None
    rows: pa.RecordBatch | None
    patches: pa.RecordBatch | None
    generated: Mapping[str, str]


class _Concatenation:
    """A `_Concatenation` merges and indexes a list of Arrow batches that only grows. It is thread-safe.

    Each caller passes the list as far as it knows it, and must ignore the rows beyond.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._rows: pa.RecordBatch | None = None
        self._merged = 0
        self._indexes: dict[str, tuple[dict[Any, list[int]], int, int]] = {}
        """Each column has the ascending positions of its plain values, and the batches and rows that these cover."""

    def rows(self, batches: Sequence[pa.RecordBatch]) -> pa.RecordBatch:
        """Return the rows of one or more batches."""
        with self._lock:
            if self._rows is None or self._merged < len(batches):
                earlier = [] if self._rows is None else [self._rows]
                self._rows, self._merged = concatenated([*earlier, *batches[self._merged :]]), len(batches)
            return self._rows

    def index(self, batches: Sequence[pa.RecordBatch], name: str) -> Mapping[Any, Sequence[int]]:
        """Return the ascending positions of each plain value of a column."""
        with self._lock:
            index, indexed, start = self._indexes.get(name) or (defaultdict(list), 0, 0)
            for rows in batches[indexed:]:
                for at, value in enumerate(plain_column(rows.column(name)), start):
                    index[value].append(at)
                indexed, start = indexed + 1, start + len(rows)
            self._indexes[name] = index, indexed, start
            return index


@dataclass(frozen=True, slots=True)
class MergedBatches:
    """`MergedBatches` is what the versions of a table share until its next flush."""

    keys: _Concatenation = field(default_factory=_Concatenation)
    rows: _Concatenation = field(default_factory=_Concatenation)


class _BatchRows:
    """`_BatchRows` are the rows of some change batches, except for those at the positions `dead`."""

    def __init__(self, batches: Sequence[pa.RecordBatch], merged: _Concatenation, dead: Set[int]) -> None:
        self.schema = batches[0].schema
        self._batches = batches
        self._merged = merged
        self._dead = dead
        self._starts = list(accumulate(map(len, batches), initial=0))
        self._length = self._starts[-1]
        self._names = {quote_identifier(name): name for name in self.schema.names}

    def where(self, conditions: _Conditions) -> pa.RecordBatch | None:
        """Return the rows that may pass some conditions, or None if there are none."""
        if not (positions := without(_passing(self._length, conditions, self._matches), self._dead)):
            return None
        if len(positions) <= FEW_ROWS:
            return concatenated(list(map(self._row_at, positions)))
        return take(self._merged.rows(self._batches).slice(0, self._length), positions)

    def _row_at(self, position: int) -> pa.RecordBatch:
        """Return one row, without merging the batches."""
        number = bisect_right(self._starts, position) - 1
        return self._batches[number].slice(position - self._starts[number], 1)

    def _matches(self, column: Field, values: Set[Any]) -> list[int] | None:
        """Return the positions of the rows that have one of some values in a column, or None if they lack it."""
        if (name := self._names.get(column[0])) is None:
            return None
        index = self._merged.index(self._batches, name)
        found = (index.get(plain_value(value, column[1]), ()) for value in values)
        return [*chain.from_iterable(listed[: bisect_left(listed, self._length)] for listed in found)]


@dataclass(frozen=True, slots=True)
class _Rows:
    """`_Rows` are some rows from change batches, and some from point writes with the columns `fields`."""

    batches: _BatchRows | None
    fields: Sequence[Field]
    tuples: Sequence[Row]

    def where(self, conditions: _Conditions) -> pa.RecordBatch | None:
        """Return the rows that may pass some conditions, or None if there are none."""
        found = self.batches and self.batches.where(conditions)
        if not (self.tuples and (positions := _passing(len(self.tuples), conditions, self._matches))):
            return found
        from .tuple_batches import tuples_as_arrow  # Imported lazily: it needs Arrow.

        rows = [self.tuples[at] for at in positions]
        converted = tuples_as_arrow(self.fields, rows, self.batches and self.batches.schema)
        return converted if found is None else concatenated([found, converted])

    def _matches(self, column: Field, values: Set[Any]) -> list[int] | None:
        """Return the positions of the tuples that have one of some values in a column, or None if they lack it."""
        if column not in self.fields:
            return None
        own = map(itemgetter(self.fields.index(column)), self.tuples)
        return list(compress(count(), map(values.__contains__, own)))


class TableVersion:
    """A `TableVersion` has a table's pending rows on one shard, from `layers` in commit order. It is thread-safe."""

    def __init__(self, layers: Sequence[TableWrites], merged: MergedBatches) -> None:
        self._net = net = TableWrites(layers[0].name)
        for layer in layers:
            net.extend(layer)
        self._merged = merged
        self._parts: tuple[_Rows, _Rows, _Rows] | None = None
        self._changes: PendingChanges | None = None

    def select(self, filters: Collection[RowFilter]) -> PendingChanges | None:
        """Return the changes that a query may notice, given the filter of each of its references to the table."""
        conditions = [row_filter.values for row_filter in filters]
        return self._where(conditions) if all(conditions) else self.changes

    @property
    def changes(self) -> PendingChanges | None:
        """Return all changes, or None if they cancel out."""
        self._changes = self._changes or self._where([{}])
        return self._changes

    def _where(self, conditions: _Conditions) -> PendingChanges | None:
        """Return the changes to the rows that pass some conditions before or afterwards, or None without any."""
        self._parts = self._parts or self._divided()
        key, (all_replaced, all_rows, all_patches) = self._net.writes.key, self._parts
        # An update may have moved a row into or out of a condition on any other column.
        on_key = [{column: values[column] for column in key if column in values} for values in conditions]
        replaced, patches = all_replaced.where(on_key), all_patches.where(on_key)
        rows = all_rows.where(conditions if patches is None else on_key)
        if replaced is None and rows is None and patches is None:
            return None
        return PendingChanges(key, replaced, rows, patches, self._net.generated)

    def _divided(self) -> tuple[_Rows, _Rows, _Rows]:
        """Return the replaced keys, the new rows and the patches."""
        net, writes, batch = self._net, self._net.writes, self._net.writes.batch
        fields = () if net.layout is None else net.layout.fields
        updated = [row for key in writes.updated if (row := net.rows[key]) is not None]
        whole, patches = (updated, []) if net.layout is None or net.layout.is_whole else ([], updated)
        rewritten = [row[: len(writes.key)] for row in whole]
        keys = rows = None
        if batch is not None and (deleted := batch.deleted_keys):
            keys = _BatchRows(deleted, self._merged.keys, frozenset())
        if batch is not None and (inserted := batch.inserted_rows):
            rows = _BatchRows(inserted, self._merged.rows, batch.dead_positions(map(writes.plain, rewritten)))
        return (
            _Rows(keys, writes.key, [*writes.deleted, *rewritten]),
            _Rows(rows, fields, [*whole, *writes.inserted]),
            _Rows(None, fields, patches),
        )


def _passing(
    length: int, conditions: _Conditions, matches: Callable[[Field, Set[Any]], list[int] | None]
) -> Sequence[int]:
    """Return the ascending positions of those of `length` rows that match each condition's most selective column."""
    found = set[int]()
    for condition in conditions:
        by_column = (matches(column, values) for column, values in condition.items())
        if (fewest := min((at for at in by_column if at is not None), key=len, default=None)) is None:
            return range(length)
        found.update(fewest)
    return sorted(found)
