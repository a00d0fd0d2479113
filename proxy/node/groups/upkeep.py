"""What the primary of the home cluster sees to in all groups.

Promises: the settings of the home cluster hold in its groups, but for those of alerts and balancing. A drained node
is so in its groups, too, unless all of theirs are. Where a node was replaced by another one of its name, the group has
the new one, and does not count the old one any longer. Where the cluster has more nodes than replicas, those that keep
no group form some. A node is the primary of several groups only where the others of theirs have as much to do.
Leaves to others: groups that somebody asks for (`duckraft.engine.admin.replication`).
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from duckraft.engine.consensus.coordination.cluster_settings import replicas_of
from duckraft.engine.consensus.coordination.groups import GroupRecords, member_name, node_of_member
from duckraft.engine.consensus.coordination.membership import Member, MemberState
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.settings import ALL_NODES
from duckraft.engine.types import quote_identifier, quote_string

from ..repeating import Repeating
from .guest import Guest

_LOOK_S = 1.0
_PART_S = 20.0
"""How often it is looked at where the primaries are."""
_CALM_LOOKS = 4
"""With balancing, rows follow new groups at once. Nodes that join together should be there first: six form two
separate groups of three, but four form two that overlap."""
_OF_HOME = frozenset(
    {
        *("alert_webhook", "cluster_name", "replicas"),
        *("balancing", "balancing_interval", "shard_size_limit", "shard_load_limit"),
    }
)


@dataclass(frozen=True, slots=True)
class Home:
    """The home cluster, as this node knows it now. settings: with their values.

    is_spreading: whether restored groups are still to take the nodes that have none.
    """

    is_primary: Callable[[], bool]
    settings: Callable[[], Mapping[str, str]]
    members: Callable[[], Sequence[Member]]
    is_spreading: Callable[[], bool] = lambda: False


class Upkeep:
    """Of one node, until `close`. guests: it in the clusters of all groups."""

    def __init__(self, home: Home, records: GroupRecords, guests: Callable[[], Sequence[Guest]]) -> None:
        self._home = home
        self._records = records
        self._guests = guests
        self._settings: dict[str, dict[str, str]] = {}
        """Those that a group has by now, by its id."""
        self._drained: dict[tuple[str, str], bool] = {}
        """What a group was told last of a member, by its id and the member's name."""
        self._settled: dict[str, object] = {}
        """The members of the home cluster, and the nodes of a group, for which it has no old members."""
        self._part_at_s = 0.0
        self._standings: object = None
        """Of all groups, when it was last looked where the primaries are."""
        self._formed: object = None
        """The nodes and the number of replicas for which there are groups by now."""
        self._calm: tuple[object, int] = None, 0
        """The nodes at the last look, and at how many looks before they were the same."""
        self._repeating = Repeating("groups' upkeep", self.look, _LOOK_S)

    def close(self) -> None:
        """End it. Closing twice is fine."""
        self._repeating.close()

    def look(self) -> None:
        """Do what is to be done now."""
        if not self._home.is_primary():
            self._settings.clear()  # Another node may change them meanwhile.
            self._drained.clear()
            return
        with suppress(Error):
            self._form_groups()
        with suppress(Error):
            self._part_primaries()
        for guest in self._guests():
            self._share_drained(guest)
            with suppress(Error):  # It is tried again.
                self._share_settings(guest)
                self._release_replaced(guest)

    def _form_groups(self) -> None:
        """Raises errors.Error."""
        replicas = replicas_of(self._home.settings().get("replicas", ALL_NODES))
        zones = {one.name: one.zone for one in self._home.members() if one.state is MemberState.ACTIVE}
        if replicas is None or len(zones) <= replicas or self._formed == (zones, replicas):
            return
        self._calm = zones, self._calm[1] + 1 if self._calm[0] == zones else 0
        if self._home.settings().get("balancing") == "on" and self._calm[1] < _CALM_LOOKS:
            return
        if self._home.is_spreading():
            return
        self._records.form(zones, replicas)
        self._formed = zones, replicas

    def _part_primaries(self) -> None:
        """Move one primary from a node that has several to one that has fewer. Raises errors.Error.

        Only if nothing has changed since the last look: during a restart or a rejoin, it would move again soon.
        """
        if time.monotonic() < self._part_at_s:
            return
        self._part_at_s = time.monotonic() + _PART_S
        told = [(guest, guest.standing()) for guest in self._guests()]
        before, self._standings = self._standings, [members for _, members in told]
        if before != self._standings:
            return
        leads = Counter(node_of_member(one.name) for _, members in told for one in members if one.is_primary)
        drained = {one.name for one in self._home.members() if one.state is MemberState.DRAINING}
        for guest, members in told:
            most = max((leads[node_of_member(one.name)] for one in members if one.is_primary), default=0)
            able = [one.name for one in members if one.is_present and node_of_member(one.name) not in drained]
            idlest = min(able, key=lambda name: leads[node_of_member(name)], default="")
            if able and most > leads[node_of_member(idlest)] + 1:
                guest.execute(f"FAILOVER TO {quote_identifier(idlest)}")
                return

    def _share_drained(self, guest: Guest) -> None:
        """What cannot be told now, as to a member that is still to join, is the next time."""
        members = [one for one in self._home.members() if one.name in guest.group.nodes]
        has_active = any(one.state is MemberState.ACTIVE for one in members)
        for one in members:
            name = member_name(one.name, one.number)
            is_drained = has_active and one.state is MemberState.DRAINING
            if self._drained.get((guest.group.id, name)) != is_drained:
                self._drained.pop((guest.group.id, name), None)  # What fails may have had an effect.
                with suppress(Error):
                    guest.execute(f"{'DRAIN' if is_drained else 'RESUME'} NODE {quote_identifier(name)}")
                    self._drained[guest.group.id, name] = is_drained

    def _share_settings(self, guest: Guest) -> None:
        """Raises errors.Error."""
        known = self._settings.setdefault(guest.group.id, {})
        changed = {
            name: value
            for name, value in self._home.settings().items()
            if name not in _OF_HOME and known.get(name) != value
        }
        failure = None
        for name, value in changed.items():
            try:
                guest.execute(f"SET CLUSTER {name} = {quote_string(value)}")
                known[name] = value
            except Error as error:  # One may need another one first.
                failure = error
        if failure is not None:
            raise failure

    def _release_replaced(self, guest: Guest) -> None:
        """Raises errors.Error."""
        members, group = self._home.members(), guest.group
        state = [(one.name, one.number) for one in members], group.nodes
        if self._settled.get(group.id) == state:
            return
        told = guest.standing()
        present = {one.name for one in told if one.is_present}
        names = {one.name: member_name(one.name, one.number) for one in members if one.name in group.nodes}
        replaced = [one.name for one in told if names.get(node_of_member(one.name), one.name) != one.name]
        guest.release(one for one in replaced if names[node_of_member(one)] in present)
        if told and present.issuperset(names.values()):
            self._settled[group.id] = state
