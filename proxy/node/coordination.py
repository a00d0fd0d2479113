"""A member has access to the coordination store, which is built in or in etcd (`etcd.py`).

`duckraft.engine.consensus.coordination` implements consensus and the stores, and `join_protocol.py` admits new nodes.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from duckraft.engine.consensus.api import (
    DiskLog,
    Member,
    Membership,
    Node,
    RaftStore,
    Store,
    WatchableKeySpace,
)
from duckraft.engine.consensus.api import membership as group
from duckraft.engine.retry import until

from .high_water import HighWaterMarks
from .links.links import Links
from .raft_channel import RaftChannel

CHANNEL = 1
_GROUP = "coordination store"
_HANDOVER_TIMEOUT_S = 1.0
_POLL_S = 0.01


class Coordination(ABC):
    """A `Coordination` provides the `store` and the cluster's `members` until `close`. It is a context manager."""

    store: Store
    members: Membership

    @abstractmethod
    def leader(self) -> int | None:
        """Return the number of the node that leads the store, or None if none is known."""

    @abstractmethod
    def check(self) -> None:
        """Raise StoreUnavailableError if the store has lost keys, so that an unlisted node may still be a member."""

    @abstractmethod
    def maintain(self, replicas: Collection[int] | None) -> str:
        """Repair the store as far as this node can, and return why it is unusable, or "" if it is usable.

        `replicas` lists the nodes that have the database. It is None unless this node is the primary.
        """

    @abstractmethod
    def change_membership(self, change: group.Change, timeout_s: float) -> None:
        """Change which nodes replicate the store. Raises StoreUnavailableError."""

    @abstractmethod
    def presence(self, member: Member) -> AbstractContextManager[Callable[[], bool]]:
        """Mark a member as present during the block, yielding a test for contact with the store.

        Raises errors.Error.
        """

    def server(self) -> Node | None:
        """Return this node's Raft server for the built-in store, or None for etcd."""
        return None

    @abstractmethod
    def hand_over(self) -> None:
        """If this node leads the store, transfer leadership to another node that can take it at once."""

    @abstractmethod
    def close(self) -> None:
        """Disconnect from the store. This is idempotent."""

    def __enter__(self) -> Coordination:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class RaftCoordination(Coordination):
    """This is a node's part of the built-in store's Raft group. `founds` starts the group with only this node."""

    def __init__(
        self, directory: Path, links: Links, high_water: HighWaterMarks, *, founds: bool = False
    ) -> None:
        """Open the store's Raft log and start its server. Raises LogDamagedError or OperationalError."""
        me = links.me
        first = group.Membership(frozenset({me.number}) if founds else frozenset())
        files = DiskLog.open(directory, cluster=me.cluster, server=me.number, first=first)
        key_space = WatchableKeySpace()
        channel = RaftChannel(links, CHANNEL)
        self.node = Node(me.number, files, key_space, channel)
        try:
            high_water.check(_GROUP, self.node.status())
        except BaseException:
            self.node.close()
            raise
        high_water.follow(_GROUP, self.node.status)
        channel.deliver_to(self.node.receive)
        self.node.start()
        self.store = RaftStore(self.node, key_space)
        self.members = Membership(self.store)

    def leader(self) -> int | None:
        """Return the number of the node that leads the store's Raft group, or None if none is known."""
        return self.node.status().leader

    def check(self) -> None:
        """Do nothing, since the built-in store serves one cluster and never loses keys."""

    def maintain(self, replicas: Collection[int] | None) -> str:  # noqa: ARG002
        """Report no problem. The built-in store maintains itself, and statements report a lost quorum."""
        return ""

    def change_membership(self, change: group.Change, timeout_s: float) -> None:
        """Change the members of the store's Raft group, and wait for the commit. Raises StoreUnavailableError."""
        self.node.change_membership(change, timeout_s)

    def presence(self, member: Member) -> AbstractContextManager[Callable[[], bool]]:  # noqa: ARG002
        """Return a context manager that yields a test for whether the store has a known leader.

        It takes no lease, whose renewals would keep the Raft log from quiescing.
        """
        return nullcontext(lambda: self.leader() is not None)

    def server(self) -> Node:
        """Return this node's Raft server for the coordination store."""
        return self.node

    def hand_over(self) -> None:
        """If this node leads the store, pass leadership to the most up-to-date voter, and wait briefly."""
        status = self.node.status()
        others = {
            number: match for number, match in status.matches.items() if number in status.membership.voters
        }
        if status.leads and others:
            self.node.transfer_leadership(max(others, key=lambda number: others[number]))
            until(lambda: not self.node.status().leads, _HANDOVER_TIMEOUT_S, _POLL_S)

    def close(self) -> None:
        """Close the store and stop its Raft server."""
        self.store.close()
        self.node.close()
