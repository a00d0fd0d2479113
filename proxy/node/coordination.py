"""The coordination store as a member of the cluster has it: kept by the nodes themselves, or in an etcd (`etcd.py`).

Leaves to others: consensus and the stores (`duckraft.engine.consensus.coordination`), how a node comes to belong to the
cluster (`joining.py`).
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

from duckraft.engine.consensus.coordination.membership import Member, Membership
from duckraft.engine.consensus.coordination.raft_store import RaftStore
from duckraft.engine.consensus.coordination.store import Store
from duckraft.engine.consensus.coordination.watchable_keyspace import WatchableKeySpace
from duckraft.engine.consensus.raft import membership as group
from duckraft.engine.consensus.raft.disk_log import DiskLog
from duckraft.engine.consensus.raft.node import Node
from duckraft.engine.retry import until

from .high_water import HighWaterMarks
from .links.links import Links
from .raft_channel import RaftChannel

CHANNEL = 1
_GROUP = "coordination store"
_LEAVE_S = 1.0
_LOOK_S = 0.01


class Coordination(ABC):
    """Takes part from the moment it is made, until `close`. Also a context manager.

    store: the coordination store. members: of the cluster.
    """

    store: Store
    members: Membership

    @abstractmethod
    def leader(self) -> int | None:
        """The node that leads the store, if one does and it is known."""

    @abstractmethod
    def check(self) -> None:
        """Raise StoreUnavailableError if the store has lost keys: who is not in it may be a member all the same."""

    @abstractmethod
    def look_after(self, replicas: Collection[int] | None) -> str:
        """Have the store in order, as far as this node can; why it cannot be used now, or nothing.

        replicas: the nodes that have the database, if this one is the primary, which knows.
        """

    @abstractmethod
    def change_membership(self, change: group.Change, timeout_s: float) -> None:
        """Change which nodes keep the store. Raises StoreUnavailableError."""

    @abstractmethod
    def attending(self, member: Member) -> AbstractContextManager[Callable[[], bool]]:
        """While a member is there. Gives whether it is still in contact with the store. Raises errors.Error."""

    def server(self) -> Node | None:
        """This node's Raft server, if the nodes keep the store."""
        return None

    @abstractmethod
    def hand_over(self) -> None:
        """If this node leads the store, have another one do so, if one can at once."""

    @abstractmethod
    def close(self) -> None:
        """Take part no longer. Closing twice is fine."""

    def __enter__(self) -> Coordination:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class OwnCoordination(Coordination):
    """This node in the Raft group that keeps the store. founds: whether the group begins with this node alone."""

    def __init__(
        self, directory: Path, links: Links, high_water: HighWaterMarks, *, founds: bool = False
    ) -> None:
        """Raises LogDamagedError, OperationalError."""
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
        return self.node.status().leader

    def check(self) -> None:
        """The group has one cluster's keys, and loses none."""

    def look_after(self, replicas: Collection[int] | None) -> str:  # noqa: ARG002
        """It does so itself, and while most nodes are gone, statements say so."""
        return ""

    def change_membership(self, change: group.Change, timeout_s: float) -> None:
        self.node.change_membership(change, timeout_s)

    def attending(self, member: Member) -> AbstractContextManager[Callable[[], bool]]:  # noqa: ARG002
        """Without a lease, whose renewals would keep the log from quiescing."""
        return nullcontext(lambda: self.leader() is not None)

    def server(self) -> Node:
        return self.node

    def hand_over(self) -> None:
        status = self.node.status()
        others = {
            number: match for number, match in status.matches.items() if number in status.membership.voters
        }
        if status.leads and others:
            self.node.transfer_leadership(max(others, key=lambda number: others[number]))
            until(lambda: not self.node.status().leads, _LEAVE_S, _LOOK_S)

    def close(self) -> None:
        self.store.close()
        self.node.close()
