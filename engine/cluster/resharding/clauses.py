"""The sharding clauses of ALTER TABLE determine the requested layout. Unspecified parts are kept.

A layout that cannot preserve every key and constraint of its tables is rejected with the reason.
`ddl/shape.py` interprets the clauses, and `planner.py` checks that every row has a shard.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog.definition import Shape, check_keys
from ...catalog.objects import Table
from ...catalog.resharding import Layout
from ...ddl import shape
from ...errors import NotSupportedError, ProgrammingError
from ...parser.clauses import CreateTable, ShardClause
from ...parser.constraints import indexed_columns
from ...sharding import Strategy
from ...sharding.consistent import MAX_SHARDS
from ...types import fold
from ..distributed.ddl.placement import assign_partitions, groups_for
from ..distributed.ddl.tables import PARTS
from . import layouts, parts, planner

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from .sites import Sites

_COUNTED = ("hash", "consistent hash", "spread")
"""These strategies define their shards by a count alone."""


def altered_layout(sites: Sites, current: Layout, clause: ShardClause, *, is_new: bool = False) -> Layout:
    """Return the shard layout that tables get from the sharding clause of an ALTER TABLE. Raises errors.Error.

    With `is_new`, only columns and rows are kept, as by CREATE TABLE AS.
    """
    gateway = sites.context.gateway
    if clause.replication or clause.sort_key:
        name = "REPLICATION" if clause.replication else "SORTED BY"
        raise ProgrammingError(
            f"{name} cannot be specified when resharding a table",
            sqlstate="42601",
            hint=f"Use ALTER TABLE … SET {name} instead.",
            position=clause.position,
        )
    plan = planner.plan_from_schema(sites, current, replace(current, is_bare=is_new))
    if is_new:
        _check_plain(plan)
        current = replace(plan.target, tables=(replace(current.tables[0], is_pinned=False),))
    is_placed = clause.is_placed
    create = CreateTable(
        False, False, False, (), plan.blueprints[0].columns_sql, 0, None, 0, True, clause, (0, 0)
    )
    groups = (
        groups_for(sites.context, create)
        if is_placed or is_new or clause.colocate_with
        else layouts.groups_in(current)
    )
    _check_groups(clause, groups)
    strategy = _strategy(sites, plan, replace(create, clause=replace(clause, groups=groups)))
    _check_linked(plan, strategy, clause.position)
    wanted = parts.with_strategy(
        current, strategy, _partition_groups(gateway, current, strategy, clause, groups)
    )
    is_counted = bool(groups) and strategy.kind in _COUNTED and clause.shards is not None
    wanted = replace(wanted, group_shards=-(-(clause.shards or 0) // len(groups)) if is_counted else 0)
    if set(plan.shards.values()) == {wanted.group_shards} and current.groups:
        wanted = replace(wanted, group_shards=0)
    colocated_table = (
        None if groups or clause.colocate_with is None else gateway.find_table(clause.colocate_with)
    )
    tables = (
        replace(
            table,
            is_pinned=table.is_pinned or is_placed,
            placements=colocated_table.placements if colocated_table else (),
        )
        for table in wanted.tables
    )
    return replace(wanted, tables=tuple(tables))


def _check_plain(plan: planner.Plan) -> None:
    """Raise NotSupportedError if a table to copy has generated columns, or other tables must move with it."""
    table, *others = plan.source.tables
    if others or plan.blueprints[0].generated:
        raise NotSupportedError(f'table "{table.name}" has generated columns or a foreign key')


def movable(sites: Sites, wanted: Layout) -> Layout:
    """Order a layout's tables with referenced tables first. Raises NotSupportedError if they cannot be moved."""
    catalog = sites.context.gateway.catalog
    current = layouts.layout_of(catalog, [table.key for table in wanted.tables])
    layouts.check_unlinked(sites.context.gateway, current)
    layouts.check_keys_preserved(sites.context.gateway, wanted)
    blueprints = planner.plan_from_schema(sites, current, wanted).blueprints
    for table, blueprint in zip(current.tables, blueprints, strict=True):
        if fold(table.name) in blueprint.parents:
            raise layouts.foreign_key_error(
                table, "references the table itself, and DuckDB can only insert such rows one at a time"
            )
        if current.groups and blueprint.table.foreign_keys:
            raise layouts.foreign_key_error(
                table, "is stored in the catalog of each replication group and cannot be moved"
            )
        if blueprint.parents and wanted.groups:
            raise layouts.foreign_key_error(table, "cannot be enforced across replication groups")
    return replace(
        wanted, tables=tuple(wanted.tables[number] for number in planner.dependency_order(blueprints))
    )


def _strategy(sites: Sites, plan: planner.Plan, create: CreateTable) -> Strategy:
    """Return the new sharding strategy of the plan's first table."""
    context, clause, current = sites.context, create.clause, plan.source
    table, blueprint, groups = current.tables[0], plan.shadows[0], create.clause.groups
    indexed = (
        indexed_columns(f"CREATE INDEX i ON t {keys}") for _, unique, keys, _ in blueprint.indexes if unique
    )
    known = Shape(
        table.columns, table.primary_key, (*blueprint.unique_keys, *indexed), generated=blueprint.generated
    )
    if clause.kind is None and clause.colocate_with is None:
        if table.strategy.kind not in _COUNTED:
            if clause.shards not in (None, table.strategy.shard_count):
                raise ProgrammingError(
                    f'the number of shards of table "{table.name}" is determined by {table.strategy.clause()}',
                    sqlstate="42P17",
                    hint="Use SPLIT SHARD or MERGE SHARDS to change it.",
                    position=clause.position,
                )
            return table.strategy
        clause = replace(clause, kind=table.strategy.kind, columns=table.shard_key)
    if clause.colocate_with is not None:
        is_keyed_so = len(table.shard_key) == len(_colocation_target(context.gateway, clause).shard_key)
        columns = clause.columns or (table.shard_key if is_keyed_so else ())
        clause = replace(clause, columns=columns, shards=None if groups else clause.shards)
    elif clause.kind in _COUNTED:
        clause = replace(clause, shards=_part_count(plan, clause))
    strategy = shape.strategy_of(
        context.gateway, context.connections.gateway, replace(create, clause=clause), known
    )
    check_keys(known, strategy, clause.position)
    return strategy


def _part_count(plan: planner.Plan, clause: ShardClause) -> int | None:
    """Return the number of partitions for new hash or even sharding, or None for the database's default."""
    current, groups = layouts.strategy_of(plan.source), clause.groups
    if not groups:
        uses_clause = clause.shards is not None or current.kind == "reference" or plan.target.is_bare
        return clause.shards if uses_clause else sum(plan.shards.values())
    if clause.kind == "spread":
        return len(groups)
    if plan.source.groups and current.kind == clause.kind and current.shard_count >= 4 * len(groups):
        return current.shard_count
    return min(len(groups) * PARTS, MAX_SHARDS)


def _partition_groups(
    gateway: Gateway, current: Layout, strategy: Strategy, clause: ShardClause, groups: Sequence[str]
) -> Sequence[str]:
    """Return the replication group for each partition of a new sharding strategy; none if not distributed."""
    if not groups or strategy.kind == "reference":
        return groups
    if clause.colocate_with is not None:
        return gateway.catalog.grouped[_colocation_target(gateway, clause).key].groups
    if strategy.shard_count < len(groups) and (clause.groups or clause.nodes):
        raise _too_few_shards_error(f"the strategy defines {strategy.shard_count} shards,", groups, clause)
    if current.groups and strategy.to_json() == layouts.strategy_of(current).to_json():
        return (
            current.groups
            if set(groups) == set(current.groups)
            else parts.balance_by_count(current.groups, groups)
        )
    return assign_partitions(strategy, groups, () if clause.is_placed else gateway.catalog.grouped.values())


def _colocation_target(gateway: Gateway, clause: ShardClause) -> Table:
    """Return the table that COLOCATE WITH names. Raises ProgrammingError (42P01)."""
    name = clause.colocate_with or ()
    other = gateway.find_listed(name)
    if other is None:
        raise ProgrammingError(
            f'table "{".".join(name)}" does not exist', sqlstate="42P01", position=clause.position
        )
    return other


def _check_groups(clause: ShardClause, groups: Sequence[str]) -> None:
    """Raise ProgrammingError if a group is named twice, or SHARDS is less than the number of groups."""
    if len(set(groups)) < len(groups):
        raise ProgrammingError(
            "replication group specified more than once", sqlstate="42701", position=clause.position
        )
    if clause.shards is not None and clause.shards < len(groups):
        raise _too_few_shards_error(f"SHARDS {clause.shards} are", groups, clause)


def _too_few_shards_error(what: str, groups: Sequence[str], clause: ShardClause) -> ProgrammingError:
    """Return the error for a layout that has fewer shards than replication groups."""
    return ProgrammingError(
        f"{what} too few for {len(groups)} replication groups: each group needs at least one shard",
        sqlstate="42P17",
        hint="Use ON GROUPS (…) to specify fewer groups.",
        position=clause.position,
    )


def _check_linked(plan: planner.Plan, strategy: Strategy, position: int) -> None:
    """Reject a new shard key if other tables move along, since they keep their own keys."""
    first, *others = plan.source.tables
    if others and strategy.key != first.strategy.key:
        raise NotSupportedError(
            f'cannot change the shard key because table "{others[0].name}" must stay co-located with table '
            f'"{first.name}"',
            hint="Omit CASCADE, or drop the foreign key that links the tables.",
            position=position,
        )
