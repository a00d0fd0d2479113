"""This interface lets the planner consult DuckDB without opening a connection."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from ..catalog.objects import Table
from ..lazy import dataclass
from ..types import Column
from .estimates import CardinalitySource


@dataclass(frozen=True, slots=True)
class Function:
    """A `Function` describes a function name.

    `kind` is `scalar`, `aggregate`, `macro`, `table`, `table_macro` or `pragma`. `consistent` means that equal
    arguments give equal results.
    """

    kind: str
    consistent: bool


class Binder(Protocol):
    """A `Binder` queries the gateway's DuckDB instance, where every catalog table has its user-visible name."""

    def describe(self, sql: str) -> tuple[Column, ...] | None:
        """Return a query's result columns, or None if it does not bind."""
        ...

    def functions(self) -> Mapping[str, Function]:
        """Return all functions by lowercase name."""
        ...

    def same_meaning(self, one: str, other: str) -> bool:
        """Return whether DuckDB parses two texts to the same statement, or False if that is unknown."""
        ...

    def is_collated(self, table: Table, /) -> bool:
        """Return whether any column of a table has a collation."""
        ...

    def calls_macro(self, sql: str, /) -> bool:
        """Return whether SQL may call a user's scalar macro."""
        ...

    def counts(self, sql: str) -> tuple[int, ...] | None:
        """Run a small counting query for an estimate, and return its single row, or None on failure."""
        ...

    def estimated_rows(self, sql: str, counted: CardinalitySource | None = None) -> int | None:
        """Estimate a query's row count, or return None if DuckDB cannot.

        `counted` says where execution reveals the actual count, which enables cardinality feedback.
        """
        ...
