"""`db.failover` switches the primary, and drains, restarts and removes nodes.

A method either completes its operation, or raises an error that explains why it stopped. Whichever node is called, the
change applies to all nodes, and to every replication group that has a primary.

`replication` detects and handles node failures, and `duckraft.proxy.node.groups.maintenance` notifies the groups of
drained nodes.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING

from .. import interruption
from ..consensus.coordination.groups import GroupRecords
from ..consensus.coordination.moves import move_in_progress
from ..errors import Error, OperationalError, ProgrammingError
from ..parser.durations import format_duration, milliseconds
from ..retry import attempts, until
from .cluster_lookup import cluster_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import ClusterEvent, NodeState
    from ..gateway.services.groups import Groups, GroupState

TIMEOUT_S = 60.0
"""This is the default timeout of a node operation."""
RESTART_TIMEOUT_S = 600.0
"""This timeout applies to each node, which may have much to checkpoint and replay."""
_POLL_S, _EVACUATION_POLL_S = 0.1, 5.0


class Failover:
    """This thread-safe API manages node roles. Methods raise OperationalError (55000) without a cluster."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def nodes(self) -> list[NodeState]:
        """Return the cluster's nodes, sorted by name."""
        return list(cluster_of(self._gateway).nodes())

    def primary(self) -> str | None:
        """Return the name of the primary, or None if there is none."""
        return next((node.name for node in self.nodes() if node.is_primary), None)

    def events(self) -> list[ClusterEvent]:
        """Return the recent cluster events, oldest first."""
        return list(cluster_of(self._gateway).events())

    def fail_over(self, to: str | None = None, *, timeout_s: float = TIMEOUT_S) -> str:
        """Perform a planned failover to the node `to`, or to the best candidate, and return the new primary's name.

        Raises ProgrammingError (42704) for an unknown node, OperationalError (55000) for an ineligible one.
        """
        return cluster_of(self._gateway).fail_over(to, timeout_s)

    def drain(self, node: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Move all leadership away from a node, for example before stopping it. Its clients stay connected.

        The node remains the primary of any group that has no other candidate. Raises ProgrammingError (42704) for an
        unknown node, and OperationalError (55000, 57P03) if no other node takes over in time. The node then returns to
        its previous state.
        """
        was_active = any(member.name == node and member.state == "active" for member in self.nodes())
        try:
            self._drain(node, timeout_s)
        except Error:
            if was_active:
                # If the store cannot be reached, the node was not drained either.
                with suppress(Error), interruption.uninterruptible():
                    self.resume(node)
            raise

    def _drain(self, node: str, timeout_s: float) -> None:
        """Drain a node, and wait until it has handed over every group that another node can lead.

        Raises OperationalError (57P03) on timeout.
        """
        deadline_s = time.monotonic() + timeout_s
        cluster_of(self._gateway).drain(node, timeout_s)
        for _ in attempts(deadline_s - time.monotonic(), _POLL_S):
            if not (led := self._groups_to_hand_over(node)):
                return
        raise OperationalError(
            f'''cannot drain node "{node}": it is still the primary of group {", ".join(led)}''',
            sqlstate="57P03",
            hint="Retry when another node of the group has caught up. See SHOW GROUPS.",
            retryable=True,
        )

    def _groups_to_hand_over(self, node: str) -> list[str]:
        """Return the groups that a node leads and that have another live, undrained node."""
        others = {member.name for member in self.nodes() if member.state == "active"} - {node}
        states = () if self._gateway.groups is None else self._gateway.groups.states()
        return [
            group.name for group in states if group.primary == node and others.intersection(group.present)
        ]

    def restart(self, node: str | None = None, *, timeout_s: float = RESTART_TIMEOUT_S) -> list[str]:
        """Restart a node with the installed version, or all nodes in turn for None, and return the order.

        This node is last, and restarts after the call. Raises OperationalError (55000) while a replica is down.
        """
        from .restarts import restart_nodes  # Imported lazily: few programs need it.

        return restart_nodes(self._gateway, None if node is None else [node], timeout_s)

    def resume(self, node: str) -> None:
        """Reactivate a node that is drained or awaits manual recovery. Raises like `drain`."""
        cluster_of(self._gateway).resume(node)

    def remove(self, node: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Remove a node from the cluster. Its data directory remains, but cannot rejoin.

        With `balancing = 'on'`, a live node is first drained and its groups are moved to other nodes, however long that
        takes. Otherwise its groups continue with one replica fewer, until a new node of the same name replaces it or
        they are assigned another.

        Raises ProgrammingError (42704) for an unknown node, and OperationalError (55006) for a live node that is not
        drained or that a group needs.
        """
        cluster, groups = cluster_of(self._gateway), self._gateway.groups
        self._evacuate(node, timeout_s)
        member = next((member for member in cluster.nodes() if member.name == node), None)
        if groups is not None and member is not None:
            # This comes first, since the node may be needed for the quorum that removes it.
            _remove_from_groups(groups, member)
        cluster.remove(node, timeout_s)

    def _evacuate(self, node: str, timeout_s: float) -> None:
        """If balancing is on, drain a node and wait while the balancer can move its groups elsewhere."""
        cluster = cluster_of(self._gateway)
        records = GroupRecords(cluster.store)

        def state() -> str | None:
            """Return the node's state, or None if it is down or balancing is not on."""
            is_on = cluster.configuration()["balancing"] == "on"
            return next(
                (
                    member.state
                    for member in cluster.nodes()
                    if member.name == node and member.is_present and is_on
                ),
                None,
            )

        if state() == "active" and all(self._movable_groups(node)):
            self.drain(node, timeout_s=timeout_s)
            until(lambda: state() != "active", timeout_s)  # The local view may lag.
        while state() == "draining" and any(self._movable_groups(node)):
            until(lambda: all(node not in group.nodes for group in records.read().groups), _EVACUATION_POLL_S)

    def _movable_groups(self, node: str) -> list[bool]:
        """Return, for each group on a node, whether the balancer will move it off that node."""
        from ..sharding.rebalancing.rules import (
            drain_would_move,
        )  # Imported lazily: no other command parses statements.
        from .measurements.survey import survey

        state = survey(self._gateway).state
        move = move_in_progress(cluster_of(self._gateway).store)
        moving = None if move is None else move.group
        return [
            group.name == moving or drain_would_move(state, node, group)
            for group in state.groups
            if node in group.nodes
        ]

    def set_recovery(self, node: str, strategy: str) -> None:
        """Set how a node rejoins after a failure.

        `strategy` is `immediate`, `delayed 30s` (after being up that long) or `manual` (when it is resumed). Raises
        ProgrammingError: 22023 for another strategy, 42704 for an unknown node.
        """
        cluster_of(self._gateway).set_recovery(node, _strategy(strategy))


def _remove_from_groups(groups: Groups, node: NodeState) -> None:
    """Remove a drained or down node from each of its replication groups that has a primary.

    Raises errors.Error, with 55006 for a live node that a group needs.
    """
    states = [group for group in groups.states() if node.name in group.nodes]
    if node.is_present:
        for state in states:
            _check_removable(state, node.name)
        if node.state != "draining":
            return  # The cluster will reject the removal.
    for state in states:
        if state.primary is not None:
            groups.release(state.name, [node.name])


def _check_removable(group: GroupState, node: str) -> None:
    """Raise OperationalError (55006) unless another node is known to have the group's data."""
    if group.primary is None:
        raise OperationalError(
            f'node "{node}" may be needed to elect a primary for group {group.name}, which has none',
            sqlstate="55006",
            hint="Start the group's other nodes first. See SHOW GROUPS.",
        )
    if not set(group.present) - {node}:
        raise OperationalError(
            f'node "{node}" has the only replica of group {group.name}',
            sqlstate="55006",
            hint="Move the group with ALTER REPLICATION GROUP … ON NODES.",
        )


def _strategy(text: str) -> str:
    """Normalize a node's recovery strategy to `immediate`, `manual` or `delayed …`. Raises ProgrammingError."""
    word, _, rest = text.strip().lower().partition(" ")
    if word in ("immediate", "manual") and not rest:
        return word
    if word == "delayed" and rest:
        delay_ms = milliseconds(rest, "recovery")
        return f"delayed {format_duration(delay_ms)}" if delay_ms else "immediate"
    raise ProgrammingError(
        f'unrecognized recovery strategy "{text}"',
        sqlstate="22023",
        hint="Use immediate, manual, or delayed with a duration, such as delayed 30s.",
    )
