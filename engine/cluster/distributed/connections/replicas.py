"""Which node of a group reads for a query that is no part of a transaction there: its primary, or another.

- A query of one group: another node, unless the session's reads are `strong`. It stays with one, its own if that keeps
  the group.
- A query of several: commits are held at the primaries in any case. The nodes of each group take turns at large ones.
Where some nodes of the group are in the zone of this one, only these are chosen.
Promises: a node that is lost or behind fails no query: the primary reads in its place. At every level but `weak` a
session never sees less of a group than it has seen or changed there.
Leaves to others: the moment that is seen (`transactions/consistent_snapshots.py`), how a node knows that it is up to
date (`executor/remote/read_consistency.py` there).
"""

from __future__ import annotations

import itertools
import time
import zlib
from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from ....errors import Error
from ....executor.remote.group_sessions import GroupSessions, is_loss
from ....node_requests import Begin, Execute, Hint
from ....parser.consistency import Consistency
from ....parser.isolation import Isolation
from ....tasks import complete
from ....types import quote_string

if TYPE_CHECKING:
    from ....executor.context import Context
    from ....gateway.gateway import Gateway

Found = TypeVar("Found")

LARGE_BYTES = 32 << 20
"""From here on reading takes longer than bringing another node to the primary's moment does."""
_WAITS = "SELECT 1"
"""A node waits before any query that it reads for another."""
_ZONES_S = 5.0
"""For so long it is taken for granted which nodes are in the zone of this one."""


class ReadTurns:
    """Which node of each group is next. Of one database."""

    def __init__(self, _gateway: Gateway) -> None:
        self._turns: dict[str, itertools.count[int]] = {}

    def next(self, group: str, count: int) -> int:
        """The place of one of so many nodes."""
        return next(self._turns.setdefault(group, itertools.count())) % count


class OwnZone:
    """The nodes in the zone of this one; none if it has no zone. Of one database."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._nodes: Collection[str] = ()
        self._until_s = float("-inf")

    def preferred(self, nodes: Sequence[str]) -> Sequence[str]:
        """Those of them that are in the zone; all if none is."""
        cluster = self._gateway.cluster
        if cluster is not None and time.monotonic() > self._until_s:
            zones = {node.name: node.zone for node in cluster.nodes()}
            self._nodes = {name for name, zone in zones.items() if zone and zone == zones.get(cluster.node)}
            self._until_s = time.monotonic() + _ZONES_S
        return [node for node in nodes if node in self._nodes] or nodes


def in_turn(context: Context, sessions: GroupSessions, groups: Collection[str]) -> dict[str, str]:
    """The nodes that are next at a large query, by group; none where that is the primary."""
    chosen, cluster = {}, context.gateway.cluster
    for group in groups:
        nodes = sessions.replicas(group)
        near = context.gateway.shared(OwnZone).preferred(nodes)
        # This node has the answer to merge besides: it gets every other turn of its own.
        turns = [*near, *(node for node in near if cluster is None or node != cluster.node)]
        if turns and (node := turns[context.gateway.shared(ReadTurns).next(group, len(turns))]) != nodes[0]:
            chosen[group] = node
    return chosen


def nearest(context: Context, sessions: GroupSessions, group: str) -> str | None:
    """The node at which the session reads a group as it is there; None if that has none."""
    nodes, cluster = sorted(sessions.replicas(group)), context.gateway.cluster
    if cluster is not None and cluster.node in nodes:
        return cluster.node
    near = context.gateway.shared(OwnZone).preferred(nodes)
    session = context.connections.transactions.session
    return near[zlib.crc32(session.encode()) % len(near)] if near else None


def read_alone(
    context: Context, sessions: GroupSessions, group: str, read: Callable[[GroupSessions], Found]
) -> Found | None:
    """What `read` returns at a node that need not be up to date; None if the primary is to. Raises errors.Error."""
    level = context.reads.consistency
    if level is Consistency.STRONG or (node := nearest(context, sessions, group)) is None:
        return None
    if level is not Consistency.WEAK and sessions.used_last.get(group, node) != node:
        level = Consistency.STRONG  # Once: that includes all that the session has seen elsewhere.
    there = _at(context, sessions, node, level)
    try:
        found = read(there)
    except Error as error:
        if not _cannot_read(error):
            raise
        there.roll_back([group])
        return None
    if level is not Consistency.WEAK:
        sessions.used_last[group] = node
    return found


def begin_at(sessions: GroupSessions, group: str, there: GroupSessions) -> GroupSessions:
    """Have other sessions read a group in the place of these, as it is at their node now. Raises errors.Error."""
    begin = Begin(Isolation.REPEATABLE_READ.value)
    complete(there.submit(group, Execute("HOLD SNAPSHOT", hints=Hint.PLANNED), begin=begin))
    sessions.read_by[group] = there
    return there


def catch_up(context: Context, sessions: GroupSessions, group: str, node: str) -> bool:
    """Have a node show what the group's primary shows now; whether it can. Raises errors.Error."""
    there = _at(context, sessions, node, Consistency.STRONG)
    return _tried(sessions, group, there, lambda: there.execute(group, _WAITS).close())


def follow(context: Context, sessions: GroupSessions, group: str, node: str) -> bool:
    """Have a node read a group for these sessions, as its primary shows it now; whether it can. Raises errors.Error."""
    there = _at(context, sessions, node, Consistency.STRONG)
    return _tried(sessions, group, there, partial(begin_at, sessions, group, there))


def _tried(sessions: GroupSessions, group: str, there: GroupSessions, ask: Callable[[], object]) -> bool:
    """Whether a node has done what it was asked for. If not, the primary reads."""
    try:
        ask()
    except Error as error:
        if not _cannot_read(error):
            raise
        sessions.read_by.pop(group, None)
        there.roll_back([group])
        return False
    return True


def _cannot_read(error: Error) -> bool:
    """Whether a node is lost or behind, if only since its disk is full."""
    return is_loss(error) or error.sqlstate == "53100"


def _at(context: Context, sessions: GroupSessions, node: str, level: Consistency) -> GroupSessions:
    there = sessions.at(node)
    staleness = f"{round(context.reads.max_staleness_s * 1000)}ms"
    for name, value in (("consistency", level.value), ("max_staleness", staleness)):
        there.own_settings[name] = (f"SET {name} = {quote_string(value)}", None)
    return there
