"""`db.replication` manages replicas, the replication mode and replication groups.

The `replication` package does the replicating, `replica_checks.py` compares replicas, and `failover.py` switches the
primary.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from ..consensus.coordination.groups import GroupRecords, no_such_group, node_of_member
from ..errors import OperationalError, ProgrammingError
from ..gateway.services.group_queries import query_group
from ..gateway.services.groups import tables_in
from ..retry import attempts
from ..settings import CLUSTER_SETTINGS
from ..types import Parameters, quote_identifier
from .cluster_lookup import cluster_of
from .replica_checks import Difference, ReplicaCheck, check_database, check_groups
from .sharding import Name, quoted_name

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.results.result import Result
    from ..gateway.services.cluster import ReplicaState
    from ..gateway.services.groups import Groups, GroupState

__all__ = ["Difference", "ReplicaCheck", "Replication"]

TIMEOUT_S = 3600.0
"""This is the default timeout for checking or copying a database."""
GROUP_TIMEOUT_S = 60.0
"""The nodes of a new group may take this long to start."""
_GROUP_NAME_MAX = 63
_POLL_S = 0.05


class Replication:
    """This thread-safe API manages replicas. Methods raise OperationalError (55000) without a cluster."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        self._gateway = gateway
        self._execute = execute

    def replicas(self) -> list[ReplicaState]:
        """Return the state and lag of each node's replica, sorted by node name."""
        return list(cluster_of(self._gateway).replicas())

    def mode(self) -> str:
        """Return the replication mode: `sync`, `semi sync (k)` or `async`."""
        return cluster_of(self._gateway).configuration()["replication_mode"]

    def set_mode(self, mode: str, table: Name | None = None) -> None:
        """Set the replication mode of future commits, for one table or as the cluster's default.

        For a table, `mode` may also be `default`. Raises ProgrammingError for an unknown mode (22023) or table (42P01).
        """
        cluster = cluster_of(self._gateway)
        if table is None:
            cluster.configure("replication_mode", mode)
            return
        mode_sql = (
            "DEFAULT" if mode.lower() == "default" else CLUSTER_SETTINGS["replication_mode"].checked(mode)
        )
        self._execute(f"ALTER TABLE {quoted_name(table)} SET REPLICATION {mode_sql}", None)

    def check(self, *, timeout_s: float = TIMEOUT_S) -> list[ReplicaCheck]:
        """Compare every replica with its primary, reading all rows. The groups' results follow the database's.

        Raises OperationalError (57P03) if the primary is unavailable.
        """
        groups = self._gateway.groups  # This is None only in a group's own database.
        checks = check_database(cluster_of(self._gateway), timeout_s, is_group=groups is None)
        return checks if groups is None else checks + check_groups(groups, timeout_s)

    def repair(self, node: str, *, group: str | None = None, timeout_s: float = TIMEOUT_S) -> None:
        """Replace a node's replica with a copy of the primary's, and wait until it is replicating again.

        `group` selects the node's replica of a replication group. Raises ProgrammingError (42704) for an unknown node
        or group, and OperationalError (55000) for the primary.
        """
        if group is None:
            cluster_of(self._gateway).repair(node, timeout_s)
            return
        groups, state = self._groups(), self._state_of(group)
        if node == state.primary:
            raise OperationalError(
                f'cannot repair node "{node}": it is the primary of the group "{state.name}"',
                sqlstate="55000",
                hint=f"Run DRAIN NODE {node} first, and RESUME NODE afterward.",
            )
        members = query_group(
            groups, state.name, "SELECT node FROM duckraft.nodes WHERE status <> 'down'", timeout_s
        )
        member = next((name for (name,) in members if node_of_member(name) == node), None)
        if member is None:
            raise _not_in_group(node, state.name)
        query_group(groups, state.name, f"REPAIR REPLICA {quote_identifier(member)}", timeout_s)

    def groups(self) -> list[GroupState]:
        """Return the replication groups and their live nodes, sorted by name."""
        return list(self._groups().states())

    def create_group(
        self, name: str, nodes: Sequence[str], *, timeout_s: float = GROUP_TIMEOUT_S
    ) -> GroupState:
        """Create a replication group, and wait until all its nodes have joined.

        Raises ProgrammingError for a duplicate name (42710), an invalid name (42602), an unknown node (42704), or an
        empty or repetitive node list (22023). Raises OperationalError for an unreachable node (55000), or if the group
        is not complete in time (57P03), in which case it still exists.
        """
        groups, cluster = self._groups(), cluster_of(self._gateway)
        if not 0 < len(name) <= _GROUP_NAME_MAX or not name.isprintable():
            raise ProgrammingError(
                f'invalid group name "{name}": must be 1 to {_GROUP_NAME_MAX} printable characters',
                sqlstate="42602",
            )
        _check_nodes(nodes, {node.name: node.is_present for node in cluster.nodes()})
        GroupRecords(cluster.store).create(name, nodes)
        return _wait_for_group(groups, name, nodes, timeout_s)

    def place_group(self, name: str, nodes: Sequence[str], *, timeout_s: float = TIMEOUT_S) -> GroupState:
        """Move a group to the given nodes. New nodes get a copy before any old node leaves.

        Raises ProgrammingError for an unknown group or node (42704), or an empty or repetitive node list (22023).
        Raises OperationalError if a new node or a majority of `nodes` is unreachable (55000), or if a copy does not
        finish in time (57P03), in which case no node leaves.
        """
        groups, cluster = self._groups(), cluster_of(self._gateway)
        records = GroupRecords(cluster.store)
        group = records.read().find(name)
        if group is None:
            raise no_such_group(name)
        _check_nodes(
            nodes,
            {member.name: member.is_present or member.name in group.nodes for member in cluster.nodes()},
        )
        leaving = [node for node in group.nodes if node not in nodes]
        live_nodes = {member.name for member in cluster.nodes() if member.is_present}
        if leaving and 2 * len(live_nodes.intersection(nodes)) <= len(nodes):
            raise OperationalError(
                f'''group "{group.name}" would have no primary: too few of {", ".join(nodes)} are reachable''',
                sqlstate="55000",
                hint="Start these nodes first, or choose others.",
            )
        records.place(name, list(dict.fromkeys([*group.nodes, *nodes])))
        # A node that is already recorded may still lack a copy, if an earlier attempt was interrupted.
        awaited = [node for node in nodes if node not in group.nodes or (leaving and node in live_nodes)]
        _wait_for_group(groups, name, awaited, timeout_s)
        groups.release(name, leaving)
        records.place(name, nodes)
        return _wait_for_group(groups, name, (), timeout_s)

    def join_group(self, name: str, node: str, *, timeout_s: float = TIMEOUT_S) -> GroupState:
        """Add a node to a group, unless it is already a member. Raises like `place_group`."""
        return self.place_group(
            name, list(dict.fromkeys([*self._group_members(name), node])), timeout_s=timeout_s
        )

    def leave_group(self, name: str, node: str, *, timeout_s: float = TIMEOUT_S) -> GroupState:
        """Remove a node from a group. Raises like `place_group`, and 42704 if the node is not a member."""
        if node not in self._state_of(name).nodes:
            raise _not_in_group(node, name)
        return self.place_group(
            name, [member for member in self._group_members(name) if member != node], timeout_s=timeout_s
        )

    def _group_members(self, name: str) -> list[str]:
        """Return the nodes of a group that still belong to the cluster."""
        members = {node.name for node in cluster_of(self._gateway).nodes()}
        return [node for node in self._state_of(name).nodes if node in members]

    def _state_of(self, name: str) -> GroupState:
        """Return the state of a group. Raises ProgrammingError (42704)."""
        state = next((group for group in self.groups() if group.name.lower() == name.lower()), None)
        if state is None:
            raise no_such_group(name)
        return state

    def drop_group(self, name: str) -> None:
        """Drop a group and its data.

        Raises ProgrammingError (42704) for an unknown group, OperationalError (55006) while tables have shards there.
        """
        self._groups()
        if used := tables_in(self._gateway.catalog, name):
            raise OperationalError(
                f'''group "{name}" still has shards of {", ".join(used)}''',
                sqlstate="55006",
                hint="Drop these tables first.",
            )
        GroupRecords(cluster_of(self._gateway).store).drop(name)

    def _groups(self) -> Groups:
        """Return the service for replication groups.

        Raises OperationalError (55000) without a cluster, or in a group.
        """
        cluster_of(self._gateway)
        if self._gateway.groups is None:
            raise OperationalError("replication groups cannot be nested", sqlstate="55000")
        return self._gateway.groups


def _wait_for_group(groups: Groups, name: str, nodes: Sequence[str], timeout_s: float) -> GroupState:
    """Wait until a group has a primary and `nodes` are up, and return its state. Raises OperationalError (57P03)."""
    for _ in attempts(timeout_s, _POLL_S):
        state = next((group for group in groups.states() if group.name.lower() == name.lower()), None)
        missing = nodes if state is None else [node for node in nodes if node not in state.present]
        if state is not None and state.primary is not None and not missing:
            return state
    raise OperationalError(
        f'group "{name}" exists but is still incomplete after {timeout_s:g} s: {", ".join(missing)}',
        sqlstate="57P03",
        hint="Check SHOW GROUPS for progress, and the logs of these nodes for the cause.",
    )


def _not_in_group(node: str, group: str) -> ProgrammingError:
    """Return the error (42704) for a node that is not a member of a replication group."""
    return ProgrammingError(
        f'node "{node}" is not a member of group "{group}"',
        sqlstate="42704",
        hint="SHOW GROUPS lists the members.",
    )


def _check_nodes(named: Sequence[str], present: Mapping[str, bool]) -> None:
    """Raise errors.Error unless a group has at least one node, and all are distinct, known and up.

    `present` says whether each cluster node is up.
    """
    known = f"Available nodes: {', '.join(present)}."
    if not named:
        raise ProgrammingError(
            "a replication group must have at least one node", sqlstate="22023", hint=known
        )
    for at, node in enumerate(named):
        if node not in present:
            raise ProgrammingError(f'node "{node}" does not exist', sqlstate="42704", hint=known)
        if node in named[:at]:
            raise ProgrammingError(f'node "{node}" specified more than once', sqlstate="22023")
        if not present[node]:
            raise OperationalError(
                f'node "{node}" is unreachable',
                sqlstate="55000",
                hint="Start the node first, or choose another.",
            )
