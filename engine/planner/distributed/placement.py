"""A placement describes where an operator's rows are, and exchanges move them.

A *location* is a replication group or the coordinator. An exchange does not name its destinations: its rows go to
wherever the operators above it are finally evaluated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from enum import Enum
from functools import cached_property

from ...catalog.colocation import colocated
from ...catalog.objects import Table
from ...lazy import dataclass
from ..plan import ExchangeKind
from .cardinality import Estimator
from .environment import Environment, Statistics
from .expressions import (
    EQUAL,
    Column,
    ColumnFactory,
    Expr,
    can_partition_by,
    compare,
    separated,
    substitute,
    term,
    uncast,
)
from .operators import Exchange, Extend, Filter, Node, Reference, UnsupportedError
from .pruning import in_order

COORDINATOR = -1
THIS_LOCATION = "\0place\0"
"""This SQL placeholder stands for the number of the location that evaluates it."""

EXCHANGE_BYTES = 500_000
"""The round trips of an exchange take about as long as moving this many bytes."""
LARGE_BYTES = 2 << 20
"""Larger inputs are shuffled, so that the groups process them in parallel."""
LARGE_FINAL_BYTES = 16 << 20
"""This higher threshold applies if the rows could instead stream to the coordinator, which saves a step."""
_VALUES_PER_LOCATION = 200
"""A key with this many distinct values per location is assumed to spread rows evenly."""


class Kind(Enum):
    """These are the ways in which rows can be distributed over locations."""

    PARTITIONED = "each row is at one of the places"
    REPLICATED = "each of the places computes all rows, and the same ones"
    SINGLE = "any one of the places computes all rows"


@dataclass(frozen=True, slots=True)
class Scheme:
    """A `Scheme` maps keys to locations, by a table's sharding strategy or otherwise by a hash."""

    places: tuple[int, ...]
    table: Table | None = None

    def matches(self, other: Scheme) -> bool:
        """Return whether two schemes send equal keys to the same location."""
        if self.table is None or other.table is None:
            return self.table is other.table and self.places == other.places
        return self.table is other.table or colocated(self.table, other.table)

    def normalize_key(self, key: Expr) -> Expr:
        """Normalize a partitioning key for comparison, stripping integer casts if the scheme is a table's sharding.

        A table places integers by value, whereas a hash also depends on type.
        """
        return key if self.table is None else uncast(key)

    def destination(self, keys: Sequence[Expr]) -> Expr:
        """Return the expression that computes a row's location from its keys."""
        if self.table is None:
            # Hashed twice: DuckDB partitions its hash tables by the first hash, whose bits must stay uniform.
            pieces = [
                "system.main.hash(system.main.hash(",
                *separated(", ", keys),
                f")) % {len(self.places)}",
            ]
        else:
            strategy = self.table.strategy
            slots = [f"TRY_CAST(\0{at}\0 AS {column.type})" for at, column in enumerate(strategy.key)]
            # A key that the table has no shard for has no match there either, and may be anywhere.
            texts = f"coalesce({strategy.shard_sql(slots)}, 0)".split("\0")
            pieces = [keys[int(text)] if at % 2 else text for at, text in enumerate(texts)]
        number = term("", "CAST(", *pieces, " AS INTEGER)")
        if self.places == tuple(range(len(self.places))):
            return number
        return term("", f"system.main.list_extract({list(self.places)}::INTEGER[], ", number, " + 1)")


@dataclass(frozen=True, slots=True)
class Placement:
    """A `Placement` says where an operator can be evaluated without moving rows.

    If it is partitioned, `active` lists the locations that may have rows. `keys` has the equivalent expressions for
    each key of the scheme. `is_fixed` means that the rows cannot be moved.
    """

    kind: Kind
    places: tuple[int, ...]
    active: tuple[int, ...] = ()
    scheme: Scheme | None = None
    keys: tuple[frozenset[Expr], ...] = ()
    is_fixed: bool = False

    @property
    def is_partitioned(self) -> bool:
        """Return whether the rows are split among the locations."""
        return self.kind is Kind.PARTITIONED

    def is_colocated_by(self, expressions: Iterable[Expr]) -> bool:
        """Return whether rows with equal values of these expressions are at the same location."""
        known = {uncast(expression) for expression in expressions if can_partition_by(expression)}
        return not self.is_partitioned or (
            bool(self.keys)
            and all(any(uncast(key) in known or key.columns <= known for key in same) for same in self.keys)
        )

    def with_equivalent_keys(self, pairs: Iterable[tuple[Expr, Expr]]) -> Placement:
        """Return the placement with more equivalent partitioning keys: `b` for each pair (a, b) whose `a` is one."""
        if self.scheme is None:
            return self
        normal = [
            (self.scheme.normalize_key(a), self.scheme.normalize_key(b))
            for a, b in pairs
            if can_partition_by(a) and can_partition_by(b)
        ]
        return replace(self, keys=tuple(same | {b for a, b in normal if a in same} for same in self.keys))

    def renamed(self, names: Mapping[Column, Column]) -> Placement:
        """Return the placement with its partitioning keys renamed by `names`.

        If one is missing, all keys are dropped.
        """
        keys = tuple(
            frozenset(substitute(key, names) for key in same if key.columns <= names.keys())
            for same in self.keys
        )
        return replace(self, keys=keys) if all(keys) else replace(self, scheme=None, keys=())

    def once(self) -> Placement:
        """Change a replicated placement to run at just one location, for an operator whose copies might differ."""
        return replace(self, kind=Kind.SINGLE) if self.kind is Kind.REPLICATED else self


@dataclass(frozen=True, eq=False)
class Placed:
    """`Placed` is an operator tree with its exchanges. `logical` is the tree without them, if it can be replanned."""

    node: Node
    placement: Placement
    logical: Node | None = None

    @cached_property
    def exchanges(self) -> list[Exchange]:
        """Return the exchanges in the tree, except those inside CTEs."""
        return [node for node in self.node.walk() if isinstance(node, Exchange)]

    @property
    def can_move(self) -> bool:
        """Return whether these rows may be shuffled, broadcast or gathered to other locations.

        They may not if they are fixed in place, or if the coordinator computes them from received rows: it receives
        rows only after sending all its own.
        """
        placement = self.placement
        return not placement.is_fixed and not (placement.places == (COORDINATOR,) and self.exchanges)

    def under(self, operator: Node) -> Placed:
        """Put `operator` on top of this tree, with the same placement."""
        return Placed(operator.with_inputs([self.node]), self.placement)

    def extended(self, values: Mapping[Column, Expr]) -> Placed:
        """Return this tree with additional computed columns."""
        placement = self.placement.with_equivalent_keys((value, column) for column, value in values.items())
        return Placed(Extend(self.node, values), placement)


@dataclass(slots=True)
class PlanningContext:
    """This holds the shared state for planning one query.

    `place` places an operator for the wanted columns. `ctes` has all CTEs, for estimation, and `shared` the placed ones
    in dependency order. `needs_statistics` is as in `Plan`.
    """

    environment: Environment
    statistics: Statistics
    columns: ColumnFactory
    ctes: dict[str, Node]
    place: Callable[[Node, frozenset[Column]], Placed]
    shared: dict[str, Placed] = field(default_factory=dict)
    needs_statistics: bool = False
    estimator: Estimator = field(init=False)
    _bounds: Estimator = field(init=False)

    def __post_init__(self) -> None:
        count = self.environment.group_count
        self.estimator = Estimator(self.statistics, self.ctes, count)
        self._bounds = Estimator(self.statistics, self.ctes, count, is_bound=True)

    @property
    def groups(self) -> tuple[int, ...]:
        """Return the numbers of all replication groups, which are the locations other than the coordinator."""
        return tuple(range(self.environment.group_count))

    @property
    def all_locations(self) -> tuple[int, ...]:
        """Return the location numbers of all replication groups and of the coordinator."""
        return (*self.groups, COORDINATOR)

    def is_large(self, node: Node, wanted: Iterable[Column], *, is_final: bool) -> bool:
        """Return whether an operator's wanted columns are too large for one location.

        `is_final` means that no join follows.
        """
        threshold_bytes = LARGE_FINAL_BYTES if is_final else LARGE_BYTES
        return all(
            estimator.bytes(node, wanted) > threshold_bytes for estimator in (self._bounds, self.estimator)
        )

    def cost(self, exchanges: Iterable[Exchange]) -> float:
        """Return the cost of exchanges in bytes, including a fixed charge for their round trips."""
        return sum(
            EXCHANGE_BYTES
            + self.estimator.bytes(exchange.child, exchange.outputs)
            * (len(self.groups) if exchange.kind.copies else 1)
            for exchange in exchanges
        )

    def gather(self, placed: Placed, wanted: frozenset[Column], reason: str) -> Placed:
        """Return a plan subtree with an exchange on top that gathers all its rows at one location."""
        node = exchange(placed, ExchangeKind.GATHER, wanted, reason)
        return Placed(node, Placement(Kind.SINGLE, self.all_locations))

    def broadcast(
        self,
        placed: Placed,
        wanted: frozenset[Column],
        reason: str,
        kind: ExchangeKind = ExchangeKind.BROADCAST,
    ) -> Placed:
        """Return a plan subtree with an exchange on top that copies all its rows to every location that reads them."""
        return Placed(exchange(placed, kind, wanted, reason), Placement(Kind.REPLICATED, self.all_locations))

    def shuffle(
        self, placed: Placed, scheme: Scheme, keys: Sequence[Expr], wanted: frozenset[Column], reason: str
    ) -> Placed:
        """Partition rows by `keys`. Rows already replicated at all destinations are filtered instead of moved."""
        destination, before = scheme.destination(keys), placed.placement
        node: Node
        if before.kind is Kind.REPLICATED and set(before.places) >= set(scheme.places):
            node = filter_to_local_rows(placed.node, destination)
        else:
            node = exchange(placed, ExchangeKind.REPARTITION, wanted, reason, destination)
        known = tuple(frozenset({scheme.normalize_key(key)}) for key in keys)
        return Placed(node, Placement(Kind.PARTITIONED, scheme.places, scheme.places, scheme, known))

    def together(
        self, placed: Placed, keys: Iterable[Expr], wanted: frozenset[Column], reason: str, *, is_final: bool
    ) -> Placed:
        """Return a plan subtree in which rows with equal keys are at one location, adding an exchange if necessary.

        Small inputs are broadcast. Large ones are shuffled or, without a usable key, gathered at one replication group.
        """
        if placed.placement.is_colocated_by(keys):
            return placed
        if not self.is_large(placed.node, wanted, is_final=is_final):
            return self.broadcast(placed, wanted, reason)
        if usable := [key for key in keys if can_partition_by(key) and not key.traits]:
            # Rows that are partitioned by one key stay in place for every later operator that has it among its keys.
            enough = _VALUES_PER_LOCATION * len(placed.placement.places)
            if len(usable) > 1:
                usable = next(
                    ([key] for key in usable if self.estimator.distinct(placed.node, [key]) >= enough), usable
                )
            return self.shuffle(placed, Scheme(placed.placement.places), usable, wanted, reason)
        return Placed(self.gather(placed, wanted, reason).node, Placement(Kind.SINGLE, self.groups))

    def at_coordinator(self, placed: Placed, wanted: frozenset[Column], reason: str) -> Placed:
        """Return a plan subtree whose rows end up at the coordinator, adding a gather exchange if necessary."""
        if COORDINATOR not in placed.placement.places:
            placed = self.gather(placed, wanted, reason)
        return Placed(placed.node, replace(placed.placement, kind=Kind.SINGLE, places=(COORDINATOR,)))

    def share(self, name: str, placed: Placed) -> None:
        """Make an operator a CTE, which is computed once for all its readers."""
        placement = placed.placement
        if not placement.is_partitioned:
            groups = tuple(place for place in placement.places if place != COORDINATOR)
            locations = (groups if placement.kind is Kind.REPLICATED else groups[:1]) or (COORDINATOR,)
            # The coordinator computes a CTE again for each exchange that reads it.
            is_fixed = not groups and not all(_is_repeatable(node) for node in placed.node.walk())
            placement = replace(placement, places=locations, is_fixed=placement.is_fixed or is_fixed)
        self.ctes.setdefault(name, placed.node)
        self.shared[name] = Placed(placed.node, placement)

    def repeatable(self, placed: Placed, wanted: frozenset[Column]) -> Placed:
        """Return a subtree for several readers: unchanged if it can simply be recomputed, else as a shared CTE."""
        if all(map(_is_repeatable, placed.node.walk())):
            return placed
        name = f"cte_{self.columns.new('', '').number}"
        self.share(name, placed)
        return self.read(
            Reference(name, {column: column for column in in_order(wanted & placed.node.columns)})
        )

    def read(self, reference: Reference) -> Placed:
        """Return a read of a shared CTE with the CTE's placement, renamed to the reference's columns."""
        names = {own: column for column, own in reference.outputs.items()}
        return Placed(reference, self.shared[reference.name].placement.renamed(names))


def filter_to_local_rows(node: Node, destination: Expr) -> Node:
    """Filter replicated rows down to those whose destination is the evaluating location."""
    return Filter(node, (compare(destination, EQUAL, term("literal", THIS_LOCATION)),))


def _is_repeatable(node: Node) -> bool:
    """Return whether an operator can simply be recomputed: it is deterministic, and no exchange or CTE read."""
    return not isinstance(node, Exchange | Reference) and node.is_deterministic


def exchange(
    placed: Placed,
    kind: ExchangeKind,
    wanted: frozenset[Column],
    reason: str,
    destination: Expr | None = None,
) -> Exchange:
    """Build an exchange of the wanted columns. Raises UnsupportedError if the rows cannot move."""
    if not placed.can_move:
        raise UnsupportedError("the query needs rows at a group that only the coordinator can compute")
    placement = placed.placement
    sources = placement.active if placement.is_partitioned else placement.places[:1]
    return Exchange(placed.node, kind, sources, reason, in_order(wanted & placed.node.columns), destination)
