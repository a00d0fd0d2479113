"""Each operator is assigned where to run, with an exchange wherever its input is elsewhere.

Operators run where their rows are, as long as that is correct. Nondeterministic operators are evaluated only once.
`joins.py` places joins, and `aggregates.py` aggregates.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from ..plan import ExchangeKind
from .aggregates import by_distinct_argument, place_aggregate
from .eager_aggregation import find_eager_aggregation
from .environment import Environment, Statistics
from .expressions import Column, ColumnFactory, Expr, Trait, arguments_of, op_of, sql_of, substitute, term
from .joins import join_members, place_inner_joins, place_join
from .operators import (
    Aggregate,
    Clause,
    Distinct,
    Extend,
    Filter,
    Join,
    Limit,
    Node,
    Query,
    Reference,
    Scan,
    SetOperation,
    Site,
    Sort,
    Source,
    Unary,
    UnsupportedError,
    Window,
)
from .placement import (
    COORDINATOR,
    Kind,
    Placed,
    Placement,
    PlanningContext,
    Scheme,
    exchange,
    filter_to_local_rows,
)
from .routing import route

_INTEGER_CONSTANT = re.compile(r"(?:CAST\()*\d+(?: AS \w+\))*")
_MAX_LIMIT = 2**62


class Distribution:
    """A `Distribution` places the operators of one query."""

    def __init__(
        self, query: Query, environment: Environment, statistics: Statistics, columns: ColumnFactory
    ) -> None:
        self._query = query
        self.planning = PlanningContext(environment, statistics, columns, dict(query.ctes), self._place)

    def distributed(self) -> Query:
        """Return the query with exchanges added and its root at the coordinator. Raises UnsupportedError."""
        wanted = frozenset(self._query.outputs)
        root = self._place(self._query.root, wanted, is_final=True)
        root = self.planning.at_coordinator(root, wanted, "the result goes to the client")
        ctes = {name: placed.node for name, placed in self.planning.shared.items()}
        return replace(self._query, root=root.node, ctes=ctes)

    def _place(self, node: Node, wanted: frozenset[Column], *, is_final: bool = False) -> Placed:
        """Decide where each operator of a subtree runs, and insert the exchanges that this needs.

        `is_final` means that no join is above it, so rows may be combined at the coordinator.
        """
        match node:
            case Scan():
                placed = self._scan(node, ())
            case Filter(child=Scan() as scan) if not node.traits & Trait.PINNED:
                placed = self._scan(scan, node.conditions).under(node)
            case Source():
                placed = self._source(node)
            case Reference():
                placed = self._reference(node)
            case Join():
                placed = place_join(self.planning, node, wanted)
            case SetOperation():
                placed = self._set_operation(node, is_final=is_final)
            case Aggregate():
                placed = self._aggregate(node, wanted, is_final=is_final)
            case Limit():
                placed = self._limit(node, wanted, is_final=is_final)
            case Unary():
                placed = self._unary(node, wanted, is_final=is_final)
            case _:
                raise AssertionError(node)
        placement = placed.placement if node.is_deterministic else placed.placement.once()
        return Placed(placed.node, placement, node)

    def _scan(self, scan: Scan, conditions: Sequence[Expr]) -> Placed:
        """Select a scan's shards by its conditions, and place it as replicated, at one location or partitioned."""
        planning, table = self.planning, scan.table
        found = route(scan, conditions, planning.environment)
        node = replace(scan, route=found)
        if (
            table.is_reference and "rowid" in scan.names.values()
        ):  # Each copy numbers its rows in its own way.
            return Placed(node, Placement(Kind.SINGLE, planning.groups[:1]))
        if table.is_reference:
            return Placed(node, Placement(Kind.REPLICATED, planning.groups))
        if table.placements == (len(planning.groups),):
            return Placed(node, Placement(Kind.SINGLE, (COORDINATOR,)))
        active = tuple(sorted(table.placements[shard] for shard in found.shards or (0,)))
        if len(active) == 1:
            return Placed(node, Placement(Kind.SINGLE, active))
        by_name = {name: column for column, name in scan.names.items() if not column.collation}
        placement = Placement(Kind.PARTITIONED, table.placements, active)
        if table.shard_key and by_name.keys() >= set(table.shard_key):
            keys = tuple(frozenset[Expr]({by_name[name]}) for name in table.shard_key)
            placement = replace(placement, scheme=Scheme(table.placements, table), keys=keys)
        return Placed(node, placement)

    def _source(self, node: Source) -> Placed:
        """Decide where a source such as VALUES runs: at the coordinator, with its recursive CTE, or everywhere."""
        if node.site is Site.COORDINATOR:
            return Placed(node, Placement(Kind.SINGLE, (COORDINATOR,)))
        if node.site is Site.RECURSION:
            return Placed(node, Placement(Kind.SINGLE, self.planning.all_locations, is_fixed=True))
        return Placed(node, Placement(Kind.REPLICATED, self.planning.all_locations))

    def _reference(self, node: Reference) -> Placed:
        """Return a read of a shared CTE with the locations of its rows.

        The first read plans the CTE itself, with the columns of all its readers.
        """
        if node.name not in self.planning.shared:
            read = (
                other
                for other in self._query.walk()
                if isinstance(other, Reference) and other.name == node.name
            )
            wanted = frozenset(column for reference in read for column in reference.outputs.values())
            self.planning.share(node.name, self._place(self._query.ctes[node.name], wanted))
        return self.planning.read(node)

    def _unary(self, node: Unary, wanted: frozenset[Column], *, is_final: bool) -> Placed:
        """Plan a single-input operator where its input is, moving rows first for a window, DISTINCT, sort or sample."""
        planning, needed = self.planning, node.required_columns(wanted) & node.child.columns
        if isinstance(node, Filter) and isinstance(node.child, Window) and not node.traits:
            return self._window(node.child, needed, node.conditions, is_final=is_final).under(node)
        if isinstance(node, Window):
            return self._window(node, wanted, (), is_final=is_final)
        child = self._input(node, needed, is_final=is_final)
        match node:
            case Extend():
                return child.extended(node.values)
            case Distinct() if not child.placement.is_colocated_by(node.keys):
                reason = "DISTINCT ON compares rows of all groups"
                child = planning.together(child.under(node), node.keys, needed, reason, is_final=is_final)
            case Sort() if is_final:
                child = self._gather_if_movable(child, needed, "the rows are sorted for the client")
            case Sort() | Clause(is_local=False) if child.placement.is_partitioned:
                child = planning.gather(child, needed, "the rows are sorted or sampled as a whole")
        return child.under(node)

    def _aggregate(self, node: Aggregate, wanted: frozenset[Column], *, is_final: bool) -> Placed:
        """Place an aggregate and its input, aggregating below joins or per DISTINCT argument if that moves less."""
        planning = self.planning
        if (eager := find_eager_aggregation(planning, node)) is None:
            child = self._input(node, node.required_columns(wanted) & node.child.columns, is_final=is_final)
        else:
            node = eager.aggregate
            child = place_inner_joins(planning, eager.join, eager.wanted, eager).extended(eager.keys)
            if eager.is_applied:
                second = replace(node, calls=eager.phases.final)
                merged = place_aggregate(planning, second, child, is_final=is_final)
                return merged.extended(eager.phases.results)
        whole = place_aggregate(planning, node, child, is_final=is_final)
        if (parts := by_distinct_argument(planning, node, child)) is None:
            return whole
        joined = join_members(planning, *parts, wanted)
        added = [exchange for exchange in whole.exchanges if exchange not in child.exchanges]
        return joined if planning.cost(joined.exchanges) < planning.cost(added) else whole

    def _input(self, node: Unary, needed: frozenset[Column], *, is_final: bool) -> Placed:
        """Place an operator's input, and move it to the coordinator if the operator needs the session."""
        child = self._place(node.child, needed, is_final=is_final)
        if node.traits & Trait.PINNED:
            return self.planning.at_coordinator(child, needed, "a function needs the session")
        return child

    def _gather_if_movable(self, placed: Placed, wanted: frozenset[Column], reason: str) -> Placed:
        """Gather rows at the coordinator, unless they cannot move."""
        return self.planning.at_coordinator(placed, wanted, reason) if placed.can_move else placed

    def _window(
        self, node: Window, wanted: frozenset[Column], conditions: Sequence[Expr], *, is_final: bool
    ) -> Placed:
        """Place a window operator, first bringing each partition's rows together if they span locations.

        `conditions` are the filters directly above it. A bound on a rank among them is also applied before rows move.
        """
        needed = node.required_columns(wanted) & node.child.columns
        child = self._input(node, needed, is_final=is_final)
        if not child.placement.is_colocated_by(node.partition):
            if (bound := _rank_bound(node, conditions)) is not None:
                # A row outside the local top N cannot be in the global top N.
                ((rank, call),) = node.values.items()
                local = self.planning.columns.like(rank)
                ranked = Window(child.node, {local: call}, node.partition)
                child = Placed(Filter(ranked, (substitute(bound, {rank: local}),)), child.placement)
            reason = "a window function needs all rows of a partition"
            child = self.planning.together(child, node.partition, needed, reason, is_final=is_final)
        return Placed(child.under(node).node, child.placement.once())

    def _limit(self, node: Limit, wanted: frozenset[Column], *, is_final: bool) -> Placed:
        """Place a LIMIT, applying it at each location before the rows are gathered."""
        sort = node.child if isinstance(node.child, Sort) and node.child.is_deterministic else None
        needed = wanted if sort is None else sort.required_columns(wanted)
        child = self._place(node.child if sort is None else sort.child, needed, is_final=is_final)

        def sorted_(placed: Placed) -> Placed:
            return placed if sort is None else placed.under(sort)

        is_remote = (
            is_final and sort is not None and COORDINATOR not in child.placement.places and child.can_move
        )
        if child.placement.is_partitioned or is_remote:
            if (max_rows := node.count + node.offset) < _MAX_LIMIT:
                child = sorted_(child).under(Limit(child.node, max_rows))
            child = self.planning.gather(child, needed, "the first rows of each group are compared")
        return sorted_(child).under(node)

    def _set_operation(self, node: SetOperation, *, is_final: bool) -> Placed:
        """Place a set operation: a UNION ALL stays partitioned if it can, and any other runs at one location."""
        is_final = is_final and not node.recursion
        branches = [self._place(below, frozenset(own), is_final=is_final) for below, own in node.branches]
        partitioned = [branch.placement for branch in branches if branch.placement.is_partitioned]
        if node.is_union_all and partitioned:
            locations = max((placement.places for placement in partitioned), key=len)
            stay = [_is_within(branch.placement, locations) for branch in branches]
            if all(stay) or (not is_final and all(branch.can_move for branch in branches)):
                return _partitioned_union_all(node, branches, locations)
        return self._at_one_location(node, branches)

    def _at_one_location(self, node: SetOperation, branches: Sequence[Placed]) -> Placed:
        """Place a set operation where all its inputs are available, gathering those that are elsewhere.

        Raises UnsupportedError if each step of a recursion would need new volatile values from the groups.
        """
        planning = self.planning
        locations, moved = planning.all_locations, list(branches)
        # Inputs that cannot move determine the location.
        for at, branch in sorted(enumerate(branches), key=lambda pair: pair[1].can_move):
            common = tuple(location for location in locations if location in branch.placement.places)
            if branch.placement.is_partitioned or not common:
                reason = f"{node.operation} needs its inputs at one place"
                moved[at] = planning.gather(branch, frozenset(node.branches[at][1]), reason)
            else:
                locations = common
        is_replicated = (
            all(branch.placement.kind is Kind.REPLICATED for branch in moved) and node.is_union_all
        )
        is_fixed = any(branch.placement.is_fixed for branch in moved)
        if node.recursion:
            once = (below for moving in moved[1].exchanges for below in moving.walk())
            if any(below.traits & Trait.VOLATILE for below in once):
                raise UnsupportedError("each step of a recursive CTE needs new random values from the groups")
            working = (
                below for below in node.walk() if isinstance(below, Source) and below.site is Site.RECURSION
            )
            own = all(node.name in sql_of(source.relation, str) for source in working)
            is_fixed = is_fixed and (not own or locations == (COORDINATOR,))
        placement = Placement(Kind.REPLICATED if is_replicated else Kind.SINGLE, locations, is_fixed=is_fixed)
        return Placed(node.with_inputs([branch.node for branch in moved]), placement)


def _is_within(placement: Placement, locations: Sequence[int]) -> bool:
    """Return whether a UNION ALL input can be evaluated at all these locations, and needs no other."""
    if placement.is_partitioned:
        return set(placement.places) == set(locations)
    return set(placement.places) >= set(locations) and not placement.is_fixed


def _partitioned_union_all(
    node: SetOperation, branches: Sequence[Placed], locations: tuple[int, ...]
) -> Placed:
    """Run UNION ALL at each location. Inputs not partitioned over these locations go to the first one."""
    first = term("literal", str(locations[0]))
    inputs: list[Node] = []
    placements: list[Placement] = []
    for branch, (_, own) in zip(branches, node.branches, strict=True):
        placement = branch.placement
        if _is_within(placement, locations) and placement.is_partitioned:
            inputs.append(branch.node)
            placements.append(placement.renamed(dict(zip(own, node.outputs, strict=True))))
            continue
        if _is_within(placement, locations):
            inputs.append(filter_to_local_rows(branch.node, first))
        else:
            reason = "the other inputs of UNION ALL are at other groups"
            inputs.append(exchange(branch, ExchangeKind.REPARTITION, frozenset(own), reason, first))
        placements.append(Placement(Kind.PARTITIONED, locations, locations[:1]))
    active = tuple(sorted({location for placement in placements for location in placement.active}))
    placement, scheme = Placement(Kind.PARTITIONED, locations, active), placements[0].scheme
    if scheme is not None and all(
        placement.scheme is not None
        and scheme.matches(placement.scheme)
        and len(placement.keys) == len(placements[0].keys)
        for placement in placements
    ):
        keys = tuple(map(frozenset.intersection, *(placement.keys for placement in placements), strict=False))
        placement = replace(placement, scheme=scheme, keys=keys) if all(keys) else placement
    return Placed(node.with_inputs(inputs), placement)


def _rank_bound(window: Window, conditions: Sequence[Expr]) -> Expr | None:
    """Return `rank <= n` if the conditions keep only the top rows of a ranking window, otherwise None."""
    if len(window.values) != 1 or window.traits & Trait.VOLATILE:
        return None
    ((rank, call),) = window.values.items()
    if op_of(call) not in ("row_number", "rank", "dense_rank") or "() OVER" not in sql_of(call, str):
        return None
    for condition in conditions:
        if op_of(condition) in ("=", "<", "<=", "BETWEEN"):
            subject, *_, max_rows = arguments_of(condition)
            if (
                subject is rank
                and not max_rows.columns
                and _INTEGER_CONSTANT.fullmatch(sql_of(max_rows, str))
            ):
                return term("<=", "(", rank, " <= ", max_rows, ")")
    return None
