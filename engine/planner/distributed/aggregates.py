"""GROUP BY is planned so that each location aggregates its own rows and only partial results move.

`planner/mergeable.py` defines which functions can be merged, and how.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import field, replace

from ...lazy import dataclass
from ..mergeable import (
    BY_VALUE,
    HOLISTIC,
    IDEMPOTENT,
    MEANS,
    ORDERLESS,
    average_template,
    is_top_n_form,
    restored_state,
)
from .expressions import (
    NOT_DISTINCT,
    Column,
    Expr,
    Trait,
    can_partition_by,
    cast,
    compare,
    term,
    type_probe_sql,
)
from .operators import Aggregate, Call, Extend, Node
from .placement import Placed, Placement, PlanningContext, Scheme

_MAX_TRANSFER_RATIO = 1.25
"""Skipping the partial aggregate may move this many times the bytes."""
_FEW_GROUPS = 100
"""Fewer groups than this do not spread evenly over the locations."""
_ZERO_WITHOUT_ROWS = frozenset({"count", "count_star", "regr_count", "approx_count_distinct"})


@dataclass(slots=True)
class Phases:
    """`Phases` describes a two-phase aggregate, from the bottom operator up.

    `inputs` are extra grouping keys of the first phase, whose distinct values the second needs. `partial` and `final`
    are the calls of each phase, and `results` are computed from the final calls.
    """

    inputs: dict[Expr, Column] = field(default_factory=dict)
    partial: dict[Column, Call] = field(default_factory=dict)
    final: dict[Column, Call] = field(default_factory=dict)
    results: dict[Column, Expr] = field(default_factory=dict)

    def first(self, child: Node, keys: Sequence[Column]) -> Aggregate:
        """Return the partial aggregate of `child`, grouped by `keys`."""
        values = {column: value for value, column in self.inputs.items() if column is not value}
        all_keys = tuple(dict.fromkeys([*keys, *self.inputs.values()]))
        return Aggregate(Extend(child, values), all_keys, self.partial, is_partial=True)


def place_aggregate(planning: PlanningContext, node: Aggregate, child: Placed, *, is_final: bool) -> Placed:
    """Plan an aggregate in place if no group spans locations, else in two phases or after moving its rows.

    `is_final` means that no join follows.
    """
    if child.placement.is_colocated_by(node.common_keys):
        return _local(node, child)
    phases = split(planning, node, child.placement)
    if phases is None:
        reason = "an aggregate function needs all rows of a group"
        needed = node.required_columns(frozenset())
        return _local(node, planning.together(child, node.common_keys, needed, reason, is_final=is_final))
    partial = Placed(phases.first(child.node, node.keys), child.placement)
    if _should_skip_partial(planning, node, child, partial, is_final=is_final):
        reason = "the GROUP BY keys are nearly unique"
        needed = node.required_columns(frozenset())
        return _local(node, planning.together(child, node.keys, needed, reason, is_final=is_final))
    final = replace(node, child=partial.node, calls=phases.final)
    needed, reason = partial.node.columns, "partial aggregates are merged"
    if (key := _distinct_key(planning, node, phases, partial, is_final=is_final)) is not None:
        moved = planning.shuffle(
            partial, Scheme(child.placement.places), [key], needed, "DISTINCT values meet"
        )
        merged = place_aggregate(planning, final, moved, is_final=is_final)
    else:
        merged = _local(
            final, planning.together(partial, node.common_keys, needed, reason, is_final=is_final)
        )
    return merged.extended(phases.results)


def _should_skip_partial(
    planning: PlanningContext, node: Aggregate, child: Placed, partial: Placed, *, is_final: bool
) -> bool:
    """Return whether partial aggregation would build a large hash table and barely reduce the transfer."""
    if node.sets or not any(map(can_partition_by, node.keys)) or node.traits:
        return False
    if not planning.is_large(partial.node, partial.node.columns, is_final=is_final):
        return False
    estimator = planning.estimator
    whole, reduced = (
        estimator.bytes(child.node, node.required_columns(frozenset())),
        estimator.bytes(partial.node, partial.node.columns),
    )
    return whole < _MAX_TRANSFER_RATIO * reduced and estimator.is_nearly_unique(child.node, node.keys)


def _local(node: Aggregate, child: Placed) -> Placed:
    """Place an aggregate where its input already is, without any exchange."""
    placement = child.placement.renamed({key: key for key in node.common_keys})
    return Placed(node.with_inputs([child.node]), placement if node.is_deterministic else placement.once())


def _distinct_key(
    planning: PlanningContext, node: Aggregate, phases: Phases, partial: Placed, *, is_final: bool
) -> Column | None:
    """Return the shared argument of all DISTINCT calls if it is a better shuffle key than the grouping keys."""
    calls = [call for call in phases.final.values() if call.is_distinct]
    arguments = {call.arguments for call in calls}
    if len(arguments) != 1 or node.sets or any(column.sample for column in phases.partial):
        return None
    key = calls[0].arguments[0] if calls[0].arguments else None
    if not isinstance(key, Column) or not can_partition_by(key) or not all(map(_is_additive, calls)):
        return None
    if not planning.is_large(partial.node, partial.node.columns, is_final=is_final):
        return None
    return key if planning.estimator.distinct(partial.node, node.keys) < _FEW_GROUPS else None


def by_distinct_argument(
    planning: PlanningContext, node: Aggregate, child: Placed
) -> tuple[list[Placed], list[Expr]] | None:
    """Split a large aggregate into one per DISTINCT argument; return them with their join conditions, or None.

    A single aggregate would shuffle every combination of the arguments, which may be every row.
    """
    parts: dict[tuple[Expr, ...], dict[Column, Call]] = {}
    for column, call in node.calls.items():
        if _needs_distinct_values(call):
            parts.setdefault(call.arguments, {})[column] = call
    if len(parts) < 2 or node.sets or child.placement.is_colocated_by(node.keys):
        return None
    needed = node.required_columns(frozenset())
    if any(key.collation for key in node.keys) or not planning.is_large(child.node, needed, is_final=False):
        return None
    child = planning.repeatable(child, needed)
    _, *others = parts.values()
    first = {
        column: call for column, call in node.calls.items() if all(column not in calls for calls in others)
    }
    members = [place_aggregate(planning, replace(node, calls=first), child, is_final=False)]
    conditions: list[Expr] = []
    for calls in others:
        keys: dict[Column, Expr] = {planning.columns.like(key): key for key in node.keys}
        conditions += [compare(key, NOT_DISTINCT, copy) for copy, key in keys.items()]
        part = replace(node, keys=tuple(keys), calls=calls)
        members.append(place_aggregate(planning, part, child.extended(keys), is_final=False))
    return members, conditions


def _needs_distinct_values(call: Call) -> bool:
    """Return whether an aggregate call has a DISTINCT that affects its result, unlike in `min` or `max`."""
    return call.is_distinct and call.name not in IDEMPOTENT


def _is_additive(call: Call) -> bool:
    """Return whether a DISTINCT call can be merged from partitions that share no value."""
    return call.name in ("count", "sum") and not call.order and not call.suffix


def split(planning: PlanningContext, node: Aggregate, placement: Placement | None) -> Phases | None:
    """Split an aggregate into two phases, or return None if a call needs all rows. `placement` is its input's."""
    phases, distinct = Phases(), list(filter(_needs_distinct_values, node.calls.values()))
    # All or none: grouping by the argument of one call would put a value of another into several partial results.
    are_disjoint = (
        placement is not None
        and not node.sets
        and all(_is_additive(call) and placement.is_colocated_by(call.arguments) for call in distinct)
    )
    for column, call in node.calls.items():
        if call.name == "grouping":
            phases.final[column] = call
        elif _needs_distinct_values(call) and not are_disjoint:
            if not _defer(planning, column, call, phases):
                return None
        elif not _split_call(planning, node, column, call, phases):
            return None
    return phases


def _defer(planning: PlanningContext, column: Column, call: Call, phases: Phases) -> bool:
    """Try to defer a DISTINCT call to the second phase, with the first phase deduplicating its arguments."""
    if call.order or call.expression.traits & ~Trait.FALLIBLE:
        return False
    if call.condition is not None and call.expression.traits:
        return False  # The filter may be there to keep an argument from failing.

    def input_column(value: Expr) -> Expr:
        # Include constants: without keys, an empty input would give one partial row.
        if value not in phases.inputs:
            typed = value if isinstance(value, Column) else _column_for(planning, value)
            phases.inputs[value] = typed
        return phases.inputs[value]

    condition = None if call.condition is None else input_column(call.condition)
    # Further arguments, such as a separator or a quantile, may have to be constants.
    arguments = tuple(
        input_column(argument) if argument.columns or not at else argument
        for at, argument in enumerate(call.arguments)
    )
    phases.final[column] = replace(call, arguments=arguments, condition=condition)
    return True


def _column_for(planning: PlanningContext, value: Expr) -> Column:
    """Create a plan column with an expression's type and collation, to hold its value."""
    return planning.columns.new("value", _type_of(planning, value), value.collation)


def _type_of(planning: PlanningContext, value: Expr) -> str:
    """Return an expression's SQL type, asking DuckDB if the text does not show it."""
    return value.type or planning.environment.types(type_probe_sql(value))[0]


def _split_call(
    planning: PlanningContext, node: Aggregate, column: Column, call: Call, phases: Phases
) -> bool:
    """Add an aggregate call's partial and merging calls to a two-phase plan; return False if it cannot be split."""
    name, new = call.name, planning.columns.new
    if call.suffix or name in HOLISTIC or is_top_n_form(name, len(call.arguments)):
        return False
    if call.order and name not in ORDERLESS:
        return False

    def merged(partial: Call, function: str, sql_type: str) -> Column:
        """Return the final-phase column that applies `function` to a partial call. Equal calls share it."""
        part = next((column for column, known in phases.partial.items() if known == partial), None)
        part = part or new(partial.name, sql_type, column.collation)
        merge = Call(function, f"system.main.{function}", (part,))
        phases.partial[part] = partial
        total = next((column for column, known in phases.final.items() if known == merge), None)
        total = total or new(
            partial.name, "HUGEINT" if sql_type == "BIGINT" and function == "sum" else sql_type
        )
        phases.final[total] = merge
        return total

    if name in BY_VALUE:
        result: Expr = merged(call, BY_VALUE[name], column.type)
    elif (template := _average(planning, node, call, column)) is not None:
        parts = [replace(call, name=name, function=f"system.main.{name}") for name in ("sum", "count")]
        totals = [merged(part, "sum", _type_of(planning, part.expression)) for part in parts]
        result = _from_template(template, totals)
    else:
        restored = restored_state(name, [_type_of(planning, argument) for argument in call.arguments])
        if restored is None or "ENUM" in restored:
            return False
        # DuckDB exports no state of a DISTINCT call. One that gets here gives the same without DISTINCT.
        exported = replace(call, is_distinct=False, suffix=" EXPORT_STATE")
        state = new(name, "STRUCT()", sample=f"({type_probe_sql(exported.expression)})")
        combined = new(name, "STRUCT()")
        phases.partial[state] = exported
        phases.final[combined] = Call(
            "combine_aggr", "system.main.combine_aggr", (_from_template(restored, [state]),)
        )
        result = term("", "system.main.finalize(", combined, ")")
    if name in _ZERO_WITHOUT_ROWS:
        result = term("", "coalesce(", result, ", 0)")
    phases.results[column] = cast(result, column.type)
    return True


def _average(planning: PlanningContext, node: Aggregate, call: Call, column: Column) -> str | None:
    """Return a template for an average from its sum and count; None for other calls or types that need a state."""
    if call.name not in MEANS or column.type != "DOUBLE":
        return None
    shares_parts = any(
        other is not call
        and (
            other.name in ("avg", "count", "count_star")
            or (other.name, other.arguments) == ("sum", call.arguments)
        )
        for other in node.calls.values()
    )
    return average_template(_type_of(planning, call.arguments[0]), divides=not node.keys or shares_parts)


def _from_template(template: str, values: Sequence[Expr]) -> Expr:
    """Build an expression from an SQL template, with `values` in place of {0}, {1} and so on."""
    texts = template.format(*(f"\0{at}\0" for at in range(len(values)))).split("\0")
    return term("", "(", *(values[int(text)] if at % 2 else text for at, text in enumerate(texts)), ")")
