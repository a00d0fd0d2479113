"""Versions give queries the pending rows of a table: those that are committed, but not yet flushed to DuckDB.

A version is immutable, and all readers between two commits share it. Making one only copies the memtable's indexes. The
rows are merged into Arrow when the first reader needs them, outside the locks that writers use.

A version holds only on top of the DuckDB snapshot that has exactly the flushes before it (`Memtable.fits`). On a later
one, its inserts would count twice, and its rows would hide newer ones.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence, Set
from functools import cached_property
from itertools import compress, count
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from ..lazy import dataclass
from ..types import Row, quote_identifier
from .change_batches import take
from .key_values import plain_column, plain_value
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


class _Rows:
    """`_Rows` are some rows from change batches, and some from point writes with the columns `fields`."""

    def __init__(
        self, batches: Sequence[pa.RecordBatch], fields: Sequence[Field], tuples: Sequence[Row]
    ) -> None:
        self._arrow = _concatenated(batches)
        self._fields = fields
        self._tuples = tuples
        self._plain: dict[str, list[Any] | None] = {}

    def where(self, conditions: _Conditions) -> pa.RecordBatch | None:
        """Return the rows that may pass some conditions, or None if there are none."""
        arrow, parts = self._arrow, []
        if arrow is not None and (positions := _passing(len(arrow), conditions, self._test_arrow)):
            parts.append(take(arrow, positions))
        if self._tuples and (positions := _passing(len(self._tuples), conditions, self._test_tuples)):
            from .tuple_batches import tuples_as_arrow  # Imported lazily: it needs Arrow.

            rows = [self._tuples[at] for at in positions]
            parts.append(tuples_as_arrow(self._fields, rows, None if arrow is None else arrow.schema))
        return _concatenated(parts)

    def _test_arrow(self, field: Field, values: Set[Any]) -> Iterable[bool] | None:
        """Return for each row of the batches whether a column has one of some values, or None if they lack it."""
        name, kind = field
        if name not in self._plain and (arrow := self._arrow) is not None:
            names = list(map(quote_identifier, arrow.schema.names))
            self._plain[name] = plain_column(arrow.column(names.index(name))) if name in names else None
        column = self._plain[name]
        return (
            None
            if column is None
            else map({plain_value(value, kind) for value in values}.__contains__, column)
        )

    def _test_tuples(self, field: Field, values: Set[Any]) -> Iterable[bool] | None:
        """Return for each tuple whether a column has one of some values, or None if they lack it."""
        if field not in self._fields:
            return None
        return map(values.__contains__, map(itemgetter(self._fields.index(field)), self._tuples))


class TableVersion:
    """A `TableVersion` has a table's pending rows on one shard, from `layers` in commit order. It is thread-safe."""

    def __init__(self, layers: Sequence[TableWrites]) -> None:
        self._net = net = TableWrites(layers[0].name)
        for layer in layers:
            net.extend(layer)
        self._has_patches = net.layout is not None and not net.layout.is_whole and bool(net.writes.updated)

    def select(self, filters: Collection[RowFilter]) -> PendingChanges | None:
        """Return the changes that a query may notice, given the filter of each of its references to the table."""
        conditions = [row_filter.values for row_filter in filters]
        return self._where(conditions) if all(conditions) else self.changes

    @cached_property
    def changes(self) -> PendingChanges | None:
        """Return all changes, or None if they cancel out."""
        return self._where([{}])

    def _where(self, conditions: _Conditions) -> PendingChanges | None:
        """Return the changes to the rows that pass some conditions before or afterwards, or None without any."""
        key, (all_replaced, all_rows, all_patches) = self._net.writes.key, self._parts
        # An update may have moved a row into or out of a condition on any other column.
        on_key = [{field: values[field] for field in key if field in values} for values in conditions]
        replaced, patches = all_replaced.where(on_key), all_patches.where(on_key)
        rows = all_rows.where(conditions if patches is None else on_key)
        if replaced is None and rows is None and patches is None:
            return None
        return PendingChanges(key, replaced, rows, patches, self._net.generated)

    @cached_property
    def _parts(self) -> tuple[_Rows, _Rows, _Rows]:
        """Return the replaced keys, the new rows and the patches."""
        net, writes, batch = self._net, self._net.writes, self._net.writes.batch
        fields = () if net.layout is None else net.layout.fields
        updated = [row for key in writes.updated if (row := net.rows[key]) is not None]
        whole, patches = ([], updated) if self._has_patches else (updated, [])
        rewritten = [row[: len(writes.key)] for row in whole]
        deletes, inserts = (
            ((), ()) if batch is None else (batch.deletes(), batch.inserts(map(writes.plain, rewritten)))
        )
        return (
            _Rows([keys for _, keys in deletes], writes.key, [*writes.deleted, *rewritten]),
            _Rows([rows for _, rows in inserts], fields, [*whole, *writes.inserted]),
            _Rows((), fields, patches),
        )


def _passing(
    length: int, conditions: _Conditions, test: Callable[[Field, Set[Any]], Iterable[bool] | None]
) -> Sequence[int]:
    """Return the ascending positions of those of `length` rows that may pass some conditions."""
    found = set[int]()
    for condition in conditions:
        tests = (test(field, values) for field, values in condition.items())
        if not (passed := [set(compress(count(), results)) for results in tests if results is not None]):
            return range(length)
        found |= set.intersection(*passed)
    return sorted(found)


def _concatenated(batches: Sequence[pa.RecordBatch]) -> pa.RecordBatch | None:
    """Return the rows of some batches as one, in the types of the first, or None without any."""
    if len(batches) < 2:
        return batches[0] if batches else None
    import pyarrow as pa

    schema = batches[0].schema
    return pa.concat_batches([rows if rows.schema == schema else rows.cast(schema) for rows in batches])
