"""Checks the properties of names and functions that a rewrite rule needs before it moves a subtree.

All answers are conservative: a property that cannot be proven is reported as false.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from sqlglot import exp

from ...types import fold
from ..analysis import INTEGERS, REF, Analysis, TableRef, has_outer_order_by, receivers, resolve
from ..binder import Binder
from ..block import function_name
from ..conditions import has_column
from ..sqlglot_parser import DIALECT

_RELATIONAL = (exp.Subquery, exp.From, exp.Join, exp.CTE, exp.With, exp.Select, exp.SetOperation)
_PLAIN_TABLE = frozenset({"this", "db", "alias"})
_PLAIN_SUBQUERY = frozenset({"this", "alias"})
_EXACT = frozenset({"BOOLEAN", "VARCHAR", "UUID", "DATE", "TIMESTAMP"})
_DECIMAL = re.compile(r"DECIMAL\(\d+,\d+\)")


def present_args(node: exp.Expr) -> set[str]:
    """Return the names of the clauses and arguments that are set on a sqlglot node, such as `where`."""
    return {name for name, value in node.args.items() if value}


def sources_of(select: exp.Select) -> list[exp.Expr]:
    """Return the sources in the FROM clause of a SELECT, in order."""
    from_clause = select.args.get("from_")
    first = [] if from_clause is None else [from_clause.this]
    return first + [join.this for join in select.args.get("joins") or []]


def is_plain_source(source: exp.Expr) -> bool:
    """Return whether a source is a bare table or subquery, without a sample, pivot or parenthesized join."""
    if isinstance(source, exp.Table):
        return isinstance(source.this, exp.Identifier) and not present_args(source) - _PLAIN_TABLE
    is_subquery = isinstance(source, exp.Subquery) and isinstance(source.this, exp.Query)
    return is_subquery and not present_args(source) - _PLAIN_SUBQUERY


def is_relation(select: exp.Select) -> bool:
    """Return whether a SELECT is used as a relation: not in an expression, not lateral and not recursive."""
    node: exp.Expr = select
    while node.parent is not None:
        parent = node.parent
        if not isinstance(parent, _RELATIONAL):
            return False
        if isinstance(parent, exp.With) and parent.args.get("recursive"):
            return False
        if isinstance(parent, exp.Join) and node.arg_key != "this":
            return False
        if isinstance(parent, exp.Select) and not isinstance(node, (exp.From, exp.Join, exp.With)):
            return False
        node = parent
    return True


def is_repeatable(root: exp.Expr, binder: Binder) -> bool:
    """Return whether every function in a statement is known and deterministic."""
    for node in root.find_all(exp.Func):
        name = function_name(node)
        known = binder.functions().get(name) if name is not None else None
        if known is None:
            if isinstance(node, exp.Anonymous):
                return False
        elif known.kind == "macro" or not known.consistent or name == "alias":
            return False
    return True


def hides_names(root: exp.Expr) -> bool:
    """Return whether a statement has names that the rules would overlook or change unnoticed.

    sqlglot does not know that `x` in `x.f()` is a column. An ORDER BY after a closing parenthesis belongs to the SELECT
    inside. An unaliased subquery column is named after its text, and an outer query can see that name.
    """
    if any(receivers(root)) or any(has_outer_order_by(select) for select in root.find_all(exp.Select)):
        return True
    return any(
        not isinstance(item, exp.Alias) and item.find(exp.Query) is not None
        for select in root.find_all(exp.Select)
        if select.parent_select is not None or select.find_ancestor(exp.CTE) is not None
        for item in select.expressions
    )


def is_exact(kind: str) -> bool:
    """Return whether equal values of a type are identical, unlike 0.0 and -0.0, or 1 month and 30 days."""
    return kind in INTEGERS or kind in _EXACT or _DECIMAL.fullmatch(kind) is not None


def is_self_contained(query: exp.Expr, binder: Binder) -> bool:
    """Return whether a query is self-contained: it reads only base tables and has no outer references."""
    if any(REF not in table.meta for table in query.find_all(exp.Table)):
        return False
    return binder.describe(query.sql(dialect=DIALECT)) is not None


def accepts_ctes(root: exp.Expr) -> bool:
    """Return whether CTEs can be added: the statement is a SELECT or set operation without WITH RECURSIVE."""
    with_clause = root.args.get("with_")
    is_recursive = with_clause is not None and with_clause.args.get("recursive")
    return isinstance(root, (exp.Select, exp.SetOperation)) and not is_recursive


def prepend_ctes(root: exp.Expr, tables: Sequence[exp.CTE]) -> None:
    """Prepend CTEs to the WITH clause of a statement."""
    with_clause = root.args.get("with_")
    if with_clause is None:
        root.set("with_", exp.With(expressions=list(tables)))
    else:
        with_clause.set("expressions", [*tables, *with_clause.expressions])


def fresh_name(root: exp.Expr, base: str) -> str:
    """Return the first of `base_1`, `base_2`, … that is not a prefix of any name in the statement."""
    used = [fold(identifier.name) for identifier in root.find_all(exp.Identifier)]
    number = 1
    while any(name.startswith(f"{base}_{number}") for name in used):
        number += 1
    return f"{base}_{number}"


def owning_table(analysis: Analysis, scope: exp.Select, column: exp.Column) -> TableRef | None:
    """Return the table of `scope` that a column belongs to, or None if the name could mean anything else."""
    ref = resolve(analysis, scope, column)
    if ref is None or not has_column(ref, column.name):
        return None
    # `s.x` can also be the field `x` of a column `s`.
    is_field = column.table and any(has_column(other, column.table) for other in analysis.refs_of(scope))
    return None if is_field else ref
