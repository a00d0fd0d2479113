"""Placement chooses the replication groups that store a new table.

They are the groups named in CREATE TABLE, the groups of the named nodes, or those of the co-located table. The default
is all groups if the cluster replicates a shard to only some of its nodes. Each named node stores a part of the table:
if it belongs to no group, one is created for it. A table with fewer shards than there are groups goes to the least
loaded groups.

`duckraft.proxy.node.groups.maintenance` creates groups in advance.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from math import inf
from typing import TYPE_CHECKING

from ....admin.cluster_lookup import cluster_of
from ....admin.replication import Replication
from ....admin.system_tables.distributed import groups_of
from ....catalog.colocation import are_equivalent
from ....consensus.coordination.cluster_settings import replicas_of
from ....consensus.coordination.group_placement import new_groups
from ....consensus.coordination.groups import GroupRecords
from ....errors import ProgrammingError
from ....executor.context import Context
from ....gateway.services.group_queries import query_available_groups
from ....gateway.services.groups import GroupState, tables_in
from ....parser.clauses import CreateTable, ShardClause

if TYPE_CHECKING:
    from ....catalog.objects import DistributedTable
    from ....gateway.gateway import Gateway
    from ....sharding import Strategy

_REPLICAS = 3
"""Groups created on demand have this many replicas, unless the cluster configures a number."""
_LOAD_SQL = """
    SELECT (SELECT coalesce(system.main.sum(bytes), 0)::DOUBLE FROM duckraft.shards),
        (SELECT coalesce(system.main.sum(total_ms), 0) FROM duckraft.statements_window WHERE "window" = 'minute')
"""
_LOAD_TIMEOUT_S = 3.0
_MIN_TOTAL_BYTES, _MIN_TOTAL_MS = 1 << 20, 60_000
"""Shares are computed from at least these totals, so that noise in nearly empty or idle groups is ignored."""


def groups_for(context: Context, parsed: CreateTable) -> tuple[str, ...]:
    """Return the groups that will store a new table, or () if it is not distributed. Raises errors.Error."""
    clause = parsed.clause
    places = sum(map(bool, (clause.groups, clause.nodes, clause.on_all_nodes)))
    if places > 1:
        raise ProgrammingError(
            "cannot specify more than one of ON GROUPS, ON NODES and ON ALL NODES",
            sqlstate="42601",
            position=clause.position,
        )
    if clause.colocate_with is not None:
        return _colocated_groups(context, clause, clause.colocate_with, is_placed=places > 0)
    if places:
        return named_groups(context, clause)
    groups, cluster = context.gateway.groups, context.gateway.cluster
    if parsed.temporary or clause.kind is None or groups is None or cluster is None:
        return ()
    if replicas_of(cluster.configuration()["replicas"]) is None:
        return ()
    names, shards = groups.names(), _shard_count(clause)
    if shards is None or shards >= len(names):
        return tuple(names)
    chosen = least_loaded(context.gateway, names)[:shards]
    return tuple(name for name in names if name in chosen)  # A fixed order puts equal keys in the same group.


def named_groups(context: Context, clause: ShardClause) -> tuple[str, ...]:
    """Return the replication groups that ON GROUPS or ON NODES selects, or () for ON ALL NODES.

    A group may be created for a named node that has none. Raises errors.Error.
    """
    if clause.on_all_nodes:
        return ()
    return _existing_groups(context, clause) if clause.groups else _groups_of_nodes(context, clause)


def assign_partitions(
    strategy: Strategy, groups: Sequence[str], others: Iterable[DistributedTable]
) -> tuple[str, ...]:
    """Return the group for each partition of a sharding strategy: as for a compatible table, or by round robin.

    `others` holds the tables to match. It is empty if an ON clause has named the groups, because their order then
    determines the assignment.
    """
    for other in others:
        if (
            set(other.groups) == set(groups)
            and strategy.key
            and are_equivalent(other.table.strategy, strategy)
        ):
            return other.groups
    return tuple(groups[part % len(groups)] for part in range(strategy.shard_count))


def _colocated_groups(
    context: Context, clause: ShardClause, name: tuple[str, ...], *, is_placed: bool
) -> tuple[str, ...]:
    """Return the groups of a COLOCATE WITH table. Raises ProgrammingError if an ON clause names other ones."""
    other = context.gateway.find_distributed(name)
    theirs = () if other is None else tuple(groups_of(other))
    is_there = other is not None or context.gateway.find_table(name) is not None
    if is_there and is_placed and set(named_groups(context, clause)) != set(theirs):
        raise ProgrammingError(
            f'ON clause conflicts with COLOCATE WITH: table "{name[-1]}" is on '
            f"{', '.join(theirs) or 'all nodes'}",
            sqlstate="42P17",
            hint="Omit the ON clause.",
            position=clause.position,
        )
    return theirs


def least_loaded(gateway: Gateway, names: Sequence[str]) -> list[str]:
    """Sort groups by their share of all bytes plus the last minute's work, then by their number of tables.

    Groups that do not answer come last.
    """
    loads = {
        name: rows[0]
        for name, rows in query_available_groups(gateway.groups, names, _LOAD_SQL, _LOAD_TIMEOUT_S).items()
    }
    all_bytes = max(_MIN_TOTAL_BYTES, sum(size for size, _ in loads.values()))
    all_ms = max(_MIN_TOTAL_MS, sum(busy_ms for _, busy_ms in loads.values()))
    shares = {name: round(size / all_bytes + busy_ms / all_ms, 1) for name, (size, busy_ms) in loads.items()}
    return sorted(names, key=lambda name: (shares.get(name, inf), len(tables_in(gateway.catalog, name))))


def _shard_count(clause: ShardClause) -> int | None:
    """Return the number of shards that a clause specifies, or None if it can have one for each group."""
    if clause.kind == "range":
        return len(clause.bounds) + clause.has_maxvalue
    if clause.kind == "directory":
        return 1 + max(clause.default_shard or 0, *(entry.shard for entry in clause.entries), 0)
    return clause.shards


def _existing_groups(context: Context, clause: ShardClause) -> tuple[str, ...]:
    """Return the groups named in a clause, spelled as they were created."""
    known = () if context.gateway.groups is None else context.gateway.groups.names()
    spelled = {name.lower(): name for name in known}
    for group in clause.groups:
        if group.lower() not in spelled:
            raise ProgrammingError(
                f'replication group "{group}" does not exist',
                sqlstate="42704",
                position=clause.position,
                hint=f"The groups are: {', '.join(known)}."
                if known
                else "Use CREATE REPLICATION GROUP to create one.",
            )
    return tuple(spelled[group.lower()] for group in clause.groups)


def _groups_of_nodes(context: Context, clause: ShardClause) -> tuple[str, ...]:
    """Return the groups of the named nodes, creating any that are missing, or none if every node stores everything."""
    cluster = cluster_of(context.gateway)
    known = {node.name: node.zone for node in cluster.nodes()}
    for node in clause.nodes:
        if node not in known:
            raise ProgrammingError(
                f'node "{node}" does not exist',
                sqlstate="42704",
                position=clause.position,
                hint=f"The nodes are: {', '.join(known)}.",
            )
    replication = Replication(context.gateway, context.run)
    replicas = replicas_of(cluster.configuration()["replicas"]) or _REPLICAS
    groups = replication.groups()
    if not groups and len(known) <= replicas:
        return ()
    assigned = {node for group in groups for node in group.nodes}
    if unassigned := [node for node in dict.fromkeys(clause.nodes) if node not in assigned]:
        names = GroupRecords(cluster.store).read().free_names()
        for nodes in new_groups(
            unassigned, known, [group.nodes for group in groups], min(replicas, len(known))
        ):
            groups.append(replication.create_group(next(names), nodes))
    return tuple(dict.fromkeys(_group_of(node, groups) for node in clause.nodes))


def _group_of(node: str, groups: Sequence[GroupState]) -> str:
    """Return the group whose preferred primary is `node`, or else the group that lists it earliest."""
    return min(
        (group for group in groups if node in group.nodes), key=lambda group: group.nodes.index(node)
    ).name
