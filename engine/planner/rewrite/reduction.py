"""This rule reduces the largest table of a join by a semi join with a smaller, filtered table.

In `… FROM part, lineitem, orders WHERE p_partkey = l_partkey AND p_name LIKE '%green%' AND o_orderkey = l_orderkey`
only the lines of green parts matter, so the rule adds the implied condition `l_partkey IN (SELECT p_partkey FROM part
WHERE p_name LIKE '%green%')`. Over unions of shards DuckDB overestimates such joins severalfold, and builds its hash
tables on the wrong side. On four shards, TPC-H query 9 improves from 1.5–1.9 to 1.1 times the run time of a single
DuckDB.

The added condition costs a second scan of the smaller table. The rule therefore applies only if DuckDB cannot estimate
the filter's selectivity and could pick another large table as the build side. Without these limits, other TPC-H queries
are 5 to 40 % slower.
"""

from __future__ import annotations

from sqlglot import exp

from ...lazy import dataclass
from ..analysis import Analysis, TableRef
from ..binder import Binder
from ..sqlglot_parser import DIALECT
from .join import Join, join_of, joins_two_tables
from .names import owning_table

MIN_ROWS = 200_000
"""A table with fewer rows is not worth reducing."""
_MIN_SIZE_RATIO = 4
"""The filtered table must be at least this many times smaller than the largest table."""
_MAX_BUILD_SIDE_RATIO = 16
"""An unfiltered table counts as a costly build side if it is at most this many times smaller than the largest."""
_ESTIMABLE = (exp.EQ, exp.In, exp.Is, exp.NullSafeEQ)
"""DuckDB estimates these conditions from distinct counts. It assumes a selectivity of 20 % for all others."""


@dataclass(frozen=True, slots=True)
class _Reduction:
    """A `_Reduction` stands for the condition `large_key IN (SELECT key FROM ref WHERE conditions)`."""

    large_key: exp.Column
    ref: TableRef
    key: exp.Column
    conditions: list[exp.Expr]


def reduce_largest(analysis: Analysis, binder: Binder) -> bool:
    """Filter a join's largest table with `key IN (SELECT …)` on a small filtered one, in place, where that pays off.

    Return whether any such semi-join reduction was added.
    """
    changed = False
    for select in list(analysis.root.find_all(exp.Select)):
        join = join_of(analysis, select)
        if join is None or join.optional is not None or len(join.refs) < 3:
            continue
        reduction = _reduction(analysis, select, join, binder)
        if reduction is not None:
            _add_reduction(select, reduction)
            changed = True
    return changed


def _reduction(analysis: Analysis, select: exp.Select, join: Join, binder: Binder) -> _Reduction | None:
    """Choose a small filtered table whose keys can reduce the join's largest table. Return None if none pays off."""
    own = {
        ref: [condition for condition, refs in join.conditions if refs == {ref}]
        for ref in join.refs
        if not ref.table.is_reference
    }
    if not any(_has_unknown_selectivity(conditions) for conditions in own.values()):
        return None
    rows = {ref: binder.estimated_rows(f"FROM {ref.node.sql(dialect=DIALECT)}") or 0 for ref in own}
    large = max(own, key=lambda ref: rows[ref])
    if rows[large] < MIN_ROWS or own[large]:
        return None
    partners = [
        (ref, condition)
        for condition, refs in join.conditions
        if large in refs and joins_two_tables(condition, refs)
        for ref in refs - {large}
        if ref in own
    ]
    if not any(not own[ref] and rows[ref] * _MAX_BUILD_SIDE_RATIO >= rows[large] for ref, _ in partners):
        return None
    for ref, condition in partners:
        if _has_unknown_selectivity(own[ref]) and rows[ref] * _MIN_SIZE_RATIO <= rows[large]:
            columns = {
                owning_table(analysis, select, column): column for column in condition.find_all(exp.Column)
            }
            return _Reduction(columns[large], ref, columns[ref], own[ref])
    return None


def _has_unknown_selectivity(conditions: list[exp.Expr]) -> bool:
    """Return whether there are filters and DuckDB can estimate the selectivity of none of them."""
    return bool(conditions) and not any(isinstance(condition, _ESTIMABLE) for condition in conditions)


def _add_reduction(select: exp.Select, reduction: _Reduction) -> None:
    """Add the reduction's condition `large_key IN (SELECT key …)` to the WHERE clause, in place."""
    keys = exp.Select(
        expressions=[reduction.key.copy()],
        from_=exp.From(this=reduction.ref.node.copy()),
        where=exp.Where(this=exp.and_(*(condition.copy() for condition in reduction.conditions))),
    )
    among = exp.In(this=reduction.large_key.copy(), query=exp.Subquery(this=keys))
    select.where(among, copy=False)
