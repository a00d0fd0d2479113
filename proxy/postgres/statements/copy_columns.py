"""This module converts COPY FROM STDIN values to spool columns, and builds the SQL that casts them for the table.

`duckraft.engine.postgres.values` reads the text. An invalid value is reported with its line number, before or while the
spool is loaded.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from duckraft.engine.errors import DataError
from duckraft.engine.lazy import dataclass
from duckraft.engine.postgres.api import InputOptions, bound_of, input_of, shortened
from duckraft.engine.types import Column

from .copy_rows import LINE, bad_line, column_name

if TYPE_CHECKING:
    import pyarrow as pa

_MANY_DIGITS = r"[.]\d{11}|\d{29}|[eE]"


@dataclass(frozen=True, slots=True)
class Target:
    """A `Target` is a column that COPY fills. `table` is the name used in error messages."""

    table: str
    column: Column
    options: InputOptions

    def sql(self, index: int) -> str:
        """Return the SQL expression that casts buffered COPY column `index` to this column's type and length."""
        # Imported lazily: it needs Arrow.
        from duckraft.engine.postgres.api import cast_sql

        value, bound = cast_sql(column_name(index), self.column.type), bound_of(self.column)
        return value if bound is None or not bound.length else bound.cut(value)

    def prepared(self, texts: pa.Array, lines: pa.Array) -> pa.Array:
        """Normalize an Arrow column of COPY text. Raises DataError with the line of an invalid value."""
        from duckraft.engine.postgres.api import normalized_column

        return normalized_column(
            texts, self.column.type, self.options, lambda error, row: self.located(error, lines[row].as_py())
        )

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
    for index, target in enumerate(targets):
        bound = bound_of(target.column, rounds=rounds) if target.column.declared else None
        if bound is None:
            continue
        import pyarrow.compute

        compute: Any = (
            pyarrow.compute
        )  # Its functions are generated on import, so type checkers cannot see them.
        texts = batch.column(index)
        if bound.length:
            doubtful = compute.greater(compute.utf8_length(texts), bound.length)
        else:
            doubtful = compute.match_substring_regex(texts, _MANY_DIGITS)
        if not compute.any(doubtful).as_py():
            continue
        lines = compute.filter(batch.column(LINE), doubtful).to_pylist()
        for text, line in zip(compute.filter(texts, doubtful).to_pylist(), lines, strict=True):
            try:
                bound.fits(text)
            except DataError as error:
                raise target.located(error, line) from None
