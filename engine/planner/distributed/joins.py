"""Join planning chooses the join order, and which input of each join is shuffled or broadcast.

The order only determines the exchanges. DuckDB reorders the joins between two exchanges itself, unless an optimization
fence (`OFFSET 0`) stops it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import combinations
from typing import NamedTuple

from ...lazy import dataclass
from ..plan import ExchangeKind
from .eager_aggregation import EagerAggregation
from .expressions import (
    EQUAL,
    NOT_DISTINCT,
    Column,
    Expr,
    Trait,
    arguments_of,
    can_partition_by,
    columns_of,
    compare,
    op_of,
    substitute,
    uncast,
)
from .join_graph import flatten, is_inner_join
from .operators import (
    Aggregate,
    Exchange,
    Extend,
    Filter,
    Join,
    JoinKey,
    JoinKind,
    Node,
    Reference,
    Scan,
    SetOperation,
    Unary,
    UnsupportedError,
    filtered,
)
from .placement import EXCHANGE_BYTES, LARGE_BYTES, Kind, Placed, Placement, PlanningContext, Scheme
from .pruning import in_order
from .pushdown import transparent_columns

_SELECTIVE = 0.5
"""A join that keeps less than this fraction of the rows is worth running before an exchange."""
_FENCE_ROW_RATIO = 0.1
"""A semi or anti join is fenced if its left input has less than this share of the right one's rows."""
_MIN_REDUCTION_BYTES = 4 * EXCHANGE_BYTES
"""A smaller transfer cannot gain from a semi-join reduction, which costs an exchange and a temporary table."""
_REFERENCE_PENALTY = 1 << 40
"""This penalty makes moving replicated rows the last resort."""


@dataclass(frozen=True, slots=True)
class _Option:
    """An `_Option` is one way to execute a join, with the cost of the exchanges that it adds."""

    placed: Placed
    cost: float


class _Rank(NamedTuple):
    """A `_Rank` orders the candidates for the next join.

    `can_wait` means that the join only adds columns, and is still free after all exchanges. `total` is its cost plus
    the bytes that it adds to later exchanges.
    """

    can_wait: bool
    total: float
    cost: float


def place_join(planning: PlanningContext, join: Join, wanted: frozenset[Column]) -> Placed:
    """Place a join's inputs, and add the cheapest exchanges that bring matching rows together.

    An inner join is placed together with its adjacent inner joins.
    """
    if is_inner_join(join):
        return place_inner_joins(planning, join, wanted)
    needed = join.required_columns(wanted)
    left, right = (planning.place(below, needed & below.columns) for below in join.inputs)
    if join.traits & Trait.PINNED:
        left, right = (
            planning.at_coordinator(side, needed, "a join needs the session") for side in (left, right)
        )
    may_push_down = join.kind is JoinKind.SEMI and not join.is_sunk and left.exchanges
    if may_push_down and planning.estimator.match_fraction(join) < _SELECTIVE:
        return planning.place(_push_down_semi_join(replace(join, is_sunk=True)), wanted)
    return _fenced(planning, _with_reduction(planning, join, left, right, wanted))


def _fenced(planning: PlanningContext, placed: Placed) -> Placed:
    """Put an optimization fence on a semi or anti join whose joined left input is far smaller than its large right one.

    Without it, DuckDB would assume that the join is selective and run it first, with a hash table of the whole table.
    """
    join, estimator = placed.node, planning.estimator
    if not isinstance(join, Join) or join.kind not in (JoinKind.SEMI, JoinKind.ANTI):
        return placed
    if not any(isinstance(node, Join) for node in join.left.walk()):
        return placed
    if not planning.is_large(join.right, join.required_columns(frozenset()), is_final=False):
        return placed
    is_few = estimator.rows(join.left) < _FENCE_ROW_RATIO * estimator.rows(join.right)
    return Placed(replace(join, is_fenced=is_few), placed.placement)


def place_inner_joins(
    planning: PlanningContext, join: Join, wanted: frozenset[Column], eager: EagerAggregation | None = None
) -> Placed:
    """Choose the join order and the exchanges for a tree of inner joins.

    `eager` is an aggregate above it, whose first phase may be pushed into it.
    """
    graph = flatten(join)
    aliases = {column: value for column, value in graph.aliases.items() if column in wanted}
    wanted |= columns_of(aliases.values())
    needed, conditions = wanted | columns_of(graph.conditions), graph.conditions
    members = []
    for relation in graph.relations:
        own = [condition for condition in conditions if condition.columns <= relation.columns]
        conditions = [condition for condition in conditions if not condition.columns <= relation.columns]
        members.append(planning.place(filtered(relation, own), needed & relation.columns))
    return join_members(planning, members, conditions, wanted, eager).extended(aliases)


def join_members(
    planning: PlanningContext,
    members: list[Placed],
    conditions: Sequence[Expr],
    wanted: frozenset[Column],
    eager: EagerAggregation | None = None,
) -> Placed:
    """Inner-join already placed inputs: in place if they are co-located, and otherwise the cheapest pair first."""
    joined = _join_colocated(members, conditions) or _join_greedily(
        planning, members, conditions, wanted, eager
    )
    may_be_moved = any(isinstance(node, Exchange | Reference) for node in joined.node.walk())
    if may_be_moved and len(members) > 2 and not planning.needs_statistics:
        planning.needs_statistics = _has_many_to_many(planning, members, conditions)
    return joined


def _has_many_to_many(
    planning: PlanningContext, members: Sequence[Placed], conditions: Sequence[Expr]
) -> bool:
    """Return whether two inputs are equated, even transitively, on columns that are unique in neither.

    Without statistics DuckDB assumes that every key is unique, and may start with such a join. TPC-H query 5 then pairs
    each customer with all suppliers of its nation.
    """
    classes: list[set[Expr]] = []
    for condition in conditions:
        if op_of(condition) in (EQUAL, NOT_DISTINCT):
            sides = {uncast(argument) for argument in arguments_of(condition) if argument.columns}
            classes = [equal for equal in classes if equal.isdisjoint(sides)] + [
                sides.union(*(equal for equal in classes if not equal.isdisjoint(sides)))
            ]
    for pair in combinations((member.node for member in members), 2):
        keys = [[[key for key in same if key.columns <= node.columns] for node in pair] for same in classes]
        shared = [both for both in keys if all(both)]
        if shared and not any(
            planning.estimator.is_estimated_unique(node, (key for both in shared for key in both[at]))
            for at, node in enumerate(pair)
        ):
            return True
    return False


def _pairs(members: Sequence[Placed], conditions: Sequence[Expr]) -> list[tuple[Placed, Placed, Join]]:
    """Return the candidate pairs for the next join: those with a join condition or, failing that, all."""
    found = []
    for left, right in combinations(members, 2):
        both = left.node.columns | right.node.columns
        own = tuple(condition for condition in conditions if condition.columns <= both)
        found.append((left, right, Join(JoinKind.INNER, left.node, right.node, own)))
    return [pair for pair in found if pair[2].conditions] or found


def _join_colocated(members: list[Placed], conditions: Sequence[Expr]) -> Placed | None:
    """Join all inputs in place, which needs no estimates, or return None if an exchange is required."""
    while len(members) > 1:
        for left, right, join in _pairs(members, conditions):
            if (joined := _in_place(join, left, right)) is not None:
                members = [joined, *(member for member in members if member not in (left, right))]
                conditions = [condition for condition in conditions if condition not in join.conditions]
                break
        else:
            return None
    return members[0]


def _join_greedily(
    planning: PlanningContext,
    members: list[Placed],
    conditions: Sequence[Expr],
    wanted: frozenset[Column],
    eager: EagerAggregation | None,
) -> Placed:
    """Join all inputs greedily, the cheapest pair first."""
    ranks: dict[tuple[Placed, Placed], _Rank] = {}

    def still_needed(join: Join) -> frozenset[Column]:
        return wanted | columns_of(condition for condition in conditions if condition not in join.conditions)

    while len(members) > 1:
        pairs = _pairs(members, conditions)
        for left, right, join in pairs:
            if (left, right) not in ranks:
                ranks[left, right] = _rank(planning, join, left, right, still_needed(join))
        left, right, join = min(pairs, key=lambda pair: ranks[pair[:2]])
        larger = max(left, right, key=lambda side: planning.estimator.rows(side.node))
        keeps_rows = planning.estimator.rows(join) > _SELECTIVE * planning.estimator.rows(larger.node)
        is_costly = keeps_rows and ranks[left, right].cost > LARGE_BYTES
        if eager and is_costly and (aggregated := eager.applied(planning, larger, columns_of(conditions))):
            members, wanted = [aggregated if member is larger else member for member in members], eager.wanted
            continue
        if planning.cost(left.exchanges) > planning.cost(right.exchanges):
            left, right, join = right, left, join.with_inputs([right.node, left.node])
        joined = _with_reduction(planning, join, left, right, still_needed(join))
        others = (member for member in members if member not in (left, right))
        if eager and all(member.placement.kind is Kind.REPLICATED for member in others):
            joined = _align_with_grouping(planning, join, left, right, still_needed(join), eager, joined)
        members = [joined, *(member for member in members if member not in (left, right))]
        conditions = [condition for condition in conditions if condition not in join.conditions]
    return members[0]


def _align_with_grouping(
    planning: PlanningContext,
    join: Join,
    left: Placed,
    right: Placed,
    wanted: frozenset[Column],
    eager: EagerAggregation,
    best: Placed,
) -> Placed:
    """Partition the last join that moves rows by the GROUP BY keys, if that saves a larger shuffle afterwards."""
    keys = [key for key in eager.common_keys if key.columns <= join.columns]
    if eager.is_applied or not keys or best.placement.is_colocated_by(keys):
        return best
    if not planning.is_large(join, wanted, is_final=False):
        return best
    aligned = [
        option.placed
        for option in _options(planning, join, left, right, wanted)
        if option.placed.placement.is_partitioned and option.placed.placement.is_colocated_by(keys)
    ]
    if not aligned or not planning.estimator.is_nearly_unique(join, keys):
        return best
    other = min(aligned, key=lambda option: planning.cost(option.exchanges))
    saved_bytes = EXCHANGE_BYTES + planning.estimator.bytes(join, wanted)
    return other if planning.cost(other.exchanges) < planning.cost(best.exchanges) + saved_bytes else best


def _rank(
    planning: PlanningContext, join: Join, left: Placed, right: Placed, wanted: frozenset[Column]
) -> _Rank:
    """Rank a candidate for the next join by its exchange cost plus the bytes that it adds. The lowest goes first."""
    estimator, cost = planning.estimator, _cheapest(planning, join, left, right, wanted).cost
    larger = max(left, right, key=lambda side: estimator.rows(side.node))
    share = estimator.rows(join) / estimator.rows(larger.node)
    before = max(estimator.bytes(side, join.required_columns(wanted)) for side in join.inputs)
    growth = max(0.0, estimator.bytes(join, wanted) - before)
    replicated = [side.placement.kind is Kind.REPLICATED for side in (left, right)]
    if not cost and replicated[0] == replicated[1] and share < 1 / _SELECTIVE:
        return _Rank(False, 0.0, 0.0)
    can_wait = not cost and any(replicated) and growth > 0 and share > _SELECTIVE
    return _Rank(can_wait, cost + growth, cost)


def _with_reduction(
    planning: PlanningContext, join: Join, left: Placed, right: Placed, wanted: frozenset[Column]
) -> Placed:
    """Return the cheapest join, with a semi-join reduction of its right input if that pays off."""
    plain = _cheapest(planning, join, left, right, wanted)
    keys = [key for key in join.keys if can_partition_by(key.left) and can_partition_by(key.right)]
    moves = right.exchanges or (plain.cost and join.kind is not JoinKind.INNER)
    may_reduce = join.kind.is_left_driven and not join.is_reduction and left.can_move
    if not (keys and moves and may_reduce) or right.logical is None:
        return plain.placed
    cost = plain.cost + planning.cost(right.exchanges)
    if (
        cost < _MIN_REDUCTION_BYTES
        or planning.estimator.match_fraction(_mirrored(join, left, right)) > _SELECTIVE
    ):
        return plain.placed
    name = f"cte_{planning.columns.new('', '').number}"
    planning.share(name, left)
    copies = {column: planning.columns.like(column) for column in in_order(columns_of(k.left for k in keys))}
    source = Reference(name, {copy: column for column, copy in copies.items()})
    conditions = tuple(compare(key.right, key.op, substitute(key.left, copies)) for key in keys)
    needed = join.required_columns(wanted)
    semi = _push_down_semi_join(
        Join(JoinKind.SEMI, right.logical, source, conditions, is_reduction=True, is_sunk=True)
    )
    reduced = planning.place(semi, needed & semi.columns)
    shared = planning.read(
        Reference(name, {column: column for column in in_order(needed & left.node.columns)})
    )
    option = _cheapest(planning, join, shared, reduced, wanted)
    is_cheaper = option.cost + planning.cost(reduced.exchanges) + EXCHANGE_BYTES < cost
    return option.placed if is_cheaper else plain.placed


def _mirrored(join: Join, left: Placed, right: Placed) -> Join:
    """Return the semi join of the right input with the left, to estimate the share of right rows that match."""
    return Join(JoinKind.SEMI, right.node, left.node, join.conditions)


def _push_down_semi_join(semi: Join) -> Node:
    """Push a semi join down its left input, as far as a filter on the same columns could go."""
    node, used = semi.left, columns_of(semi.conditions) - semi.right.columns

    def into(below: Node, values: dict[Column, Expr] | None = None) -> Node:
        conditions = tuple(substitute(condition, values or {}) for condition in semi.conditions)
        return _push_down_semi_join(replace(semi, left=below, conditions=conditions))

    if semi.traits or node.traits & Trait.VOLATILE:
        return semi
    match node:
        case Extend():
            return node.with_inputs([into(node.child, dict(node.values))])
        case Filter() if not isinstance(node.child, Scan | Reference):
            return node.with_inputs([into(node.child)])
        case Join() if node.kind.is_left_driven and used <= node.left.columns:
            return node.with_inputs([into(node.left), node.right])
        case Join() if node.kind is JoinKind.INNER and used <= node.right.columns:
            return node.with_inputs([node.left, into(node.right)])
        case SetOperation() if node.is_union_all and isinstance(semi.right, Reference):
            return node.with_inputs(
                [into(below, dict(zip(node.outputs, own, strict=True))) for below, own in node.branches]
            )
        case Unary() if (columns := transparent_columns(node)) is not None and used <= columns:
            return node.with_inputs([into(node.child)])
    return semi


def _cheapest(
    planning: PlanningContext, join: Join, left: Placed, right: Placed, wanted: frozenset[Column]
) -> _Option:
    """Return the way to run a join whose exchanges cost least. Raises UnsupportedError if there is none."""
    if not (options := _options(planning, join, left, right, wanted)):
        raise UnsupportedError("the inputs of a join cannot be brought to one place")
    return min(options, key=lambda option: option.cost)


def _options(
    planning: PlanningContext, join: Join, left: Placed, right: Placed, wanted: frozenset[Column]
) -> list[_Option]:
    """List the ways to run a join, with costs: in place if possible, else each valid broadcast, shuffle or gather."""
    if (joined := _in_place(join, left, right)) is not None:
        return [_Option(joined, 0.0)]
    return [
        _Option(joined, _added_cost(planning, (left, right), moved, joined))
        for moved in _exchange_candidates(planning, join, left, right, join.required_columns(wanted))
        if (joined := _in_place(join, *moved)) is not None
    ]


def _added_cost(
    planning: PlanningContext, before: Sequence[Placed], after: Sequence[Placed], joined: Placed
) -> float:
    """Return the cost in bytes of the exchanges added to a join's inputs.

    Moving replicated rows is penalized, and so is joining partitioned inputs at a single location.
    """
    cost = 0.0
    for old, new in zip(before, after, strict=True):
        added = [exchange for exchange in new.exchanges if exchange not in old.exchanges]
        if added and old.placement.kind is Kind.REPLICATED and not old.exchanges:
            cost += _REFERENCE_PENALTY
        cost += planning.cost(added)
    is_serial = not joined.placement.is_partitioned and any(side.placement.is_partitioned for side in before)
    return cost * len(planning.groups) if is_serial else cost


def _exchange_candidates(
    planning: PlanningContext, join: Join, left: Placed, right: Placed, needed: frozenset[Column]
) -> Iterator[tuple[Placed, Placed]]:
    """Yield a join's inputs after each broadcast, shuffle or gather that may co-locate matching rows."""
    keys = [key for key in join.keys if can_partition_by(key.left) and can_partition_by(key.right)]
    flipped = [JoinKey(key.right, key.op, key.left) for key in keys]
    sent = _distinct(planning, right, needed) if join.kind.is_existence_test else right
    smaller, partitioned = (
        "it is the smaller input of a join",
        "the other input is partitioned by the join key",
    )
    if right.can_move:
        if join.is_reduction:
            yield (
                left,
                planning.broadcast(sent, needed, "they filter rows before those move", ExchangeKind.KEYS),
            )
        else:
            yield left, planning.broadcast(sent, needed, smaller)
        if (found := _matching_partitioning(left.placement, keys)) is not None:
            yield left, planning.shuffle(sent, *found, needed, partitioned)
    if left.can_move:
        yield planning.broadcast(left, needed, smaller), right
        if (found := _matching_partitioning(right.placement, flipped)) is not None:
            yield planning.shuffle(left, *found, needed, partitioned), right
    if left.can_move and right.can_move:
        if keys:
            scheme, reason = Scheme(planning.groups), "neither input is partitioned by the join key"
            yield (
                planning.shuffle(left, scheme, [key.left for key in keys], needed, reason),
                planning.shuffle(sent, scheme, [key.right for key in keys], needed, reason),
            )
        reason = "the join needs all rows at one place"
        yield planning.gather(left, needed, reason), planning.gather(sent, needed, reason)


def _distinct(planning: PlanningContext, placed: Placed, needed: frozenset[Column]) -> Placed:
    """Deduplicate the right input of a semi, anti or mark join if it has many duplicates."""
    keys = in_order(needed & placed.node.columns)
    if not keys or any(key.collation for key in keys) or placed.placement.kind is Kind.REPLICATED:
        return placed
    node = Aggregate(placed.node, keys, {}, is_partial=placed.placement.is_partitioned)
    is_fewer = planning.estimator.rows(node) < 0.8 * planning.estimator.rows(placed.node)
    return Placed(node, placed.placement) if is_fewer else placed


def _matching_partitioning(placement: Placement, keys: Sequence[JoinKey]) -> tuple[Scheme, list[Expr]] | None:
    """Return one join input's partitioning scheme, and the other input's keys by which to shuffle it to match.

    Return None unless every partitioning key is a join key.
    """
    if (scheme := placement.scheme) is None:
        return None
    found = [
        next((key.right for key in keys if scheme.normalize_key(key.left) in same), None)
        for same in placement.keys
    ]
    values = [option for option in found if option is not None]
    return (scheme, values) if len(values) == len(found) else None


def _in_place(join: Join, left: Placed, right: Placed) -> Placed | None:
    """Place a join without an exchange, or return None if matching rows may be at different locations."""
    first, second = left.placement, right.placement
    if first.is_partitioned and second.is_partitioned:
        placement = _co_partitioned(join, first, second)
    elif first.is_partitioned:
        placement = first if join.kind.is_left_driven and _covers(second, first) else None
    elif second.is_partitioned:
        placement = second if join.kind is JoinKind.INNER and _covers(first, second) else None
    else:
        locations = tuple(location for location in first.places if location in second.places)
        is_replicated = first.kind is second.kind is Kind.REPLICATED and join.is_deterministic
        kind = Kind.REPLICATED if is_replicated else Kind.SINGLE
        placement = (
            Placement(kind, locations, is_fixed=first.is_fixed or second.is_fixed) if locations else None
        )
    if placement is None:
        return None
    if join.kind is JoinKind.INNER:
        pairs = [(key.left, key.right) for key in join.keys]
        placement = placement.with_equivalent_keys([*pairs, *(pair[::-1] for pair in pairs)])
    return Placed(join.with_inputs([left.node, right.node]), placement)


def _covers(copies: Placement, parts: Placement) -> bool:
    """Return whether one input is replicated at every location over which the other is partitioned."""
    return copies.kind is Kind.REPLICATED and set(copies.places) >= set(parts.places)


def _co_partitioned(join: Join, left: Placement, right: Placement) -> Placement | None:
    """Return a join's placement if both inputs are partitioned alike on its join keys, otherwise None."""
    scheme = left.scheme
    if scheme is None or right.scheme is None or not scheme.matches(right.scheme):
        return None
    pairs = [
        (scheme.normalize_key(key.left), scheme.normalize_key(key.right))
        for key in join.keys
        if can_partition_by(key.left)
    ]
    if len(left.keys) != len(right.keys) or not all(
        any(a in ours and b in theirs for a, b in pairs)
        for ours, theirs in zip(left.keys, right.keys, strict=True)
    ):
        return None
    # Unmatched rows, with NULL in the other input's keys, can be at any location.
    if not join.kind.is_left_driven:
        active = tuple(sorted({*left.active, *right.active}))
        return Placement(Kind.PARTITIONED, left.places, active)
    if join.kind in (JoinKind.INNER, JoinKind.SEMI):
        active = tuple(location for location in left.active if location in right.active) or left.active[:1]
        left = replace(left, active=active)
    if join.kind is JoinKind.INNER:
        return replace(left, keys=tuple(map(frozenset.union, left.keys, right.keys, strict=False)))
    return left
