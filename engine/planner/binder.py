"""What the planner asks DuckDB, without opening a connection of its own."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from ..catalog.model import Table
from ..lazy import dataclass
from ..types import Column
from .estimates import Counted


@dataclass(frozen=True, slots=True)
class Function:
    """What is known of a function name. kind: `scalar`, `aggregate`, `macro`, `table`, `table_macro` or `pragma`.

    consistent: two calls with the same arguments give the same value.
    """

    kind: str
    consistent: bool


class Binder(Protocol):
    """DuckDB as the gateway has it: every table of the catalog is there under its own name."""

    def describe(self, sql: str) -> tuple[Column, ...] | None:
        """Names and types of a query's result; None for a query that does not bind."""
        ...

    def functions(self) -> Mapping[str, Function]:
        """All functions by name in lower case."""
        ...

    def same_meaning(self, one: str, other: str) -> bool:
        """Whether DuckDB's own parser reads two texts as the same statement. False if it cannot say."""
        ...

    def is_collated(self, table: Table, /) -> bool:
        """Whether a column of the table has a collation."""
        ...

    def counts(self, sql: str) -> tuple[int, ...] | None:
        """The one row of a query that counts a few rows, for an estimate; None if it fails."""
        ...

    def estimated_rows(self, sql: str, counted: Counted | None = None) -> int | None:
        """About how many rows a query gives; None if DuckDB cannot say.

        counted: where running the statement shows how many there are, if it does: the answer learns from that.
        """
        ...
