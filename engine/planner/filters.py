"""Finds the single-table filters that can be pushed below joins.

A row that such a filter drops cannot appear in the result or suppress another row. The conditions also remain in the
statement. Only conditions with the same value on every shard are pushed. A filter that can raise an error keeps the
rows on which it does, since the statement itself may never evaluate it for them.

`route.py` selects the shards for a condition.
"""

from __future__ import annotations

from collections.abc import Callable

from sqlglot import exp

from ..types import fold
from .analysis import Analysis, TableRef, conjuncts, resolve
from .conditions import is_position_sensitive, null_supplying, refs_before

_PLAIN = (
    *(exp.EQ, exp.NEQ, exp.GT, exp.GTE, exp.LT, exp.LTE, exp.Between, exp.In, exp.Is, exp.Like),
    *(exp.And, exp.Or, exp.Not, exp.Paren),
)
_COMPUTED = (*_PLAIN, exp.Func, exp.Binary, exp.Neg, exp.Bracket, exp.Slice)
_CONSTANT = (
    *(exp.Literal, exp.Null, exp.Boolean, exp.Cast, exp.DataType, exp.DataTypeParam, exp.Interval, exp.Var),
    *(exp.Neg, exp.Add, exp.Sub, exp.Paren, exp.Parameter, exp.Placeholder, exp.JSONPath, exp.JSONPathPart),
)

Portable = Callable[[exp.Expr], exp.Expr | None]
"""This converts a condition to a form with the same value on a shard, or returns None if there is none."""


def pushable_filters(analysis: Analysis, ref: TableRef, portable: Portable) -> list[exp.Expr]:
    """Return the conditions that can be pushed down to the scan of `ref`."""
    scope = ref.scope
    if not isinstance(scope, exp.Select) or is_position_sensitive(ref, scope):
        return []
    found: list[exp.Expr] = []
    is_preserved = not null_supplying(ref, scope)
    where = scope.args.get("where")
    if where is not None and is_preserved:
        found += conjuncts(where.this)
    for join in scope.args.get("joins") or []:
        if join.side.upper() == "FULL" or join.method:
            continue
        if join.this is ref.node:
            holds = join.side.upper() != "RIGHT"
        else:
            inner = not join.side and join.kind.upper() != "ANTI"
            holds = inner and is_preserved and ref in refs_before(analysis, scope, join)
        if holds:
            found += conjuncts(join.args.get("on"))
    filters = []
    for condition in found:
        if (part := _implied(analysis, ref, condition, portable)) is not None:
            filters.append(part)
        elif _references_only(analysis, ref, condition, _COMPUTED) and (part := portable(condition)):
            tried = exp.Try(this=exp.Coalesce(this=part.copy(), expressions=[exp.false()]))
            filters.append(exp.Coalesce(this=tried, expressions=[exp.true()]))
    return filters


def _implied(analysis: Analysis, ref: TableRef, condition: exp.Expr, portable: Portable) -> exp.Expr | None:
    """Return the filter that a condition implies for `ref`: `(a.x AND b.x) OR (a.y AND b.y)` gives `a.x OR a.y`."""
    if _references_only(analysis, ref, condition):
        return portable(condition)
    if not isinstance(condition, exp.Or):
        return None
    cases = [
        [
            sent
            for part in conjuncts(case)
            if _references_only(analysis, ref, part) and (sent := portable(part))
        ]
        for case in condition.flatten()
    ]
    return exp.or_(*(exp.and_(*parts) for parts in cases)) if all(cases) else None


def _references_only(
    analysis: Analysis, ref: TableRef, condition: exp.Expr, kinds: tuple[type, ...] = _PLAIN
) -> bool:
    """Return whether a condition uses columns of `ref`, and otherwise only constants and operators of `kinds`."""
    return condition.find(exp.Column) is not None and _consists_of(analysis, ref, condition, kinds)


def _consists_of(analysis: Analysis, ref: TableRef, node: exp.Expr, kinds: tuple[type, ...]) -> bool:
    """Return whether an expression has only columns of `ref`, constants, and operators of the given kinds."""
    if isinstance(node, exp.Column):
        return resolve(analysis, ref.scope, node) is ref or _is_unambiguous(analysis, ref, node)
    if all(isinstance(part, _CONSTANT) for part in node.walk()):
        return True
    if node.is_leaf():  # An example is CURRENT_TIMESTAMP.
        return False
    if isinstance(node, exp.In) and not node.expressions:
        return False
    return isinstance(node, kinds) and all(
        _consists_of(analysis, ref, child, kinds) for child in node.iter_expressions()
    )


def _is_unambiguous(analysis: Analysis, ref: TableRef, column: exp.Column) -> bool:
    """Return whether an unqualified name in WHERE must belong to `ref`, since DuckDB rejects ambiguous names."""
    name, joins = fold(column.name), list(ref.scope.find_all(exp.Join))
    if (
        column.table
        or [other for other in analysis.refs_of(ref.scope) if name in other.column_names] != [ref]
        or not isinstance(column.find_ancestor(exp.Where, exp.Join), exp.Where)
    ):
        return False
    return not any(
        join.method
        or join.kind.upper() in ("SEMI", "ANTI")
        or join.args.get("pivots")
        or any(fold(shared.name) == name for shared in join.args.get("using") or ())
        for join in joins
    )
