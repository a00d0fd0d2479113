"""A table filter records the equalities under which a query reads a table.

A write to any other row cannot change the query's result.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..catalog.objects import Table
from ..lazy import dataclass
from ..sharding import OneOf
from ..storage.row_writes import Field, RowFilter
from ..types import INTEGER_TYPES, Parameters, fold, quote_identifier
from .comparison import Comparison, Operator

_EXACT_TYPES = frozenset({*INTEGER_TYPES, "VARCHAR", "UUID"})
"""Python and DuckDB agree on which values of these types are equal. Point writes refuse tables with a collation."""


@dataclass(frozen=True, slots=True)
class TableFilter:
    """A `TableFilter` holds one table reference's equalities and their columns, with parameters unbound."""

    table: tuple[str, str]
    equalities: tuple[tuple[Comparison, Field], ...]

    def bind(self, parameters: Parameters, literals: Sequence[str] | None = None) -> RowFilter:
        """Substitute one execution's parameters, and return a filter with the allowed values of each column."""
        values = {
            field: frozenset(predicate.values)
            for comparison, field in self.equalities
            if isinstance(predicate := comparison.predicate(field[1], parameters, literals), OneOf)
        }
        return RowFilter(self.table, values)


def table_filter(table: Table, comparisons: Sequence[Comparison]) -> TableFilter:
    """Build a table's filter from its `=` and IN comparisons on integer, VARCHAR and UUID columns."""
    equalities = (
        (comparison, (quote_identifier(column.name), column.type))
        for comparison in comparisons
        for column in table.columns
        if comparison.operator is Operator.IN
        and column.type in _EXACT_TYPES
        and fold(column.name) == fold(comparison.column)
    )
    return TableFilter(table.key, tuple(equalities))
