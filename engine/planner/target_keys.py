"""Equalities between the target of an UPDATE or DELETE and what else it reads, for semi-join reduction.

Promises: a row whose key occurs nowhere in the target's column has no effect on the statement.
"""

from __future__ import annotations

from collections.abc import Iterator

from sqlglot import exp

from ..sql.lexer import significant
from .analysis import Analysis, TableRef, conjuncts, source_count
from .conditions import has_column, is_ranked


def target_ref(analysis: Analysis) -> TableRef | None:
    """The table that a write changes, if it is one of the catalog."""
    return next((ref for ref in analysis.refs if ref.node is analysis.root.this), None)


def equated_columns(analysis: Analysis, target: TableRef, ref: TableRef) -> Iterator[tuple[str, str]]:
    """Pairs of a column of `ref` and one of the target, where `ref` is joined or in a correlated subquery."""
    root = analysis.root
    scope = ref.node.find_ancestor(exp.Select, exp.Subquery, exp.Pivot, exp.Update, exp.Delete)
    if (
        scope is None
        or is_ranked(ref, scope)
        or ref.node.args.get("pivots")
        or ref.name.lower() == target.name.lower()
    ):
        return
    if isinstance(root, exp.Merge) or ref.node.find_ancestor(exp.Returning):
        return  # These see keys that the target does not have yet.
    if scope is root:
        is_plain = not any(one.side or one.kind or one.method for one in root.find_all(exp.Join))
    else:
        is_plain = source_count(scope) == 1 and not scope.find_ancestor(
            exp.Select, exp.CTE, exp.From, exp.Join
        )
    hidden = {ref.name.lower(), *ref.column_names, *(one.alias.lower() for one in scope.expressions)}
    for condition in _conditions(scope) if is_plain else ():
        sides = [side.unnest() for side in condition.iter_expressions()]
        for own, other in (sides, sides[::-1]) if isinstance(condition, exp.EQ) else ():
            if (
                _is_of(own, ref)
                and _is_of(other, target)
                and (other.text("table") or other.name).lower() not in hidden
            ):
                yield own.name, other.name


def member_column(analysis: Analysis, target: TableRef, start: int, end: int) -> str | None:
    """The column of the target in `WHERE column IN (subquery)`, for the subquery with this span."""
    if significant(analysis.text[:start])[-2].upper != "IN":
        return None
    for condition in _conditions(analysis.root):
        query = condition.args.get("query")
        if isinstance(condition, exp.In) and query is not None and _is_of(condition.this, target):
            places = [name.meta.get("start", -1) for name in query.find_all(exp.Identifier)]
            if places and all(start <= place < end for place in places):
                return str(condition.this.name)
    return None


def _conditions(scope: exp.Expr) -> list[exp.Expr]:
    where = scope.args.get("where")
    return conjuncts(where and where.this)


def _is_of(node: exp.Expr, ref: TableRef) -> bool:
    return (
        isinstance(node, exp.Column)
        and not node.db
        and node.table.lower() in ("", ref.name.lower())
        and has_column(ref, node.name)
    )
