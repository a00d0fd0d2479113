"""This rule applies eager aggregation, which aggregates before joining.

In `SELECT c.k, c.name, sum(o.x) FROM c JOIN o ON c.k = o.c GROUP BY c.k, c.name`, `o` can be summed by `o.c` first. The
join then sees one row per key, and the first aggregate can be pushed down to the shards. After the join, partial sums
and counts are summed, and minimums and maximums reapplied. On TPC-H over four shards, query 13 goes from 1.4 to 1.1
times plain DuckDB's time, and query 10 from 1.0 to 0.7. Column names, types and values are preserved (`rules.py`).

Aggregating first is slower if the join is selective or the key barely groups. The rule therefore requires that the join
key is also a final grouping key, that the other tables are unfiltered, and that they contribute another grouping
column, which suggests a one-to-many join. In a LEFT JOIN, the nullable side is assumed to be the many side.
"""

from __future__ import annotations

import re

from sqlglot import exp

from ...types import fold
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef
from ..binder import Binder
from ..colocation import aligned
from ..conditions import collect
from ..sqlglot_parser import DIALECT
from .eager_select import Sides, merged_select, select_of
from .join import OPAQUE, Join, join_of, joins_two_tables, tables_used
from .names import is_relation, owning_table, present_args

_SUPPORTED_CLAUSES = frozenset(
    {"expressions", "from_", "joins", "where", "group", "order", "limit", "offset"}
)
_MERGEABLE = (exp.Sum, exp.Count, exp.Min, exp.Max)
_ARITHMETIC = (exp.Add, exp.Sub, exp.Mul, exp.Neg)
_SUMMABLE = re.compile(r"U?(?:TINY|SMALL|BIG)INT|U?INTEGER|FLOAT|DOUBLE|DECIMAL\((?:\d|[12]\d|3[0-7]),\d+\)")
"""Sums of these types are exact or floating-point, and do not overflow."""
_COMPUTED = re.compile(r"FLOAT|DOUBLE|DECIMAL\(\d+,\d+\)")
"""Arithmetic in these types is safe even on rows that the join would drop. Integers overflow too easily."""


def aggregate_before_joins(analysis: Analysis, binder: Binder) -> bool:
    """Rewrite SELECTs in place to aggregate before joining where that pays off, and return whether any changed."""
    if sum(not ref.table.is_reference for ref in analysis.refs) < 2:
        return False
    conditions = collect(analysis, binder.is_collated, binder.calls_macro)
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        refs = [ref for ref in analysis.refs_of(select) if not ref.table.is_reference]
        if aligned(refs, conditions):
            continue  # Each shard can run the whole join.
        rewritten = _rewrite_select(analysis, select, binder)
        if rewritten is not None:
            for name, part in rewritten.args.items():
                select.set(name, part)
            changed = True
    return changed


def _rewrite_select(analysis: Analysis, select: exp.Select, binder: Binder) -> exp.Select | None:
    """Return a SELECT rewritten to aggregate before its join, or None if that is invalid or would not pay."""
    if (
        not is_relation(select)
        or present_args(select) - _SUPPORTED_CLAUSES
        or not _is_grouped_by_columns(select)
    ):
        return None
    join = join_of(analysis, select)
    aggregates = _aggregates_of(analysis, select, binder)
    if join is None or not aggregates:
        return None
    sides = _sides_of(analysis, select, join, aggregates)
    if sides is None or not _is_safe(sides, aggregates, binder):
        return None
    columns = binder.describe(select.sql(dialect=DIALECT))
    if columns is None or len(columns) != len(select.expressions):
        return None
    rewritten = merged_select(analysis, select, sides, [column.name for column in columns])
    if rewritten is None or binder.describe(rewritten.sql(dialect=DIALECT)) != columns:
        return None
    return rewritten


def _is_grouped_by_columns(select: exp.Select) -> bool:
    """Return whether a SELECT groups by plain columns that cannot be confused with output aliases."""
    group = select.args.get("group")
    if group is None or present_args(group) != {"expressions"}:
        return False
    aliased = {fold(item.alias): item.this for item in select.expressions if isinstance(item, exp.Alias)}
    return all(
        isinstance(item, exp.Column) and (item.table or aliased.get(fold(item.name), item) == item)
        for item in group.expressions
    )


def _aggregates_of(analysis: Analysis, select: exp.Select, binder: Binder) -> list[exp.Expr] | None:
    """Return a SELECT's aggregates, or None if any is not mergeable or has an unresolved column."""
    order = select.args.get("order")
    found: list[exp.Expr] = []
    for item in [*select.expressions, *(order.expressions if order is not None else [])]:
        if item.find(*OPAQUE) is not None:
            return None
        found += _outermost_aggregates(item, binder)
    if not all(isinstance(aggregate, _MERGEABLE) and _is_plain_call(aggregate) for aggregate in found):
        return None
    return found if all(tables_used(analysis, select, aggregate) is not None for aggregate in found) else None


def _outermost_aggregates(node: exp.Expr, binder: Binder) -> list[exp.Expr]:
    """Return the aggregate calls in an expression that are not nested in another aggregate."""
    if is_aggregate(node, binder):
        return [node]
    return [found for child in node.iter_expressions() for found in _outermost_aggregates(child, binder)]


def _is_plain_call(aggregate: exp.Expr) -> bool:
    """Return whether an aggregate is `count(*)`, or takes one column or arithmetic on columns."""
    if present_args(aggregate) - {"this", "big_int"}:
        return False
    if _is_count_star(aggregate):
        return True
    argument = aggregate.this
    if isinstance(argument, exp.Column):
        return not isinstance(argument.this, exp.Star)
    allowed = (exp.Column, exp.Identifier, exp.Literal, exp.Paren, *_ARITHMETIC)
    return (
        all(isinstance(node, allowed) for node in argument.walk()) and argument.find(exp.Column) is not None
    )


def _is_count_star(aggregate: exp.Expr) -> bool:
    """Return whether an aggregate is `count(*)`."""
    return isinstance(aggregate, exp.Count) and isinstance(aggregate.this, exp.Star)


def _sides_of(analysis: Analysis, select: exp.Select, join: Join, aggregates: list[exp.Expr]) -> Sides | None:
    """Split a join into the tables to aggregate first and the rest, or return None if that would not pay."""
    grouped = {
        (owning_table(analysis, select, column), fold(column.name))
        for column in select.args["group"].expressions
    }
    inside = set[TableRef]().union(
        *(tables_used(analysis, select, aggregate) or set() for aggregate in aggregates)
    )
    if not inside or any(ref is None for ref, _ in grouped):
        return None
    if join.optional is not None and (
        inside != {join.optional} or any(_is_count_star(aggregate) for aggregate in aggregates)
    ):
        return None
    while True:
        # A table whose join key is not a grouping key moves to the aggregated side.
        more = {
            ref
            for condition, refs in join.conditions
            if refs & inside and refs - inside and not _is_grouped(analysis, select, condition, grouped)
            for ref in refs - inside
        }
        if not more:
            break
        inside |= more
    outside = [ref for ref in join.refs if ref not in inside]
    across = [condition for condition, refs in join.conditions if refs & inside and refs - inside]
    if not outside or not across or (join.optional is not None and join.optional not in inside):
        return None
    outside_conditions = [condition for condition, refs in join.conditions if not refs & inside]
    if not all(joins_two_tables(condition, refs) for condition, refs in join.conditions if not refs & inside):
        return None
    if join.optional is None and not _has_outside_grouping_key(analysis, select, outside, across, grouped):
        return None
    return Sides(
        inside=[ref for ref in join.refs if ref in inside],
        outside=outside,
        within=[condition for condition, refs in join.conditions if refs <= inside],
        across=[condition for condition in across if isinstance(condition, exp.EQ)],
        outer_filters=outside_conditions,
        is_optional=join.optional is not None,
    )


_Grouped = set[tuple[TableRef | None, str]]


def _is_grouped(analysis: Analysis, select: exp.Select, condition: exp.Expr, grouped: _Grouped) -> bool:
    """Return whether a condition equates two columns, one of which is a grouping key."""
    return joins_two_tables(condition, None) and any(
        (owning_table(analysis, select, column), fold(column.name)) in grouped
        for column in condition.find_all(exp.Column)
    )


def _has_outside_grouping_key(
    analysis: Analysis, select: exp.Select, outside: list[TableRef], across: list[exp.Expr], grouped: _Grouped
) -> bool:
    """Return whether GROUP BY has a column, other than a join key, of a table that is not pre-aggregated.

    Each row of such a table is then likely one group.
    """
    keys = {
        (owning_table(analysis, select, column), fold(column.name))
        for condition in across
        for column in condition.find_all(exp.Column)
    }
    return any(ref in outside for ref, _ in grouped - keys)


def _is_safe(sides: Sides, aggregates: list[exp.Expr], binder: Binder) -> bool:
    """Return whether the argument types make it safe to aggregate rows that the join would drop."""
    summed = [aggregate.this for aggregate in aggregates if isinstance(aggregate, exp.Sum)]
    computed = [node for aggregate in aggregates for node in aggregate.find_all(*_ARITHMETIC)]
    if not summed and not computed:
        return True
    types = binder.describe(select_of(sides.inside, [*summed, *computed], []).sql(dialect=DIALECT))
    if types is None:
        return False
    return all(_SUMMABLE.fullmatch(column.type) for column in types[: len(summed)]) and all(
        _COMPUTED.fullmatch(column.type) for column in types[len(summed) :]
    )
