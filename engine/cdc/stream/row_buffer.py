"""A table's old and new rows are buffered in a temporary table, as input for `net_changes.py`."""

from __future__ import annotations

from collections.abc import Sequence

from ...adapter import duck
from ...catalog.objects import Table
from ...storage.row_writes import batch_insert
from ...types import Row, quote_identifier
from ...wal.rows import ROWS_NAME, Rows, bound
from .net_changes import value_columns


class ChangeBuffer:
    """Each buffered row has the number of its change in the batch, and a weight. All methods raise errors.Error.

    `table` has the currently stored columns. `like` is a query with those columns, for types that SQL cannot spell.
    """

    def __init__(self, connection: duck.Connection, number: int, table: Table, like: str = "") -> None:
        self.name = f"temp.main.{quote_identifier(f'duckraft caught {number}')}"
        self.table = table
        self.is_empty = True
        self._connection = connection
        types = [column.type for column in table.columns]
        self._fields = [
            ("change", "INTEGER"),
            ("sign", "BIGINT"),
            *zip(value_columns(table), types, strict=True),
        ]
        like = like or f"SELECT {', '.join(f'CAST(NULL AS {kind})' for kind in types)}"
        duck.execute(
            connection,
            f"CREATE TEMP TABLE {self.name} AS SELECT 0 AS change, 0::BIGINT AS sign, *"
            f" FROM ({like}) one({', '.join(value_columns(table))}) LIMIT 0",
        )

    def add(self, query: str) -> None:
        """Insert a query's rows into the buffer. Each has a commit number, a signed row count and the values."""
        duck.execute(self._connection, f"INSERT INTO {self.name} {query}")
        self.is_empty = False

    def add_values(self, rows: Sequence[Row]) -> None:
        """Insert tuples into the buffer. Each has a commit number, a signed row count and the values."""
        if rows:
            duck.execute(self._connection, *batch_insert(self.name, self._fields, rows))
            self.is_empty = False

    def add_chunk(self, change: int, rows: Rows) -> None:
        """Insert Arrow rows into the buffer under one commit number. Each has a signed row count and the values."""
        with bound(self._connection, rows):
            self.add(f"SELECT {change}, * FROM {ROWS_NAME}")

    def clear(self) -> None:
        """Discard the rows by recreating the table, since DELETE would not free the space."""
        if not self.is_empty:
            duck.execute(
                self._connection, f"CREATE OR REPLACE TEMP TABLE {self.name} AS FROM {self.name} LIMIT 0"
            )
            self.is_empty = True
