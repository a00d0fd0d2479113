"""The cluster state is the input of the rules: measurements of nodes, groups and tables, and their limits.

Loads are in statements per second. A trend is growth per second, or None if unknown. `admin/measurements/survey.py`
takes the measurements.
"""

from __future__ import annotations

from ...lazy import dataclass

HOME = ""
"""This stands for the metadata group, whose shards all nodes have."""

_MIN_FREE_SHARE = 0.01
"""A disk counts as full when less than this share of it is free."""


@dataclass(frozen=True, slots=True)
class Limits:
    """A shard is too large above `shard_bytes`, and too busy above `shard_load`. `replicas` is None for all nodes."""

    shard_bytes: int
    shard_load: float
    replicas: int | None = None


@dataclass(frozen=True, slots=True)
class Node:
    """This is a cluster member. `zone` is empty if unknown, and `free_bytes` is None until it is reported."""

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
        """Return the sum of reads and writes per second."""
        return self.reads + self.writes

    @property
    def accepts_replicas(self) -> bool:
        """Return whether the node may receive more replicas."""
        return self.is_present and not self.is_drained

    def has_disk_space(self, size: int) -> bool:
        """Return whether `size` bytes of rows, and the log that transfers them, fit on the disk."""
        return self.free_bytes is None or self.free_bytes - 2 * size > _MIN_FREE_SHARE * (
            self.disk_bytes or 0
        )


@dataclass(frozen=True, slots=True)
class Group:
    """This is a replication group. `nodes` includes removed nodes, and `present` only reachable ones.

    `primary` is None if the group has none or does not report. `is_formed` means that the cluster, not an operator,
    chose its nodes.
    """

    name: str
    nodes: tuple[str, ...]
    primary: str | None
    present: tuple[str, ...]
    is_formed: bool = True

    @property
    def is_whole(self) -> bool:
        """Return whether the group has a primary and all its nodes are reachable."""
        return self.primary is not None and len(self.present) == len(self.nodes)


@dataclass(frozen=True, slots=True)
class Key:
    """This is a sampled shard key. `values` is its SQL without parentheses, and `part` its range or hash partition.

    `earlier` and `later` are its load in the first and second half of the measurement period.
    """

    values: str
    part: int
    earlier: float
    later: float

    @property
    def load(self) -> float:
        """Return the key's load over the whole period."""
        return self.earlier + self.later


@dataclass(frozen=True, slots=True)
class Shard:
    """This is a shard of a table, or one group's whole share of a distributed table.

    `parts` counts its ranges or hash partitions. `keys` is a sample, which is sorted for range sharding.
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
        """Return the sum of reads and writes per second."""
        return self.reads + self.writes


@dataclass(frozen=True, slots=True)
class Table:
    """This is a table together with the co-located tables named in `colocated`, since they move together.

    `name` is SQL, and `kind` names the strategy. `is_pinned` means that its placement is explicit or cannot change, and
    `is_changing` that it has an unfinished task.
    """

    name: str
    kind: str
    shards: tuple[Shard, ...]
    is_pinned: bool = False
    is_changing: bool = False
    colocated: tuple[str, ...] = ()

    @property
    def groups(self) -> tuple[str, ...]:
        """Return the groups that store the table, or none if it is not distributed."""
        return tuple(shard.group for shard in self.shards if shard.group != HOME)


@dataclass(frozen=True, slots=True)
class State:
    """A `State` holds all measurements at one point in time."""

    limits: Limits
    nodes: tuple[Node, ...] = ()
    groups: tuple[Group, ...] = ()
    tables: tuple[Table, ...] = ()

    def node(self, name: str) -> Node | None:
        """Return the node with this name, or None if it was removed."""
        return next((node for node in self.nodes if node.name == name), None)

    def stays(self, name: str) -> bool:
        """Return whether a node is a member and is not drained."""
        node = self.node(name)
        return node is not None and not node.is_drained

    def tables_in(self, group: Group) -> list[Table]:
        """Return the tables that have a shard in a group."""
        return [table for table in self.tables if group.name in table.groups]

    def shards_in(self, group: str) -> list[Shard]:
        """Return a group's shard of each table."""
        return [shard for table in self.tables for shard in table.shards if shard.group == group]

    def bytes_in(self, group: str) -> int:
        """Return the total size of a group's shards."""
        return sum(shard.bytes for shard in self.shards_in(group))

    def load_in(self, group: str) -> float:
        """Return the total load of a group's shards."""
        return sum(shard.load for shard in self.shards_in(group))

    def has_disk_space(self, group: Group, size: int) -> bool:
        """Return whether `size` bytes of rows fit on every node of a group."""
        return all(node.has_disk_space(size) for node in self.nodes if node.name in group.nodes)
