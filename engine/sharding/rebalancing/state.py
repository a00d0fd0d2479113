"""What the rules are told: nodes, groups and tables as they were measured, and the limits that they should keep.

Loads are statements a second. A trend is by how much a figure grows in a second; None where none is known.
Leaves to others: measuring (`admin/measurements/survey.py`).
"""

from __future__ import annotations

from ...lazy import dataclass

HOME = ""
"""In the place of a group, for a shard that all nodes have."""

_KEPT_FREE = 0.01
"""The share of a disk below which it counts as full."""


@dataclass(frozen=True, slots=True)
class Limits:
    """shard_bytes, shard_load: beyond these a shard is too large, or too busy. replicas: None for all nodes."""

    shard_bytes: int
    shard_load: float
    replicas: int | None = None


@dataclass(frozen=True, slots=True)
class Node:
    """A member of the cluster. zone: empty if not known. free_bytes: of its disk; None if it has not told."""

    name: str
    zone: str = ""
    is_drained: bool = False
    is_present: bool = True
    reads: float = 0.0
    writes: float = 0.0
    free_bytes: int | None = None
    disk_bytes: int | None = None
    free_trend: float | None = None

    @property
    def load(self) -> float:
        """Reads and writes."""
        return self.reads + self.writes

    @property
    def can_take(self) -> bool:
        """Whether it may be given more to keep."""
        return self.is_present and not self.is_drained

    def has_room(self, size: int) -> bool:
        """Whether rows of this size fit on its disk, and the log that brings them."""
        return self.free_bytes is None or self.free_bytes - 2 * size > _KEPT_FREE * (self.disk_bytes or 0)


@dataclass(frozen=True, slots=True)
class Group:
    """A group of nodes. nodes: also those that were removed from the cluster. primary: None while it has none, or tells
    nothing. present: those that are there. is_formed: whether the cluster has formed it: nobody chose its nodes.
    """

    name: str
    nodes: tuple[str, ...]
    primary: str | None
    present: tuple[str, ...]
    is_formed: bool = True

    @property
    def is_whole(self) -> bool:
        """Whether it works, on all its nodes."""
        return self.primary is not None and len(self.present) == len(self.nodes)


@dataclass(frozen=True, slots=True)
class Key:
    """A shard key that was asked for. values: as SQL, without parentheses. part: the range or hash part that has it.

    earlier, later: what it adds to the load of the first and of the second half of the time that was measured.
    """

    values: str
    part: int
    earlier: float
    later: float

    @property
    def load(self) -> float:
        """Its load over all of that time."""
        return self.earlier + self.later


@dataclass(frozen=True, slots=True)
class Shard:
    """A shard of a table; over groups, all that one group has of it.

    parts: how many ranges or hash parts that is. keys: a sample; those of ranges in their order.
    """

    number: int
    group: str = HOME
    bytes: int = 0
    reads: float = 0.0
    writes: float = 0.0
    parts: int = 1
    keys: tuple[Key, ...] = ()
    bytes_trend: float | None = None
    load_trend: float | None = None

    @property
    def load(self) -> float:
        """Reads and writes."""
        return self.reads + self.writes


@dataclass(frozen=True, slots=True)
class Table:
    """A table; for the rules, with those that are co-located, since they move together.

    name: as SQL. kind: of its strategy. is_pinned: whether somebody has said where it is, or it cannot leave.
    is_changing: whether a task about it is unfinished. beside: the names of the co-located ones that are counted in.
    """

    name: str
    kind: str
    shards: tuple[Shard, ...]
    is_pinned: bool = False
    is_changing: bool = False
    beside: tuple[str, ...] = ()

    @property
    def groups(self) -> tuple[str, ...]:
        """Those that have rows of it; none if all nodes have it."""
        return tuple(shard.group for shard in self.shards if shard.group != HOME)


@dataclass(frozen=True, slots=True)
class State:
    """All that is known at one moment."""

    limits: Limits
    nodes: tuple[Node, ...] = ()
    groups: tuple[Group, ...] = ()
    tables: tuple[Table, ...] = ()

    def node(self, name: str) -> Node | None:
        """The member of this name; None for one that was removed."""
        return next((node for node in self.nodes if node.name == name), None)

    def stays(self, name: str) -> bool:
        """Whether a node is a member that is not drained."""
        node = self.node(name)
        return node is not None and not node.is_drained

    def tables_in(self, group: Group) -> list[Table]:
        """Those that have rows in a group."""
        return [table for table in self.tables if group.name in table.groups]

    def shards_in(self, group: str) -> list[Shard]:
        """What a group has of each table."""
        return [shard for table in self.tables for shard in table.shards if shard.group == group]

    def bytes_in(self, group: str) -> int:
        """The size of all that a group has."""
        return sum(shard.bytes for shard in self.shards_in(group))

    def load_in(self, group: str) -> float:
        """The load of all that a group has."""
        return sum(shard.load for shard in self.shards_in(group))

    def has_room(self, group: Group, size: int) -> bool:
        """Whether rows of this size fit on all nodes of a group."""
        return all(node.has_room(size) for node in self.nodes if node.name in group.nodes)
