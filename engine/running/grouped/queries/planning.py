"""Plans of queries that read tables over groups.

Promises: whatever a query reads beside them is told, so that it is read as of one moment.
Leaves to others: how a plan is made (`planner`), running it (`reading.py`).
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import TYPE_CHECKING

from ....catalog.grouped import groups_for, planned_over
from ....catalog.model import REFERENCE_SHARD, GroupedTable, Table
from ....errors import NotSupportedError
from ....lazy import dataclass
from ....planner.moving import Moving
from ....planner.planner import plan_query
from ....planner.tier import Tier
from ....types import Parameters
from ...context import Context
from ...reading.queries import cache_key
from ..connections.sessions import GroupSessions
from ..names.naming import called_macro
from .statistics import GroupStatistics

if TYPE_CHECKING:
    from ....planner.plan import Fragment, Plan
    from ...reading.forms import Forms

_MARK = "OVER GROUPS "
"""Before the texts by which plans and shapes are kept: their places are no shards of this database."""


@dataclass(frozen=True, slots=True)
class GroupPlan:
    """A plan whose shards are groups. groups: by the places of its tables. reads_here: whether it reads others, too.

    forms: what is known of its fragments.
    """

    plan: Plan
    groups: Sequence[str]
    reads_here: bool
    forms: Forms

    def group_of(self, place: int) -> str:
        """Who reads at a place: a group, or nobody else than this database (empty).

        What all have is read by one: by the first, whose session is most likely there.
        """
        return (*self.groups, "")[0 if place == REFERENCE_SHARD else place]

    def fragments(self) -> list[Fragment]:
        """Those of the plan, and those whose rows are moved to them."""
        return self.plan.all_fragments()

    def places(self) -> set[int]:
        """Where they are read."""
        return {fragment.place(shard) for fragment in self.fragments() for shard in fragment.shards}

    def groups_read(self) -> set[str]:
        """The groups that read some of it."""
        return {self.group_of(place) for place in self.places()} - {""}


def plan_over(
    context: Context,
    sessions: GroupSessions,
    tables: Sequence[GroupedTable],
    sql: str,
    parameters: Parameters,
    *,
    as_written: bool = False,
) -> GroupPlan:
    """Plan a query of these tables. as_written: its text runs as it stands, over rows that come here.

    Raises errors.Error.
    """
    groups, in_force = groups_for(tables), context.gateway.catalog
    # Places in a plan count the groups of the tables, which may have moved since the statement has found them.
    is_shared = not as_written and not context.temporaries and in_force.has_grouped(tables)
    key = cache_key(context, sql, parameters) if is_shared else None
    if key is not None:
        key = _MARK + key
        known = context.plans.plan(key, parameters, in_force.version)
        if known is not None:
            return _over(context, sessions, known, groups)
    catalog = planned_over(in_force, groups, context.temporaries, with_others=True)

    statistics = GroupStatistics(context.gateway, sessions, groups)
    moving = Moving(statistics, context.collations.has, is_here=partial(_is_here, groups), has_views=False)
    allowed = frozenset({Tier.GATHER}) if as_written else frozenset(Tier)
    if "COLLATE" in sql.upper() or any(context.collations.has(one.table) for one in tables):
        allowed -= {Tier.SPLIT}  # What groups have made of their rows would arrive without its collation.
    if called_macro(context, sql) is not None:
        allowed -= {Tier.ROUTE}
    with context.binder.given(parameters) as binder:
        planned = plan_query(sql, parameters, catalog, binder, allowed, moving)
        if planned.plan.tier is Tier.ROUTE and _reads_here(groups, planned.plan):
            # What each group has a copy of is not here.
            planned = plan_query(sql, parameters, catalog, binder, allowed - {Tier.ROUTE}, moving)
        planned = binder.noted(planned)
    plan = planned.plan
    if plan.tier is Tier.GATHER and not plan.routes:
        raise NotSupportedError(
            "this query is too large for tables over groups, or nests too deep", hint="Take it apart."
        )
    if key is not None:
        context.plans.keep_plan(key, parameters, planned)
        if planned.shape is not None and plan.tier is Tier.ROUTE:
            context.plans.keep(_MARK + sql, planned.shape)
    return _over(context, sessions, plan, groups)


def known_group(
    context: Context, tables: Sequence[GroupedTable], sql: str, parameters: Parameters
) -> str | None:
    """The group that has all that a query of this shape needs with these values; None if that is not known."""
    if context.temporaries or not context.plans_are_shared:
        return None
    place = context.plans.shard(_MARK + sql, parameters, context.gateway.catalog.version)
    return None if place is None else groups_for(tables)[0 if place == REFERENCE_SHARD else place]


def _over(context: Context, sessions: GroupSessions, plan: Plan, groups: Sequence[str]) -> GroupPlan:
    forms = sessions.forms.of(plan, context.gateway.settings_version)
    return GroupPlan(plan, groups, _reads_here(groups, plan), forms)


def _is_here(groups: Sequence[str], table: Table) -> bool:
    """Whether a planned table is one of this database."""
    return table.placements == (len(groups),)


def _reads_here(groups: Sequence[str], plan: Plan) -> bool:
    return plan.reads_more or any(_is_here(groups, route.table) for route in plan.routes)
