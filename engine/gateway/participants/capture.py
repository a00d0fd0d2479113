"""Change capture records the changes of statements that DuckDB runs (see `catalog/capture.py`).

`dml/point` captures those of point statements. Captured rows are part of the transaction that wrote them, and
are logged as values. Appending to a delta table takes no lock, so a view never makes writers wait for each other or for
a compaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import chain, product
from typing import TYPE_CHECKING

from ...catalog.capture import Capture, capture_of, delta_columns, delta_id, lowered
from ...storage.operations import CAPTURED, Operation, apply
from ...threads import run_in_background
from ...transactions.lock_resources import note_append
from ...wal.rows import ROWS_NAME, Rows, arrow_batches, arrow_rows, chunked, round_trips_in_arrow
from ..catalog_cache import per_table, while_unchanged
from ..schema.columns import without_generated_columns
from ..shards.names import table_on
from .logged_rows import logged_rows
from .row_changes import RowChanges

if TYPE_CHECKING:
    from ...catalog.objects import Table
    from ...transactions.writer import ShardWriter
    from ...types import Column
    from ..connections.transactions import SessionTransactions
    from ..gateway import Gateway

_OVERLAPPED_BYTES = 256 << 10


@per_table(while_unchanged(lambda gateway: gateway.catalog))
def cached_capture(gateway: Gateway, table: Table) -> Capture | None:
    """Return how a table's changes are captured for subscribers and incremental views, or None if they are not."""
    return capture_of(gateway.catalog, table)


class ShardCapture:
    """This captures one statement on one shard, and must exist before it writes. All methods raise errors.Error."""

    def __init__(self, gateway: Gateway, table: Table, capture: Capture, writer: ShardWriter) -> None:
        self._table = table
        self._deltas = capture.deltas
        self._writer = writer
        self._streamed = without_generated_columns(gateway, table).columns if capture.is_streamed else ()
        names = {column.name for delta in capture.deltas for column in delta_columns(delta)}
        self._columns = columns = [
            column for column in table.columns if column.name in names or column in self._streamed
        ]
        self.changes = RowChanges(
            gateway, writer.connection, table, writer.number, columns, has_added=writer.changed
        )

    @staticmethod
    def finish(captures: Sequence[ShardCapture], transactions: SessionTransactions) -> None:
        """Log a statement's changed rows for subscribers, and append them to the change tables of incremental views.

        Only the session's thread may call this.
        """
        for capture in captures:
            for chunk in capture._chunks(capture._streamed) if capture._streamed else ():
                capture._writer.record(Operation(CAPTURED, list(lowered(capture._table.key)), chunk))
        if captures and (deltas := captures[0]._deltas):
            numbers = sorted({delta.placements[0] for delta in deltas})
            with transactions.atomic(numbers, is_certain=True) as writers:
                for delta in deltas:
                    note_append(transactions.open(), delta, delta.placements[0])
                rows = ShardCapture._delta_rows(captures)
                is_shared = any(capture._writer.number in numbers for capture in captures)
                _append(
                    writers, list(rows) if is_shared else rows
                )  # A connection runs one statement at a time.
        for capture in captures:
            capture.changes.close()

    @staticmethod
    def _delta_rows(captures: Sequence[ShardCapture]) -> Iterator[tuple[Table, Rows]]:
        """Yield (change table, chunk of changed rows) pairs for each incremental view of the written table.

        As Arrow, the changes are read once for all, and joined across shards.
        """
        deltas, columns = captures[0]._deltas, captures[0]._columns
        names, types = [column.name for column in columns], [column.type for column in columns]
        if not round_trips_in_arrow(types):
            for capture, delta in product(captures, deltas):
                yield from ((delta, chunk) for chunk in capture._chunks(delta_columns(delta)))
            return
        streams = (
            arrow_batches(capture._writer.connection, capture.changes.query(columns), types)
            for capture in captures
        )
        for chunk in chunked(chain.from_iterable(streams)):
            for delta in deltas:
                positions = [0, *(1 + names.index(column.name) for column in delta_columns(delta))]
                yield delta, arrow_rows([batch.select(positions) for batch in chunk])

    def _chunks(self, columns: Sequence[Column]) -> Iterator[Rows]:
        """Yield these columns of the statement's changed rows, with their weights, in chunks encoded for the WAL."""
        types = [column.type for column in columns]
        return logged_rows(self._writer.connection, self.changes.query(columns), types, is_open=True)


def _append(writers: Mapping[int, ShardWriter], chunks: Iterable[tuple[Table, Rows]]) -> None:
    """Insert chunks of changed rows into the change tables of incremental views, and log them, in order.

    DuckDB inserts a large chunk while this thread logs it and reads the next.
    """
    with ExitStack() as running:
        for delta, rows in chunks:
            running.close()
            target = writers[delta.placements[0]]
            name = table_on(target.number, delta.schema, delta.name)
            operation = Operation(
                f"INSERT INTO {name} SELECT {delta_id(target.transaction)}, * FROM {ROWS_NAME}", rows=rows
            )
            insert = partial(apply, target.connection, operation)
            if len(rows.data) >= _OVERLAPPED_BYTES:
                running.callback(run_in_background(insert, "duckraft-deltas"))
            else:
                insert()
            target.record(operation)
