"""Eager aggregation: the rows of one input of a join are aggregated before they move.

If all arguments of an aggregate come from one input of inner joins, that input can be grouped by the columns that the
joins and the aggregate read. The aggregate then merges the partial results, as often as the joins repeat them (Yan and
Larson, "Eager Aggregation and Lazy Aggregation", 1995).
"""

from __future__ import annotations

from dataclasses import replace

from ...lazy import dataclass
from .aggregates import Phases, split
from .expressions import Column, Expr, columns_of, substitute
from .join_graph import flatten, is_inner_join
from .operators import Aggregate, Call, Extend, Join
from .placement import Placed, PlanningContext
from .pruning import in_order

_MAX_OUTPUT_FRACTION = 0.5
"""Eager aggregation must reduce the rows to at most this fraction."""
_INEXACT_KEYS = ("FLOAT", "DOUBLE", "INTERVAL")
"""These types have values that are equal but distinguishable, such as 0 and −0."""


@dataclass(slots=True)
class EagerAggregation:
    """This is an aggregate over inner joins, whose first phase may be pushed below some of them.

    `keys` defines the grouping keys that are computed above the joins, and `arguments` are the columns that its calls
    read.
    """

    aggregate: Aggregate
    join: Join
    keys: dict[Column, Expr]
    phases: Phases
    arguments: frozenset[Column]
    is_applied: bool = False

    @property
    def wanted(self) -> frozenset[Column]:
        """Return the columns that the aggregate needs from the joins."""
        keys = columns_of(substitute(key, self.keys) for key in self.aggregate.keys)
        if self.is_applied:
            return keys | frozenset(self.phases.partial) | frozenset(self.phases.inputs.values())
        return keys | self.arguments

    @property
    def common_keys(self) -> list[Expr]:
        """Return the keys shared by all grouping sets, expressed over the joins' columns."""
        return [substitute(key, self.keys) for key in self.aggregate.common_keys]

    def applied(
        self, planning: PlanningContext, member: Placed, joined_by: frozenset[Column]
    ) -> Placed | None:
        """Return one join input with partial aggregation on top, or None if that is invalid or keeps too many rows.

        It succeeds only once, and sets `is_applied`.
        """
        if self.is_applied or not self.arguments <= member.node.columns:
            return None
        grouped_by = columns_of(substitute(key, self.keys) for key in self.aggregate.keys)
        keys = in_order((joined_by | grouped_by) & member.node.columns)
        if not keys or any(key.collation or key.type in _INEXACT_KEYS for key in keys):
            return None
        node = self.phases.first(member.node, keys)
        if planning.estimator.rows(node) > _MAX_OUTPUT_FRACTION * planning.estimator.rows(member.node):
            return None
        self.is_applied = True
        placement = member.placement.renamed({key: key for key in keys})
        return Placed(node, placement if node.is_deterministic else placement.once())


def find_eager_aggregation(planning: PlanningContext, node: Aggregate) -> EagerAggregation | None:
    """Return a candidate for aggregating partially below the inner joins under a GROUP BY, or None if that is invalid.

    Every call must merge from plain values, not from aggregate states.
    """
    below, values = node.child, dict[Column, Expr]()
    while isinstance(below, Extend) and not below.traits:
        values = {column: substitute(value, below.values) for column, value in values.items()} | dict(
            below.values
        )
        if any(value.traits for value in values.values()):
            return None
        below = below.child
    if not isinstance(below, Join) or not is_inner_join(below) or node.traits:
        return None
    aliases = flatten(below).aliases
    values = aliases | {column: substitute(value, aliases) for column, value in values.items()}
    inlined = replace(node, calls={column: _inlined(call, values) for column, call in node.calls.items()})
    phases = split(planning, inlined, None)
    if phases is None or any(column.sample for column in phases.partial):
        return None
    arguments = columns_of([*phases.inputs, *(call.expression for call in phases.partial.values())])
    return EagerAggregation(
        inlined, below, {key: values[key] for key in node.keys if key in values}, phases, arguments
    )


def _inlined(call: Call, values: dict[Column, Expr]) -> Call:
    """Substitute the definitions of computed columns into an aggregate call's arguments, ORDER BY and FILTER."""
    if call.name == "grouping":
        return call
    return replace(
        call,
        arguments=tuple(substitute(argument, values) for argument in call.arguments),
        order=tuple(substitute(key, values) for key in call.order),
        condition=None if call.condition is None else substitute(call.condition, values),
    )
