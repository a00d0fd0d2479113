"""A layout assigns rows to *places*, which are local shards or groups."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...admin.system_tables.distributed import sharding_clause_of
from ...catalog.colocation import are_equivalent, colocated
from ...catalog.distributed import ByGroup
from ...catalog.model import Catalog
from ...catalog.objects import DistributedTable, Table
from ...catalog.resharding import Layout, TableKey
from ...ddl.foreign_keys import foreign_keys_to
from ...dml.targets import related_tables
from ...errors import NotSupportedError, ProgrammingError
from ...transactions.distributed.steps import HOME
from ...types import quote_identifier

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway
    from ...sharding import Strategy

_ROW_HASH = "system.main.hash(rowid)"
"""This expression places the rows of a table without a shard key, independently of their previous shard."""


def layout_of(catalog: Catalog, names: Sequence[TableKey]) -> Layout:
    """Return the named tables' current sharding: their catalog entries and their replication groups.

    Raises ProgrammingError (42P01) if one no longer exists.
    """
    tables: list[Table] = []
    groups: tuple[str, ...] = ()
    for name in names:
        distributed = catalog.grouped.get(name)
        table = catalog.table(*name) if distributed is None else distributed.table
        if table is None:
            raise ProgrammingError(f'table "{name[1]}" was dropped or renamed', sqlstate="42P01")
        tables.append(table)
        groups = () if distributed is None else distributed.groups
    return Layout(tuple(tables), groups)


def linked_layout(gateway: Gateway, names: Sequence[TableKey]) -> Layout:
    """Return the layout of `names`, followed by all tables linked by DuckDB's foreign keys. Raises errors.Error."""
    linked = list(names)
    for name in linked:
        table = gateway.catalog.table(*name)
        related = () if table is None else related_tables(gateway, table)
        linked += [other.key for other in related if other.key not in linked]
    return layout_of(gateway.catalog, linked)


def check_unlinked(gateway: Gateway, layout: Layout) -> None:
    """Raise NotSupportedError if a foreign key enforced by DuckDB links the resharded tables to any other table."""
    others = linked_layout(gateway, [table.key for table in layout.tables]).tables[len(layout.tables) :]
    if others:
        raise foreign_key_error(
            layout.tables[0],
            f'links it to table "{others[0].name}", which was created after the task started',
        )


def check_keys_preserved(gateway: Gateway, wanted: Layout) -> None:
    """Raise NotSupportedError if a layout that drops constraints would lose foreign or cross-shard unique keys."""
    for wanted_table in wanted.tables:
        table = gateway.catalog.listed_table(*wanted_table.key)
        if table is None or not wanted.is_bare:
            continue
        if table.foreign_keys or foreign_keys_to(gateway.catalog, table):
            raise foreign_key_error(table, "would be lost")
        if keys := table.declared_global_keys:
            raise NotSupportedError(
                f'cannot reshard table "{table.name}": unique key "{keys[0].name}" cannot be '
                "enforced in the new layout",
                hint="Drop the unique key first.",
            )


def foreign_key_error(table: Table, why: str) -> NotSupportedError:
    """Return the error for a foreign key that prevents resharding a table."""
    return NotSupportedError(
        f'cannot reshard table "{table.name}": a foreign key {why}',
        hint="Drop the foreign key first.",
    )


def strategy_of(layout: Layout) -> Strategy:
    """Return the sharding strategy that the layout's tables share."""
    return layout.tables[0].strategy


def groups_in(layout: Layout) -> tuple[str, ...]:
    """Return a shard layout's distinct replication groups in order, or () if it is not distributed."""
    return tuple(dict.fromkeys(layout.groups))


def sites_of(layout: Layout) -> tuple[str, ...]:
    """Return the replication groups that store a layout's rows, or the metadata group if it is not distributed."""
    return groups_in(layout) or (HOME,)


def place_count(layout: Layout) -> int:
    """Return a layout's number of replication groups, or of shards if it is not distributed."""
    return len(groups_in(layout)) or strategy_of(layout).shard_count


def place_sql(layout: Layout, table: Table) -> str:
    """Return SQL for the number of a row's group in a layout, or of its shard if it is not distributed.

    It is 0 for a reference table.
    """
    groups, strategy = groups_in(layout), table.strategy
    if table.is_reference:
        return "0"
    if groups and strategy.key:
        strategy = ByGroup(strategy, tuple(map(groups.index, layout.groups)))
    return shard_sql(strategy, place_count(layout), _ROW_HASH)


def shard_in_group_sql(strategy: Strategy) -> str:
    """Return an SQL expression for a row's shard within a group that uses `strategy`."""
    return shard_sql(strategy, strategy.shard_count, f"({_ROW_HASH} >> 32)")


def shard_sql(strategy: Strategy, count: int, row_hash: str) -> str:
    """Return an SQL expression for a row's shard: by its key, or `row_hash` modulo `count` if there is no key."""
    if not strategy.key:
        return f"({row_hash} % {count})::INTEGER"
    return f"({strategy.shard_sql([quote_identifier(column.name) for column in strategy.key])})"


def has_same_key(one: Layout, other: Layout) -> bool:
    """Return whether two layouts have the same shard keys and kinds of strategy."""
    return all(
        (first.strategy.kind, first.strategy.key) == (second.strategy.kind, second.strategy.key)
        for first, second in zip(one.tables, other.tables, strict=True)
    )


def is_same(wanted: Layout, current: Layout) -> bool:
    """Return whether two layouts are equal, as far as the metadata group's catalog shows."""
    return (
        has_same_key(wanted, current)
        and strategy_of(wanted).to_json() == strategy_of(current).to_json()
        and wanted.groups == current.groups
        and wanted.tables[0].placements in ((), current.tables[0].placements)
    )


def colocated_with(catalog: Catalog, name: TableKey) -> list[TableKey]:
    """Return a table, followed by the tables that are co-located with it."""
    layout = layout_of(catalog, [name])
    table = layout.tables[0]
    if not layout.groups:
        return [name, *(other.key for other in catalog.ready_tables() if colocated(table, other))]
    others = (
        distributed.table for distributed in catalog.grouped.values() if distributed.groups == layout.groups
    )
    alike = (other for other in others if table.shard_key and are_equivalent(table.strategy, other.strategy))
    return [name, *(other.key for other in alike if other.key != name)]


def clause(layout: Layout) -> str:
    """Describe a layout in the syntax of CREATE TABLE."""
    table = layout.tables[0]
    if not layout.groups:
        return table.strategy.clause()
    within = f", {layout.group_shards} shards in each" if layout.group_shards else ""
    return sharding_clause_of(DistributedTable(table, layout.groups)) + within
