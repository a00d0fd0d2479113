"""Where the rows of an open result wait, and how many of them are fetched at once."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from ...types import Column, Row

BATCH_ROWS = 2048
ARROW_BATCH_ROWS = 16_384
ARROW_NESTING = 60
"""Arrow's readers refuse schemas of about 64 levels, some of which are not the type's."""


def nests_too_deep(columns: Sequence[Column]) -> bool:
    """Whether values may be nested deeper than Arrow takes: no type has fewer brackets than levels."""
    return any(
        len(one.type) > ARROW_NESTING and one.type.count("[") + one.type.count("(") > ARROW_NESTING
        for one in columns
    )


class RowSource(Protocol):
    """Where rows wait to be fetched: a connection of DuckDB, or what behaves like one."""

    def fetchmany(self, size: int) -> list[Row]:
        """Up to `size` more rows; an empty list at the end."""
        ...

    def fetchall(self) -> list[Row]:
        """All rows that are left."""
        ...
