"""The planner: which of the tiers runs a query, and how.

The order is that of preference: *local* (no shard is touched), *route* (one shard has everything: it gets the user's
own text), *split* (work is pushed under the shards), *gather* (the text over unions of shards). The first three are
optimisations of the last and must not be told apart from it by their answers.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from sqlglot import exp

from ..catalog.model import Catalog, UniqueKey
from ..lazy import dataclass
from ..parser.fingerprint import number_parameters
from ..types import Parameters
from .analysis import Analysis, TableRef, analyse
from .binder import Binder
from .conditions import Conditions, collect
from .gather import Replacement, gather, over_views
from .mergeable import are_hidden
from .moving import Leavings, Moving
from .nested import push_subqueries
from .plan import Plan, TableRoute
from .portability import portable_in
from .pruning import prune, prune_by_key
from .query import Query
from .rewrite.rules import rewrite
from .route import RefRouter, routers, single_shard
from .split import split
from .statistics import Statistics
from .tier import Tier
from .unique_keys import named_key

_SYSTEM = re.compile(r"\bduckraft\s*\.", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class RoutedShape:
    """What is remembered of a statement that went to one shard: enough to route its next execution without parsing.

    unique: the key that the comparisons of its one router are about, if that is not the shard key.
    """

    routers: tuple[RefRouter, ...]
    catalog_version: int
    unique: UniqueKey | None = None

    def shard(self, parameters: Parameters, literals: Sequence[str] | None) -> int | None:
        """The shard for these values, or None if they need more than one."""
        if self.unique is not None:
            return None
        return single_shard([(router.table, router.shards(parameters, literals)) for router in self.routers])


@dataclass(frozen=True, slots=True)
class Planned:
    """A plan; `text` is what it was made from (parameters numbered); `shape` is set if it may be kept.

    routers: what other values of the parameters would have to agree with for the plan to be theirs, too.
    """

    plan: Plan
    text: str
    shape: RoutedShape | None
    routers: tuple[RefRouter, ...] = ()


def plan_query(
    text: str,
    parameters: Parameters,
    catalog: Catalog,
    binder: Binder,
    allow: frozenset[Tier],
    moving: Moving | None = None,
    statistics: Statistics | None = None,
) -> Planned:
    """Plan a query.

    allow: the tiers that may be used; GATHER always is. moving: what is known when rows cost something to move; None
    where every shard is attached. statistics: of the shards, to leave some out; None to leave none out by them.
    """
    text = number_parameters(text)
    version = catalog.version
    if not catalog.tables and not _SYSTEM.search(text):
        return Planned(Plan(Tier.LOCAL, "there are no tables", (), version), text, None)
    analysis = analyse(text, catalog)
    if analysis is None:
        return Planned(
            over_views(text, version, "the query is not analyzed: DuckDB runs it unchanged"), text, None
        )
    if not analysis.refs:
        if analysis.others:
            reason = f"reads {', '.join(dict.fromkeys(analysis.others))}"
            return Planned(over_views(text, version, reason), text, None)
        return Planned(Plan(Tier.LOCAL, "no table is read", (), version), text, None)
    try:
        conditions = collect(analysis, binder.is_collated)
        by_ref = routers(analysis, conditions)
        planned = _plan_tables(
            analysis, conditions, by_ref, parameters, catalog, binder, allow, moving, statistics
        )
    except RecursionError:
        return Planned(
            over_views(text, version, "the query is too deeply nested: DuckDB runs it unchanged"), text, None
        )
    filters = () if isinstance(analysis.root, exp.Describe) else tuple(one.filter for one in by_ref.values())
    plan = replace(planned.plan, reads_more=bool(analysis.others), filters=filters)
    return replace(planned, plan=plan, routers=(*by_ref.values(), *planned.routers))


def route_query(text: str, parameters: Parameters, catalog: Catalog, binder: Binder) -> Planned | None:
    """The plan of a query whose conditions on shard keys leave one shard; None for any other."""
    analysis = analyse(number_parameters(text), catalog)
    if analysis is None or not analysis.refs or not _may_route(analysis):
        return None
    try:
        by_ref = routers(analysis, collect(analysis, binder.is_collated))
    except RecursionError:
        return None
    return _by_shard_key(analysis, by_ref, parameters, catalog.version)


def _may_route(analysis: Analysis) -> bool:
    """Whether a text means the same on a shard."""
    return not analysis.others and not analysis.uses_row_numbers() and not analysis.tells_its_database()


def _by_shard_key(
    analysis: Analysis, by_ref: dict[TableRef, RefRouter], parameters: Parameters, version: int
) -> Planned | None:
    routes = {ref: router.route(parameters) for ref, router in by_ref.items()}
    if isinstance(analysis.root, exp.Describe):
        # It reads no row. A shard knows the keys and defaults of the columns, which a union of shards does not have.
        routes = {
            ref: replace(route, shards=(), reason="DESCRIBE reads no rows") for ref, route in routes.items()
        }
    routed = _routed(routes, version)
    if routed is None:
        return None
    return Planned(routed, analysis.text, RoutedShape(tuple(by_ref.values()), version))


def _plan_tables(
    analysis: Analysis,
    conditions: Conditions,
    by_ref: dict[TableRef, RefRouter],
    parameters: Parameters,
    catalog: Catalog,
    binder: Binder,
    allow: frozenset[Tier],
    moving: Moving | None,
    statistics: Statistics | None,
) -> Planned:
    if moving is not None and (
        "COLLATE" in analysis.text.upper() or any(moving.stays(ref.table) for ref in analysis.refs)
    ):
        moving = None
    may_route = Tier.ROUTE in allow and _may_route(analysis)
    if may_route and (planned := _by_shard_key(analysis, by_ref, parameters, catalog.version)) is not None:
        return planned
    routes = {ref: router.route(parameters) for ref, router in by_ref.items()}
    query = Query(analysis, conditions, _pruned(routes, conditions, parameters, statistics))
    routed = _routed(query.routes, catalog.version) if may_route else None
    # No other shape is kept: the next statement of that shape, or the next change, asks the statistics again.
    shape = _by_unique_key(by_ref, conditions, catalog.version) if may_route else None
    if routed is not None:
        return Planned(routed, analysis.text, shape)
    return replace(_over_shards(query, parameters, catalog, binder, allow, moving, statistics), shape=shape)


def _over_shards(
    query: Query,
    parameters: Parameters,
    catalog: Catalog,
    binder: Binder,
    allow: frozenset[Tier],
    moving: Moving | None,
    statistics: Statistics | None,
) -> Planned:
    if are_hidden(binder.functions()):
        return _gathered(query, catalog, binder, moving, "a macro has the name of an aggregate function")
    if Tier.SPLIT not in allow:
        return _gathered(query, catalog, binder, moving, "the split tier is not allowed")
    return _split(query, parameters, catalog, binder, moving, statistics)


def _split(
    query: Query,
    parameters: Parameters,
    catalog: Catalog,
    binder: Binder,
    moving: Moving | None,
    statistics: Statistics | None,
) -> Planned:
    """Push what can be pushed, of the query as it is written or as a rule writes it; gather the rest."""
    text = query.analysis.text
    outcome = as_written = split(query, catalog.version, binder, moving)
    rewritten = (
        rewrite(query.analysis, catalog, binder, moves=moving is not None, statistics=statistics)
        if isinstance(outcome, str) or outcome.moved_bytes
        else None
    )
    because = ""
    more: tuple[RefRouter, ...] = ()
    if rewritten is not None:
        because = f"{rewritten.reason}; "
        conditions = collect(rewritten.analysis, binder.is_collated)
        by_ref = routers(rewritten.analysis, conditions)
        # A rule may have shown that a condition counts for one more table: that needs shards of its own.
        more = tuple(by_ref.values())
        routes = {ref: router.route(parameters) for ref, router in by_ref.items()}
        query = Query(rewritten.analysis, conditions, _pruned(routes, conditions, parameters, statistics))
        outcome = split(query, catalog.version, binder, moving)
    if isinstance(as_written, Plan) and (
        isinstance(outcome, str) or as_written.moved_bytes <= outcome.moved_bytes
    ):
        return Planned(as_written, text, None)
    if isinstance(outcome, Plan):
        return Planned(replace(outcome, reason=because + outcome.reason), text, None, more)
    pushed = push_subqueries(query, binder, moving)
    gathered = _gathered(query, catalog, binder, moving, because + outcome, pushed)
    return replace(gathered, text=text, routers=more)


def _gathered(
    query: Query,
    catalog: Catalog,
    binder: Binder,
    moving: Moving | None,
    reason: str,
    pushed: Sequence[Replacement] = (),
) -> Planned:
    """Bring the rows of all tables to the gateway, but for the subqueries that are pushed."""
    analysis = query.analysis
    leaving = None
    if moving is not None:
        leaving = Leavings(query, moving, portable_in(analysis, binder)).gathered
    plan = gather(analysis, query.routes, catalog.version, reason, pushed, leaving)
    if _shows_its_text(analysis):
        columns = binder.describe(analysis.text)
        if columns is not None:
            plan = replace(plan, names=tuple(column.name for column in columns))
    return Planned(plan, analysis.text, None)


def _routed(routes: dict[TableRef, TableRoute], version: int) -> Plan | None:
    """The plan that sends the statement to one shard, if one has everything."""
    shard = single_shard([(route.table, route.shards) for route in routes.values()])
    if shard is None:
        return None
    return Plan(Tier.ROUTE, _routed_reason(list(routes.values())), tuple(routes.values()), version, shard)


def _pruned(
    routes: dict[TableRef, TableRoute],
    conditions: Conditions,
    parameters: Parameters,
    statistics: Statistics | None,
) -> dict[TableRef, TableRoute]:
    """The routes without the shards that statistics rule out."""
    if statistics is None:
        return routes
    found: dict[TableRef, TableRoute] = {}
    for ref, route in routes.items():
        comparisons = conditions.comparisons[ref]
        by_key = prune_by_key(route, comparisons, parameters, statistics, is_alone=len(routes) == 1)
        found[ref] = prune(by_key, comparisons, parameters, statistics)
    return found


def _by_unique_key(
    by_ref: dict[TableRef, RefRouter], conditions: Conditions, version: int
) -> RoutedShape | None:
    """The shape of a statement that names the rows of its one table by a unique key, and not by the shard key."""
    ref, router = next(iter(by_ref.items()))
    named = named_key(ref.table, conditions.comparisons[ref]) if len(by_ref) == 1 else None
    if named is None or router.comparisons:
        return None
    return RoutedShape((replace(router, comparisons=named[1]),), version, named[0])


def _shows_its_text(analysis: Analysis) -> bool:
    """Whether a result column may be named after what the merge SQL changes: a subquery, or the tables of columns."""
    return any(
        not isinstance(projection, exp.Alias) and projection.find(exp.Select, exp.Columns) is not None
        for select in analysis.root.find_all(exp.Select)
        for projection in select.expressions
    )


def _routed_reason(routes: list[TableRoute]) -> str:
    sharded = [route for route in routes if not route.table.is_reference]
    if not sharded:
        return "only reference tables: any node can run the query"
    return "; ".join(dict.fromkeys(route.reason for route in sharded))
