"""The state of each replication group's replicas is collected from the group's primary.

Collection waits at most a second, and omits groups that do not answer. `gateway/services/groups.py` knows which groups
exist and which nodes should host them.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, NamedTuple

from ...gateway.catalog_cache import per_catalog_version
from ...gateway.services.group_queries import query_available_groups

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_REPLICAS = """
    SELECT node, replicas.role, is_present, in_sync, lag_bytes, lag_s, health, ailments
    FROM duckraft.replicas JOIN duckraft.nodes USING (node)
"""
_CACHE_TTL_S = 0.5


class GroupReplica(NamedTuple):
    """This is a row of `duckraft.group_replicas`, which documents the fields."""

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
    """Return all group replicas, sorted by group and node. If a node has been replaced, the live one is listed."""
    from ...consensus.coordination.groups import node_of_member  # Imported lazily: rarely needed.

    names = () if gateway.groups is None else gateway.groups.names()
    replicas = (
        GroupReplica(group, node_of_member(member), *rest)
        for group, rows in query_available_groups(gateway.groups, names, _REPLICAS).items()
        for member, *rest in rows
    )
    by_place = {replica[:2]: replica for replica in sorted(replicas, key=lambda replica: replica.is_present)}
    return [by_place[place] for place in sorted(by_place)]


class RecentReplicas:
    """This thread-safe cache lets several metrics share one reading of the group replicas."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: Sequence[GroupReplica] = ()
        self._until_s = float("-inf")

    def read(self) -> Sequence[GroupReplica]:
        """Return the state of all replication groups' replicas, cached for half a second."""
        if time.monotonic() > self._until_s:
            self._known = group_replicas(self._gateway)
            self._until_s = time.monotonic() + _CACHE_TTL_S
        return self._known


@per_catalog_version
def recent_replicas(gateway: Gateway) -> RecentReplicas:
    """Return the database's cache of the state of its groups' replicas."""
    return RecentReplicas(gateway)
