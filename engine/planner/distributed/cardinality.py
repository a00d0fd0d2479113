"""The cardinality estimator predicts the row counts of operators.

Table filter selectivities and distinct counts are measured, but only when a decision needs them. Joins assume that the
side with fewer distinct keys has a subset of the other's. Estimates only choose among equivalent plans.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from math import inf, prod

from ...types import quote_identifier
from .environment import Statistics
from .expressions import (
    EQUAL,
    NOT_NULL,
    Column,
    Expr,
    Trait,
    combine_conditions,
    op_of,
    sql_of,
    substitute,
    uncast,
    width,
)
from .operators import (
    Aggregate,
    Distinct,
    Extend,
    Filter,
    Join,
    JoinKind,
    Lateral,
    Limit,
    Node,
    Reference,
    Scan,
    SetOperation,
    Source,
    Unnest,
)

_SELECTIVITY = {EQUAL: 0.1, "IN": 0.2, NOT_NULL: 0.95, "!=": 0.9}
_OTHER_SELECTIVITY = 0.4
_UNIQUE_FRACTION = 0.7
"""This fraction of distinct rows counts as unique. It is well below 1, because distinct counts are approximate."""
_RESAMPLE_FRACTION = 0.25
"""Fewer combinations than this share of the rows need no second estimate, which takes another sample."""
_UNNESTED_ROWS = 4
_UNKNOWN_ROWS = 1000
_SMALL_TABLE_ROWS = 200_000
"""Up to this size, distinct values are counted under a table's filters, which makes the count useless for others."""


class Estimator:
    """An `Estimator` estimates cardinalities for the plans of one query.

    `ctes` may grow during planning. `places` is the number of locations that may aggregate partially. With `is_bound`,
    it computes upper bounds by assuming that filters keep all rows, and so measures nothing that depends on the query's
    constants.
    """

    def __init__(
        self, statistics: Statistics, ctes: Mapping[str, Node], places: int, *, is_bound: bool = False
    ) -> None:
        self._statistics = statistics
        self._ctes = ctes
        self._location_count = places
        self._is_upper_bound = is_bound
        self._rows: dict[Node, float] = {}
        self._distinct: dict[tuple[Node, frozenset[Expr]], float] = {}

    def rows(self, node: Node) -> float:
        """Estimate an operator's rows over all locations, counting replicated rows once. The minimum is 1."""
        if node not in self._rows:
            self._rows[node] = max(1.0, self._estimate_rows(node))
        return self._rows[node]

    def bytes(self, node: Node, columns: Iterable[Column]) -> float:
        """Estimate the bytes that an operator outputs for the given columns."""
        return self.rows(node) * max(
            1, sum(width(column.type) for column in columns if column in node.columns)
        )

    def distinct(self, node: Node, expressions: Iterable[Expr]) -> float:
        """Estimate the distinct combinations of these expressions in an operator's rows."""
        wanted = frozenset(uncast(expr) for expr in expressions if expr.columns)
        if not wanted:
            return 1.0
        if any(expr.traits & Trait.SWOLLEN for expr in wanted):
            return self.rows(node)
        if (node, wanted) not in self._distinct:
            self._distinct[node, wanted] = max(1.0, self._combinations(node, wanted))
        return self._distinct[node, wanted]

    def is_estimated_unique(self, node: Node, expressions: Iterable[Expr]) -> bool:
        """Return whether these expressions are estimated to be nearly unique in an operator's rows."""
        return self.distinct(node, expressions) >= _UNIQUE_FRACTION * self.rows(node)

    def is_nearly_unique(self, node: Node, expressions: Iterable[Expr]) -> bool:
        """Return whether a sample of one table shows that these expressions are nearly unique.

        `distinct` is not evidence of that, because it overestimates correlated values from several tables.
        """
        wanted = {uncast(expr) for expr in expressions if not expr.traits}
        match node:
            case Scan():
                found = self._measure_distinct(node, wanted, "") if wanted else None
                return found is not None and found >= _UNIQUE_FRACTION * self.rows(node)
            case Filter():
                return self.is_nearly_unique(node.child, wanted)
            case Extend():
                return self.is_nearly_unique(node.child, (substitute(expr, node.values) for expr in wanted))
            case Join() if node.kind.is_left_driven:
                facts, dimension, keys = self._sides(node)
                own = [expr for expr in wanted if expr.columns and expr.columns <= facts.columns]
                others = [expr for expr in wanted if expr.columns and expr.columns <= dimension.columns]
                if others and node.kind is JoinKind.INNER and self.is_estimated_unique(dimension, others):
                    own += keys
                return _UNIQUE_FRACTION * self.rows(node) <= self.rows(facts) and self.is_nearly_unique(
                    facts, own
                )
        return False

    def match_fraction(self, join: Join) -> float:
        """Estimate the fraction of a join's left rows whose keys occur in the right input."""
        left = self.distinct(join.left, (key.left for key in join.keys))
        return min(1.0, self.distinct(join.right, (key.right for key in join.keys)) / left)

    def _estimate_rows(self, node: Node) -> float:
        """Estimate an operator's output rows from table statistics or its inputs' estimates, without caching."""
        match node:
            case Scan():
                return self._statistics.rows(node.table)
            case Source():
                known = node.rows or self._statistics.source_rows(sql_of(node.relation, str))
                return _UNKNOWN_ROWS if known is None else known
            case Reference():
                return self.rows(self._ctes[node.name])
            case Filter():
                return self.rows(node.child) * self._selectivity(node)
            case Join():
                return self._join_rows(node)
            case SetOperation():
                return sum(map(self.rows, node.inputs))
            case Aggregate() if node.is_partial:
                return min(self.rows(node.child), self.distinct(node.child, node.keys) * self._location_count)
            case Aggregate():
                return sum(self.distinct(node.child, keys) for keys in node.sets or [node.keys])
            case Distinct():
                return self.distinct(node.child, node.keys)
            case Limit():
                return min(node.count, self.rows(node.child))
            case Unnest() | Lateral():
                return self.rows(node.child) * _UNNESTED_ROWS
        return self.rows(node.inputs[0])

    def _selectivity(self, node: Filter) -> float:
        """Estimate the fraction of rows that a filter keeps, by measuring it on the table or else by guessing.

        An estimator of upper bounds returns 1.
        """
        if self._is_upper_bound:
            return 1.0
        if (found := _scan_and_condition(node)) is not None:
            scan, condition = found
            if (measured := self._statistics.selectivity(scan.table, condition)) is not None:
                return measured
        return _default_selectivity(node.conditions)

    def _join_rows(self, join: Join) -> float:
        """Estimate a join's output rows from its kind, its inputs' sizes and their distinct key counts."""
        left, right = self.rows(join.left), self.rows(join.right)
        if join.kind is JoinKind.SEMI:
            return left * self.match_fraction(join)
        if join.kind not in (JoinKind.INNER, JoinKind.LEFT, JoinKind.FULL):
            return left
        sides = (join.left, [key.left for key in join.keys]), (join.right, [key.right for key in join.keys])
        others = (
            1.0 if self._is_upper_bound else _OTHER_SELECTIVITY ** (len(join.conditions) - len(join.keys))
        )
        matches = left * right / max(self.distinct(*side) for side in sides) * others
        if join.kind is JoinKind.INNER:
            return matches
        return max(matches, left, right if join.kind is JoinKind.FULL else 0)

    def _combinations(self, node: Node, wanted: frozenset[Expr]) -> float:
        """Estimate, without caching, the distinct combinations of expressions in an operator's output."""
        match node:
            case Extend():
                return self.distinct(node.child, (substitute(expr, node.values) for expr in wanted))
            case Reference():
                return self.distinct(
                    self._ctes[node.name], (substitute(expr, node.outputs) for expr in wanted)
                )
            case Scan():
                found = self._measure_distinct(node, wanted, "")
            case Filter() if (
                (table := _scan_and_condition(node)) and self._is_small(table[0]) and not self._is_upper_bound
            ):
                found = (
                    self._measure_distinct(table[0], wanted, table[1])
                    if _reads_only(table[0], wanted)
                    else None
                )
            case SetOperation():
                each = (
                    self.distinct(
                        below,
                        (substitute(expr, dict(zip(node.outputs, own, strict=True))) for expr in wanted),
                    )
                    for below, own in node.branches
                )
                found = sum(each)
            case _:
                found = self._distinct_from_inputs(node, wanted)
        return self.rows(node) if found is None else min(found, self.rows(node))

    def _distinct_from_inputs(self, node: Node, wanted: frozenset[Expr]) -> float | None:
        """Estimate an operator's distinct value combinations by multiplying those of its inputs, capped by join keys.

        Return None if a non-Boolean expression does not come from a single input.
        """
        own = [expr for expr in wanted if not any(expr.columns <= below.columns for below in node.inputs)]
        if any(expr.type != "BOOLEAN" for expr in own):
            return None
        counts = [
            self.distinct(below, (expr for expr in wanted if expr.columns <= below.columns))
            for below in node.inputs
        ]
        if isinstance(node, Join) and node.kind in (JoinKind.INNER, JoinKind.SEMI):
            for key in node.keys:
                if wanted <= {uncast(key.left), uncast(key.right)}:
                    return min(self.distinct(node.left, [key.left]), self.distinct(node.right, [key.right]))
        independent = prod(counts) * (1 << len(own))
        if isinstance(node, Join) and not own and independent > _RESAMPLE_FRACTION * self.rows(node):
            return min(independent, self._star_join_bound(node, wanted))
        return independent

    def _star_join_bound(self, node: Node, wanted: frozenset[Expr]) -> float:
        """Bound the distinct combinations in a star join, where the fact table's keys determine dimension values.

        This captures correlations that independence misses: a customer buys on few dates, though the date is in another
        table. It takes one sample, whereas `distinct` would take one per subset of the dimensions.
        """
        match node:
            case Scan():
                return self.distinct(node, wanted)
            case Filter():
                return self._star_join_bound(node.child, wanted)
            case Extend():
                return self._star_join_bound(
                    node.child, frozenset(substitute(expr, node.values) for expr in wanted)
                )
            case Join() if node.kind.is_left_driven:
                facts, dimension, keys = self._sides(node)
                own = frozenset(expr for expr in wanted if expr.columns <= facts.columns)
                if own == wanted:
                    return self._star_join_bound(facts, own)
                is_separate = all(expr.columns <= dimension.columns for expr in wanted - own)
                if is_separate and self.is_estimated_unique(dimension, keys.values()):
                    return self._star_join_bound(facts, own.union(keys)) * self.rows(node) / self.rows(facts)
        return inf

    def _sides(self, join: Join) -> tuple[Node, Node, dict[Expr, Expr]]:
        """Return a join's driving input, its other input, and a map from the former's keys to the latter's."""
        if join.kind is JoinKind.INNER and self.rows(join.right) > self.rows(join.left):
            return join.right, join.left, {key.right: key.left for key in join.keys}
        return join.left, join.right, {key.left: key.right for key in join.keys}

    def _is_small(self, scan: Scan) -> bool:
        """Return whether a table has at most `_SMALL_TABLE_ROWS` rows, so that distinct counts use its filters."""
        return self.rows(scan) <= _SMALL_TABLE_ROWS

    def _measure_distinct(self, scan: Scan, wanted: Collection[Expr], condition: str) -> float | None:
        """Measure the distinct combinations of expressions in the table rows that satisfy `condition`.

        Return None if they include the primary key, are volatile, or cannot be measured.
        """
        named = {scan.names[expr] for expr in wanted if isinstance(expr, Column)}
        is_unique = bool(scan.table.primary_key) and named >= set(scan.table.primary_key)
        if is_unique or any(expr.traits & Trait.VOLATILE for expr in wanted):
            return None
        return self._statistics.distinct(scan.table, sorted(map(_writer(scan), wanted)), condition)


def _default_selectivity(conditions: Iterable[Expr]) -> float:
    """Guess the fraction of rows that pass all conditions, from a fixed selectivity per operator."""
    return prod(
        _SELECTIVITY.get(op_of(condition), _OTHER_SELECTIVITY)
        for condition in conditions
        if condition.columns
    )


def _reads_only(scan: Scan, expressions: Iterable[Expr]) -> bool:
    """Return whether the expressions read only columns of this table scan."""
    return all(expr.columns <= scan.columns for expr in expressions)


def _writer(scan: Scan) -> Callable[[Expr], str]:
    """Return a function that renders an expression as SQL with the scanned table's own column names."""
    return lambda expression: sql_of(expression, lambda column: quote_identifier(scan.names[column]))


def _scan_and_condition(node: Filter) -> tuple[Scan, str] | None:
    """Return a filter's table scan and its condition as SQL, or None if it is volatile or not over a scan."""
    below = node.child
    condition: Expr = combine_conditions("AND", node.conditions)
    while isinstance(below, Extend) and not condition.traits & Trait.SWOLLEN:
        condition = substitute(condition, below.values)
        below = below.child
    if not isinstance(below, Scan) or condition.traits & Trait.VOLATILE:
        return None
    return below, _writer(below)(condition)
