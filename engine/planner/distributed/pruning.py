"""Pruning removes the columns, computed values, CTEs and sorts that the result does not depend on."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from ..mergeable import ORDERLESS
from .expressions import Column
from .operators import (
    Aggregate,
    Exchange,
    Extend,
    Join,
    JoinKind,
    Node,
    Query,
    Reference,
    Scan,
    SetOperation,
    Sort,
    Window,
)


def prune(query: Query) -> Query:
    """Return the query without the columns, computed values, CTEs and sorts that its result does not need."""
    wanted: dict[str, frozenset[Column]] = {}
    root = _pruned(query.root, frozenset(query.outputs), wanted, is_ordered=True)
    ctes: dict[str, Node] = {}
    for name in reversed(list(query.ctes)):
        if name in wanted:
            ctes[name] = _pruned(query.ctes[name], wanted[name], wanted, is_ordered=True)
    return replace(query, root=root, ctes=dict(reversed(ctes.items())))


def in_order(columns: Iterable[Column]) -> tuple[Column, ...]:
    """Sort columns in creation order."""
    return tuple(sorted(columns, key=hash))


def _pruned(
    node: Node, wanted: frozenset[Column], cte_columns: dict[str, frozenset[Column]], *, is_ordered: bool
) -> Node:
    """Remove a subtree's unused columns, sorts, windows and mark joins.

    `cte_columns` collects each CTE's used columns, and `is_ordered` means that row order matters.
    """
    node = _narrowed(node, wanted)
    is_redundant = (
        (isinstance(node, Sort) and not is_ordered)
        or (isinstance(node, Window) and not node.values)
        or (isinstance(node, Join) and node.mark is not None and node.mark not in wanted)
    )
    if is_redundant:
        return _pruned(node.inputs[0], wanted, cte_columns, is_ordered=is_ordered)
    if isinstance(node, Reference):
        cte_columns[node.name] = cte_columns.get(node.name, frozenset()).union(node.outputs.values())
    needed, keeps_order = node.required_columns(wanted), _depends_on_order(node, is_ordered=is_ordered)
    return node.mapped(
        lambda below: _pruned(below, needed & below.columns, cte_columns, is_ordered=keeps_order)
    )


def _narrowed(node: Node, wanted: frozenset[Column]) -> Node:
    """Remove an operator's unwanted outputs."""
    match node:
        case Scan():
            return replace(
                node, names={column: name for column, name in node.names.items() if column in wanted}
            )
        case Reference():
            return replace(
                node, outputs={column: own for column, own in node.outputs.items() if column in wanted}
            )
        case Extend() | Window():
            return replace(
                node, values={column: value for column, value in node.values.items() if column in wanted}
            )
        case Aggregate():
            return replace(
                node, calls={column: call for column, call in node.calls.items() if column in wanted}
            )
        case Exchange():
            return replace(node, outputs=in_order(node.required_columns(wanted)))
        case SetOperation() if node.is_union_all:
            kept = [at for at, column in enumerate(node.outputs) if column in wanted]
            branches = tuple((below, tuple(own[at] for at in kept)) for below, own in node.branches)
            return replace(node, outputs=tuple(node.outputs[at] for at in kept), branches=branches)
    return node


def _depends_on_order(node: Node, *, is_ordered: bool) -> bool:
    """Return whether the order of an operator's input matters."""
    match node:
        case Join():
            return node.kind is JoinKind.POSITIONAL
        case Sort():
            return False
        case Aggregate():
            return not all(call.name in ORDERLESS | {"sum", "avg"} for call in node.calls.values())
        case Extend() | Exchange() | SetOperation():
            return is_ordered
    return True
