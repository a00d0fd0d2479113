"""Which groups are the shards of a new table: those that its CREATE TABLE names, those of the nodes that it names, or
all, where the cluster keeps a shard on some of its nodes only.

Promises: each named node keeps a part of the table. Where one belongs to no group, groups are made that have it.
Leaves to others: groups that are made before anybody needs them (`duckraft.proxy.node.groups.upkeep`).
"""

from __future__ import annotations

from collections.abc import Sequence

from ...admin.clustered import cluster_of
from ...admin.replication import Replication
from ...coordination.cluster_settings import replicas_of
from ...coordination.forming import new_groups
from ...coordination.groups import GroupRecords
from ...errors import ProgrammingError
from ...gateway.groups import GroupState
from ...sql.clauses import CreateTable, ShardClause
from ..context import Context

_REPLICAS = 3
"""Of groups that somebody needs, while the cluster has no number of its own."""


def groups_for(context: Context, made: CreateTable) -> tuple[str, ...]:
    """Those that are the table's shards; none for a table of this database. Raises errors.Error."""
    clause = made.clause
    if clause.groups and clause.nodes:
        raise ProgrammingError(
            "a table is ON GROUPS or ON NODES, not both", sqlstate="42601", position=clause.position
        )
    if clause.groups:
        return _known(context, clause)
    if clause.nodes:
        return _of_nodes(context, clause)
    groups, cluster = context.gateway.groups, context.gateway.cluster
    if made.temporary or clause.kind is None or groups is None or cluster is None:
        return ()
    if replicas_of(cluster.configuration()["replicas"]) is None:
        return ()
    return tuple(groups.names())[: _shards(clause)]


def _shards(clause: ShardClause) -> int | None:
    """How many shards the clause lists; None if it can have as many as there are groups."""
    if clause.kind == "range":
        return len(clause.bounds) + clause.has_maxvalue
    if clause.kind == "directory":
        return 1 + max(clause.default_shard or 0, *(entry.shard for entry in clause.entries), 0)
    return clause.shards


def _known(context: Context, clause: ShardClause) -> tuple[str, ...]:
    """The named groups, as they were spelled when they were made."""
    known = () if context.gateway.groups is None else context.gateway.groups.names()
    spelled = {name.lower(): name for name in known}
    for group in clause.groups:
        if group.lower() not in spelled:
            raise ProgrammingError(
                f'there is no group "{group}"',
                sqlstate="42704",
                position=clause.position,
                hint=f"There are {', '.join(known)}." if known else "CREATE REPLICATION GROUP makes one.",
            )
    return tuple(spelled[group.lower()] for group in clause.groups)


def _of_nodes(context: Context, clause: ShardClause) -> tuple[str, ...]:
    """The groups of the named nodes; none if all nodes keep everything."""
    cluster = cluster_of(context.gateway)
    known = {node.name: node.zone for node in cluster.nodes()}
    for node in clause.nodes:
        if node not in known:
            raise ProgrammingError(
                f'there is no node "{node}"',
                sqlstate="42704",
                position=clause.position,
                hint=f"There are {', '.join(known)}.",
            )
    replication = Replication(context.gateway, context.run)
    replicas = replicas_of(cluster.configuration()["replicas"]) or _REPLICAS
    groups = replication.groups()
    if not groups and len(known) <= replicas:
        return ()
    kept = {node for group in groups for node in group.nodes}
    if alone := [node for node in dict.fromkeys(clause.nodes) if node not in kept]:
        names = GroupRecords(cluster.store).read().free_names()
        for nodes in new_groups(alone, known, [group.nodes for group in groups], min(replicas, len(known))):
            groups.append(replication.create_group(next(names), nodes))
    return tuple(dict.fromkeys(_group_of(node, groups) for node in clause.nodes))


def _group_of(node: str, groups: Sequence[GroupState]) -> str:
    """The group of a node: the one whose primary it should be, or else the first that has it."""
    return min(
        (group for group in groups if node in group.nodes), key=lambda group: group.nodes.index(node)
    ).name
