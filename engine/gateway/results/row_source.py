"""A result fetches its rows through the row source interface, in batches of defined sizes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Protocol

from ...types import Column, Row

if TYPE_CHECKING:
    import pyarrow as pa

BATCH_ROWS = 2048
ARROW_BATCH_ROWS = 16_384
ARROW_NESTING = 60
"""Arrow's readers reject schemas about 64 levels deep, including some levels outside the column type."""


def nests_too_deep(columns: Sequence[Column]) -> bool:
    """Return whether a column may exceed Arrow's nesting limit. A type's bracket count bounds its depth."""
    return any(
        len(column.type) > ARROW_NESTING and column.type.count("[") + column.type.count("(") > ARROW_NESTING
        for column in columns
    )


class RowSource(Protocol):
    """A `RowSource` supplies pending rows. It is a DuckDB connection, or an object that behaves like one."""

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end."""
        ...

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        ...


class RowObserver(Protocol):
    """A `RowObserver` sees a result's rows on their way to the reader, as the result cache does."""

    taken: Callable[[], None]
    """This is called if the rows are fetched all at once, in a format that cannot be observed."""

    def add(self, rows: Sequence[Row]) -> None:
        """Copy rows of Python values, or abandon the copy if they are too large or inexact."""

    def passing(self, schema: pa.Schema, batches: Iterator[pa.RecordBatch]) -> Iterator[pa.RecordBatch]:
        """Pass Arrow batches on, and store a copy in the result cache at their end, unless it grows too large."""

    def end(self) -> None:
        """After the last row, store the copied rows in the result cache, unless the copy was abandoned."""
