"""This rule computes several ungrouped aggregate subqueries over the same tables in one pass.

`(SELECT count(*) FROM t WHERE c), (SELECT avg(x) FROM t WHERE c)` scans `t` twice. Subqueries that differ only in their
conditions on one reference table, such as the hour of a time dimension, are fused too: each aggregate gets its own
conditions as a FILTER. On the snowflake schema of `tests/bench`, `price_bands` and `hours` take 0.8 and 0.4 times the
run time of a single DuckDB. With differing conditions on a sharded table one pass is slower (1.3), since scans filter
faster than aggregates do.

Only uncorrelated subqueries are fused, and no argument is computed for more rows than before.
"""

from __future__ import annotations

from sqlglot import exp

from ...lazy import dataclass
from ..aggregate import is_aggregate
from ..analysis import Analysis, TableRef
from ..binder import Binder
from ..sqlglot_parser import DIALECT
from .eager_select import select_of
from .join import are_inner, conditions_of, tables_of, tables_used
from .names import accepts_ctes, fresh_name, prepend_ctes, present_args

_SUPPORTED_CLAUSES = frozenset({"expressions", "from_", "joins", "where"})
_FILTERED = (exp.Count, exp.Sum, exp.Min, exp.Max, exp.Avg)


@dataclass(frozen=True, slots=True)
class _Totals:
    """This is a SELECT of ungrouped aggregates. `conditions` maps each condition's text to its node and tables."""

    select: exp.Select
    refs: list[TableRef]
    conditions: dict[str, tuple[exp.Expr, set[TableRef]]]


def fuse_totals(analysis: Analysis, binder: Binder) -> bool:
    """Fuse each set of compatible aggregate subqueries into a CTE, in place. Return whether anything changed."""
    root = analysis.root
    if not accepts_ctes(root):
        return False
    alike: dict[tuple[str, ...], list[_Totals]] = {}
    for select in root.find_all(exp.Select):
        if (totals := _totals(analysis, select, binder)) is not None:
            alike.setdefault(tuple(ref.node.sql(dialect=DIALECT) for ref in totals.refs), []).append(totals)
    fused: list[exp.CTE] = []
    for same_tables in alike.values():
        for subqueries in _fusable_sets(same_tables):
            name = fresh_name(root, f"totals_{len(fused) + 1}")
            if len(subqueries) > 1 and (single := _fused(subqueries, name, binder)) is not None:
                alias = exp.TableAlias(this=exp.to_identifier(name))
                fused.append(exp.CTE(this=single, alias=alias, materialized=True))
    if fused:
        prepend_ctes(root, fused)
    return bool(fused)


def _totals(analysis: Analysis, select: exp.Select, binder: Binder) -> _Totals | None:
    """Return the tables and conditions of an uncorrelated subquery of ungrouped aggregates, or None if not fusable."""
    if not isinstance(select.parent, exp.Subquery) or present_args(select) - _SUPPORTED_CLAUSES:
        return None
    refs = tables_of(analysis, select)
    if (
        not refs
        or all(ref.table.is_reference for ref in refs)
        or not are_inner(select.args.get("joins") or [])
    ):
        return None
    for item in select.expressions:
        call = item.unalias()
        if (
            not is_aggregate(call, binder)
            or tables_used(analysis, select, call) is None
            or call.find(exp.Columns)
        ):
            return None
    conditions: dict[str, tuple[exp.Expr, set[TableRef]]] = {}
    for condition in conditions_of(select):
        compared = tables_used(analysis, select, condition)
        if compared is None:
            return None
        conditions[condition.sql(dialect=DIALECT)] = condition, compared
    return _Totals(select, refs, conditions)


def _fusable_sets(same_tables: list[_Totals]) -> list[list[_Totals]]:
    """Partition the subqueries into sets that one pass can answer.

    They form one set if they differ in only one reference table. Otherwise they are grouped by their conditions.
    """
    common = _common_conditions(same_tables)
    differing = {
        (ref.name, ref.table.is_reference)
        for totals in same_tables
        for text, (_, refs) in totals.conditions.items()
        if text not in common
        for ref in refs
    }
    calls = [item.unalias() for totals in same_tables for item in totals.select.expressions]
    if [is_reference for _, is_reference in differing] == [True] and all(map(_takes_filter, calls)):
        return [same_tables]
    equal: dict[frozenset[str], list[_Totals]] = {}
    for totals in same_tables:
        equal.setdefault(frozenset(totals.conditions), []).append(totals)
    return list(equal.values())


def _common_conditions(subqueries: list[_Totals]) -> set[str]:
    """Return the SQL texts of the conditions that all the subqueries share."""
    return set.intersection(*(set(totals.conditions) for totals in subqueries))


def _takes_filter(call: exp.Expr) -> bool:
    """Return whether a call can be given a FILTER: it is a plain COUNT, SUM, MIN, MAX or AVG of a column or `*`."""
    is_plain = isinstance(call, _FILTERED) and not present_args(call) - {"this", "big_int"}
    return is_plain and isinstance(call.this, (exp.Column, exp.Star))


def _fused(subqueries: list[_Totals], name: str, binder: Binder) -> exp.Select | None:
    """Return one SELECT with the aggregates of several subqueries, and rewrite those to read it as the CTE `name`.

    If a subquery does not bind, return None and change nothing.
    """
    described = [binder.describe(totals.select.sql(dialect=DIALECT)) or () for totals in subqueries]
    if any(
        len(bound_columns) != len(subquery.select.expressions)
        for bound_columns, subquery in zip(described, subqueries, strict=True)
    ):
        return None
    first, common = subqueries[0], _common_conditions(subqueries)
    own = [
        [condition for text, (condition, _) in totals.conditions.items() if text not in common]
        for totals in subqueries
    ]
    conditions = [condition for text, (condition, _) in first.conditions.items() if text in common]
    if all(own):
        conditions.append(exp.or_(*(exp.and_(*some) for some in own)))
    listed: list[exp.Expr] = []
    for totals, some, columns in zip(subqueries, own, described, strict=True):
        read: list[exp.Expr] = []
        for item, column in zip(totals.select.expressions, columns, strict=True):
            call, called = item.unalias().copy(), f"{name}_{len(listed) + 1}"
            filtered = exp.Filter(this=call, expression=exp.Where(this=exp.and_(*some))) if some else call
            listed.append(exp.alias_(filtered, called))
            read.append(exp.alias_(exp.column(called), column.name, quoted=True))
        totals.select.replace(exp.select(*read).from_(name))
    return select_of(first.refs, listed, conditions)
