"""The fast path applies aggregates, DISTINCT, ORDER BY and LIMIT to the few rows that a query has found by key.

The result equals DuckDB's under its default order settings, or UnsupportedError is raised. `compiler.py` reads the
query's clauses, and `execution.py` provides the consistent snapshot.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import field
from functools import partial, reduce
from operator import itemgetter
from typing import Any

from sqlglot import exp

from ...lazy import dataclass
from ...storage.failures import UnsupportedError
from ...storage.row_writes import type_name
from ...types import Row
from .expressions import Arguments, Compiler, Evaluate
from .values import EXACT, SIGNED, cast_to, decimal_size

Aggregate = Callable[[Sequence[Row]], Any]


@dataclass(slots=True)
class RowSet:
    """A `RowSet` describes how a query turns its matching rows into its result.

    `order` lists positions in the table's rows, each with a flag for descending order. If there are `aggregates`, they
    are the result's columns.
    """

    aggregates: list[Aggregate] = field(default_factory=list)
    order: list[tuple[int, bool]] = field(default_factory=list)
    is_distinct: bool = False
    limit: Evaluate | None = None
    offset: Evaluate | None = None

    def window(self, arguments: Arguments) -> slice:
        """Return the part of the result that LIMIT and OFFSET leave. Raises UnsupportedError."""
        start = (self.offset and self.offset(arguments, ())) or 0
        count = self.limit and self.limit(arguments, ())
        return slice(start, None if count is None else start + count)

    def result(self, rows: list[Row], output: Sequence[int]) -> list[Row]:
        """Apply a query's aggregates, ORDER BY and DISTINCT to its matching rows, and return the result rows.

        `output` has the positions of the selected columns.
        """
        if self.aggregates:
            return [tuple([aggregate(rows) for aggregate in self.aggregates])]
        for at, descends in reversed(self.order):
            if any(row[at] is None for row in rows):
                raise UnsupportedError("a sort key is NULL")
            rows.sort(key=itemgetter(at), reverse=descends)
        found = [tuple([row[at] for at in output]) for row in rows]
        return list(dict.fromkeys(found)) if self.is_distinct else found


def comparable(compiler: Compiler, node: exp.Expr) -> int:
    """Return the position of a column. Raises UnsupportedError unless Python orders its values as DuckDB does."""
    at, kind = compiler.column(node)
    if kind in ("DOUBLE", "JSON"):
        raise UnsupportedError(f"only DuckDB can compare values of type {kind}")
    return at


def aggregate_of(compiler: Compiler, node: exp.Expr) -> Aggregate:
    """Compile `count`, `sum`, `min` or `max` of a column, optionally cast to an integer. Raises UnsupportedError."""
    extra = {name for name, value in node.args.items() if value} - {"this", "to", "big_int"}
    if isinstance(node, exp.Cast) and not extra and (kind := type_name(compiler.written(node.to))) in SIGNED:
        inner, cast = aggregate_of(compiler, node.this), cast_to(kind) or int
        return lambda rows: None if (value := inner(rows)) is None else cast(value)
    if extra or type(node) not in _AGGREGATES:
        raise UnsupportedError(f"only DuckDB can evaluate {compiler.written(node)}")
    if isinstance(node, exp.Count) and (node.this is None or node.this == exp.Star()):
        return len
    at, function = comparable(compiler, node.this), _AGGREGATES[type(node)]
    kind = compiler.column(node.this)[1]
    if isinstance(node, exp.Sum) and kind not in SIGNED:
        if not kind.startswith("DECIMAL") or decimal_size(kind)[0] > _SUMMED_DIGITS:
            raise UnsupportedError(f"only DuckDB can sum values of type {kind}")
        function = partial(reduce, EXACT.add)
    empty_result = 0 if isinstance(node, exp.Count) else None

    def aggregate(rows: Sequence[Row]) -> Any:
        values = [row[at] for row in rows if row[at] is not None]
        return function(values) if values else empty_result

    return aggregate


_AGGREGATES: dict[type, Callable[[list[Any]], Any]] = {
    exp.Count: len,
    exp.Sum: sum,
    exp.Min: min,
    exp.Max: max,
}
_SUMMED_DIGITS = 30
"""The sum of a few decimals of this width cannot overflow 38 digits."""
