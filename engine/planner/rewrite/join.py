"""A SELECT's join is reduced to its tables, and the tables that each condition uses."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from ...lazy import dataclass
from ..analysis import Analysis, TableRef, conjuncts
from .names import is_plain_source, owning_table, sources_of

OPAQUE = (exp.Query, exp.Lambda, exp.Comprehension, exp.Window)
"""Inside these nodes, a name need not be a column of the SELECT's own tables."""


@dataclass(frozen=True, slots=True)
class Join:
    """A `Join` describes the FROM and WHERE clauses of a SELECT.

    `optional` is the right side of its LEFT JOIN, or None if all joins are inner. `conditions` pairs each condition
    with the tables that it uses.
    """

    refs: list[TableRef]
    optional: TableRef | None
    conditions: list[tuple[exp.Expr, set[TableRef]]]


def join_of(analysis: Analysis, select: exp.Select) -> Join | None:
    """Return a SELECT's joined tables and conditions, or None if its join is unsupported or a column is unresolved.

    The joins must all be inner, or be one LEFT JOIN of two tables without WHERE.
    """
    tables = tables_of(analysis, select)
    if tables is None or len(tables) < 2:
        return None
    joins = select.args.get("joins") or []
    optional: TableRef | None = None
    if not are_inner(joins):
        if len(joins) > 1 or select.args.get("where") is not None or joins[0].side.upper() != "LEFT":
            return None
        if joins[0].method or joins[0].args.get("using") or joins[0].kind.upper() not in ("", "OUTER"):
            return None
        optional = tables[1]
    conditions = conditions_of(select)
    found = [tables_used(analysis, select, condition) for condition in conditions]
    known = [refs for refs in found if refs]
    if len(known) != len(found):
        return None
    return Join(analysis.refs_of(select), optional, list(zip(conditions, known, strict=True)))


def tables_of(analysis: Analysis, select: exp.Select) -> list[TableRef] | None:
    """Return the tables in a SELECT's FROM clause in order, or None if it has any other source."""
    by_node = {id(ref.node): ref for ref in analysis.refs_of(select)}
    sources = sources_of(select)
    if not all(id(source) in by_node and is_plain_source(source) for source in sources):
        return None
    return [by_node[id(source)] for source in sources]


def are_inner(joins: Sequence[exp.Join]) -> bool:
    """Return whether all joins are inner joins whose conditions could move to WHERE."""
    return not any(
        join.method or join.args.get("using") or join.side or join.kind.upper() not in ("", "INNER", "CROSS")
        for join in joins
    )


def conditions_of(select: exp.Select) -> list[exp.Expr]:
    """Return the conjuncts of the WHERE clause and of each ON clause."""
    where = select.args.get("where")
    conditions = conjuncts(where.this if where is not None else None)
    for join in select.args.get("joins") or []:
        conditions += conjuncts(join.args.get("on"))
    return conditions


def tables_used(analysis: Analysis, select: exp.Select, expression: exp.Expr) -> set[TableRef] | None:
    """Return the tables whose columns an expression uses, or None if that is uncertain."""
    if expression.find(*OPAQUE) is not None:
        return None
    owners = [owning_table(analysis, select, column) for column in expression.find_all(exp.Column)]
    known = {ref for ref in owners if ref is not None}
    return None if None in owners else known


def joins_two_tables(condition: exp.Expr, refs: set[TableRef] | None) -> bool:
    """Return whether a condition equates two columns and, if `refs` is given, uses exactly two tables."""
    if not isinstance(condition, exp.EQ) or (refs is not None and len(refs) != 2):
        return False
    return all(isinstance(side.unnest(), exp.Column) for side in (condition.left, condition.right))
