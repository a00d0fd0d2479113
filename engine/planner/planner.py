"""`plan_query()` plans every query, on local shards and on replication groups, in the first stage that can.

1. *Route* sends the user's text to one shard, if that has all the rows.
2. *Split* pushes a SELECT whose joins are co-located down to the shards, working from its syntax. It is a fast path for
   local shards: their bound plan has a branch per shard, costs two to four times as much, and must be rebuilt for each
   parameter value (`python -m tests.bench planners`).
3. *Exchange* distributes DuckDB's bound plan, with shuffles and broadcasts. It is the only stage that moves rows
   between shards. Attached shards skip it, since one DuckDB instance joins them without copying anything.
4. *Gather* runs the user's text over the rows of all shards, which always works.

All stages give the same results.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from sqlglot import exp

from ..catalog.model import Catalog
from ..catalog.objects import Table, UniqueKey
from ..lazy import dataclass
from ..parser.fingerprint import number_parameters
from ..storage.row_writes import RowFilter
from ..types import Parameters
from .analysis import Analysis, TableRef, analyse
from .binder import Binder
from .conditions import Conditions, collect
from .fallback import Sources, plan_fallback
from .gather import gather, over_views
from .mergeable import merge_functions_shadowed
from .plan import Plan, TableRoute
from .portability import condition_translator
from .pruning import prune, prune_by_key
from .query import Query
from .rewrite.rules import rewrite
from .route import RefRouter, routers, single_shard
from .split import split
from .statistics import Statistics
from .subquery_pushdown import push_subqueries
from .tier import Tier
from .unique_keys import lookup_values, matched_unique_key

if TYPE_CHECKING:
    from .distributed.environment import ExchangeContext

_SYSTEM = re.compile(r"\bduckraft\s*\.", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Shards:
    """This describes the shards that a query is planned for, and how their rows reach the gateway."""

    catalog: Catalog
    binder: Binder
    allow: frozenset[Tier] = frozenset(Tier)
    """GATHER is allowed in any case."""
    statistics: Statistics | None = None
    """Without statistics, only shard keys prune shards."""
    copies_rows: bool = False
    """Rows are copied to the gateway, so as few as possible should leave a shard."""
    exchanges: ExchangeContext | None = None
    """Without exchanges, no row moves between shards."""
    remote_sources: Callable[[], Sources] | None = None
    """This is set if the shards are replication groups, whose rows the gateway's views do not have."""


@dataclass(frozen=True, slots=True)
class RoutedShape:
    """A `RoutedShape` has what is needed to route a single-shard statement again without parsing.

    `unique` is set if its only router compares a unique key instead of the shard key.
    """

    routers: tuple[RefRouter, ...]
    catalog_version: int
    unique: UniqueKey | None = None

    def shard(self, parameters: Parameters, literals: Sequence[str] | None) -> int | None:
        """Return the single shard for these values, or None if the shard key does not determine one."""
        if self.unique is not None:
            return None
        return single_shard([(router.table, router.shards(parameters, literals)) for router in self.routers])

    def bind(self, parameters: Parameters, literals: Sequence[str]) -> tuple[int, list[RowFilter]] | None:
        """Return the single shard for these values and the row filter of each table, or None without such a shard."""
        if (shard := self.shard(parameters, literals)) is None:
            return None
        return shard, [router.filter.bind(parameters, literals) for router in self.routers]

    def unique_values(
        self, parameters: Parameters, literals: Sequence[str]
    ) -> tuple[Table, UniqueKey, list[tuple[Any, ...]]] | None:
        """Return the table, unique key and key values that select the statement's rows, or None if there are none."""
        if self.unique is None:
            return None
        values = lookup_values(self.routers[0].comparisons, parameters, literals)
        return None if values is None else (self.routers[0].table, self.unique, values)


@dataclass(frozen=True, slots=True)
class Planned:
    """`Planned` holds a plan, its `text` with numbered parameters, and its `shape` if the route is cacheable.

    Other parameter values can reuse the plan if `routers` select the same shards for them.
    """

    plan: Plan
    text: str
    shape: RoutedShape | None
    routers: tuple[RefRouter, ...] = ()


def plan_query(text: str, parameters: Parameters, shards: Shards) -> Planned:
    """Plan a query with the first stage that can handle it: route, split, exchange or gather."""
    planner = _Planner(text, parameters, shards)
    try:
        plan = planner.route() or planner.split() or planner.exchange() or planner.gather()
    except RecursionError:
        planner = _Planner(
            text, parameters, shards, "the query is too deeply nested: DuckDB runs it unchanged"
        )
        plan = planner.exchange() or planner.gather()
    return planner.finish(plan)


def route_query(text: str, parameters: Parameters, shards: Shards) -> RoutedShape | None:
    """Return the route of a query if its shard keys limit it to one shard. No later stage runs."""
    planner = _Planner(text, parameters, shards)
    try:
        plan = planner.route()
    except RecursionError:
        return None
    shape = None if plan is None else planner.finish(plan).shape
    return None if shape is None or shape.unique else shape


class _Planner:
    """Each stage returns a plan, or leaves its findings and the reason for its failure to the next one."""

    def __init__(
        self,
        text: str,
        parameters: Parameters,
        shards: Shards,
        reason: str = "the query is not analyzed: DuckDB runs it unchanged",
    ) -> None:
        self._written, self._text = text, number_parameters(text)
        self._parameters = parameters
        self._shards = shards
        self._version = shards.catalog.version
        self._is_remote = shards.remote_sources is not None
        self._reason = reason
        self._query: Query | None = None
        self._routers: list[dict[TableRef, RefRouter]] = []
        """These are the routers of the query as it is written, and then those of its rewritten form."""
        self._shape: RoutedShape | None = None
        self._may_push = False

    def route(self) -> Plan | None:
        """Analyze the query, and return its plan if it reads at most one shard, otherwise None."""
        shards = self._shards
        if self._is_remote and Tier.ROUTE not in shards.allow:
            return None
        if not self._is_remote and not shards.catalog.tables and not _SYSTEM.search(self._text):
            return Plan(Tier.LOCAL, "there are no tables", (), self._version)
        if (analysis := analyse(self._text, shards.catalog)) is None:
            return None
        if not analysis.refs:
            if not analysis.others and not self._is_remote:
                return Plan(Tier.LOCAL, "no table is read", (), self._version)
            self._reason = f"reads {', '.join(dict.fromkeys(analysis.others))}"
            return None
        query = self._query = self._with_routes(analysis)
        may_route = Tier.ROUTE in shards.allow and _may_route(analysis)
        if may_route and (plan := _routed(_required_routes(query), self._version)) is not None:
            self._shape = RoutedShape(tuple(self._routers[0].values()), self._version)
            return plan
        query = self._query = _pruned(query, self._parameters, shards.statistics)
        if not may_route or self._is_remote:
            return None
        # A route found by statistics is not cached, since the next write may invalidate it.
        self._shape = _by_unique_key(self._routers[0], query.conditions, self._version)
        return _routed(query.routes, self._version)

    def split(self) -> Plan | None:
        """Return a plan that runs the whole query, possibly rewritten, on each shard and merges the results; or None.

        It never applies to tables that are distributed over replication groups.
        """
        query, shards = self._query, self._shards
        if query is None or self._is_remote:
            return None
        if merge_functions_shadowed(shards.binder.functions()):
            self._reason = "a macro has the name of an aggregate function"
            return None
        if Tier.SPLIT not in shards.allow:
            self._reason = "the split tier is not allowed"
            return None
        outcome, because = split(query, self._version, shards.binder), ""
        if isinstance(outcome, str) and (
            rewritten := rewrite(
                query.analysis,
                shards.catalog,
                shards.binder,
                moves=query.copies_rows,
                statistics=shards.statistics,
            )
        ):
            # A rule may have applied a condition to one more table, which then needs fewer shards.
            self._query = _pruned(self._with_routes(rewritten.analysis), self._parameters, shards.statistics)
            outcome, because = split(self._query, self._version, shards.binder), f"{rewritten.reason}; "
        if isinstance(outcome, Plan):
            return replace(outcome, reason=because + outcome.reason)
        self._reason, self._may_push = because + outcome, True
        return None

    def exchange(self) -> Plan | None:
        """Return a plan with shuffles and broadcasts, made from DuckDB's bound plan, or None if that does not apply."""
        exchanges = self._shards.exchanges
        if exchanges is None or not (self._is_remote or self._may_benefit_from_shuffle()):
            return None
        from .distributed.operators import UnsupportedError  # Imported lazily: attached shards never need it.
        from .distributed.planner import plan_bound

        try:
            plan = plan_bound(self._written, self._parameters, exchanges, self._version)
        except UnsupportedError as error:
            self._reason = str(error)
            return None
        return plan if exchanges.accepts(plan) else None

    def gather(self) -> Plan:
        """Return the plan that brings all tables' rows to the gateway, apart from subqueries that it pushes down."""
        query, binder = self._query, self._shards.binder
        if self._shards.remote_sources is not None:
            return plan_fallback(self._shards.remote_sources(), self._parameters, binder, self._reason)
        if query is None:
            return over_views(self._text, self._version, self._reason)
        analysis = query.analysis
        pushed = push_subqueries(query, binder) if self._may_push else ()
        portable = condition_translator(analysis, binder) if query.copies_rows else None
        plan = gather(analysis, query.routes, self._version, self._reason, pushed, portable)
        if _has_derived_column_names(analysis) and (columns := binder.describe(analysis.text)) is not None:
            return replace(plan, names=tuple(column.name for column in columns))
        return plan

    def finish(self, plan: Plan) -> Planned:
        """Add the tables' filters to a plan, and return it with the SQL and shard routing rules for the plan cache."""
        if self._query is not None and not self._is_remote:
            analysis = self._query.analysis
            scans = () if isinstance(analysis.root, exp.Describe) else self._routers[0].values()
            plan = replace(
                plan, reads_more=bool(analysis.others), filters=tuple(router.filter for router in scans)
            )
        used = tuple(router for by_ref in self._routers for router in by_ref.values())
        return Planned(plan, self._text, self._shape, used)

    def _with_routes(self, analysis: Analysis) -> Query:
        """Collect a statement's conditions, select each table's shards by its shard key, and return the `Query`."""
        binder = self._shards.binder
        conditions = collect(analysis, binder.is_collated, binder.calls_macro)
        self._routers.append(routers(analysis, conditions))
        routes = {ref: router.route(self._parameters) for ref, router in self._routers[-1].items()}
        # Arrow has no collations, so collated rows are read where they are attached.
        copies_rows = self._shards.copies_rows and not (
            "COLLATE" in analysis.text.upper() or any(binder.is_collated(ref.table) for ref in analysis.refs)
        )
        return Query(analysis, conditions, routes, copies_rows)

    def _may_benefit_from_shuffle(self) -> bool:
        """Return whether a shuffle may pay off, because several sharded tables would stream to the gateway."""
        query = self._query
        if query is None or not self._may_push or not query.copies_rows or query.analysis.others:
            return False
        return sum(not ref.table.is_reference for ref in query.analysis.refs) > 1


def _required_routes(query: Query) -> dict[TableRef, TableRoute]:
    """Return the shards to read for each table of a query, which are none for DESCRIBE.

    Any one shard can answer DESCRIBE, since it knows the keys and defaults of the columns.
    """
    if not isinstance(query.analysis.root, exp.Describe):
        return query.routes
    return {
        ref: replace(route, shards=(), reason="DESCRIBE reads no rows") for ref, route in query.routes.items()
    }


def _pruned(query: Query, parameters: Parameters, statistics: Statistics | None) -> Query:
    """Return the query without the shards that statistics rule out."""
    if statistics is None:
        return query
    routes: dict[TableRef, TableRoute] = {}
    for ref, route in query.routes.items():
        comparisons = query.conditions.comparisons[ref]
        by_key = prune_by_key(route, comparisons, parameters, statistics, is_alone=len(query.routes) == 1)
        routes[ref] = prune(by_key, comparisons, parameters, statistics)
    return replace(query, routes=routes)


def _may_route(analysis: Analysis) -> bool:
    """Return whether a statement means the same on a shard as on the gateway."""
    return not analysis.others and not analysis.uses_rowid() and not analysis.uses_database_name()


def _routed(routes: dict[TableRef, TableRoute], version: int) -> Plan | None:
    """Return the plan that routes a statement to one shard, or None if no shard has all its rows."""
    shard = single_shard([(route.table, route.shards) for route in routes.values()])
    if shard is None:
        return None
    return Plan(Tier.ROUTE, _routed_reason(list(routes.values())), tuple(routes.values()), version, shard)


def _by_unique_key(
    by_ref: dict[TableRef, RefRouter], conditions: Conditions, version: int
) -> RoutedShape | None:
    """Return a cacheable routing rule for a single-table lookup by a unique key and not the shard key, or None."""
    ref, router = next(iter(by_ref.items()))
    named = matched_unique_key(ref.table, conditions.comparisons[ref]) if len(by_ref) == 1 else None
    if named is None or router.comparisons:
        return None
    return RoutedShape((replace(router, comparisons=named[1]),), version, named[0])


def _has_derived_column_names(analysis: Analysis) -> bool:
    """Return whether the merge SQL could change a result column name derived from a subquery or COLUMNS."""
    return any(
        not isinstance(projection, exp.Alias) and projection.find(exp.Select, exp.Columns) is not None
        for select in analysis.root.find_all(exp.Select)
        for projection in select.expressions
    )


def _routed_reason(routes: list[TableRoute]) -> str:
    """Explain for EXPLAIN why one shard can answer a query, by joining the reasons of its sharded tables."""
    sharded = [route for route in routes if not route.table.is_reference]
    if not sharded:
        return "only reference tables: any node can run the query"
    return "; ".join(dict.fromkeys(route.reason for route in sharded))
