"""The plan of a layout change says which rows move, which shards stay in place, and how long it will take.

A shard or group is retained (`RetainedShard`) if it receives no rows and loses only a few, which are deleted during the
switch while statements wait. All others are rewritten. The plan is based on the current rows. If a later row does not
fit it, the site rejects the step and the task is replanned.

`requested_layouts.py` chooses the layout, and `mover.py` executes the plan.
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from graphlib import TopologicalSorter

from ...catalog.resharding import Layout, Progress, RetainedShard
from ...ddl.blueprints import Blueprint
from ...lazy import dataclass
from ...sharding import HashStrategy, ReferenceStrategy, SpreadStrategy, Strategy
from ...transactions.distributed.steps import HOME
from ...types import fold
from . import layouts
from .protocol.steps import Move
from .site.routes import MovedTable, Route, no_shard_error
from .sites import Sites

TRIM_S = 0.25
"""Statements may be blocked for this long while rows are deleted from retained shards."""
_DELETE_S, _HASH_S, _COMPARE_S = 0.9e-6, 0.12e-6, 0.015e-6
"""These are the costs of deleting a row, and of finding its place by hash or by comparison."""
_ROWS_PER_S, _BYTES_PER_S, _FIXED_S = 300_000, 40e6, 0.5
_PIECE_BYTES, _PIECE_ROWS = 6 << 20, 50_000

Counts = Mapping[tuple[int, int], int]
"""This maps each (old place, new place) to its number of rows."""


@dataclass(frozen=True, slots=True)
class Plan:
    """A `Plan` describes how tables get from one layout to another.

    `shards` is the shard count of each source site. `macros` holds the SQL of the macros that the tables' indexes, or
    in groups their columns, may call.
    """

    source: Layout
    target: Layout
    blueprints: tuple[Blueprint, ...]
    shards: Mapping[str, int]
    macros: tuple[str, ...]
    kept: tuple[RetainedShard, ...] = ()
    progress: Progress = field(default_factory=Progress)

    @property
    def groups(self) -> tuple[str, ...]:
        """Return all source and target groups sorted by name, the order in which their writes are blocked."""
        return tuple(sorted({*self.source.groups, *self.target.groups}))

    @property
    def shadows(self) -> tuple[Blueprint, ...]:
        """Return the definitions of the new tables that resharding fills, without constraints if the target is bare."""
        return tuple(blueprint.bare() if self.target.is_bare else blueprint for blueprint in self.blueprints)

    @property
    def definitions(self) -> str:
        """Return a hash of the resharded tables' DDL and macros, by which later schema changes are detected."""
        schemas = [
            (
                blueprint.statements(blueprint.table.schema),
                table.columns,
                blueprint.table.replication,
                blueprint.table.constraint_names,
                *table.sort_key,
            )
            for blueprint, table in zip(self.blueprints, self.source.tables, strict=True)
        ]
        return hashlib.sha256(repr((schemas, self.macros)).encode()).hexdigest()[:32]

    @property
    def is_uniform(self) -> bool:
        """Return whether all source groups have the same number of shards, which reversing the task assumes."""
        return len(set(self.shards.values())) == 1

    @property
    def targets(self) -> tuple[str, ...]:
        """Return the groups that receive rows; for a non-distributed layout, the metadata group if any rows move."""
        kept = {retained.new for retained in self.kept}
        places = [place for place in range(layouts.place_count(self.target)) if place not in kept]
        groups = layouts.groups_in(self.target)
        return tuple(groups[place] for place in places) if groups else (HOME,) * bool(places)

    @property
    def sources(self) -> tuple[str, ...]:
        """Return the groups whose rows resharding reads. A reference table is read from only one."""
        sites = layouts.sites_of(self.source)
        return sites[:1] if self.source.tables[0].is_reference else sites

    @property
    def move(self) -> Move:
        """Return the resharding protocol's parameters: source and target groups, batch size and checksum buckets."""
        rows, size = self.progress.rows, self.progress.bytes
        piece_rows = max(100, min(_PIECE_ROWS, _PIECE_BYTES * rows // size if size else _PIECE_ROWS))
        bits = min(max((rows // 16).bit_length(), 8), 18)
        sources = self.sources if self.targets or not self.target.tables[0].is_reference else ()
        return Move(self.groups, sources, self.targets, len(self.families), piece_rows, bits)

    @property
    def families(self) -> tuple[tuple[int, ...], ...]:
        """Return the tables' numbers, grouped into families that are linked by foreign keys."""
        numbers = {blueprint.table.key: number for number, blueprint in enumerate(self.blueprints)}
        families = [{number} for number in numbers.values()]
        for number, child in enumerate(self.blueprints):
            for parent in child.parents:
                linked = {number, numbers[child.table.key[0], parent]}
                apart = [family for family in families if not family & linked]
                families = [*apart, {member for family in families if family & linked for member in family}]
        return tuple(sorted(tuple(sorted(family)) for family in families))

    def strategy_in_groups(self, number: int) -> Strategy:
        """Return the strategy by which a rewritten group shards its rows of table `number`."""
        strategy, groups = self.target.tables[number].strategy, layouts.groups_in(self.target)
        if strategy.kind == "reference":
            return ReferenceStrategy()
        had = next(iter(self.shards.values()))
        count = self.target.group_shards or (had if self.source.groups else -(-had // len(groups)))
        return HashStrategy(strategy.key, count) if strategy.key else SpreadStrategy(count)

    def route(self, site: str) -> Route:
        """Return a group's resharding instructions: SQL for each row's destination, and the shards kept in place."""
        families, kept = self.families, self.kept
        legs = tuple(
            self._leg(number, is_linked=(number,) not in families) for number in range(len(self.blueprints))
        )
        if self.target.tables[0].is_reference:
            kept = ()  # Every site without a copy receives all rows.
        stays = {retained.old: retained.new for retained in kept}
        count = self.shards[site] if site in self.move.sources else 0
        olds = (
            range(count)
            if site == HOME or not count
            else [layouts.groups_in(self.source).index(site)] * count
        )
        return Route(
            legs,
            families,
            self.strategy_in_groups(0).shard_count if self.target.groups else 1,
            tuple(stays.values()),
            tuple(stays.get(old) for old in olds),
            tuple(retained.new for retained in kept if retained.is_trimmed),
        )

    def _leg(self, number: int, *, is_linked: bool) -> MovedTable:
        """Return one table's part of a route: its stored and identifying columns, and SQL for a row's new shard."""
        table, blueprint = self.source.tables[number], self.blueprints[number]
        stored = tuple(column.name for column in table.columns if column.name not in blueprint.generated)
        has_more = len(blueprint.unique_keys) > 1 or any(
            is_unique for _, is_unique, _, _ in blueprint.indexes
        )
        identity = table.shard_key if is_linked or has_more else ()
        identity = identity or next(iter(blueprint.unique_keys), stored)
        within = layouts.shard_in_group_sql(self.strategy_in_groups(number)) if self.target.groups else "0"
        return MovedTable(
            table, stored, identity, layouts.place_sql(self.target, self.target.tables[number]), within
        )


def plan_from_schema(sites: Sites, source: Layout, target: Layout) -> Plan:
    """Fetch the tables' definitions from their groups, and return a resharding plan without row counts.

    Raises errors.Error.
    """
    names = [table.key for table in source.tables]
    schemas = {
        site: [Blueprint.unpacked(packed) for packed in sites.ask(site, "describe", names)]
        for site in layouts.sites_of(source)
    }
    shards = {site: len(blueprints[0].table.placements) for site, blueprints in schemas.items()}
    blueprints = tuple(next(iter(schemas.values())))
    called = fold(" ".join(keys for blueprint in blueprints for _, _, keys, _ in blueprint.indexes))
    if target.groups:  # Groups get copies of the macros.
        called += fold(" ".join(blueprint.columns_sql for blueprint in blueprints))
    macros = [
        definition for definition in sites.context.gateway.catalog.definitions if definition.kind == "MACRO"
    ]
    is_called = any(fold(macro.name) in called for macro in macros)  # One macro may call another.
    return Plan(source, target, blueprints, shards, tuple(macro.sql for macro in macros if is_called))


def with_row_counts(sites: Sites, plan: Plan, *, may_keep: bool) -> Plan:
    """Count the rows that resharding moves, and return the plan with these and the shards kept in place.

    Raises errors.Error; NoShardError if a row has no shard in the new layout.
    """
    source, target = plan.source, plan.target
    names = [table.key for table in source.tables]
    places = [layouts.place_sql(target, table) for table in target.tables]
    counts: Counter[tuple[int, int]] = Counter()
    size = 0
    for number, site in enumerate(plan.sources):
        for shard, place, rows, its_bytes in sites.ask(site, "count", names, places):
            if place is None:
                raise no_shard_error(source.tables[0])
            counts[shard if site == HOME else number, place] += rows
            size += its_bytes
    successors = _successors(source, target, counts)
    kept = _retained_shards(plan, counts, successors) if may_keep else ()
    total = sum(counts.values())
    rows = total - sum(counts[retained.old, retained.new] for retained in kept)
    moved = total - sum(counts[pair] for pair in successors.items())
    if target.tables[0].is_reference:
        rows = moved = total * bool(replace(plan, kept=kept).targets)
    return replace(plan, kept=kept, progress=Progress(rows, moved, size * rows // max(total, 1)))


def estimated_s(progress: Progress) -> float:
    """Estimate the seconds that an unthrottled resharding task takes, from its rows and bytes."""
    return round(_FIXED_S + progress.rows / _ROWS_PER_S + progress.bytes / _BYTES_PER_S, 1)


def dependency_order(blueprints: Sequence[Blueprint]) -> list[int]:
    """Return the tables' numbers in topological order, with referenced tables first."""
    numbers = {blueprint.table.key: number for number, blueprint in enumerate(blueprints)}
    parents = {
        number: [numbers[blueprint.table.key[0], parent] for parent in blueprint.parents]
        for number, blueprint in enumerate(blueprints)
    }
    return list(TopologicalSorter(parents).static_order())


def _successors(source: Layout, target: Layout, counts: Counts) -> dict[int, int]:
    """Map each old shard or group to the one in the new layout that it could become without being rewritten."""
    if source.groups or target.groups:
        before, after = layouts.groups_in(source), layouts.groups_in(target)
        return {old: after.index(group) for old, group in enumerate(before) if group in after}
    olds, news = range(layouts.place_count(source)), range(layouts.place_count(target))
    if "hash" in layouts.strategy_of(target).kind or not layouts.has_same_key(source, target):
        return {old: old for old in olds if old in news}
    successors: dict[int, int] = {}
    for (old, new), _ in sorted(counts.items(), key=lambda item: -item[1]):
        if old not in successors and new not in successors.values():
            successors[old] = new
    # Match the empty places by their bounds or entries.
    by_bounds = {layouts.strategy_of(target).describe_shard(new): new for new in news}
    for old in olds:
        same = by_bounds.get(layouts.strategy_of(source).describe_shard(old))
        if same is not None and old not in successors and same not in successors.values():
            successors[old] = same
    return successors


def _retained_shards(plan: Plan, counts: Counts, successors: Mapping[int, int]) -> tuple[RetainedShard, ...]:
    """Return the shards or groups kept in place: they gain no rows, and lose few enough to delete at cutover."""
    source, target = plan.source, plan.target
    kind = layouts.strategy_of(target).kind
    if not layouts.has_same_key(source, target) or kind == "spread" or (kind == "hash" and not source.groups):
        return ()
    if source.groups:
        groups = layouts.groups_in(source)
        successors = {
            old: new
            for old, new in successors.items()
            if target.group_shards in (0, plan.shards[groups[old]])
        }
    elif files := target.tables[0].placements:
        successors = {
            old: new for old, new in successors.items() if files[new] == source.tables[0].placements[old]
        }
    if kind == "reference":
        return tuple(RetainedShard(old, new, is_trimmed=False) for old, new in successors.items())
    kept, left_s = [], TRIM_S
    leaving, held, arriving = Counter[int](), Counter[int](), Counter[int]()
    for (old, new), rows in counts.items():
        held[old] += rows
        if successors.get(old) != new:
            leaving[old] += rows
            arriving[new] += rows
    for old, new in sorted(successors.items(), key=lambda pair: leaving[pair[0]]):
        trim_s = leaving[old] * _DELETE_S + held[old] * (_HASH_S if "hash" in kind else _COMPARE_S)
        if not arriving[new] and (not leaving[old] or trim_s <= left_s):
            kept.append(RetainedShard(old, new, is_trimmed=leaving[old] > 0))
            left_s -= trim_s * (leaving[old] > 0)
    return tuple(sorted(kept, key=lambda retained: retained.new))
