"""What a change of layout takes: which rows travel, which shards can stay as they are, and how long it will last.

A shard or a group is *kept* if no row comes to it and few leave: these are deleted in the switch, while statements
wait. All others are written anew. That goes by the rows that are there now; a site refuses the first that comes later
and does not fit, and the task is planned again.
Leaves to others: which layout is wanted (`requested_layouts.py`), carrying it out (`mover.py`).
"""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from graphlib import TopologicalSorter

from ...catalog.resharding import Kept, Layout, Progress
from ...commands.ddl.blueprints import Blueprint
from ...lazy import dataclass
from ...sharding import HashStrategy, ReferenceStrategy, SpreadStrategy, Strategy
from ...transactions.distributed.steps import HOME
from . import layouts
from .protocol.steps import Move
from .site.routes import Leg, Route, placeless
from .sites import Sites

TRIM_S = 0.25
"""For so long statements may wait while rows are deleted from shards that are kept."""
_DELETE_S, _HASH_S, _COMPARE_S = 0.9e-6, 0.12e-6, 0.015e-6
"""What it takes to delete a row, and to find its place by a hash or by comparing."""
_ROWS_PER_S, _BYTES_PER_S, _FIXED_S = 300_000, 40e6, 0.5
_PIECE_BYTES, _PIECE_ROWS = 6 << 20, 50_000

Counts = Mapping[tuple[int, int], int]
"""How many rows go from each old place to each new one."""


@dataclass(frozen=True, slots=True)
class Plan:
    """How tables get from one layout to another. blueprints: of the tables. shards: how many each source site has.

    macros: the texts of those that their indexes, or in groups their columns, may call.
    """

    source: Layout
    target: Layout
    blueprints: tuple[Blueprint, ...]
    shards: Mapping[str, int]
    macros: tuple[str, ...]
    kept: tuple[Kept, ...] = ()
    progress: Progress = field(default_factory=Progress)

    @property
    def groups(self) -> tuple[str, ...]:
        """All that have the tables before or after, in the order in which they are fenced."""
        return tuple(sorted({*self.source.groups, *self.target.groups}))

    @property
    def shadows(self) -> tuple[Blueprint, ...]:
        """The blueprints of the shadows."""
        return tuple(one.bare() if self.target.is_bare else one for one in self.blueprints)

    @property
    def definitions(self) -> str:
        """A digest of all that the shadows take over from the tables."""
        told = [
            (
                one.statements(one.table.schema),
                table.columns,
                one.table.replication,
                one.table.constraint_names,
                *table.sort_key,
            )
            for one, table in zip(self.blueprints, self.source.tables, strict=True)
        ]
        return hashlib.sha256(repr((told, self.macros)).encode()).hexdigest()[:32]

    @property
    def is_uniform(self) -> bool:
        """Whether all sites have as many shards, which a route back to them takes for granted."""
        return len(set(self.shards.values())) == 1

    @property
    def targets(self) -> tuple[str, ...]:
        """The sites that get rows."""
        kept = {one.new for one in self.kept}
        places = [place for place in range(layouts.place_count(self.target)) if place not in kept]
        groups = layouts.groups_in(self.target)
        return tuple(groups[place] for place in places) if groups else (HOME,) * bool(places)

    @property
    def sources(self) -> tuple[str, ...]:
        """Those whose rows are read: of a table of which each has all, one."""
        sites = layouts.sites_of(self.source)
        return sites[:1] if self.source.tables[0].is_reference else sites

    @property
    def move(self) -> Move:
        """It as the rules want it."""
        rows, size = self.progress.rows, self.progress.bytes
        piece_rows = max(100, min(_PIECE_ROWS, _PIECE_BYTES * rows // size if size else _PIECE_ROWS))
        bits = min(max((rows // 16).bit_length(), 8), 18)
        sources = self.sources if self.targets or not self.target.tables[0].is_reference else ()
        return Move(self.groups, sources, self.targets, len(self.families), piece_rows, bits)

    @property
    def families(self) -> tuple[tuple[int, ...], ...]:
        """The numbers of the tables that foreign keys link."""
        numbers = {one.table.key: number for number, one in enumerate(self.blueprints)}
        families = [{number} for number in numbers.values()]
        for number, one in enumerate(self.blueprints):
            for parent in one.parents:
                linked = {number, numbers[one.table.key[0], parent]}
                apart = [family for family in families if not family & linked]
                families = [*apart, {member for family in families if family & linked for member in family}]
        return tuple(sorted(tuple(sorted(family)) for family in families))

    def strategy_in_groups(self, number: int) -> Strategy:
        """How a group that is written anew cuts its rows of a table."""
        strategy, groups = self.target.tables[number].strategy, layouts.groups_in(self.target)
        if strategy.kind == "reference":
            return ReferenceStrategy()
        had = next(iter(self.shards.values()))
        count = self.target.group_shards or (had if self.source.groups else -(-had // len(groups)))
        return HashStrategy(strategy.key, count) if strategy.key else SpreadStrategy(count)

    def route(self, site: str) -> Route:
        """What a site must know."""
        families, kept = self.families, self.kept
        legs = tuple(
            self._leg(number, is_linked=(number,) not in families) for number in range(len(self.blueprints))
        )
        if self.target.tables[0].is_reference:
            kept = ()  # All rows go to whoever has none.
        stays = {one.old: one.new for one in kept}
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
            tuple(one.new for one in kept if one.is_trimmed),
        )

    def _leg(self, number: int, *, is_linked: bool) -> Leg:
        table, blueprint = self.source.tables[number], self.blueprints[number]
        stored = tuple(column.name for column in table.columns if column.name not in blueprint.generated)
        has_more = len(blueprint.unique_keys) > 1 or any(
            is_unique for _, is_unique, _, _ in blueprint.indexes
        )
        identity = table.shard_key if is_linked or has_more else ()
        identity = identity or next(iter(blueprint.unique_keys), stored)
        within = layouts.shard_in_group_sql(self.strategy_in_groups(number)) if self.target.groups else "0"
        return Leg(
            table, stored, identity, layouts.place_sql(self.target, self.target.tables[number]), within
        )


def described(sites: Sites, source: Layout, target: Layout) -> Plan:
    """A plan that knows the tables, and not their rows. Raises errors.Error."""
    names = [table.key for table in source.tables]
    told = {
        site: [Blueprint.unpacked(one) for one in sites.ask(site, "describe", names)]
        for site in layouts.sites_of(source)
    }
    shards = {site: len(blueprints[0].table.placements) for site, blueprints in told.items()}
    blueprints = tuple(next(iter(told.values())))
    called = " ".join(keys for one in blueprints for _, _, keys, _ in one.indexes).lower()
    if target.groups:  # They get copies.
        called += " ".join(one.columns_sql for one in blueprints).lower()
    macros = [one for one in sites.context.gateway.catalog.definitions if one.kind == "MACRO"]
    is_called = any(one.name.lower() in called for one in macros)  # One may call another.
    return Plan(source, target, blueprints, shards, tuple(one.sql for one in macros if is_called))


def counted(sites: Sites, plan: Plan, *, may_keep: bool) -> Plan:
    """A plan with what the rows tell. Raises errors.Error; NoShardError if some have no place."""
    source, target = plan.source, plan.target
    names = [table.key for table in source.tables]
    places = [layouts.place_sql(target, table) for table in target.tables]
    counts: Counter[tuple[int, int]] = Counter()
    size = 0
    for number, site in enumerate(plan.sources):
        for shard, place, rows, its_bytes in sites.ask(site, "count", names, places):
            if place is None:
                raise placeless(source.tables[0])
            counts[shard if site == HOME else number, place] += rows
            size += its_bytes
    heirs = _heirs(source, target, counts)
    kept = _kept(plan, counts, heirs) if may_keep else ()
    total = sum(counts.values())
    rows = total - sum(counts[one.old, one.new] for one in kept)
    moved = total - sum(counts[pair] for pair in heirs.items())
    if target.tables[0].is_reference:
        rows = moved = total * bool(replace(plan, kept=kept).targets)
    return replace(plan, kept=kept, progress=Progress(rows, moved, size * rows // max(total, 1)))


def estimated_s(progress: Progress) -> float:
    """How long a task takes that no client makes rest."""
    return round(_FIXED_S + progress.rows / _ROWS_PER_S + progress.bytes / _BYTES_PER_S, 1)


def in_order(blueprints: Sequence[Blueprint]) -> list[int]:
    """The numbers of tables, each behind those to which it refers."""
    numbers = {one.table.key: number for number, one in enumerate(blueprints)}
    parents = {
        number: [numbers[one.table.key[0], parent] for parent in one.parents]
        for number, one in enumerate(blueprints)
    }
    return list(TopologicalSorter(parents).static_order())


def _heirs(source: Layout, target: Layout, counts: Counts) -> dict[int, int]:
    """For old places, the new one that each could go on being."""
    if source.groups or target.groups:
        before, after = layouts.groups_in(source), layouts.groups_in(target)
        return {old: after.index(group) for old, group in enumerate(before) if group in after}
    olds, news = range(layouts.place_count(source)), range(layouts.place_count(target))
    if "hash" in layouts.strategy_of(target).kind or not layouts.has_same_key(source, target):
        return {old: old for old in olds if old in news}
    heirs: dict[int, int] = {}
    for (old, new), _ in sorted(counts.items(), key=lambda item: -item[1]):
        if old not in heirs and new not in heirs.values():
            heirs[old] = new
    # Those without rows: by their bounds, or their entries.
    by_bounds = {layouts.strategy_of(target).describe_shard(new): new for new in news}
    for old in olds:
        same = by_bounds.get(layouts.strategy_of(source).describe_shard(old))
        if same is not None and old not in heirs and same not in heirs.values():
            heirs[old] = same
    return heirs


def _kept(plan: Plan, counts: Counts, heirs: Mapping[int, int]) -> tuple[Kept, ...]:
    source, target = plan.source, plan.target
    kind = layouts.strategy_of(target).kind
    if not layouts.has_same_key(source, target) or kind == "spread" or (kind == "hash" and not source.groups):
        return ()
    if source.groups:
        groups = layouts.groups_in(source)
        heirs = {
            old: new for old, new in heirs.items() if target.group_shards in (0, plan.shards[groups[old]])
        }
    elif files := target.tables[0].placements:
        heirs = {old: new for old, new in heirs.items() if files[new] == source.tables[0].placements[old]}
    if kind == "reference":
        return tuple(Kept(old, new, is_trimmed=False) for old, new in heirs.items())
    kept, left_s = [], TRIM_S
    leaving, held, arriving = Counter[int](), Counter[int](), Counter[int]()
    for (old, new), rows in counts.items():
        held[old] += rows
        if heirs.get(old) != new:
            leaving[old] += rows
            arriving[new] += rows
    for old, new in sorted(heirs.items(), key=lambda pair: leaving[pair[0]]):
        trim_s = leaving[old] * _DELETE_S + held[old] * (_HASH_S if "hash" in kind else _COMPARE_S)
        if not arriving[new] and (not leaving[old] or trim_s <= left_s):
            kept.append(Kept(old, new, is_trimmed=leaving[old] > 0))
            left_s -= trim_s * (leaving[old] > 0)
    return tuple(sorted(kept, key=lambda one: one.new))
