"""Decorrelation turns correlated subqueries into plain joins.

DuckDB evaluates a correlated subquery for a *domain*: the distinct values of the outer columns that it uses. The domain
ties the subquery to the outer rows, which would both have to move. Any duplicate-free superset of the domain gives the
same result (Neumann and Kemper, "Unnesting Arbitrary Queries", 2015), so it is replaced by the expressions that it is
equated with.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from functools import reduce

from .expressions import (
    EQUAL,
    NOT_DISTINCT,
    Column,
    Expr,
    Trait,
    arguments_of,
    is_not_null,
    op_of,
    substitute,
)
from .join_graph import flatten, is_inner_join
from .operators import (
    Extend,
    Filter,
    Join,
    JoinKind,
    Lateral,
    Node,
    Query,
    Reference,
    SetOperation,
    Unnest,
    filtered,
    join_key,
)
from .reader import DOMAIN


def decorrelate(query: Query) -> Query:
    """Rewrite a query's correlated subqueries as plain joins where possible, and inline each CTE that is read once."""
    if any(name.startswith(DOMAIN) for name in query.ctes):
        guarded: set[str] = set()
        root = _decorrelated(query.root, guarded, may_fail=False)
        ctes = {
            name: _decorrelated(query.ctes[name], guarded, may_fail=name in guarded)
            for name in reversed(list(query.ctes))
        }
        query = replace(query, root=root, ctes=dict(reversed(ctes.items())))
    return _inlined(query)


def _inlined(query: Query) -> Query:
    """Inline each CTE that is read exactly once, and drop those that are never read."""

    def references(node: Node) -> list[str]:
        if isinstance(node, Reference):
            return [node.name]
        found = [name for below in node.inputs for name in references(below)]
        if isinstance(node, SetOperation) and node.recursion:
            found += references(node.inputs[1])  # Each iteration reads them again.
        return found

    def inline(node: Node) -> Node:
        if isinstance(node, Reference) and reads[node.name] == 1:
            return Extend(inline(query.ctes[node.name]), node.outputs)
        return node.mapped(inline)

    reads = Counter(references(query.root))
    for name in reversed(list(query.ctes)):
        if reads[name]:
            reads.update(references(query.ctes[name]))
    ctes = {name: inline(node) for name, node in query.ctes.items() if reads[name] > 1}
    return replace(query, root=inline(query.root), ctes=ctes)


def _is_domain(node: Node) -> bool:
    """Return whether a node reads a correlated subquery's domain, the distinct values of its outer columns."""
    return isinstance(node, Reference) and node.name.startswith(DOMAIN)


def _decorrelated(node: Node, guarded: set[str], *, may_fail: bool) -> Node:
    """Rewrite the correlated subqueries in a subtree as plain joins where possible, and return the new subtree.

    This eliminates their domains, the distinct values of their outer columns. `may_fail` means that an operator above
    can fail on rows that only a domain excludes. `guarded` collects the CTEs read below such an operator.
    """
    if may_fail and isinstance(node, Reference):
        guarded.add(node.name)
    below_may_fail = may_fail or bool(node.traits & Trait.FALLIBLE)
    if not isinstance(node, Join):
        return node.mapped(lambda below: _decorrelated(below, guarded, may_fail=below_may_fail))
    # The join at the top of a subquery keeps only the rows that match outer rows.
    ends_subquery = node.kind.is_left_driven and any(key.op == NOT_DISTINCT for key in node.keys)
    left = _decorrelated(node.left, guarded, may_fail=below_may_fail or node.kind is JoinKind.SINGLE)
    right = _decorrelated(node.right, guarded, may_fail=below_may_fail and not ends_subquery)
    node = node.with_inputs([left, right])
    if node.kind in (JoinKind.SEMI, JoinKind.ANTI):
        return _decorrelate_semi_join(node)
    if node.kind in (JoinKind.INNER, JoinKind.LEFT) and (hoisted := _hoisted(node)) is not None:
        return hoisted
    return _decorrelate_inner_joins(node) if is_inner_join(node) and not may_fail else node


def _equal_values(
    domain: Node, others: frozenset[Column], conditions: Sequence[Expr], ops: Sequence[str]
) -> dict[Column, Expr] | None:
    """Map each outer column of a correlated subquery to an expression over `others` that the conditions equate it with.

    `domain` is the relation of these columns. Return None if any column lacks such an expression.
    """
    keys = (join_key(condition, domain.columns, others) for condition in conditions if not condition.traits)
    values = {key.left: key.right for key in keys if key and key.op in ops and isinstance(key.left, Column)}
    return values if values.keys() == domain.columns else None


def _substituted(conditions: Sequence[Expr], values: dict[Column, Expr]) -> list[Expr]:
    """Substitute values into conditions, and simplify comparisons of a value with itself."""
    found: list[Expr] = []
    for condition in (substitute(condition, values) for condition in conditions):
        op, sides = op_of(condition), arguments_of(condition)
        if op not in (EQUAL, NOT_DISTINCT) or sides[0] != sides[1]:
            found.append(condition)
        elif op == EQUAL:
            found.append(is_not_null(sides[0]))
    return found


def _product(relations: Sequence[Node]) -> Node:
    """Return the cross product of relations, as a left-deep tree of inner joins without conditions."""
    return reduce(lambda left, right: Join(JoinKind.INNER, left, right), relations)


def _decorrelate_inner_joins(node: Node) -> Node:
    """Decorrelate inner joins by dropping the relation of a subquery's distinct outer values, and return the new tree.

    Each of its columns must be equated with an expression over the other relations, which then replaces it.
    """
    graph = flatten(node, _is_domain)
    for domain in filter(_is_domain, graph.relations):
        others = [relation for relation in graph.relations if relation is not domain]
        columns = frozenset().union(*(relation.columns for relation in others))
        values = _equal_values(domain, columns, graph.conditions, (EQUAL, NOT_DISTINCT))
        if values is not None:
            joined = filtered(_product(others), _substituted(graph.conditions, values))
            return Extend(Extend(_decorrelate_inner_joins(joined), values), graph.aliases)
    return node


def _decorrelate_semi_join(join: Join) -> Join:
    """Decorrelate a semi or anti join, so that its conditions compare the outer (left) columns directly.

    This removes the relation of distinct outer values from its right input. The join is unchanged if that fails.
    """
    graph = flatten(join.right, _is_domain)
    own = [substitute(condition, graph.aliases) for condition in join.conditions]
    for domain in filter(_is_domain, graph.relations):
        others = [relation for relation in graph.relations if relation is not domain]
        values = _equal_values(domain, join.left.columns, own, (NOT_DISTINCT,))
        if others and values is not None:
            inner = [condition for condition in graph.conditions if condition.columns.isdisjoint(values)]
            outer = _substituted(
                [*own, *(condition for condition in graph.conditions if condition not in inner)], values
            )
            return replace(join, right=filtered(_product(others), inner), conditions=tuple(outer))
    return join


def _hoisted(join: Join) -> Node | None:
    """Replace a correlated subquery's join by applying its per-row operators to the outer rows, or return None."""
    chain: list[Node] = []
    node, conditions = join.right, list(join.conditions)
    while not _is_domain(node):
        keeps_rows = isinstance(node, Extend) or (isinstance(node, Join) and node.kind is JoinKind.LEFT)
        is_by_row = isinstance(node, Filter | Unnest | Lateral) or (
            isinstance(node, Join) and node.kind.is_left_driven
        )
        if not keeps_rows and not (is_by_row and join.kind is JoinKind.INNER):
            return None
        if isinstance(node, Extend):
            conditions = [substitute(condition, node.values) for condition in conditions]
        chain.append(node)
        node = node.inputs[0]
    values = _equal_values(node, join.left.columns, conditions, (NOT_DISTINCT,))
    if values is None or len(conditions) != len(values):
        return None
    node = Extend(join.left, values)
    for operator in reversed(chain):
        node = operator.with_inputs([node, *operator.inputs[1:]])
    return node
