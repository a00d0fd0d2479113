"""Replica selection decides which node of a group serves a query outside a transaction in that group.

- A single-group query may use a replica unless consistency is `strong`. The session sticks to one node, which is its
  own if that hosts the group.
- A multi-group query pauses commits on the primaries in any case. Large ones rotate among each group's nodes.

If some of the group's nodes are in this node's zone, only those are chosen. An unreachable or lagging node never fails
a query: the primary reads instead. At every level but `weak`, a session's reads are monotonic and include its writes.

`transactions/consistent_snapshots.py` takes the snapshot, and `executor/remote/read_consistency.py` lets a replica
check that it is up to date.
"""

from __future__ import annotations

import time
import zlib
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING

from ....errors import Error
from ....executor.remote.group_sessions import GroupSessions, is_node_unavailable
from ....gateway.catalog_cache import per_catalog_version
from ....node_requests import Begin, Execute, Hint
from ....parser.consistency import Consistency
from ....parser.isolation import Isolation
from ....tasks import complete
from ....types import quote_string

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.gateway import Gateway


LARGE_BYTES = 32 << 20
"""From this size on, the read takes longer than synchronizing a replica with the primary's snapshot."""
_CATCH_UP_SQL = "SELECT 1"
"""Any query will do: a replica catches up before each query that it runs for another node."""
_ZONE_CACHE_S = 5.0
"""The list of nodes in this node's zone is cached for this long."""


class OwnZone:
    """This class caches, per database, the nodes in this node's zone. There are none if it has no zone."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._nodes: Collection[str] = ()
        self._until_s = float("-inf")

    def preferred(self, nodes: Sequence[str]) -> Sequence[str]:
        """Return the `nodes` that are in this zone, or all of them if none is."""
        cluster = self._gateway.cluster
        if cluster is not None and time.monotonic() > self._until_s:
            zones = {node.name: node.zone for node in cluster.nodes()}
            self._nodes = {name for name, zone in zones.items() if zone and zone == zones.get(cluster.node)}
            self._until_s = time.monotonic() + _ZONE_CACHE_S
        return [node for node in nodes if node in self._nodes] or nodes


@per_catalog_version
def _own_zone(gateway: Gateway) -> OwnZone:
    """Return the database's cache of the nodes in this zone."""
    return OwnZone(gateway)


def choose_round_robin(context: Context, sessions: GroupSessions, groups: Collection[str]) -> dict[str, str]:
    """Choose each group's node for a large query by round robin, omitting groups where it is the primary."""
    chosen, cluster = {}, context.gateway.cluster
    for group in groups:
        nodes = sessions.replicas(group)
        near = _own_zone(context.gateway).preferred(nodes)
        # This node also merges the results, so it gets half as many turns.
        turns = [*near, *(node for node in near if cluster is None or node != cluster.node)]
        if turns and (node := turns[context.gateway.coordinator.next_reader(group, len(turns))]) != nodes[0]:
            chosen[group] = node
    return chosen


def nearest(context: Context, sessions: GroupSessions, group: str) -> str | None:
    """Return the nearest node from which the session can read a group, or None if the group has no nodes."""
    nodes, cluster = sorted(sessions.replicas(group)), context.gateway.cluster
    if cluster is not None and cluster.node in nodes:
        return cluster.node
    near = _own_zone(context.gateway).preferred(nodes)
    session = context.connections.transactions.session
    return near[zlib.crc32(session.encode()) % len(near)] if near else None


def read_from_replica[Found](
    context: Context, sessions: GroupSessions, group: str, read: Callable[[GroupSessions], Found]
) -> Found | None:
    """Run `read` on a possibly stale replica. Return None if the primary must read instead. Raises errors.Error."""
    level = context.nodes.reads.consistency
    if level is Consistency.STRONG or (node := nearest(context, sessions, group)) is None:
        return None
    if level is not Consistency.WEAK and sessions.used_last.get(group, node) != node:
        level = Consistency.STRONG  # One strong read covers all that the session has seen elsewhere.
    node_sessions = _sessions_on_node(context, sessions, node, level)
    try:
        found = read(node_sessions)
    except Error as error:
        if not _cannot_read(error):
            raise
        node_sessions.roll_back([group])
        return None
    if level is not Consistency.WEAK:
        sessions.used_last[group] = node
    return found


def begin_snapshot_on(sessions: GroupSessions, group: str, node_sessions: GroupSessions) -> GroupSessions:
    """Begin a snapshot on one node of a group, redirect the group's reads to it, and return its sessions.

    Raises errors.Error.
    """
    begin = Begin(Isolation.REPEATABLE_READ.value)
    complete(node_sessions.submit(group, Execute("HOLD SNAPSHOT", hints=Hint.PLANNED), begin=begin))
    sessions.read_by[group] = node_sessions
    return node_sessions


def catch_up(context: Context, sessions: GroupSessions, group: str, node: str) -> bool:
    """Wait until a node has caught up with the group's primary, and return whether it could. Raises errors.Error."""
    node_sessions = _sessions_on_node(context, sessions, node, Consistency.STRONG)
    return _try_replica(
        sessions, group, node_sessions, lambda: node_sessions.execute(group, _CATCH_UP_SQL).close()
    )


def redirect_reads(context: Context, sessions: GroupSessions, group: str, node: str) -> bool:
    """Redirect a group's reads to an up-to-date snapshot on `node`, and return whether that worked.

    Raises errors.Error.
    """
    node_sessions = _sessions_on_node(context, sessions, node, Consistency.STRONG)
    return _try_replica(
        sessions, group, node_sessions, partial(begin_snapshot_on, sessions, group, node_sessions)
    )


def _try_replica(
    sessions: GroupSessions, group: str, node_sessions: GroupSessions, ask: Callable[[], object]
) -> bool:
    """Call `ask` and return whether the replica succeeded. If it did not, reads fall back to the primary."""
    try:
        ask()
    except Error as error:
        if not _cannot_read(error):
            raise
        sessions.read_by.pop(group, None)
        node_sessions.roll_back([group])
        return False
    return True


def _cannot_read(error: Error) -> bool:
    """Return whether an error means that a node is unreachable or lagging, possibly because its disk is full."""
    return is_node_unavailable(error) or error.sqlstate == "53100"


def _sessions_on_node(
    context: Context, sessions: GroupSessions, node: str, level: Consistency
) -> GroupSessions:
    """Return the group sessions on `node`, set to this consistency level and the client's max_staleness."""
    node_sessions = sessions.at(node)
    staleness = f"{round(context.nodes.reads.max_staleness_s * 1000)}ms"
    for name, value in (("consistency", level.value), ("max_staleness", staleness)):
        node_sessions.own_settings[name] = (f"SET {name} = {quote_string(value)}", None)
    return node_sessions
