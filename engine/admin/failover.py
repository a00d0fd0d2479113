"""`db.failover`: which node is the primary, and which nodes take part.

Promises: what is asked for is done, or begun and refused with a reason, when a method returns. The nodes agree on it:
whatever node is asked, it holds for all, and for the groups of nodes that have a primary.
Leaves to others: noticing that a node has failed, and doing without it (`replication`); telling groups who is
drained (`duckraft.proxy.node.groups.upkeep`).
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import TYPE_CHECKING

from .. import interruption
from ..consensus.coordination.groups import GroupRecords
from ..consensus.coordination.moves import begun_move
from ..errors import Error, OperationalError, ProgrammingError
from ..parser.durations import milliseconds, shown
from ..retry import attempts, until
from .clustered import cluster_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import ClusterEvent, NodeState
    from ..gateway.services.groups import Groups, GroupState

TIMEOUT_S = 60.0
"""How long a change of nodes may take unless the caller says otherwise."""
RESTART_TIMEOUT_S = 600.0
"""For each node, which may have to checkpoint and replay much."""
_LOOK_S, _GIVEN_S = 0.1, 5.0


class Failover:
    """The offices of a cluster's nodes. Safe for threads. Methods raise OperationalError (55000) without a cluster."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway

    def nodes(self) -> list[NodeState]:
        """The members of the cluster, by name."""
        return list(cluster_of(self._gateway).nodes())

    def primary(self) -> str | None:
        """The node where changes are made; None while there is none."""
        return next((node.name for node in self.nodes() if node.is_primary), None)

    def events(self) -> list[ClusterEvent]:
        """What happened to the cluster lately, the oldest first."""
        return list(cluster_of(self._gateway).events())

    def fail_over(self, to: str | None = None, *, timeout_s: float = TIMEOUT_S) -> str:
        """Make another node the primary while all goes on: this one, or the best. The name of the new primary.

        Raises ProgrammingError (42704) for no such node, OperationalError (55000) for one that cannot be.
        """
        return cluster_of(self._gateway).fail_over(to, timeout_s)

    def drain(self, node: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Take a node's offices from it, for instance before it is stopped; its clients may stay until they leave.

        It stays the primary of a group in which no other node could be.
        Raises ProgrammingError (42704) for no such node, OperationalError if no other node takes over in time (55000,
        57P03). The node is then as it was before.
        """
        was_active = any(one.name == node and one.state == "active" for one in self.nodes())
        try:
            self._drain(node, timeout_s)
        except Error:
            if was_active:
                # If the store cannot be reached, the node was not drained either.
                with suppress(Error), interruption.undisturbed():
                    self.resume(node)
            raise

    def _drain(self, node: str, timeout_s: float) -> None:
        ends_s = time.monotonic() + timeout_s
        cluster_of(self._gateway).drain(node, timeout_s)
        for _ in attempts(ends_s - time.monotonic(), _LOOK_S):
            if not (led := self._to_hand_over(node)):
                return
        raise OperationalError(
            f'''cannot drain node "{node}": it is still the primary of group {", ".join(led)}''',
            sqlstate="57P03",
            hint="Retry when another node of the group has caught up. See SHOW GROUPS.",
            retryable=True,
        )

    def _to_hand_over(self, node: str) -> list[str]:
        """The groups whose primary a node is, while they have another one that is there and not drained."""
        others = {one.name for one in self.nodes() if one.state == "active"} - {node}
        states = () if self._gateway.groups is None else self._gateway.groups.states()
        return [one.name for one in states if one.primary == node and others.intersection(one.present)]

    def restart(self, node: str | None = None, *, timeout_s: float = RESTART_TIMEOUT_S) -> list[str]:
        """Restart a node, or for None all nodes one by one, with the version that is installed. Gives their order.

        This node is last, and restarts after the call. Raises OperationalError (55000) while a replica is down.
        """
        from .restarts import restart_nodes  # Late: few programs need it.

        return restart_nodes(self._gateway, None if node is None else [node], timeout_s)

    def resume(self, node: str) -> None:
        """Have a drained node take part again, or one that waits for it after a failure. Raises as `drain`."""
        cluster_of(self._gateway).resume(node)

    def remove(self, node: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Have a node belong to the cluster no longer. Its data directory stays, and cannot come back.

        With `balancing = 'on'`, one that is up is drained, and first gives its groups to others, however long that
        takes. Else its groups go on with one replica less, until a new node of its name takes its place, or they are
        given another.
        Raises ProgrammingError (42704) for no such node, OperationalError (55006) for one that is up and not drained,
        or up and needed by a group.
        """
        cluster, groups = cluster_of(self._gateway), self._gateway.groups
        self._give_away(node, timeout_s)
        member = next((one for one in cluster.nodes() if one.name == node), None)
        if groups is not None and member is not None:
            _leave(groups, member)  # First, since it may be needed for the majority that lets it go.
        cluster.remove(node, timeout_s)

    def _give_away(self, node: str, timeout_s: float) -> None:
        """Where the cluster balances itself: drain a node, and wait while others can take what it keeps."""
        cluster = cluster_of(self._gateway)
        records = GroupRecords(cluster.store)

        def state() -> str | None:
            """That of the node, while it is there and the cluster would do it."""
            is_on = cluster.configuration()["balancing"] == "on"
            return next(
                (one.state for one in cluster.nodes() if one.name == node and one.is_present and is_on), None
            )

        if state() == "active" and all(self._can_be_taken(node)):
            self.drain(node, timeout_s=timeout_s)
            until(lambda: state() != "active", timeout_s)  # This node may not have heard of it yet.
        while state() == "draining" and any(self._can_be_taken(node)):
            until(lambda: all(node not in one.nodes for one in records.read().groups), _GIVEN_S)

    def _can_be_taken(self, node: str) -> list[bool]:
        """For each group that a node keeps, whether the balancer is going to free the node of it."""
        from ..sharding.rebalancing.rules import frees  # Late: no other command parses statements.
        from .measurements.survey import survey

        state = survey(self._gateway).state
        move = begun_move(cluster_of(self._gateway).store)
        moving = None if move is None else move.group
        return [one.name == moving or frees(state, node, one) for one in state.groups if node in one.nodes]

    def set_recovery(self, node: str, strategy: str) -> None:
        """What happens when a node comes back after a failure.

        strategy: `immediate`: it takes part at once; `delayed 30s`: once it has been up for so long; `manual`: when it
        is resumed. Raises ProgrammingError (22023) for another one, (42704) for no such node.
        """
        cluster_of(self._gateway).set_recovery(node, _strategy(strategy))


def _leave(groups: Groups, node: NodeState) -> None:
    """Have the groups of a node that may be removed count it no longer. Raises errors.Error."""
    states = [one for one in groups.states() if node.name in one.nodes]
    if node.is_present:
        for state in states:
            _check_does_without(state, node.name)
        if node.state != "draining":
            return  # The cluster refuses it.
    for state in states:
        if state.primary is not None:
            groups.release(state.name, [node.name])


def _check_does_without(group: GroupState, node: str) -> None:
    """Raise OperationalError (55006) unless it is known that another node has what a group keeps."""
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
    """A recovery strategy as it is kept."""
    word, _, rest = text.strip().lower().partition(" ")
    if word in ("immediate", "manual") and not rest:
        return word
    if word == "delayed" and rest:
        delay_ms = milliseconds(rest, "recovery")
        return f"delayed {shown(delay_ms)}" if delay_ms else "immediate"
    raise ProgrammingError(
        f'unrecognized recovery strategy "{text}"',
        sqlstate="22023",
        hint="Use immediate, manual, or delayed with a duration, such as delayed 30s.",
    )
