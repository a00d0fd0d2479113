"""A join graph is a tree of inner joins, flattened into lists of relations and conditions."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field

from ...lazy import dataclass
from .expressions import Column, Expr, Trait, substitute
from .operators import Extend, Filter, Join, JoinKind, Node


@dataclass(slots=True)
class JoinGraph:
    """A `JoinGraph` is a flattened join tree. Its `aliases` of columns and constants are inlined in the conditions."""

    relations: list[Node] = field(default_factory=list)
    conditions: list[Expr] = field(default_factory=list)
    aliases: dict[Column, Expr] = field(default_factory=dict)


def is_inner_join(node: Node) -> bool:
    """Return whether a node is an inner join that may be reordered."""
    return isinstance(node, Join) and node.kind is JoinKind.INNER and not node.traits & Trait.VOLATILE


def flatten(node: Node, is_exposed: Callable[[Node], bool] = lambda _: False) -> JoinGraph:
    """Flatten the inner joins at the top of a plan into a `JoinGraph` of relations, conditions and aliases.

    Filters on `is_exposed` relations also become conditions.
    """
    graph = JoinGraph()

    def visit(node: Node, *, is_guarded: bool) -> None:
        core = _core(node)
        if not (is_inner_join(core) or is_exposed(core)) or (is_guarded and core is not node):
            graph.relations.append(node)
            return
        for below in node.inputs:
            # A condition that can fail must not see rows that the joins of a subquery remove.
            visit(below, is_guarded=is_guarded or (isinstance(node, Join) and bool(node.traits)))
        if isinstance(node, Filter | Join):
            graph.conditions += [substitute(condition, graph.aliases) for condition in node.conditions]
        elif isinstance(node, Extend):
            graph.aliases |= {
                column: substitute(value, graph.aliases) for column, value in node.values.items()
            }
        else:
            graph.relations.append(node)

    visit(node, is_guarded=False)
    return graph


def _core(node: Node) -> Node:
    """Return the operator below any filters and aliases."""
    while not node.traits:
        is_alias = isinstance(node, Extend) and all(
            isinstance(value, Column) or not value.columns for value in node.values.values()
        )
        if not is_alias and not isinstance(node, Filter):
            break
        (node,) = node.inputs
    return node
