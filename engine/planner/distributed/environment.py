"""The environment is the distributed planner's interface to DuckDB and the cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from ...catalog.objects import Table
from ...lazy import dataclass
from ...types import Parameters
from ..binder import Function
from ..plan import Plan


@dataclass(frozen=True, slots=True)
class BoundTable:
    """A `BoundTable` is a catalog table, which a bound plan shows as the first branch of a UNION ALL.

    `other_branches` counts its remaining branches, and `collations` is keyed by column name.
    """

    table: Table
    other_branches: int
    collations: Mapping[str, str]


class Environment(Protocol):
    """This is the interface to the coordinator's DuckDB. Methods raise UnsupportedError if it cannot answer."""

    @property
    def group_count(self) -> int:
        """Return the number n of replication groups. They are locations 0 to n − 1, and the coordinator is n."""
        ...

    def export(self, sql: str, parameters: Parameters) -> str:
        """Return the bound plan of a query as SQL."""
        ...

    def table(self, name: Sequence[str], *, has_rowid: bool) -> BoundTable | None:
        """Return the catalog table for a name in DuckDB's bound plan, or None for a coordinator-only relation."""
        ...

    def name_at_coordinator(self, table: Table) -> str:
        """Return the SQL name under which the coordinator reads a table that is not distributed."""
        ...

    def functions(self) -> Mapping[str, Function]:
        """Return all functions by lowercase name."""
        ...

    def types(self, query: str, *, is_constant: bool = True) -> Sequence[str]:
        """Return a query's column types. `is_constant` means that they depend only on its text."""
        ...

    def literal(self, call: str) -> tuple[str, str]:
        """Evaluate a call that is constant within the statement, and return its SQL string literal and type."""
        ...

    def values(self, constants: Sequence[str]) -> Sequence[Any] | None:
        """Evaluate constant expressions, or return None if any fails."""
        ...


class Statistics(Protocol):
    """This provides data estimates. Conditions and expressions use the table's column names; None means unknown."""

    def rows(self, table: Table) -> int:
        """Estimate a table's rows, counting one copy of a reference table."""
        ...

    def selectivity(self, table: Table, condition: str) -> float | None:
        """Estimate the fraction of rows that satisfy a condition."""
        ...

    def distinct(self, table: Table, expressions: Sequence[str], condition: str) -> float | None:
        """Estimate the distinct combinations of expressions, among the rows that satisfy any given condition."""
        ...

    def source_rows(self, relation: str) -> int | None:
        """Estimate the rows of a coordinator relation that is not a catalog table."""
        ...


@dataclass(frozen=True, slots=True)
class ExchangeContext:
    """This holds what the planner needs to plan shuffles and broadcasts between shards."""

    environment: Environment
    statistics: Statistics
    with_estimates: bool = True
    """Every fragment gets an estimate, for EXPLAIN. Otherwise only what a decision needs is estimated."""
    accepts: Callable[[Plan], bool] = lambda _plan: True
    """This returns whether the executor can run a plan."""
