"""The metadata group's primary performs maintenance on all replication groups.

- Cluster settings are propagated to the groups, except those for alerts and balancing.
- A drained node is also drained in each of its groups, unless all of that group's nodes are drained.
- When a node is replaced by another of the same name, the group removes the old member once it has the new one.
- If the cluster has more nodes than replicas, nodes without a group form new groups.
- A node is the primary of several groups only if the other nodes of those groups are similarly loaded.

`duckraft.engine.admin.replication` handles groups that an administrator requests.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from duckraft.engine.consensus.api import (
    GroupRecords,
    Member,
    MemberState,
    member_name,
    node_of_member,
    replicas_of,
)
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.node_api import ALL_NODES
from duckraft.engine.types import quote_identifier, quote_string

from ..periodic_task import PeriodicTask
from .group_client import GroupClient

_POLL_S = 1.0
_BALANCE_PRIMARIES_S = 20.0
"""The distribution of primaries is checked at this interval."""
_STABLE_POLLS = 4
"""With balancing on, groups form only after the set of nodes has been stable for this many polls.

Rows move to new groups at once, so nodes that join together should all be present first: six form two disjoint groups
of three, but four form two that overlap.
"""
_UNSHARED_SETTINGS = frozenset(
    {
        *("alert_webhook", "cluster_name", "replicas"),
        *("balancing", "balancing_interval", "shard_size_limit", "shard_load_limit"),
    }
)


@dataclass(frozen=True, slots=True)
class MetadataGroupView:
    """`MetadataGroupView` gives this node's current view of the metadata group.

    `is_spreading` returns whether restored groups have yet to be placed on the nodes without a group.
    """

    is_primary: Callable[[], bool]
    settings: Callable[[], Mapping[str, str]]
    members: Callable[[], Sequence[Member]]
    is_spreading: Callable[[], bool] = lambda: False


class GroupMaintenance:
    """`GroupMaintenance` runs the maintenance thread until `close`. `guests` returns this node's clients of all
    groups."""

    def __init__(
        self, home: MetadataGroupView, records: GroupRecords, guests: Callable[[], Sequence[GroupClient]]
    ) -> None:
        self._home = home
        self._records = records
        self._guests = guests
        self._settings: dict[str, dict[str, str]] = {}
        """This maps each group's ID to the settings already propagated to it."""
        self._drained: dict[tuple[str, str], bool] = {}
        """This maps a group's ID and a member's name to the drain state last sent to the group."""
        self._settled: dict[str, object] = {}
        """This maps a group's ID to the cluster members and group nodes for which it has no replaced member."""
        self._balance_at_s = 0.0
        self._last_statuses: object = None
        """This is the member status of all groups when the primaries were last checked."""
        self._formed: object = None
        """Groups have already been formed for these nodes and this replica count."""
        self._stable_nodes: tuple[object, int] = None, 0
        """This holds the nodes at the last poll, and the number of polls for which they were unchanged."""
        self._repeating = PeriodicTask("groups' upkeep", self.tick, _POLL_S)

    def close(self) -> None:
        """Stop the maintenance thread. This is idempotent."""
        self._repeating.close()

    def tick(self) -> None:
        """Run one round of maintenance on all replication groups, if this node is the metadata group's primary.

        The round forms new groups, balances their primaries, propagates cluster settings and drain states, and removes
        replaced members.
        """
        if not self._home.is_primary():
            self._settings.clear()  # Another primary may change the settings meanwhile.
            self._drained.clear()
            return
        with suppress(Error):
            self._form_groups()
        with suppress(Error):
            self._balance_primaries()
        for guest in self._guests():
            self._propagate_drain_state(guest)
            with suppress(Error):  # The next round retries.
                self._propagate_settings(guest)
                self._remove_replaced_members(guest)

    def _form_groups(self) -> None:
        """Form new groups if the cluster has more active nodes than replicas. Raises errors.Error."""
        replicas = replicas_of(self._home.settings().get("replicas", ALL_NODES))
        zones = {node.name: node.zone for node in self._home.members() if node.state is MemberState.ACTIVE}
        if replicas is None or len(zones) <= replicas or self._formed == (zones, replicas):
            return
        self._stable_nodes = zones, self._stable_nodes[1] + 1 if self._stable_nodes[0] == zones else 0
        if self._home.settings().get("balancing") == "on" and self._stable_nodes[1] < _STABLE_POLLS:
            return
        if self._home.is_spreading():
            return
        self._records.form(zones, replicas)
        self._formed = zones, replicas

    def _balance_primaries(self) -> None:
        """Move one primary from a node that has several to a node that has fewer. Raises errors.Error.

        Nothing moves if any status has changed since the last check: during a restart or rejoin, it would soon move
        again.
        """
        if time.monotonic() < self._balance_at_s:
            return
        self._balance_at_s = time.monotonic() + _BALANCE_PRIMARIES_S
        statuses = [(guest, guest.fetch_status()) for guest in self._guests()]
        before, self._last_statuses = self._last_statuses, [members for _, members in statuses]
        if before != self._last_statuses:
            return
        primary_counts = Counter(
            node_of_member(member.name) for _, members in statuses for member in members if member.is_primary
        )
        drained = {node.name for node in self._home.members() if node.state is MemberState.DRAINING}
        for guest, members in statuses:
            most = max(
                (primary_counts[node_of_member(member.name)] for member in members if member.is_primary),
                default=0,
            )
            candidates = [
                member.name
                for member in members
                if member.is_present and node_of_member(member.name) not in drained
            ]
            idlest = min(candidates, key=lambda name: primary_counts[node_of_member(name)], default="")
            if candidates and most > primary_counts[node_of_member(idlest)] + 1:
                guest.execute(f"FAILOVER TO {quote_identifier(idlest)}")
                return

    def _propagate_drain_state(self, guest: GroupClient) -> None:
        """Run DRAIN NODE or RESUME NODE in a replication group, so that it matches the cluster's drained nodes.

        A group without an active node is not drained. Failures, as for a member yet to join, are retried next round.
        """
        members = [member for member in self._home.members() if member.name in guest.group.nodes]
        has_active = any(member.state is MemberState.ACTIVE for member in members)
        for node in members:
            name = member_name(node.name, node.number)
            is_drained = has_active and node.state is MemberState.DRAINING
            if self._drained.get((guest.group.id, name)) != is_drained:
                self._drained.pop((guest.group.id, name), None)  # A failed call may still take effect.
                with suppress(Error):
                    guest.execute(f"{'DRAIN' if is_drained else 'RESUME'} NODE {quote_identifier(name)}")
                    self._drained[guest.group.id, name] = is_drained

    def _propagate_settings(self, guest: GroupClient) -> None:
        """Propagate changed cluster settings to a group. Raises errors.Error."""
        known = self._settings.setdefault(guest.group.id, {})
        changed = {
            name: value
            for name, value in self._home.settings().items()
            if name not in _UNSHARED_SETTINGS and known.get(name) != value
        }
        failure = None
        for name, value in changed.items():
            try:
                guest.execute(f"SET CLUSTER {name} = {quote_string(value)}")
                known[name] = value
            except Error as error:  # A setting may depend on another being set first.
                failure = error
        if failure is not None:
            raise failure

    def _remove_replaced_members(self, guest: GroupClient) -> None:
        """Remove a group's members whose replacements of the same name are live. Raises errors.Error."""
        members, group = self._home.members(), guest.group
        state = [(member.name, member.number) for member in members], group.nodes
        if self._settled.get(group.id) == state:
            return
        statuses = guest.fetch_status()
        present = {status.name for status in statuses if status.is_present}
        names = {
            member.name: member_name(member.name, member.number)
            for member in members
            if member.name in group.nodes
        }
        replaced = [
            status.name
            for status in statuses
            if names.get(node_of_member(status.name), status.name) != status.name
        ]
        guest.release(name for name in replaced if names[node_of_member(name)] in present)
        if statuses and present.issuperset(names.values()):
            self._settled[group.id] = state
