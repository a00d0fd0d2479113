"""This module defines the interface of a result's row source, and the batch sizes for fetching."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from ...types import Column, Row

BATCH_ROWS = 2048
ARROW_BATCH_ROWS = 16_384
ARROW_NESTING = 60
"""Arrow's readers reject schemas about 64 levels deep, including some levels outside the column type."""


def nests_too_deep(columns: Sequence[Column]) -> bool:
    """Return whether a column may exceed Arrow's nesting limit. A type's bracket count bounds its depth."""
    return any(
        len(one.type) > ARROW_NESTING and one.type.count("[") + one.type.count("(") > ARROW_NESTING
        for one in columns
    )


class RowSource(Protocol):
    """A `RowSource` supplies pending rows. It is a DuckDB connection, or an object that behaves like one."""

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end."""
        ...

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        ...
