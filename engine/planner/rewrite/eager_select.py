"""The SELECT for eager aggregation consists of the derived table, its join, and the final aggregates.

`eager_aggregation.py` decides whether the rewrite is valid and worthwhile.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field

from sqlglot import exp

from ...lazy import dataclass
from ...types import fold
from ..analysis import Analysis, TableRef
from ..sqlglot_parser import DIALECT
from .names import fresh_name, owning_table


@dataclass(frozen=True, slots=True)
class Sides:
    """`Sides` splits a join into the `inside` tables, which are aggregated first, and the `outside` tables.

    `within` and `outer_filters` are the conditions on the inside and outside, and `across` the equalities between them.
    With `is_optional`, the inside is the right side of a LEFT JOIN on `across`; otherwise the join is inner.
    """

    inside: list[TableRef]
    outside: list[TableRef]
    within: list[exp.Expr]
    across: list[exp.EQ]
    outer_filters: list[exp.Expr]
    is_optional: bool


def select_of(
    refs: Sequence[TableRef], expressions: Sequence[exp.Expr], conditions: Sequence[exp.Expr]
) -> exp.Select:
    """Build a SELECT over the inner join of some tables."""
    first, *others = [ref.node.copy() for ref in refs]
    select = exp.Select(
        expressions=[expression.copy() for expression in expressions],
        from_=exp.From(this=first),
        joins=[exp.Join(this=other) for other in others],
    )
    if conditions:
        select.set("where", exp.Where(this=exp.and_(*conditions)))
    return select


def merged_select(
    analysis: Analysis, select: exp.Select, sides: Sides, names: Sequence[str]
) -> exp.Select | None:
    """Return a SELECT rewritten to aggregate some tables in a subquery, join the others, and merge the aggregates.

    `names` are its result column names. Return None if it needs a column that the subquery lacks, or if its ORDER BY is
    ambiguous.
    """
    merger = _Merger(analysis, select, sides.inside, fresh_name(analysis.root, "early"))
    for condition in sides.across:
        merger.add_keys(condition)
    projections: list[exp.Expr] = []
    for item, name in zip(select.expressions, names, strict=True):
        merged = merger.merged(item)
        # DuckDB derives an unaliased column's name from its text.
        renamed = merged != item and not isinstance(item, exp.Alias)
        projections.append(exp.alias_(merged, name, quoted=True) if renamed else merged)
    rewritten = select_of(sides.outside, projections, [])
    rewritten.set("group", merger.merged(select.args["group"]))
    if (order := select.args.get("order")) is not None:
        if not (sorting := _rewrite_order_by(order, merger, {fold(name) for name in names})):
            return None
        rewritten.set("order", exp.Order(expressions=sorting))
    for clause in ("limit", "offset"):
        if (cut := select.args.get(clause)) is not None:
            rewritten.set(clause, cut.copy())
    across = exp.and_(*(merger.merged(condition) for condition in sides.across))
    derived = merger.derived(sides.within)
    if merger.is_lost:
        return None
    if sides.is_optional:
        rewritten.append("joins", exp.Join(this=derived, side="LEFT", on=across))
    else:
        rewritten.append("joins", exp.Join(this=derived))
        rewritten.set("where", exp.Where(this=exp.and_(*sides.outer_filters, across)))
    return rewritten


def _rewrite_order_by(order: exp.Expr, merger: _Merger, names: set[str]) -> list[exp.Expr]:
    """Rewrite ORDER BY items to read from the pre-aggregating subquery, or return [] if any is ambiguous."""
    items: list[exp.Expr] = []
    for item in order.expressions:
        by_name = [
            column for column in item.find_all(exp.Column) if not column.table and fold(column.name) in names
        ]
        key = item.this if isinstance(item, exp.Ordered) else None
        if key is None or fold(key.name) == "all" or item.args.get("with_fill"):
            return []
        if by_name and by_name != [key]:
            return []
        # An output column name takes precedence over any other column of that name.
        items.append(item.copy() if by_name else merger.merged(item))
    return items


@dataclass(slots=True)
class _Merger:
    """A `_Merger` rewrites expressions to read from the derived table `alias`.

    `keys` (by table and column) and `parts` (aggregates, by SQL) hold each expression with its name in the derived
    table. `is_lost` means that an expression used a column that the derived table lacks.
    """

    analysis: Analysis
    select: exp.Select
    inside: list[TableRef]
    alias: str
    keys: dict[tuple[TableRef, str], tuple[exp.Expr, str]] = field(default_factory=dict)
    parts: dict[str, tuple[exp.Expr, str]] = field(default_factory=dict)
    is_lost: bool = False

    def add_keys(self, condition: exp.Expr) -> None:
        """Make a join condition's columns of the pre-aggregated tables grouping keys of their subquery."""
        for column in condition.find_all(exp.Column):
            ref = owning_table(self.analysis, self.select, column)
            if ref is not None and ref in self.inside:
                name = f"{self.alias}_key_{len(self.keys) + 1}"
                self.keys.setdefault((ref, fold(column.name)), (column, name))

    def merged(self, expression: exp.Expr) -> exp.Expr:
        """Return a copy of an expression that reads its aggregates and keys from the pre-aggregating subquery."""
        return expression.copy().transform(self._merged_node)

    def _merged_node(self, node: exp.Expr) -> exp.Expr:
        """Replace an aggregate with the merge of its partial result, and a pre-aggregated table's column with its key.

        Both come from the subquery that aggregates before the join. This records the partial aggregate, and sets
        `is_lost` for a column that is no grouping key of the subquery.
        """
        if isinstance(node, exp.AggFunc):
            name = f"{self.alias}_part_{len(self.parts) + 1}"
            _, name = self.parts.setdefault(node.sql(dialect=DIALECT), (node.copy(), name))
            part = exp.column(name, table=self.alias)
            if not isinstance(node, exp.Count):
                return type(node)(this=part)
            # An unmatched row has no partial count, and a sum of BIGINTs is a HUGEINT.
            return exp.cast(
                exp.Coalesce(this=exp.Sum(this=part), expressions=[exp.Literal.number(0)]), "BIGINT"
            )
        if isinstance(node, exp.Column):
            ref = owning_table(self.analysis, self.select, node)
            if ref is not None and ref in self.inside:
                _, name = self.keys.get((ref, fold(node.name)), (node, ""))
                self.is_lost = self.is_lost or not name
                return exp.column(name, table=self.alias)
        return node

    def derived(self, conditions: Sequence[exp.Expr]) -> exp.Subquery:
        """Build the subquery that computes the partial aggregates before the join, grouped by the join keys."""
        columns = [*self.keys.values(), *self.parts.values()]
        inner = select_of(
            self.inside, [exp.alias_(column.copy(), name) for column, name in columns], conditions
        )
        inner.set("group", exp.Group(expressions=[column.copy() for column, _ in self.keys.values()]))
        return exp.Subquery(this=inner, alias=exp.TableAlias(this=exp.to_identifier(self.alias)))
