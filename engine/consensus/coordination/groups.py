"""The coordination store records the replication groups, their nodes, and the addresses on which those listen.

Each group is a cluster of its own, whose nodes run on nodes of this cluster.

A name belongs to one group at a time, and an ID is never reused. A node's files of a group stay recorded until the node
reports them deleted, even after the group is dropped. `duckraft.proxy.node.groups` runs the nodes.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import field, replace
from itertools import count

from ...errors import ProgrammingError
from ...lazy import dataclass
from .group_placement import new_groups
from .mirror import Mirror
from .store import (
    TIMEOUT_S,
    Aspect,
    Compare,
    Delete,
    KeyValue,
    Operation,
    Put,
    Relation,
    Store,
    Transaction,
    absent,
    unchanged,
)

PREFIX = b"groups/"
_RECORD = PREFIX + b"record/"
_ADDRESS = PREFIX + b"address/"
_LEFT = PREFIX + b"left/"


@dataclass(frozen=True, slots=True)
class Group:
    """A `Group` is the record of one replication group.

    `id` is also the ID of the group's cluster. `nodes` names nodes of this cluster. The first one bootstraps the
    group's cluster, exactly once, and `is_founded` says whether it has. `addresses` maps each node to its peer address
    within the group. `is_formed` says whether the group was created automatically.
    """

    name: str
    id: str
    nodes: tuple[str, ...]
    is_founded: bool = False
    addresses: Mapping[str, str] = field(default_factory=dict[str, str])
    is_formed: bool = False


@dataclass(frozen=True, slots=True)
class KnownGroups:
    """`KnownGroups` lists the groups by name. `left` maps a group ID to former nodes that still have its files."""

    groups: tuple[Group, ...] = ()
    left: Mapping[str, tuple[str, ...]] = field(default_factory=dict[str, tuple[str, ...]])

    def find(self, name: str) -> Group | None:
        """Return the group with this name, ignoring case, or None."""
        return next((group for group in self.groups if group.name.lower() == name.lower()), None)

    def free_names(self) -> Iterator[str]:
        """Yield unused names for automatically created groups."""
        return (name for number in count(1) if self.find(name := f"g{number}") is None)


class GroupRecords:
    """`GroupRecords` reads and writes the group records in a store. All methods raise StoreUnavailableError."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def create(self, name: str, nodes: Sequence[str], *, timeout_s: float = TIMEOUT_S) -> Group:
        """Record a new group. Raises ProgrammingError (42710) if the name is taken."""
        group = Group(name, secrets.token_hex(16), tuple(nodes))
        creating = Transaction((absent(_key(name)),), (_put(group),))
        if not self._store.commit(creating, timeout_s=timeout_s).succeeded:
            raise ProgrammingError(
                f'replication group "{name}" already exists',
                sqlstate="42710",
                hint="SHOW GROUPS lists the groups.",
            )
        return group

    def begin_with(self, groups: Sequence[Group], *, timeout_s: float = TIMEOUT_S) -> None:
        """Record the initial groups of a new cluster."""
        self._store.commit(Transaction(then=tuple(map(_put, groups))), timeout_s=timeout_s)

    def form(self, zones: Mapping[str, str], replicas: int, *, timeout_s: float = TIMEOUT_S) -> None:
        """Create groups of `replicas` nodes for the nodes that are in none, if there are at least that many.

        `zones` maps each eligible node to its zone, which is empty if unknown.
        """
        known = self.read(timeout_s=timeout_s)
        free = [node for node in zones if not any(node in group.nodes for group in known.groups)]
        if len(free) < replicas:
            return
        names = known.free_names()
        formed = new_groups(free, zones, [group.nodes for group in known.groups], replicas)
        new = [Group(next(names), secrets.token_hex(16), nodes, is_formed=True) for nodes in formed]
        conditions = tuple(absent(_key(group.name)) for group in new)
        self._store.commit(Transaction(conditions, tuple(map(_put, new))), timeout_s=timeout_s)

    def drop(self, name: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Drop a group, whose nodes then clean up its files. Raises ProgrammingError (42704) if it does not exist."""
        while True:
            entry = self._store.get(_key(name), timeout_s=timeout_s)
            if entry is None:
                raise no_such_group(name)
            group = _decode_group(entry)
            is_unchanged, leaving = self._leftover_update(group, group.nodes, timeout_s)
            ending = (Delete(entry.key), Delete(_ADDRESS + f"{group.id}/".encode(), prefix=True), leaving)
            dropping = Transaction((unchanged(entry), is_unchanged), ending)
            if self._store.commit(dropping, timeout_s=timeout_s).succeeded:
                return

    def place(self, name: str, nodes: Sequence[str], *, timeout_s: float = TIMEOUT_S) -> None:
        """Assign a group to exactly these nodes. Raises ProgrammingError (42704) if it does not exist."""
        while True:
            entry = self._store.get(_key(name), timeout_s=timeout_s)
            if entry is None:
                raise no_such_group(name)
            group = _decode_group(entry)
            gone = [node for node in group.nodes if node not in nodes]
            is_unchanged, leaving = self._leftover_update(group, gone, timeout_s)
            changes: list[Operation] = [
                _put(replace(group, nodes=tuple(nodes))),
                *(Delete(_ADDRESS + f"{group.id}/{node}".encode()) for node in gone),
                *([leaving] if gone else []),
            ]
            placing = Transaction((unchanged(entry), is_unchanged), tuple(changes))
            if self._store.commit(placing, timeout_s=timeout_s).succeeded:
                return

    def _leftover_update(self, group: Group, nodes: Sequence[str], timeout_s: float) -> tuple[Compare, Put]:
        """Return a compare-and-set condition and `Put` that list nodes as still having a former group's files."""
        key = _LEFT + group.id.encode()
        before = self._store.get(key, timeout_s=timeout_s)
        known = [] if before is None else json.loads(before.value)
        is_unchanged = absent(key) if before is None else unchanged(before)
        return is_unchanged, Put(key, json.dumps(sorted({*known, *nodes})).encode())

    def record_founded(self, group: Group, *, timeout_s: float = TIMEOUT_S) -> None:
        """Record that the first node has bootstrapped the group's cluster. From now on, nodes can only join it."""
        entry = self._store.get(_key(group.name), timeout_s=timeout_s)
        if entry is not None and (known := _decode_group(entry)).id == group.id:
            founding = Transaction((unchanged(entry),), (_put(replace(known, is_founded=True)),))
            self._store.commit(founding, timeout_s=timeout_s)

    def record_address(self, group: Group, node: str, address: str, *, timeout_s: float = TIMEOUT_S) -> None:
        """Record the address on which a node of the group listens, unless the group has been dropped."""
        exists = Compare(_key(group.name), Aspect.VERSION, Relation.GREATER, 0)
        putting = Put(_ADDRESS + f"{group.id}/{node}".encode(), address.encode())
        self._store.commit(Transaction((exists,), (putting,)), timeout_s=timeout_s)

    def forget(self, id: str, node: str, *, timeout_s: float = TIMEOUT_S) -> None:  # noqa: A002
        """Record that a node has deleted its files of a group that it has left."""
        key = _LEFT + id.encode()
        while (entry := self._store.get(key, timeout_s=timeout_s)) is not None:
            left = [member for member in json.loads(entry.value) if member != node]
            after: Operation = Put(key, json.dumps(left).encode()) if left else Delete(key)
            if self._store.commit(Transaction((unchanged(entry),), (after,)), timeout_s=timeout_s).succeeded:
                return

    def read(self, *, serializable: bool = False, timeout_s: float = TIMEOUT_S) -> KnownGroups:
        """Return the current group records."""
        return decode_groups(self._store.list(PREFIX, serializable=serializable, timeout_s=timeout_s).entries)

    def follow(self) -> Mirror[KnownGroups]:
        """Return a local copy of the replication groups' records, which its `poll` keeps up to date."""
        return Mirror(self._store, PREFIX, decode_groups)


def member_name(node: str, number: int) -> str:
    """Return a node's name in its replication groups, `<node>.<number>`, unique even if names are reused."""
    return f"{node}.{number}"


def node_of_member(name: str) -> str:
    """Return the name of the node that a member of a group's cluster runs on."""
    return name.rpartition(".")[0]


def no_such_group(name: str) -> ProgrammingError:
    """Return the error for an unknown group name."""
    return ProgrammingError(
        f'replication group "{name}" does not exist', sqlstate="42704", hint="SHOW GROUPS lists the groups."
    )


def _key(name: str) -> bytes:
    """Return the store key of a group's record, which ignores the case of its name."""
    return _RECORD + name.lower().encode()


def _put(group: Group) -> Put:
    """Return the `Put` that stores a group's record as JSON, without its addresses."""
    fields = {"name": group.name, "id": group.id, "nodes": group.nodes, "is_founded": group.is_founded}
    return Put(_key(group.name), json.dumps(fields | {"is_formed": group.is_formed}).encode())


def _decode_group(entry: KeyValue, addresses: Mapping[str, str] | None = None) -> Group:
    """Decode a group's stored record, and add the given addresses of its nodes."""
    fields = json.loads(entry.value)
    is_formed = fields.get("is_formed", False)
    return Group(
        fields["name"], fields["id"], tuple(fields["nodes"]), fields["is_founded"], addresses or {}, is_formed
    )


def decode_groups(entries: Iterable[KeyValue]) -> KnownGroups:
    """Decode the store's entries into all groups, with their addresses and the nodes with leftover files."""
    records: list[KeyValue] = []
    addresses: dict[str, dict[str, str]] = {}
    left: dict[str, tuple[str, ...]] = {}
    for entry in sorted(entries, key=lambda entry: entry.key):
        if entry.key.startswith(_RECORD):
            records.append(entry)
        elif entry.key.startswith(_ADDRESS):
            id_, _, node = entry.key.removeprefix(_ADDRESS).decode().partition("/")
            addresses.setdefault(id_, {})[node] = entry.value.decode()
        elif entry.key.startswith(_LEFT):
            left[entry.key.removeprefix(_LEFT).decode()] = tuple(json.loads(entry.value))
    groups = (_decode_group(record, addresses.get(json.loads(record.value)["id"])) for record in records)
    return KnownGroups(tuple(groups), left)
