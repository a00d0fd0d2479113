"""COPY FROM STDIN values are converted to spool columns, which generated SQL casts for the table.

`duckraft.engine.postgres.values` reads the text. An invalid value is reported with its line number, before or while the
spool is loaded.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from duckraft.engine.errors import DataError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.api import InputOptions, input_of, shortened
from duckraft.engine.types import Column

from .copy_rows import LINE, bad_line, column_name

if TYPE_CHECKING:
    import pyarrow as pa


@dataclass(frozen=True, slots=True)
class Target:
    """A `Target` is a column that COPY fills. `table` is the name used in error messages."""

    table: str
    column: Column
    options: InputOptions

    def sql(self, index: int) -> str:
        """Return the SQL expression that casts buffered COPY column `index` to this column's type and length."""
        # Imported lazily: it needs Arrow.
        from duckraft.engine.postgres.api import column_sql

        return column_sql(column_name(index), self.column)

    def prepared(self, texts: pa.Array, lines: pa.Array) -> pa.Array:
        """Normalize an Arrow column of COPY text. Raises DataError with the line of an invalid value."""
        from duckraft.engine.postgres.api import normalized_column

        return normalized_column(texts, self.column.type, self.options, partial(self.fail, lines))

    def fail(self, lines: pa.Array, error: DataError, row: int) -> None:
        """Raise the error of a row with its line."""
        raise self.located(error, lines[row].as_py()) from None

    def wrong(self, text: str, line: int) -> DataError:
        """Return the error for text that DuckDB has failed to cast to the column's type."""
        kind = self.column.type
        reader = input_of(kind)
        if reader is None:
            message = f'invalid input syntax for type {kind.lower()}: "{shortened(text)}"'
            return self.located(DataError(message, sqlstate="22P02"), line)
        try:
            reader.normalize(text, self.options)
        except (ValueError, OverflowError) as cause:
            return self.located(reader.error(text, cause), line)
        return self.located(reader.error(text, ValueError() if kind == "JSON" else OverflowError()), line)

    def located(self, error: DataError, line: int) -> DataError:
        """Return the error about a value with its line and column added."""
        found = bad_line(self.table, line, error.message, column=self.column.name, sqlstate=error.sqlstate)
        found.hint = error.hint
        return found


def prepared_batch(batch: pa.RecordBatch, targets: Sequence[Target]) -> pa.RecordBatch:
    """Return an Arrow batch of COPY text normalized for DuckDB's casts. Raises DataError."""
    import pyarrow as pa

    lines = batch.column(LINE)
    arrays = [target.prepared(batch.column(index), lines) for index, target in enumerate(targets)]
    return pa.RecordBatch.from_arrays([*arrays, lines], names=[*map(column_name, range(len(targets))), LINE])


def check_bounds(batch: pa.RecordBatch, targets: Sequence[Target], *, rounds: bool) -> None:
    """Raise DataError for a value that its column would truncate, such as a number with too many decimals."""
    from duckraft.engine.postgres.api import check_bound

    for index, target in enumerate(targets):
        check_bound(
            batch.column(index), target.column, partial(target.fail, batch.column(LINE)), rounds=rounds
        )
