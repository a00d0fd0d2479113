"""What the distributed planner asks of DuckDB and of the cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from ...catalog.model import Table
from ...lazy import dataclass
from ...types import Parameters
from ..binder import Function
from ..plan import Plan


@dataclass(frozen=True, slots=True)
class BoundTable:
    """A table of the catalog, as it appears in a bound plan: the first branch of a UNION ALL.

    other_branches: how many more belong to it. collations: by the names of its columns.
    """

    table: Table
    other_branches: int
    collations: Mapping[str, str]


class Environment(Protocol):
    """The coordinator's DuckDB. Methods raise UnsupportedError where it has no answer."""

    @property
    def group_count(self) -> int:
        """Groups are the places 0 to this number − 1; the coordinator is the place with this number."""
        ...

    def export(self, sql: str, parameters: Parameters) -> str:
        """Return the bound plan of a query as SQL."""
        ...

    def table(self, name: Sequence[str], *, has_rowid: bool) -> BoundTable | None:
        """The table that a bound plan reads under this full name; None for a relation of the coordinator alone."""
        ...

    def name_at_coordinator(self, table: Table) -> str:
        """The SQL name of a local table."""
        ...

    def functions(self) -> Mapping[str, Function]:
        """All functions by name in lower case."""
        ...

    def types(self, query: str, *, is_constant: bool = True) -> Sequence[str]:
        """The types of a query's columns. is_constant: they depend on its text alone."""
        ...

    def literal(self, call: str) -> tuple[str, str]:
        """The value of a call that is constant within the statement, as an SQL string, and its type."""
        ...

    def values(self, constants: Sequence[str]) -> Sequence[Any] | None:
        """The values of constant expressions; None if one of them fails."""
        ...


class Statistics(Protocol):
    """Estimates of the data. Conditions and expressions name the table's columns; None means unknown."""

    def rows(self, table: Table) -> int:
        """The rows of a table, or of one copy of a reference table."""
        ...

    def selectivity(self, table: Table, condition: str) -> float | None:
        """The share of the rows for which a condition holds."""
        ...

    def distinct(self, table: Table, expressions: Sequence[str], condition: str) -> float | None:
        """The distinct combinations of these values, among the rows for which the condition holds if there is one."""
        ...

    def source_rows(self, relation: str) -> int | None:
        """The rows of a relation of the coordinator that is no table of the catalog."""
        ...


@dataclass(frozen=True, slots=True)
class Exchanges:
    """This lets the planner move rows between shards."""

    environment: Environment
    statistics: Statistics
    with_estimates: bool = True
    """Every fragment gets an estimate, for EXPLAIN. Otherwise only what a decision needs is estimated."""
    accepts: Callable[[Plan], bool] = lambda _plan: True
    """It tells whether the executor can run a plan."""
