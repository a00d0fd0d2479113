"""A task's first stage plans it and creates the shadows, and its last stage drops them.

Co-located tables share their files. A shadow cannot be in the same file as its table, so a table whose target files are
its current ones makes a *detour* through other files.

`planner.py` decides which shards are retained, and `site/shadows.py` manages the files.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.codec import table_to_json
from ...catalog.colocation import are_equivalent
from ...catalog.definition import placements_for
from ...catalog.objects import KeyKind
from ...catalog.resharding import Layout, Stage, Task, TaskProblem
from ...ddl.local_keys import without_local_keys
from ...errors import Error, NotSupportedError
from ...gateway.schema.user_types import inline_user_types
from ...transactions.distributed.steps import HOME
from ...types import quote_identifier
from ..distributed.connections.step_requests import DECISIONS
from ..distributed.ddl.macros import share_macros
from . import layouts, planner, tasks

if TYPE_CHECKING:
    from ...catalog.model import Catalog
    from ...catalog.objects import Table
    from .planner import Plan
    from .sites import Sites


def plan_for_layout(sites: Sites, wanted: Layout, reversible_s: float) -> tuple[Plan, bool]:
    """Return the resharding plan for a layout, and whether it leads only to an intermediate layout.

    That is needed if the target shard files are those that the tables use now. Raises errors.Error.
    """
    catalog = sites.context.gateway.catalog
    source = layouts.layout_of(catalog, [table.key for table in wanted.tables])
    _check_keys(source, wanted)
    layouts.check_unlinked(sites.context.gateway, source)
    target = _colocate_with_match(catalog, wanted)
    # A retained shard has no second copy to go back to, and cannot change its schema.
    may_keep = not (reversible_s or wanted.is_bare or wanted.is_rewrite)
    plan = planner.with_row_counts(sites, planner.plan_from_schema(sites, source, target), may_keep=may_keep)
    first, files = source.tables[0], target.tables[0].placements
    needed = {
        file for shard, file in enumerate(files) if all(retained.new != shard for retained in plan.kept)
    }
    if not files or source.groups or not (first.is_reference or needed & set(first.placements)):
        return plan, False
    if first.is_reference:
        detour = _placed(target, ())
    else:
        avoided = {*files, *first.placements, *catalog.reference_shadow_files}
        detour = _placed(source, placements_for(first.strategy, avoided=avoided))
    return replace(plan, target=detour, kept=()), True


def prepare(sites: Sites, task: Task) -> None:
    """Plan a task, create its empty shadow tables at all sites, and set it to COPYING. Raises errors.Error."""
    gateway = sites.context.gateway
    drop(sites, task)
    plan, is_detour = plan_for_layout(sites, task.wanted, task.reversible_s)
    task = tasks.update(gateway, task, lambda now: replace(now, groups=plan.groups))
    sites.epoch = tasks.next_epoch(gateway)
    for site in (HOME, *plan.groups):
        if task.wanted.is_rewrite:
            sites.ask(site, "legacy", ())  # A new primary may not know yet that all nodes are upgraded.
        _create_shadows(sites, site, plan)
    tasks.update(
        gateway,
        task,
        lambda now: replace(
            now,
            stage=Stage.COPYING,
            target=plan.target,
            kept=plan.kept,
            definitions=plan.definitions,
            is_detour=is_detour,
            progress=plan.progress,
            trouble=TaskProblem(),
        ),
    )


def drop(sites: Sites, task: Task) -> None:
    """Drop a resharding task's shadow tables, and unblock writes, in all its groups and the metadata group.

    Raises errors.Error, but only after trying every group.
    """
    gateway = sites.context.gateway
    if not task.groups and gateway.catalog.resharding.shadow(task.number) is None:
        return
    sites.epoch = tasks.next_epoch(gateway)
    failure = None
    for site in (HOME, *task.groups):
        try:
            sites.ask(site, "drop")
        except Error as error:
            if error.sqlstate != "42704":  # The group itself is gone.
                failure = failure or error
    if failure is not None:
        raise failure


def _create_shadows(sites: Sites, site: str, plan: Plan) -> None:
    """Register a task at one site, and create its shadow tables there unless the site receives no rows."""
    gateway, target = sites.context.gateway, plan.target
    tables: list[Table] = []
    blueprints, kept = plan.shadows, {retained.new: retained.old for retained in plan.kept}
    if site == HOME and not target.groups:
        tables = [_local_shadow(plan, number) for number in range(len(blueprints))]
    elif site in plan.targets:
        kept = {}
        tables = [_group_shadow(plan, number) for number in range(len(blueprints))]
        blueprints = tuple(
            replace(blueprint, columns_sql=inline_user_types(gateway, blueprint.columns_sql, is_columns=True))
            for blueprint in blueprints
        )
        schemas = (f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(table.schema)}" for table in tables)
        for sql in (DECISIONS, *dict.fromkeys(schemas)):
            sites.execute(site, sql).close()
        share_macros(
            sites.context,
            [site],
            ";".join(sql for blueprint in blueprints for sql in blueprint.statements("main")),
        )
    names = tuple(table.key for table in plan.source.tables)
    if site in target.groups and not tables:
        sites.ask(site, "keep", names)
    else:
        made = [table_to_json(table) for table in tables]
        sites.ask(
            site, "make", names, made, kept, [blueprint.packed() for blueprint in blueprints], site != HOME
        )


def _group_shadow(plan: Plan, number: int) -> Table:
    """Return the catalog entry of a table's shadow in a target group, with that group's own sharding."""
    table = plan.shadows[number].table
    if not plan.source.groups:  # The keys that span shards stay in the metadata group's catalog.
        is_kept = any(key.kind is KeyKind.PRIMARY for key in table.unique_keys)
        table = replace(
            table, foreign_keys=(), unique_keys=(), primary_key=() if is_kept else table.primary_key
        )
    return replace(table, strategy=plan.strategy_in_groups(number), placements=(), is_pinned=False)


def _local_shadow(plan: Plan, number: int) -> Table:
    """Return the catalog entry of a table's resharded, non-distributed copy, with the new strategy and files."""
    wanted, there = plan.target.tables[number], plan.shadows[number].table
    return replace(
        without_local_keys(plan.source.tables[number]),
        strategy=wanted.strategy,
        placements=wanted.placements,
        is_pinned=wanted.is_pinned,
        primary_key=() if plan.target.is_bare else plan.source.tables[number].primary_key,
        replication=there.replication,
        constraint_names=there.constraint_names,
    )


def _colocate_with_match(catalog: Catalog, wanted: Layout) -> Layout:
    """Return a non-distributed layout placed in the shard files of an equally sharded table, if there is one."""
    first, names = wanted.tables[0], {table.key for table in wanted.tables}
    if wanted.groups or first.placements or not first.shard_key:
        return wanted
    others = (table for table in catalog.ready_tables() if table.key not in names)
    twin = next((table for table in others if are_equivalent(table.strategy, first.strategy)), None)
    return wanted if twin is None else _placed(wanted, twin.placements)


def _placed(layout: Layout, files: tuple[int, ...]) -> Layout:
    """Return a layout with all its tables assigned to these shard files."""
    return replace(layout, tables=tuple(replace(table, placements=files) for table in layout.tables))


def _check_keys(source: Layout, wanted: Layout) -> None:
    """Raise NotSupportedError if the columns of the new shard key have changed since the task was registered."""
    for table, then in zip(source.tables, wanted.tables, strict=True):
        columns = {(column.name, column.type) for column in table.columns}
        if not columns >= {(column.name, column.type) for column in then.strategy.key}:
            raise NotSupportedError(f'the columns of the new shard key of "{table.name}" have changed')
