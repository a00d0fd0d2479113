"""Replication groups are presented to the planner as shards, and the resulting plans are cached.

A plan reports whether it also reads local data, so that `query_execution.py` can read everything from one snapshot.
"""

from __future__ import annotations

import re
from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ....cache import BoundedCache
from ....catalog.distributed import groups_for, planner_catalog
from ....catalog.objects import REFERENCE_SHARD, DistributedTable, Table
from ....commands.explain import check_binds
from ....dml.pinned_keys import PinnedRows
from ....executor.context import Context
from ....executor.queries.plan_cache import GROUP_ROUTE, keep_route
from ....executor.queries.planner_environment import SessionEnvironment, has_stable_binding
from ....executor.remote.group_sessions import GroupSessions
from ....gateway.catalog_cache import ShapePart, per_catalog_version
from ....gateway.connections.transport import are_plain
from ....gateway.gateway import Gateway
from ....gateway.schema.user_types import inline_user_types
from ....gateway.shards.stub_tables import rowid_view_name, with_rowid
from ....lazy import dataclass
from ....node_requests import Hint
from ....parser.fingerprint import number_parameters
from ....planner.cache import CAPACITY, MAX_CACHED_LENGTH, plan_key
from ....planner.distributed.environment import ExchangeContext
from ....planner.fallback import Source, Sources, plan_fallback
from ....planner.plan import Plan
from ....planner.planner import RoutedShape, Shards, plan_query, route_query
from ....planner.tier import Tier
from ....types import Parameters, fold
from ..names.named_tables import called_macro, calls_sequence, reachable_sql, scans_in
from .statistics import GroupStatistics

if TYPE_CHECKING:
    from ....executor.remote.fragment_schemas import FragmentSchemas

_NOT_ROUTED = re.compile("rowid|current_setting", re.IGNORECASE)
"""A group has row numbers and global settings of its own."""
_VIEW_ROUTE = ShapePart[RoutedShape]()
"""A group does not know a view's name, so this route holds only for the rewritten query, unlike `GROUP_ROUTE`."""
_WAS_ANALYZED = ShapePart[bool]()


@dataclass(frozen=True, slots=True)
class GroupPlan:
    """A `GroupPlan` is a plan whose shards are groups.

    `groups` is indexed by placement, `reads_here` says whether it also reads local data, and `forms` caches the schemas
    of its fragments.
    """

    plan: Plan
    groups: Sequence[str]
    reads_here: bool
    forms: FragmentSchemas

    def group_of(self, place: int) -> str:
        """Return the replication group for a plan's shard number, or "" for the coordinator's own database.

        Reference tables are read by the first group, whose session is most likely to be open.
        """
        return (*self.groups, "")[0 if place == REFERENCE_SHARD else place]

    @property
    def hints(self) -> Hint:
        """Return the flags that tell a group that a fragment is already planned, bound, or has only plain types."""
        if not self.plan.is_bound:
            return Hint.PLANNED
        is_plain = all(are_plain(form.columns) for form in list(self.forms.values()))
        return Hint.PLANNED | Hint.BOUND | (Hint.PLAIN_TYPES if is_plain else Hint.NONE)

    def groups_read(self) -> set[str]:
        """Return the groups that the plan reads."""
        return {self.group_of(place) for place in self.plan.places()} - {""}


@per_catalog_version
def _bound_plans(_gateway: Gateway) -> BoundedCache[Hashable, tuple[tuple[int, ...], Plan]]:
    """Return the database's cache of bound plans, which stores each with the size classes of its tables."""
    return BoundedCache(CAPACITY)


def plan_distributed(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    sql: str,
    parameters: Parameters,
    *,
    is_explained: bool = False,
) -> GroupPlan:
    """Return the plan of a query on distributed tables, with each replication group as one shard.

    `is_explained` requests all estimates and hints. Raises errors.Error.
    """
    planned = _plan(context, sessions, tables, sql, parameters, is_explained=is_explained)
    if _exports_states(planned) and _has_several_duckdb_versions(context.gateway):
        reason = "aggregate states cannot be exchanged while nodes run different versions of DuckDB"
        return plan_gather(context, sessions, tables, sql, parameters, reason)
    return planned


def _exports_states(planned: GroupPlan) -> bool:
    """Return whether a bound plan sends DuckDB's aggregate states (EXPORT_STATE) between nodes."""
    pieces = (piece for fragment in planned.plan.all_fragments() for piece in fragment.pieces)
    return planned.plan.is_bound and any(
        isinstance(piece, str) and "EXPORT_STATE" in piece for piece in pieces
    )


def _has_several_duckdb_versions(gateway: Gateway) -> bool:
    """Return whether the nodes run different DuckDB versions, as during a rolling upgrade."""
    return gateway.cluster is not None and len({node.duckdb for node in gateway.cluster.nodes()} - {""}) > 1


def _plan(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    sql: str,
    parameters: Parameters,
    *,
    is_explained: bool,
) -> GroupPlan:
    """Plan a query with groups as shards, reusing a cached plan while its tables keep their size classes."""
    groups, known = groups_for(tables), _bound_plans(context.gateway)
    key = None if is_explained else _key(context, tables, sql, parameters)
    sizes, plan = known.get(key, ((), None))
    if (
        plan is not None
        and sizes == GroupStatistics(context, sessions, groups, _tables_of(plan)).size_classes()
    ):
        return _group_plan(context, sessions, plan, groups)
    current = context.gateway.catalog
    catalog = planner_catalog(current, groups, with_others=True)
    samples = GroupStatistics(
        context, sessions, groups, [catalog.tables[distributed.table.key] for distributed in tables]
    )
    environment = SessionEnvironment(context, catalog, len(groups), reachable_sql(context, sql))

    def sources() -> Sources:
        if not context.connections.snapshots.is_held:  # An error here would end a held snapshot too early.
            check_binds(context, sql, 0, parameters)
        return _sources(context, groups, sql, parameters)

    with context.binder.given(parameters) as binder:
        shards = Shards(
            planner_catalog(current, groups, context.temporaries.names),
            binder,
            frozenset(Tier) if _may_route(context, sql) else frozenset(Tier) - {Tier.ROUTE},
            exchanges=ExchangeContext(environment, samples, with_estimates=is_explained),
            remote_sources=sources,
        )
        planned = plan_query(sql, parameters, shards)
    plan = planned.plan
    if planned.shape is not None and _may_share_plan(context, tables):
        keep_route(context.gateway, GROUP_ROUTE, sql, planned.shape)
    if (
        key is not None
        and plan.is_bound
        and samples.is_complete
        and not plan.reads_more
        and has_stable_binding(context, sql)
    ):
        known[key] = GroupStatistics(context, sessions, groups, _tables_of(plan)).size_classes(), plan
    return _group_plan(context, sessions, plan, groups)


def _may_route(context: Context, sql: str) -> bool:
    """Return whether a query's functions mean the same in a group as on the coordinator."""
    return called_macro(context, sql) is None and not calls_sequence(sql) and not _NOT_ROUTED.search(sql)


def plan_gather(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[DistributedTable],
    sql: str,
    parameters: Parameters,
    reason: str,
) -> GroupPlan:
    """Return the fallback plan, which runs the user's SQL on the coordinator. Raises errors.Error."""
    groups = groups_for(tables)
    with context.binder.given(parameters) as binder:
        plan = plan_fallback(_sources(context, groups, sql, parameters), parameters, binder, reason)
    return _group_plan(context, sessions, plan, groups)


def _sources(context: Context, groups: Sequence[str], sql: str, parameters: Parameters) -> Sources:
    """Return the fallback planner's input: each SQL text that a query reaches with its scans, and a catalog."""
    catalog, sources = planner_catalog(context.gateway.catalog, groups), []
    texts = list(reachable_sql(context, number_parameters(sql), expands=True))
    # A computed name may mean any table. Rather than copy all, take those whose names occur: others fail if read.
    words = fold(" ".join([*texts, repr(parameters)]))
    likely = {key for key in catalog.tables if key[1] in words or not key[1].isidentifier()} or set(
        catalog.tables
    )
    for text in texts:
        scans = []
        for distributed, is_numbered in scans_in(context, text):
            if distributed.table.key in likely:
                table = catalog.tables[distributed.table.key]
                scans.append(("main", fold(rowid_view_name(table))) if is_numbered else table.key)
                catalog.tables[scans[-1]] = with_rowid(table) if is_numbered else table
        sources.append(Source(inline_user_types(context.gateway, text), scans))
    return sources, catalog


def _may_share_plan(context: Context, tables: Sequence[DistributedTable]) -> bool:
    """Return whether the session may use the shared plan caches for a query on these tables."""
    # A plan's placements index the groups of its tables, which may have moved since they were resolved.
    return (
        context.plans_are_shared
        and not context.temporaries.names
        and context.gateway.catalog.has_distributed(tables)
    )


def _key(context: Context, tables: Sequence[DistributedTable], sql: str, parameters: Parameters) -> Hashable:
    """Return a bound plan's cache key, which covers all but table sizes, or None if it must not be cached."""
    gateway = context.gateway
    typed = plan_key(sql, parameters)
    if (
        not _may_share_plan(context, tables)
        or typed is None
        or len(values := repr(parameters)) + len(sql) > MAX_CACHED_LENGTH
    ):
        return None
    settings = context.connections.nondefault_settings() if context.connections.settings_version else ()
    return typed, values, gateway.catalog.version, settings


def _tables_of(plan: Plan) -> list[Table]:
    """Return the table of each table reference in a plan."""
    return [route.table for route in plan.routes]


def cached_group(
    context: Context, tables: Sequence[DistributedTable], sql: str, parameters: Parameters
) -> str | None:
    """Return the single group to which the plan cache routes this query, or None if there is no such route."""
    if context.temporaries.names or not context.plans_are_shared:
        return None
    route, literals = GROUP_ROUTE.find(context.gateway, sql) or (None, ())
    place = None if route is None else route.shard(parameters, literals)
    return None if place is None else groups_for(tables)[0 if place == REFERENCE_SHARD else place]


def single_group(
    context: Context,
    tables: Sequence[DistributedTable],
    views: Sequence[DistributedTable],
    sql: str,
    parameters: Parameters,
) -> str | None:
    """Return the one group that has all rows that a query reads of its tables and co-located views, or None."""
    gateway, catalog, groups = context.gateway, context.gateway.catalog, groups_for(tables)
    part = _VIEW_ROUTE if views else GROUP_ROUTE
    relations = {distributed.table.key: distributed for distributed in (*tables, *views)}
    if not _may_share_plan(context, tables):
        return None
    if not _WAS_ANALYZED.find(gateway, sql):
        with context.binder.given(parameters) as binder:
            shards = Shards(planner_catalog(replace(catalog, grouped=relations), groups), binder)
            if _may_route(context, sql) and (shape := route_query(sql, parameters, shards)):
                keep_route(gateway, part, sql, shape)
        _WAS_ANALYZED.keep(gateway, sql, True, catalog.version)
    route, literals = part.find(gateway, sql) or (None, ())
    if route is None or any(router.table.key not in relations for router in route.routers):
        return None
    place = route.shard(parameters, literals)
    return None if place is None else groups[0 if place == REFERENCE_SHARD else place]


def cached_shard_keys(context: Context, table: Table, sql: str) -> tuple[PinnedRows, Sequence[str]] | None:
    """Return the shard keys to which a routed query of one table is limited, and the literals that they may need."""
    shape, literals = GROUP_ROUTE.find(context.gateway, sql) or (None, ())
    if shape is None or shape.unique is not None or len(shape.routers) != 1:
        return None
    pinned = PinnedRows.of_conditions(
        table, [comparison for comparison, _, _ in shape.routers[0].comparisons]
    )
    return None if pinned is None else (pinned, literals)


def _group_plan(context: Context, sessions: GroupSessions, plan: Plan, groups: Sequence[str]) -> GroupPlan:
    """Wrap a plan with its groups, whether it reads local data, and its cached fragment schemas."""
    forms = sessions.fragment_schemas.of(
        plan, context.gateway.catalog.version, context.connections.settings_version
    )
    return GroupPlan(plan, groups, _reads_here(groups, plan), forms)


def _is_local(groups: Sequence[str], table: Table) -> bool:
    """Return whether a plan's table is stored in the coordinator's own database, and is not distributed."""
    return table.placements == (len(groups),)


def _reads_here(groups: Sequence[str], plan: Plan) -> bool:
    """Return whether a plan reads local tables or other data that is not in the groups."""
    return plan.reads_more or any(_is_local(groups, route.table) for route in plan.routes)
