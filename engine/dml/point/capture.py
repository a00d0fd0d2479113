"""Captures the old and new rows of point statements into the write sets (`catalog/capture.py`)."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from ...catalog.capture import Capture, delta_columns, delta_id, lowered
from ...gateway.shards.names import user_table
from ...storage.operations import CAPTURED, Operation
from ...storage.row_writes import type_name
from ...storage.write_set import RowLayout
from ...transactions.lock_resources import note_append
from ...types import Column, Row, quote_identifier

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...transactions.transaction import Transaction


class PointCapture:
    """A `PointCapture` captures the writes to one table.

    `held` has the columns of its `RowLayout`, and `is_possible` says whether they include all captured columns.
    """

    def __init__(self, table: Table, held: Sequence[Column], capture: Capture) -> None:
        positions = {column.name: at for at, column in enumerate(held)}
        streamed = table.columns if capture.is_streamed else ()
        wanted = [streamed, *map(delta_columns, capture.deltas)]
        self.is_possible = all(column.name in positions for columns in wanted for column in columns)
        self._key = lowered(table.key)
        self._streamed, *others = (
            [positions.get(column.name, 0) for column in columns] for columns in wanted
        )
        self._deltas = [*zip(capture.deltas, map(_layout, capture.deltas), others, strict=True)]

    def put(
        self,
        transaction: Transaction,
        number: int,
        old: Row | None,
        new: Row | None,
        changed: Collection[int] | None,
    ) -> None:
        """Record a write's old and new row in the write sets, for change streams and incremental views.

        `number` is the written shard, and `changed` has the positions that an update sets.
        """
        rows = [(weight, row) for weight, row in ((-1, old), (1, new)) if row is not None]
        if self._streamed:
            values = [(weight, *map(row.__getitem__, self._streamed)) for weight, row in rows]
            transaction.write_set(number).captured.append(Operation(CAPTURED, [*self._key, values]))
        id_ = delta_id(transaction.log_id) if self._deltas else 0
        for delta, layout, positions in self._deltas:
            if changed is None or any(at in changed for at in positions):
                place = delta.placements[0]
                note_append(transaction, delta, place)
                writes = transaction.write_set(place)
                for weight, row in rows:
                    writes.put(layout, (), (id_, weight, *map(row.__getitem__, positions)), None)


def _layout(delta: Table) -> RowLayout:
    """Return the keyless `RowLayout` with which rows are appended to a delta table."""
    fields = tuple((quote_identifier(column.name), type_name(column.type)) for column in delta.columns)
    return RowLayout(delta.key, user_table(delta), fields, (), "false")
