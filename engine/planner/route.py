"""Routing selects the shards that each table reference needs, and explains why.

It never selects too few: a reference without a usable condition needs all shards. A router can be reevaluated for other
parameters and literals of the same shape without parsing, so the plan cache stores routers.

`conditions.py` collects the conditions, and `planner.py` chooses the plan.
"""

from __future__ import annotations

from collections.abc import Sequence

from ..catalog.objects import REFERENCE_SHARD, Table
from ..lazy import dataclass
from ..sharding import Predicate
from ..types import Parameters, fold
from .analysis import Analysis, TableRef
from .comparison import Comparison
from .conditions import Conditions
from .plan import TableRoute
from .table_filter import TableFilter, table_filter


@dataclass(frozen=True, slots=True)
class RefRouter:
    """A `RefRouter` selects one reference's shards. `comparisons` are (comparison, shard key column, its type)."""

    table: Table
    name: str
    comparisons: tuple[tuple[Comparison, str, str], ...]
    filter: TableFilter

    def shards(self, parameters: Parameters, literals: Sequence[str] | None = None) -> tuple[int, ...]:
        """Return the sorted shards that can satisfy the shard key conditions, for these parameters and literals."""
        if not self.comparisons:
            return tuple(range(self.table.strategy.shard_count))
        predicates: dict[str, list[Predicate]] = {}
        for comparison, column, kind in self.comparisons:
            predicate = comparison.predicate(kind, parameters, literals)
            if predicate is not None:
                predicates.setdefault(column, []).append(predicate)
        if not predicates:
            return tuple(range(self.table.strategy.shard_count))
        return tuple(sorted(self.table.strategy.shards_for(predicates)))

    def route(self, parameters: Parameters) -> TableRoute:
        """Return the selected shards with their explanation."""
        shards = self.shards(parameters)
        return TableRoute(self.table, self.name, shards, self.reason(shards))

    def reason(self, shards: tuple[int, ...]) -> str:
        """Explain the selection of `shards` for EXPLAIN."""
        if self.table.is_reference:
            return "reference table: one copy for all shards"
        if not self.comparisons:
            if not self.table.shard_key:
                return "distributed round robin: any shard may contain matching rows"
            return f"no condition on the shard key ({', '.join(self.table.shard_key)})"
        because = " and ".join(dict.fromkeys(comparison.text for comparison, _, _ in self.comparisons))
        if len(shards) == self.table.strategy.shard_count:
            return f"{because} matches every shard"
        return because if shards else f"{because} matches no shard"


def routers(analysis: Analysis, conditions: Conditions) -> dict[TableRef, RefRouter]:
    """Map each table reference to a `RefRouter`, which selects its shards from the conditions on its shard key."""
    found: dict[TableRef, RefRouter] = {}
    for ref in analysis.refs:
        key = {fold(column.name): column for column in ref.table.strategy.key}
        usable = tuple(
            (comparison, key[fold(comparison.column)].name, key[fold(comparison.column)].type)
            for comparison in conditions.comparisons[ref]
            if fold(comparison.column) in key
        )
        found[ref] = RefRouter(
            ref.table, ref.name, usable, table_filter(ref.table, conditions.comparisons[ref])
        )
    return found


def single_shard(needs: Sequence[tuple[Table, tuple[int, ...]]]) -> int | None:
    """Return the one database shard that has all required rows of these tables, or None.

    Reference tables are available everywhere; −1 means that only they are needed. A table with contradictory conditions
    needs no rows, so any of its shards will do.
    """
    wanted: set[int] = set()
    undecided: Table | None = None
    for table, shards in needs:
        if table.is_reference:
            continue
        if len(shards) > 1:
            return None
        if shards:
            wanted.add(table.placements[shards[0]])
        else:
            undecided = table
    if len(wanted) > 1:
        return None
    if wanted:
        number = next(iter(wanted))
        # Every table must exist on that shard, even if none of its rows are needed.
        present = all(table.is_reference or number in table.placements for table, _ in needs)
        return number if present else None
    if undecided is not None:
        number = undecided.placements[0]
        present = all(table.is_reference or number in table.placements for table, _ in needs)
        return number if present else None
    return REFERENCE_SHARD
