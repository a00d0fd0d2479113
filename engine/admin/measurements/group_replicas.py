"""How the replicas of all groups of nodes are, as the primary of each tells.

Promises: asking takes a second at most. A group that does not answer has no replicas here.
Leaves to others: which groups there are, and who should keep them (`gateway/services/groups.py`).
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from ...gateway.services.group_queries import ask_groups

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_REPLICAS = """
    SELECT node, replicas.role, is_present, in_sync, lag_bytes, lag_s, health, ailments
    FROM duckraft.replicas JOIN duckraft.nodes USING (node)
"""
_RECENT_S = 0.5


class GroupReplica(NamedTuple):
    """What a node keeps of a group: a row of `duckraft.group_replicas`, which tells what its parts mean."""

    group: str
    node: str
    role: str
    is_present: bool
    in_sync: bool
    lag_bytes: int | None
    lag_s: float | None
    health: int | None
    ailments: str | None


def group_replicas(gateway: Gateway) -> list[GroupReplica]:
    """By group and node. Of a node and the one of its name that it replaces, the one that is there."""
    from ...consensus.coordination.groups import node_of_member  # Late: few databases have groups.

    names = () if gateway.groups is None else gateway.groups.names()
    replicas = (
        GroupReplica(group, node_of_member(member), *rest)
        for group, rows in ask_groups(gateway.groups, names, _REPLICAS).items()
        for member, *rest in rows
    )
    by_place = {one[:2]: one for one in sorted(replicas, key=lambda one: one.is_present)}
    return [by_place[place] for place in sorted(by_place)]


class RecentReplicas:
    """Those of a moment ago, for several metrics that are read one after the other. Safe for threads."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: Sequence[GroupReplica] = ()
        self._until_s = float("-inf")

    def read(self) -> Sequence[GroupReplica]:
        """As `group_replicas`."""
        if time.monotonic() > self._until_s:
            self._known = group_replicas(self._gateway)
            self._until_s = time.monotonic() + _RECENT_S
        return self._known
