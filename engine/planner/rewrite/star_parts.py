"""This rule pre-aggregates the facts of a star join by their keys, before the grouping dimensions are joined.

`SELECT brand, sum(paid) FROM sales, product WHERE sale_product = product_id GROUP BY brand` looks up and hashes a
string for each sale. Summing by `sale_product` first does that only once per product. The rule also applies to a SELECT
whose duplicates are irrelevant, such as an operand of INTERSECT. On the snowflake schema of `tests/bench`, such queries
take 0.5 to 0.85 of their original time.

The result is the same even if a dimension has duplicate keys: each partial aggregate is then joined as often as its
rows were. `star.py` recognizes and sizes stars, and `star_uses.py` finds what the SELECT needs from them.
"""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from ...types import Column, fold
from ..analysis import Analysis, TableRef, type_of
from ..binder import Binder
from ..mergeable import (
    AggregateTypes,
    TwoPhaseAggregate,
    plain_call,
    two_phase_aggregate,
    type_sensitive_arguments,
)
from ..sqlglot_parser import DIALECT
from ..statistics import Statistics
from .eager_select import select_of
from .names import fresh_name, is_exact, is_relation
from .star import Dimension, Keys, Star, size_of, star_of, table_row_count
from .star_uses import Aggregate, Uses, uses_of

MIN_ROWS = 100_000
"""If the join has fewer rows, the extra aggregation costs more than it can save."""
MIN_ROWS_PER_GROUP = 6
"""Pre-aggregation requires at least this many rows per group."""


def aggregate_facts_first(analysis: Analysis, binder: Binder, statistics: Statistics) -> bool:
    """Pre-aggregate fact tables in place where that pays off. Return whether anything changed."""
    if "COLLATE" in analysis.text.upper() or any(binder.is_collated(ref.table) for ref in analysis.refs):
        return False
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        star = star_of(analysis, select, statistics) if is_relation(select) else None
        if star is None or table_row_count(star.facts, statistics) < MIN_ROWS:
            continue
        uses = uses_of(analysis, select, star, binder)
        if uses is None or not (late := _joined_late(star, uses)):
            continue
        keys = _keys(star, uses, late)
        if keys is None or not _is_profitable(star, keys, late, binder, statistics):
            continue
        columns = binder.describe(select.sql(dialect=DIALECT))
        steps = _split_aggregates(star, uses, binder)
        if columns is not None and steps is not None:
            parts = _PreAggregation(fresh_name(analysis.root, "facts"), keys)
            _name_results(select, columns)
            parts.redirect_references(uses, steps)
            _join_late_dimensions(select, star, late, parts)
            changed = True
    return changed


def _joined_late(star: Star, uses: Uses) -> list[Dimension]:
    """Return the dimensions to join after pre-aggregation: those that supply strings or filter an aggregate.

    The list is empty if one of them is needed early, as a filtered dimension is, since it drops rows before they are
    aggregated. A dimension that supplies only numbers, such as the year, is joined early on purpose: it yields fewer
    groups than its key, and conditions of an outer query can still be pushed down to it.
    """
    wanted = {
        ref for column, ref in uses.columns if type_of(ref, column.name) == "VARCHAR" or not uses.aggregates
    }
    wanted |= {aggregate.gate.ref for aggregate in uses.aggregates if aggregate.gate is not None}
    needed = {ref for aggregate in uses.aggregates for ref in aggregate.refs}
    late = [
        dimension
        for dimension in star.dimensions
        if dimension.ref in wanted - needed and not dimension.filters
    ]
    is_short = uses.aggregates and any(
        dimension.ref in wanted and dimension not in late for dimension in star.dimensions
    )
    return [] if is_short else late


def _keys(star: Star, uses: Uses, late: Sequence[Dimension]) -> Keys | None:
    """Return the pre-aggregation's keys, or None if equal values of a key can differ, as 0.0 and -0.0 do."""
    found: dict[TableRef, dict[str, exp.Column]] = {}
    outside = {dimension.ref for dimension in late}
    for column, ref in (*((dimension.foreign_key, star.facts) for dimension in late), *uses.columns):
        if ref not in outside:
            if not is_exact(type_of(ref, column.name)):
                return None
            found.setdefault(ref, {}).setdefault(fold(column.name), column.copy())
    return {ref: list(columns.values()) for ref, columns in found.items()}


def _is_profitable(
    star: Star, keys: Keys, late: Sequence[Dimension], binder: Binder, statistics: Statistics
) -> bool:
    """Return whether the join is estimated to have enough rows, in all and per group, to be worth pre-aggregating."""
    # The selectivity of fact filters is a guess. If far fewer rows pass, a large dimension gives one group per row.
    if star.filters and any(not dimension.ref.table.is_reference for dimension in late):
        return False
    # A foreign key has no more values than its dimension has keys.
    foreign = {fold(dimension.foreign_key.name) for dimension in late}
    own = [column for column in keys[star.facts] if fold(column.name) not in foreign]
    by = {**keys, star.facts: own, **{dimension.ref: [dimension.key] for dimension in late}}
    size = size_of(star, by, binder, statistics)
    return size is not None and size.rows >= max(MIN_ROWS, MIN_ROWS_PER_GROUP * size.groups)


def _split_aggregates(star: Star, uses: Uses, binder: Binder) -> list[TwoPhaseAggregate] | None:
    """Split each aggregate into partial and merge steps. Return None if any needs an exported aggregate state."""
    if not uses.aggregates:
        return []
    calls = [aggregate.call for aggregate in uses.aggregates]
    arguments = [type_sensitive_arguments(call) for call in calls]
    written = [aggregate.node for aggregate in uses.aggregates]
    asked = [*written, *(exp.AnyValue(this=argument.copy()) for given in arguments for argument in given)]
    refs = [star.facts, *(dimension.ref for dimension in star.dimensions)]
    described = binder.describe(select_of(refs, asked, []).sql(dialect=DIALECT))
    if described is None:
        return None
    kinds = iter([column.type for column in described[len(calls) :]])
    steps = [
        two_phase_aggregate(
            call, calls, uses.is_grouped, AggregateTypes(result.type, tuple(next(kinds) for _ in given))
        )
        for call, given, result in zip(calls, arguments, described, strict=False)
    ]
    return None if any(step.exported for step in steps) else steps


def _name_results(select: exp.Select, columns: Sequence[Column]) -> None:
    """Alias each select-list item with its current column name, so that rewriting it does not rename the column."""
    for item, column in zip(list(select.expressions), columns, strict=True):
        if not isinstance(item, exp.Alias):
            named = exp.Alias(alias=exp.to_identifier(column.name, quoted=True))
            item.replace(named)
            named.set("this", item)


class _PreAggregation:
    """This class builds the derived table `alias`, which has the keys and the partial aggregates."""

    def __init__(self, alias: str, keys: Keys) -> None:
        self._alias = alias
        self._keys = {(ref, fold(column.name)): column for ref in keys for column in keys[ref]}
        self._parts: list[exp.Expr] = []

    def key(self, ref: TableRef, column: exp.Column) -> exp.Column | None:
        """Return the derived table's column for a grouping column, or None for any other column."""
        named = (ref, fold(column.name))
        return self._column(list(self._keys).index(named)) if named in self._keys else None

    def redirect_references(self, uses: Uses, steps: Sequence[TwoPhaseAggregate]) -> None:
        """Rewrite the SELECT to read the derived table's columns and merge its partial aggregates."""
        for column, ref in uses.columns:
            if (key := self.key(ref, column)) is not None:
                column.replace(key)
        for aggregate, step in zip(uses.aggregates, steps, strict=True):
            aggregate.node.replace(self._merged(aggregate, step))

    def derived(self, star: Star, late: Sequence[Dimension]) -> exp.Subquery:
        """Return the subquery that pre-aggregates the fact table by its keys, joined to all but the `late`
        dimensions."""
        early = [dimension for dimension in star.dimensions if dimension not in late]
        conditions = [
            *star.filters,
            *(condition for dimension in early for condition in dimension.conditions()),
        ]
        listed = enumerate([*self._keys.values(), *self._parts])
        named = [exp.alias_(expression, self._column(number).name) for number, expression in listed]
        select = select_of([star.facts, *(dimension.ref for dimension in early)], named, conditions)
        select.set("group", exp.Group(expressions=[column.copy() for column in self._keys.values()]))
        return exp.Subquery(this=select, alias=exp.TableAlias(this=exp.to_identifier(self._alias)))

    def _column(self, number: int) -> exp.Column:
        """Return a reference to the derived table's column at a zero-based position."""
        return exp.column(f"{self._alias}_{number + 1}", table=self._alias)

    def _merged(self, aggregate: Aggregate, step: TwoPhaseAggregate) -> exp.Expr:
        """Add an aggregate's partial aggregates to the derived table, and return the expression that merges them."""
        given: list[exp.Expr] = []
        for part in step.parts:
            self._parts.append(part)
            column, gate = self._column(len(self._keys) + len(self._parts) - 1), aggregate.gate
            given.append(column if gate is None else gate.around(column))
        merged = step.merged([argument.sql(dialect=DIALECT) for argument in given])
        if isinstance(plain_call(aggregate.call), exp.Count):  # An empty input has no partial count.
            return exp.Coalesce(this=merged, expressions=[exp.Literal.number(0)])
        return exp.Paren(this=merged)


def _join_late_dimensions(
    select: exp.Select, star: Star, late: Sequence[Dimension], parts: _PreAggregation
) -> None:
    """Replace a SELECT's FROM and WHERE by a join of the pre-aggregated facts with the remaining dimensions."""
    conditions = [
        exp.EQ(this=parts.key(star.facts, dimension.foreign_key), expression=dimension.key.copy())
        for dimension in late
    ]
    select.set("joins", [exp.Join(this=dimension.ref.node.copy()) for dimension in late])
    select.set("from_", exp.From(this=parts.derived(star, late)))
    select.set("where", exp.Where(this=exp.and_(*conditions)))
