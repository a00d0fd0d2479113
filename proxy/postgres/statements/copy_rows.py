"""The readers of COPY FROM STDIN produce batches of rows.

A batch has one text column per target column, and one with each row's line number for error messages. DuckDB interprets
the text when the spool is loaded.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Protocol

from duckraft.engine.errors import DataError

if TYPE_CHECKING:
    import pyarrow as pa

LINE = "line"
"""This column holds the one-based line number."""


def column_name(index: int) -> str:
    """Return the positional name, such as `c0`, of a column in an Arrow batch of COPY rows."""
    return f"c{index}"


class RowReader(Protocol):
    """A `RowReader` parses a client's COPY data into rows."""

    def read(self, data: bytes, *, last: bool) -> Iterator[pa.RecordBatch]:
        """Parse a chunk of COPY data, and yield the complete rows as Arrow batches.

        `last` marks the end of input. Raises DataError.
        """
        ...


def bad_line(
    table: str, line: int, message: str, *, column: str | None = None, sqlstate: str = "22P04"
) -> DataError:
    """Return the error for an invalid line of COPY data. `line` is one-based, or 0 if there is no line."""
    place = f"COPY {table}" + (f", line {line}" if line else "") + (f", column {column}" if column else "")
    return DataError(f"{place}: {message}", sqlstate=sqlstate)
