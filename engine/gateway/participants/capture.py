"""Change capture for statements that DuckDB runs (`catalog/capture.py`); `executor/dml/point` has that of the others.

Promises: captured rows are a part of the transaction that wrote them, and are logged as values. Appending to a delta
table takes no lock, so writers never wait for each other or for a compaction because of a view.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from ...catalog.capture import Capture, capture_of, delta_columns, delta_id
from ...storage.operations import CAPTURED, Operation, apply
from ...storage.rows import ROWS_NAME, Rows
from ...transactions.transactions import note_append
from ..columns import stored
from ..shards.names import table_on
from .logged_rows import logged_rows
from .row_changes import RowChanges

if TYPE_CHECKING:
    from ...catalog.model import Table
    from ...transactions.writer import ShardWriter
    from ...types import Column
    from ..connections.transactions import SessionTransactions
    from ..gateway import Gateway


class Captures:
    """Those of a database's tables: `gateway.shared(Captures)`. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: tuple[object, dict[tuple[str, str], Capture | None]] = (None, {})

    def of(self, table: Table) -> Capture | None:
        """As `capture_of`, in the catalog in force."""
        catalog, (seen, known) = self._gateway.catalog, self._known
        if seen is not catalog:
            self._known = _, known = catalog, {}
        if table.key not in known:
            known[table.key] = capture_of(catalog, table)
        return known[table.key]


class ShardCapture:
    """That of one statement on one shard. It is made before the statement writes. All methods raise errors.Error."""

    def __init__(self, gateway: Gateway, table: Table, capture: Capture, writer: ShardWriter) -> None:
        self._table = table
        self._deltas = capture.deltas
        self._writer = writer
        self._streamed = stored(gateway, table).columns if capture.is_streamed else ()
        names = {one.name for delta in capture.deltas for one in delta_columns(delta)}
        columns = [one for one in table.columns if one.name in names or one in self._streamed]
        self.changes = RowChanges(
            gateway, writer.connection, table, writer.number, columns, has_added=writer.changed
        )

    def finish(self, transactions: SessionTransactions, *, has_changed: bool) -> None:
        """Pass on what the statement has changed. Only the session's thread may call this."""
        if has_changed and self._streamed:
            for chunk in self._chunks(self._streamed):
                self._writer.record(Operation(CAPTURED, list(self._table.key), chunk))
        for delta in self._deltas if has_changed else ():
            number = delta.placements[0]
            with transactions.atomic([number], is_certain=True) as writers:
                note_append(transactions.open(), delta, number)
                self._append(delta, writers[number])
        self.changes.close()

    def _append(self, delta: Table, target: ShardWriter) -> None:
        name = table_on(target.number, delta.schema, delta.name)
        insert = f"INSERT INTO {name} SELECT {delta_id(target.transaction)}, * FROM {ROWS_NAME}"
        chunks = self._chunks(delta_columns(delta))
        for chunk in (
            list(chunks) if target is self._writer else chunks
        ):  # A connection runs one statement at a time.
            apply(target.connection, operation := Operation(insert, rows=chunk))
            target.record(operation)

    def _chunks(self, columns: Sequence[Column]) -> Iterator[Rows]:
        types = [one.type for one in columns]
        return logged_rows(self._writer.connection, self.changes.query(columns), types, is_open=True)
