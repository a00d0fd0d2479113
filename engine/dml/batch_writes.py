"""Batch writes are the typed entry point for writing Arrow rows to a table.

A `BatchWrite` says what to do with the rows. It is run as a short statement that reads them as `INPUT_ROWS`, so that
privileges, policies, statistics and forwarding apply as to any other. That statement is the same for every batch, and
is therefore planned once. Nothing treats it differently from one that a client has written.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import field
from enum import Enum
from typing import TYPE_CHECKING, Protocol

from ..lazy import dataclass
from ..types import quote_identifier
from ..wal.rows import INPUT_ROWS

if TYPE_CHECKING:
    import pyarrow as pa

_ROWS = quote_identifier(INPUT_ROWS)
_TARGET = '"duckraft target"'
"""The table needs an alias, since it may be named `excluded`."""


class Execute[R](Protocol):
    """This is the method `execute` of a session."""

    def __call__(self, sql: str, *, rows: pa.RecordBatchReader | pa.RecordBatch, written: str) -> R:
        """Run a statement in DuckDB's dialect that reads some rows."""


class BatchAction(Enum):
    """A `BatchAction` says what becomes of a row whose key exists, and of one whose key does not."""

    INSERT = "INSERT"
    """An existing key is an error."""
    IGNORE = "INSERT OR IGNORE"
    REPLACE = "INSERT OR REPLACE"
    UPSERT = "UPSERT"
    """An existing row gets the values of the other columns."""
    UPDATE = "UPDATE"
    """A missing row is skipped."""
    DELETE = "DELETE"


@dataclass(frozen=True, slots=True)
class BatchWrite:
    """A `BatchWrite` describes a write to the table with the quoted name `table`.

    - `values` maps each written column to an expression over the columns of the rows. Without it, they match by name.
    - `key` has the same for the columns that identify a row, which UPSERT, UPDATE and DELETE need.
    - `returning` is a select list.
    """

    table: str
    values: Mapping[str, str] | None = None
    action: BatchAction = BatchAction.INSERT
    key: Mapping[str, str] = field(default_factory=dict)
    returning: str = ""

    def run[R](
        self, execute: Execute[R], rows: pa.RecordBatchReader | pa.RecordBatch, written: str = ""
    ) -> R:
        """Write rows in a session, and return the result. `written` is the client's text. Raises errors.Error."""
        sql = self.sql()
        return execute(sql, rows=rows, written=written or sql)

    def sql(self, source: str = _ROWS) -> str:
        """Return the statement in DuckDB's dialect, which takes the rows from the relation `source`."""
        if self.action is BatchAction.DELETE:
            keys = f"SELECT {', '.join(self.key.values())} FROM {source}"
            text = f"DELETE FROM {self.table} WHERE ({_names(list(self.key))}) IN ({keys})"
        else:
            text = self._update(source) if self.action is BatchAction.UPDATE else self._insert(source)
        return f"{text} RETURNING {self.returning}" if self.returning else text

    def _insert(self, source: str) -> str:
        """Return the statement of an action that inserts."""
        rows = f"BY NAME SELECT * FROM {source}"
        if self.values is not None:
            rows = f"({_names(list(self.values))}) SELECT {', '.join(self.values.values())} FROM {source}"
        if self.action is not BatchAction.UPSERT:
            return f"{self.action.value} INTO {self.table} {rows}"
        others = [quote_identifier(name) for name in self.values or () if name not in self.key]
        action = (
            f"UPDATE SET {', '.join(f'{column} = excluded.{column}' for column in others)}"
            if others
            else "NOTHING"
        )
        return (
            f"INSERT INTO {self.table} AS {_TARGET} {rows} ON CONFLICT ({_names(list(self.key))}) DO {action}"
        )

    def _update(self, source: str) -> str:
        """Return the statement of an UPDATE. Its expressions cannot see the table's columns."""
        values, key = self.values or {}, self.key
        listed = ", ".join(f"{value} AS c{at}" for at, value in enumerate([*values.values(), *key.values()]))
        assigned = ", ".join(f"{quote_identifier(name)} = given.c{at}" for at, name in enumerate(values))
        matches = " AND ".join(
            f"{_TARGET}.{quote_identifier(name)} = given.c{at}" for at, name in enumerate(key, len(values))
        )
        rows = f"(SELECT {listed} FROM {source}) AS given"
        return f"UPDATE {self.table} AS {_TARGET} SET {assigned} FROM {rows} WHERE {matches}"


def _names(columns: Sequence[str]) -> str:
    """Return the quoted names of some columns, separated by commas."""
    return ", ".join(map(quote_identifier, columns))
