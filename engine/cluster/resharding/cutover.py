"""The cutover switches to the new layout: it records the decision, applies it at all sites, and concludes it.

A single change of the metadata group's catalog is the decision. If nothing else remains to be done, that change also
concludes the switch. `protocol/rules.py` determines when to decide, and `site/` does each site's part.
"""

from __future__ import annotations

import time
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.model import Catalog
from ...catalog.objects import DistributedTable
from ...catalog.resharding import Layout, Outcome, Stage, Task, TaskProblem
from ...ddl.local_keys import without_local_keys
from ...errors import Error, InternalError
from ...transactions.distributed.steps import HOME
from ...types import quote_identifier
from ..distributed.connections.step_requests import drive_blocking
from ..distributed.ddl.catalog_sync import refresh
from . import layouts, planner, tasks
from .protocol import rules, steps
from .site import shadows
from .site.requests import Site
from .site.routes import outdated_task_error

if TYPE_CHECKING:
    from .planner import Plan
    from .sites import Sites


def check_schema(sites: Sites, task: Task, plan: Plan) -> None:
    """Raise errors.Error if DDL, such as CREATE INDEX, has changed tables since their resharding was planned."""
    catalog = sites.context.gateway.catalog
    if catalog.version == sites.checked_version:
        return
    source = layouts.layout_of(catalog, task.names)
    layouts.check_unlinked(sites.context.gateway, source)
    layouts.check_keys_preserved(sites.context.gateway, plan.target)
    is_changing = any(catalog.grouped[name].change for name in task.names if source.groups)
    if is_changing or not layouts.is_same(plan.source, source):
        raise outdated_task_error("the schema has changed")
    if planner.plan_from_schema(sites, source, plan.target).definitions != task.definitions:
        raise outdated_task_error("the schema has changed")
    sites.checked_version = catalog.version


def decide(sites: Sites, task: Task, plan: Plan) -> Task:
    """Commit a resharding cutover by publishing a catalog with the new layout, and return the updated task.

    This performs `steps.Decide`. The caller must have blocked writes in the metadata group. Raises errors.Error.
    """
    gateway = sites.context.gateway
    check_schema(sites, task, plan)
    before = gateway.catalog
    now, shadow = tasks.find(before.resharding, task.number), before.resharding.shadow(task.number)
    if shadow is None:
        raise InternalError("claimed task has no shadow table")
    if now.stage is not task.stage or now.is_reversing != task.is_reversing:
        raise tasks.SteeredError
    switch = before.resharding.layout + 1
    has_more = (
        bool(task.groups)
        or any(retained.is_trimmed for retained in task.kept)
        or plan.target.tables[0].is_reference
    )
    catalog = _with_distribution(
        shadows.swapped(before, shadow, switch, is_closed=has_more), before, plan, switch
    )
    left = replace(plan.source, group_shards=plan.shards[plan.sources[0]] if plan.source.groups else 0)
    now = replace(
        now, stage=Stage.SWITCHING, target=left, switch=switch, trouble=TaskProblem(), is_paused=False
    )
    now = now if plan.is_uniform else replace(now, reversible_s=0.0)
    now = now if has_more else _concluded(now)
    Site(sites.context, task.number, sites.epoch).check()
    try:
        gateway.catalogs.publish(catalog.with_resharding(catalog.resharding.with_task(now)))
    except Error as error:
        if not error.outcome_known:  # Further writes to the old layout might be lost.
            closed = before.resharding.with_shadow(replace(shadow, is_closed=True))
            gateway.catalogs.adopt(before.with_resharding(closed))
        raise
    shadows.update_views(gateway, before, shadow)
    return now


def finish(sites: Sites, task: Task) -> None:
    """Complete a committed resharding cutover: swap in the new tables in all groups, and let statements resume.

    Raises errors.Error.
    """
    catalog = sites.context.gateway.catalog
    layout, shadow = layouts.layout_of(catalog, task.names), catalog.resharding.shadow(task.number)
    sites.epoch = 0 if shadow is None else shadow.epoch

    def ask(wanted: steps.Ask) -> None:
        if not isinstance(wanted, steps.Swap):
            _conclude(sites, task, layout)
        elif wanted.site != HOME:
            sites.ask(wanted.site, "swap", task.switch, _trims(task, layout, wanted.site))

    drive_blocking(rules.finish(task.groups), ask)


def _conclude(sites: Sites, task: Task, layout: Layout) -> None:
    """End a resharding cutover in the metadata group: unblock the new tables, and advance the task's stage."""
    gateway = sites.context.gateway
    sites.ask(HOME, "swap", task.switch, _trims(task, layout, HOME))
    if layout.groups and (not task.target.groups or task.wanted.is_bare):
        with shadows.changing_catalog(gateway), suppress(Error):
            _refresh_table_ddl(sites, task)
    tasks.update(gateway, task, _concluded)


def _refresh_table_ddl(sites: Sites, task: Task) -> None:
    """Copy the groups' own DDL text into the catalog, to detect later whether a group has applied a change."""
    gateway = sites.context.gateway
    for name in task.names:
        distributed = gateway.catalog.grouped.get(name)
        if distributed is not None and distributed.change is None:
            refresh(gateway, sites.context.nodes.in_groups(), distributed)


def _trims(task: Task, layout: Layout, site: str) -> list[tuple[int | None, list[str]]]:
    """Return (shard, SQL conditions) for the moved rows that a group must delete from shards that it keeps.

    There is one condition for each table. The shard is None for all shards of a group.
    """
    groups = layouts.groups_in(layout)
    return [
        (
            None if groups else retained.new,
            [f"{layouts.place_sql(layout, table)} <> {retained.new}" for table in layout.tables],
        )
        for retained in task.kept
        if retained.is_trimmed and site == (groups[retained.new] if groups else HOME)
    ]


def _with_distribution(catalog: Catalog, before: Catalog, plan: Plan, switch: int) -> Catalog:
    """Return a catalog in which the tables are distributed over the plan's target groups, if it has any."""
    for wanted, blueprint in zip(plan.target.tables, plan.shadows, strict=True):
        table = before.table_of(wanted.key)  # Its keys may have changed since the plan was made.
        distributed = catalog.grouped.get(table.key)
        if distributed is not None:
            catalog = catalog.without_distributed(distributed)
        if plan.target.groups:
            moved = replace(
                without_local_keys(table),
                constraint_names=(blueprint.table if distributed is None else table).constraint_names,
                strategy=wanted.strategy,
                is_pinned=wanted.is_pinned,
                primary_key=() if plan.target.is_bare else table.primary_key,
                placements=(),
                version=catalog.version + 1,
                layout=switch,
            )
            made = (
                blueprint.statements(quote_identifier(table.schema))
                if distributed is None or plan.target.is_bare
                else distributed.made_by
            )
            catalog = catalog.with_distributed(DistributedTable(moved, plan.target.groups, tuple(made)))
    return catalog


def _concluded(task: Task) -> Task:
    """Return a resharding task advanced past its cutover: to the reversible stage, or else to cleanup.

    Its outcome is set to done or reversed, unless it has only reached an intermediate layout.
    """
    if task.is_detour:
        return replace(task, stage=Stage.CLEANING)
    if task.is_reversing:
        return replace(task, stage=Stage.CLEANING, outcome=Outcome.REVERSED, trouble=TaskProblem())
    stage = Stage.REVERSIBLE if task.reversible_s else Stage.CLEANING
    return replace(task, stage=stage, outcome=Outcome.DONE, switched_at=time.time(), trouble=TaskProblem())
