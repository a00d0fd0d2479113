"""A survey combines all nodes' measurements and all shard sizes as input for `sharding/rebalancing/rules.py`.

Any node can take one. It waits at most two seconds for the nodes and two for the groups. A node or group that does not
answer has no statistics, and such a group counts as having no primary. Trends come from the primary, which surveys
regularly, or without a cluster from the earlier surveys.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from ...catalog import model, objects
from ...catalog.colocation import colocated
from ...consensus.coordination.cluster_settings import replicas_of, with_defaults
from ...errors import Error
from ...gateway.connections.row_counts import committed_row_counts
from ...gateway.services.group_queries import query_available_groups
from ...gateway.shards.definitions import linked_tables
from ...lazy import dataclass
from ...parser.setting_values import size_bytes
from ...sharding.rebalancing.state import HOME, Group, Limits, Node, Shard, State, Table
from ...types import fold, fold_sql, quote_identifier
from .accesses import TableAccess
from .loads import shard_loads
from .meter import Reading, decode, take_reading

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

Name = tuple[str, str]

_REQUEST_TIMEOUT_S = 2.0
_PLAIN = re.compile(r"(?!(?:check|nowait|if)$)[a-z_]\w*", re.ASCII | re.IGNORECASE)
"""Resharding statements accept these names without quotes."""
_SIZES = f"""
    SELECT {fold_sql("table_schema")}, {fold_sql("table_name")}, system.main.sum(bytes)::BIGINT
        FROM duckraft.shards GROUP BY ALL
"""


@dataclass(frozen=True, slots=True)
class Survey:
    """`state` is the input of the rules. `tables` lists each table separately, without merging co-located ones."""

    state: State
    tables: Mapping[Name, Table]


@dataclass(frozen=True, slots=True)
class _PlacedTable:
    """This pairs a table with the group of each part of its strategy. `groups` is empty if it is not distributed."""

    table: objects.Table
    groups: tuple[str, ...] = ()

    def is_colocated_with(self, other: _PlacedTable) -> bool:
        """Return whether both tables store equal shard keys on the same shards, in the same groups."""
        return self.groups == other.groups and colocated(self.table, other.table)


def survey(gateway: Gateway) -> Survey:
    """Measure the load and size of all nodes and shards. Raises errors.Error."""
    readings = _readings(gateway)
    replies = query_available_groups(
        gateway.groups, () if gateway.groups is None else gateway.groups.names(), _SIZES, _REQUEST_TIMEOUT_S
    )
    sizes = {(group, (schema, name)): size for group, rows in replies.items() for schema, name, size in rows}
    uses: dict[Name, list[TableAccess]] = defaultdict(list)
    for reading in readings.values():
        for use in reading.uses:
            uses[use.schema, use.table].append(use)
    pinned = _pinned_by_constraints(gateway) if replies else ()
    families = [
        _measure_colocated(gateway, family, uses, sizes, pinned)
        for family in _colocated_sets(gateway.catalog)
    ]
    per_table = {
        (member.table.schema, member.table.name): table
        for family, tables, _ in families
        for member, table in zip(family, tables, strict=True)
    }
    groups = tuple(_groups(gateway, replies))
    state = State(_limits(gateway), (), groups, tuple(combined for *_, combined in families))
    state = replace(state, nodes=tuple(_nodes(gateway, state, readings)))
    return _with_trends(gateway, Survey(state, dict(sorted(per_table.items()))), readings)


def _limits(gateway: Gateway) -> Limits:
    """Return the shard size limit, load limit and replica count of the cluster, or else the defaults."""
    values = with_defaults({}) if gateway.cluster is None else gateway.cluster.configuration()
    return Limits(
        size_bytes(values["shard_size_limit"]),
        int(values["shard_load_limit"]),
        replicas_of(values["replicas"]),
    )


def _readings(gateway: Gateway) -> dict[str, Reading]:
    """Collect the sampled table accesses, disk space and trends of each node that answers, by node name."""
    cluster, own = gateway.cluster, take_reading(gateway)
    if cluster is None:
        return {objects.LOCAL_NODE: own}
    replies = {
        node: decode(reading) for node, reading in cluster.peer_measurements(_REQUEST_TIMEOUT_S).items()
    }
    return {cluster.node: own, **{node: reading for node, reading in replies.items() if reading is not None}}


def _pinned_by_constraints(gateway: Gateway) -> set[Name]:
    """Return the tables with cross-shard or foreign keys, whose checks would cross nodes if they were distributed."""
    foreign_key_pairs = (
        (table.key, key.parent_key) for table in gateway.catalog.listed_tables() for key in table.foreign_keys
    )
    unique = (table.key for table in gateway.catalog.listed_tables() if table.declared_global_keys)
    with gateway.internal_connection() as connection:
        return linked_tables(connection).union(*foreign_key_pairs, unique)


def _colocated_sets(catalog: model.Catalog) -> list[list[_PlacedTable]]:
    """Partition all tables into co-located sets."""
    placed = [*map(_PlacedTable, catalog.ready_tables())]
    placed += [
        _PlacedTable(distributed.table, distributed.groups)
        for _, distributed in sorted(catalog.grouped.items())
    ]
    families: dict[tuple[object, ...], list[list[_PlacedTable]]] = defaultdict(list)
    for member in placed:
        alike = families[member.table.strategy.kind, member.table.placements, member.groups]
        family = next(
            (family for family in alike if member.table.shard_key and member.is_colocated_with(family[0])),
            None,
        )
        if family is None:
            alike.append([member])
        else:
            family.append(member)
    return [family for alike in families.values() for family in alike]


def _measure_colocated(
    gateway: Gateway,
    family: list[_PlacedTable],
    uses: Mapping[Name, Sequence[TableAccess]],
    sizes: Mapping[tuple[str, Name], int],
    pinned: Collection[Name],
) -> tuple[list[_PlacedTable], list[Table], Table]:
    """Measure the size and load of each shard of some co-located tables.

    Return the tables, the statistics of each, and their combined statistics.
    """
    tables: list[Table] = []
    for member in family:
        groups = list(dict.fromkeys(member.groups))
        shard_bytes = [sizes.get((group, member.table.key), 0) for group in groups] or _local_shard_sizes(
            gateway, member.table
        )
        shards = [
            replace(shard, group=groups[shard.number] if groups else HOME, bytes=size)
            for shard, size in zip(
                _table_loads(member, uses.get(member.table.key, ())), shard_bytes, strict=True
            )
        ]
        is_changing = any(member.table.key in task.names for task in gateway.catalog.resharding.unfinished)
        is_pinned = member.table.is_pinned or member.table.key in pinned
        tables.append(
            Table(_sql_name(member.table), member.table.strategy.kind, tuple(shards), is_pinned, is_changing)
        )
    if len(tables) == 1:
        return family, tables, tables[0]
    loaded = _table_loads(family[0], [use for member in family for use in uses.get(member.table.key, ())])
    shards = [
        replace(shard, group=first.group, bytes=sum(table.shards[shard.number].bytes for table in tables))
        for shard, first in zip(loaded, tables[0].shards, strict=True)
    ]
    combined = replace(
        tables[0],
        shards=tuple(shards),
        is_pinned=any(table.is_pinned for table in tables),
        is_changing=any(table.is_changing for table in tables),
        colocated=tuple(table.name for table in tables[1:]),
    )
    return family, tables, combined


def _local_shard_sizes(gateway: Gateway, table: objects.Table) -> list[int]:
    """Estimate the bytes in each shard of a non-distributed table. Concurrent DDL on it may give zeros.

    The rows are counted, because DuckDB's estimates still include rows that a split has moved away.
    """
    try:
        with gateway.internal_connection() as connection:
            return [
                gateway.statistics.bytes_of(table, rows)
                for rows in committed_row_counts(gateway, connection, table)
            ]
    except Error:
        if gateway.catalog.tables.get(table.key) is table:
            raise
        return [0] * table.strategy.shard_count


def _table_loads(placed: _PlacedTable, uses: Sequence[TableAccess]) -> list[Shard]:
    """Return a table's shards, one per group if it is distributed, with their read and write rates."""
    strategy, groups = placed.table.strategy, list(dict.fromkeys(placed.groups))
    if placed.table.is_reference and groups:  # Each group has a copy.
        reads, writes = (sum(use.rate for use in uses if use.is_write is kind) for kind in (False, True))
        return [Shard(at, reads=reads / len(groups), writes=writes) for at in range(len(groups))]
    numbers = [groups.index(group) for group in placed.groups] or range(strategy.shard_count)
    return shard_loads(strategy, numbers, uses)


def _sql_name(table: objects.Table) -> str:
    """Return a table's name for use in a statement, quoted only where necessary."""
    parts = (table.name,) if fold(table.schema) == "main" else (table.schema, table.name)
    return ".".join(part if _PLAIN.fullmatch(part) else quote_identifier(part) for part in parts)


def _groups(gateway: Gateway, answered: Collection[str]) -> Iterator[Group]:
    """Yield each replication group's nodes, primary and live nodes, as input for rebalancing.

    A group that has not answered the query for its sizes counts as having no primary.
    """
    for group in () if gateway.groups is None else gateway.groups.states():
        yield Group(
            group.name,
            group.nodes,
            group.primary if group.name in answered else None,
            group.present,
            group.is_formed,
        )


def _nodes(gateway: Gateway, state: State, readings: Mapping[str, Reading]) -> Iterator[Node]:
    """Yield each node with its load and disk space.

    A group's load counts toward its primary. Other tables are written on the primary, and read on the client's node.
    """
    members = [] if gateway.cluster is None else gateway.cluster.nodes()
    nodes = [
        Node(member.name, member.zone, member.state == "draining", member.is_present) for member in members
    ]
    grouped, primary = gateway.catalog.grouped, _primary(gateway)
    metadata_accesses = {
        node: [use for use in reading.uses if (use.schema, use.table) not in grouped]
        for node, reading in readings.items()
    }
    for node in nodes or [Node(objects.LOCAL_NODE)]:
        primary_shards = [
            shard
            for group in state.groups
            if group.primary == node.name
            for shard in state.shards_in(group.name)
        ]
        reads = sum(use.rate for use in metadata_accesses.get(node.name, ()) if not use.is_write)
        writes = sum(
            use.rate
            for uses in metadata_accesses.values()
            for use in uses
            if use.is_write and node.name == primary
        )
        reading = readings.get(node.name)
        yield replace(
            node,
            reads=reads + sum(shard.reads for shard in primary_shards),
            writes=writes + sum(shard.writes for shard in primary_shards),
            free_bytes=None if reading is None else reading.free_bytes,
            disk_bytes=None if reading is None else reading.disk_bytes,
        )


def _primary(gateway: Gateway) -> str | None:
    """Return the primary node's name, `local` without a cluster, or None if there is no primary."""
    if gateway.cluster is None:
        return objects.LOCAL_NODE
    return next((node.name for node in gateway.cluster.nodes() if node.is_primary), None)


def _with_trends(gateway: Gateway, found: Survey, readings: Mapping[str, Reading]) -> Survey:
    """Record measured shard sizes, loads and free disk space, and return them with their rates of change.

    In a cluster, the primary's rates are used if it has answered.
    """
    state = found.state
    unavailable = {group.name for group in state.groups if group.primary is None}
    amounts: dict[str, float | None] = {f"free {node.name}": node.free_bytes for node in state.nodes}
    for table in (*state.tables, *found.tables.values()):
        for shard in table.shards:
            amounts[f"bytes {_history_key(table, shard)}"] = (
                None if shard.group in unavailable else shard.bytes
            )
            amounts[f"load {_history_key(table, shard)}"] = shard.load
    trends = gateway.monitor.trends(amounts)
    primary = _primary(gateway) or ""
    if gateway.cluster is not None and primary != gateway.cluster.node and primary in readings:
        trends = readings[primary].trends

    def trended(table: Table) -> Table:
        shards = (
            replace(shard, bytes_trend=trends.get(f"bytes {name}"), load_trend=trends.get(f"load {name}"))
            for shard in table.shards
            for name in [_history_key(table, shard)]
        )
        return replace(table, shards=tuple(shards))

    nodes = tuple(replace(node, free_trend=trends.get(f"free {node.name}")) for node in state.nodes)
    state = replace(state, nodes=nodes, tables=tuple(map(trended, state.tables)))
    return Survey(state, {name: trended(table) for name, table in found.tables.items()})


def _history_key(table: Table, shard: Shard) -> str:
    """Return the name under which a shard's size and load are tracked over time.

    It changes when the table is resharded, which restarts the trends.
    """
    place = shard.group if shard.group != HOME else shard.number
    return f"{table.name}+{len(table.colocated)} {place} {shard.parts}/{len(table.shards)}"
