"""The planner and executor see each replication group of a distributed table as one shard."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ..lazy import dataclass
from ..sharding import SpreadStrategy
from .model import Catalog
from .objects import REFERENCE_SHARD, DistributedTable, Table

if TYPE_CHECKING:
    from ..sharding import Strategy
    from ..sharding.strategy import KeyColumn, Predicates, Value

_FIRST_GROUP = 1 << 20
"""This is the placement number of the first replication group. No shard file has such a number."""


@dataclass(frozen=True, slots=True)
class ByGroup:
    """This strategy assigns another strategy's parts to groups. `numbers` has the group index of each part."""

    parts: Strategy
    numbers: tuple[int, ...]

    @property
    def kind(self) -> str:
        """Return the name of the underlying sharding method, such as `hash` or `range`."""
        return self.parts.kind

    @property
    def key(self) -> tuple[KeyColumn, ...]:
        """Return the shard key columns."""
        return self.parts.key

    @property
    def shard_count(self) -> int:
        """Return the number of groups."""
        return max(self.numbers) + 1

    def shard_of(self, values: Sequence[Value]) -> int:
        """Return the index of the group that stores a key."""
        return self.numbers[self.parts.shard_of(values)]

    def shard_sql(self, columns: Sequence[str]) -> str:
        """Return an SQL expression for the index of a row's group."""
        part, count = self.parts.shard_sql(columns), self.shard_count
        if self.numbers == tuple(range(len(self.numbers))):
            return part
        if self.numbers == tuple(number % count for number in range(len(self.numbers))):
            return f"({part} % {count})::INTEGER"
        return f"system.main.list_extract({list(self.numbers)}::INTEGER[], {part} + 1)"

    def shards_for(self, predicates: Predicates) -> frozenset[int]:
        """Return the indexes of the groups that can have rows matching all predicates."""
        return frozenset(self.numbers[part] for part in self.parts.shards_for(predicates))

    def clause(self) -> str:
        """Return the sharding clause of the underlying strategy."""
        return self.parts.clause()

    def describe_shard(self, shard: int) -> str:
        """Return a readable description of the rows that a group stores."""
        group_parts = [part for part, number in enumerate(self.numbers) if number == shard]
        return (
            self.parts.describe_shard(group_parts[0])
            if len(group_parts) == 1
            else f"{len(group_parts)} parts"
        )

    def to_json(self) -> dict[str, Any]:
        """Encode the underlying strategy and each partition's group as JSON, by which co-location is compared."""
        return {**self.parts.to_json(), "numbers": list(self.numbers)}


def executor_table(distributed: DistributedTable, groups: Sequence[str]) -> Table:
    """Return a distributed table as a `Table` with one shard per replication group, for the executor.

    All copies of a reference table together are one shard. `groups` is the sorted list of the groups of all tables that
    it will be compared with.
    """
    if distributed.table.is_reference:
        return replace(
            distributed.table, placements=(_FIRST_GROUP - 1,), groups=tuple(sorted(distributed.groups))
        )
    table = _planner_table(distributed, {group: place for place, group in enumerate(groups, _FIRST_GROUP)})
    if isinstance(distributed.table.strategy, SpreadStrategy):
        table = replace(table, strategy=SpreadStrategy(len(table.placements)))
    return replace(table, groups=tuple(dict.fromkeys(distributed.groups)))


def placed_tables(catalog: Catalog) -> dict[tuple[str, str], Table]:
    """Return all of a catalog's tables by key, each distributed one with a shard per replication group."""
    groups = sorted({group for distributed in catalog.grouped.values() for group in distributed.groups})
    return catalog.tables | {
        key: executor_table(distributed, groups) for key, distributed in catalog.grouped.items()
    }


def is_stored_with(other: Table, table: Table) -> bool:
    """Return whether every process that stores a part of `table` also stores a part of `other`."""
    return other.is_distributed == table.is_distributed and set(other.groups) >= set(table.groups)


def groups_for(tables: Iterable[DistributedTable]) -> list[str]:
    """Return the sorted groups that a statement on these tables needs.

    If all are reference tables, any group that has all of them will do.
    """
    tables = list(tables)
    spread = {
        group for distributed in tables if not distributed.table.is_reference for group in distributed.groups
    }
    copies = [set(distributed.groups) for distributed in tables if distributed.table.is_reference]
    common = set.intersection(*copies) if copies else spread
    if spread <= common:
        return sorted(spread or common)
    return sorted(spread.union(*copies))


def planner_catalog(
    catalog: Catalog, groups: Sequence[str], hidden: Collection[str] = (), *, with_others: bool = False
) -> Catalog:
    """Return a catalog for planning a distributed query, in which each of `groups` is one shard.

    A reference table stays one only if all these groups have it; otherwise it is read from one of them. `hidden` has
    the lowercase names that temporary tables shadow. `with_others` adds the non-distributed tables, each as a single
    shard after the last group.
    """
    places = {group: place for place, group in enumerate(groups)}
    tables = {
        key: _planner_table(distributed, places)
        for key, distributed in catalog.grouped.items()
        if (
            places.keys() & set(distributed.groups)
            if distributed.table.is_reference
            else places.keys() >= set(distributed.groups)
        )
    }
    local_tables = {
        table.key: replace(table, strategy=SpreadStrategy(1), placements=(len(groups),))
        for table in (catalog.ready_tables() if with_others else ())
    }
    found = local_tables | tables
    for name in hidden:
        found.pop(("main", name), None)
    return replace(catalog, tables=found, grouped={}, sequences=(), pending=None)


def _planner_table(distributed: DistributedTable, places: Mapping[str, int]) -> Table:
    """Return a distributed table as the planner sees it: one shard per group, numbered by `places`.

    A reference table that some of these groups lack becomes a single shard in one that has it.
    """
    if distributed.table.is_reference:
        if places.keys() <= set(distributed.groups):
            return replace(distributed.table, placements=(REFERENCE_SHARD,))
        first = next(place for group, place in places.items() if group in distributed.groups)
        return replace(distributed.table, strategy=SpreadStrategy(1), placements=(first,))
    groups = list(dict.fromkeys(distributed.groups))
    strategy = ByGroup(distributed.table.strategy, tuple(map(groups.index, distributed.groups)))
    return replace(distributed.table, strategy=strategy, placements=tuple(places[group] for group in groups))
