"""The engine reaches replication groups through an interface.

Each group is a cluster with its own duckraft database. The database that is distributed over the groups treats each as
one large shard. `duckraft.proxy.node` runs the groups, and `cluster/distributed` decides what to send them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Protocol

from ...lazy import dataclass
from ...node_requests import Execute
from .cluster import PrimarySession

if TYPE_CHECKING:
    from ...catalog.model import Catalog
    from .sessions import Client


@dataclass(frozen=True, slots=True)
class GroupState:
    """A `GroupState` describes a replication group.

    `nodes` are its members, and `present` those that are alive and have joined. `primary` is None if there is none or
    it is unknown. `is_formed` is true if the cluster chose its nodes.
    """

    name: str
    nodes: tuple[str, ...]
    primary: str | None
    present: tuple[str, ...]
    is_formed: bool = False


@dataclass(frozen=True, slots=True)
class Offer:
    """An `Offer` identifies shuffle output that a session in one group buffers for other groups.

    `place` is its node's address, and `name` is a secret. `rows` and `bytes` give its size; older nodes report 0.
    """

    place: str
    name: str
    rows: int = 0
    bytes: int = 0


class GroupSession(PrimarySession, Protocol):
    """A `GroupSession` is a session on a replication group's database."""

    is_legacy: bool
    """This is true if the node runs release 4ef8a8df or earlier."""
    has_row_locks: bool
    """This is true if the node answers the call `lock_rows`."""

    def offer(self, request: Execute, *, is_partitioned: bool) -> Offer:
        """Run a query, buffer its rows in this replication group, and return a handle for other groups to fetch.

        The rows stay until the next offer or the end of the transaction. `is_partitioned` means that they are
        partitioned (`cluster/distributed/queries/shuffle_source.py`). Raises errors.Error.
        """
        ...

    def take(self, request: Execute, offers: Sequence[Offer], part: int) -> None:
        """Run a statement over one partition of the shuffle outputs (`offers`) that replication groups have buffered.

        It reads them as the table `storage.rows.INPUT_ROWS`. Raises errors.Error.
        """
        ...

    def begin_load(self, request: Execute) -> None:
        """Start a statement that reads the rows uploaded so far, and all that follow. Raises errors.Error.

        `hand_in(None)` or any other statement aborts it.
        """
        ...

    def end_load(self) -> int:
        """End the upload and return the number of rows written, or raise the statement's errors.Error."""
        ...

    def release(self) -> str:
        """Return a secret with which another connection can `adopt` this session while this connection is open."""
        ...

    def adopt(self, secret: str) -> None:
        """Take over the session, and open transaction, that another connection released under `secret`.

        Raises errors.Error.
        """
        ...


class Groups(Protocol):
    """`Groups` gives access to the replication groups. All methods are thread-safe."""

    def names(self) -> Sequence[str]:
        """Return the group names in their defined order."""
        ...

    def states(self) -> Sequence[GroupState]:
        """Return each replication group's members, live nodes and primary, in the order of `names`.

        Unresponsive nodes cause a short delay.
        """
        ...

    def are_healthy(self) -> bool:
        """Return whether every group had a primary, healthy replicas and no lock waits a few seconds ago."""
        ...

    def release(self, group: str, nodes: Collection[str]) -> None:
        """Remove some, but not all, nodes from a group. Raises errors.Error if the group has no quorum."""
        ...

    def open_session(self, group: str, client: Client, timeout_s: float) -> GroupSession:
        """Open a session for a client on a group's primary.

        Groups have no roles and no `current_user`, so the caller must check privileges. Raises ProgrammingError (42704)
        for an unknown group, and OperationalError (57P03) if it cannot be reached in time.
        """
        ...

    def replicas(self, group: str) -> Sequence[str]:
        """Return the nodes believed able to serve a group's reads, with its primary, if any, first."""
        ...

    def open_reader(self, group: str, node: str, client: Client) -> GroupSession:
        """Open a session for reads on a given node of a replication group, without waiting for it to become reachable.

        The node must be one of `replicas`, and the caller must check privileges. Reads satisfy that session's `SET
        consistency`, or fail after a short wait (57P03).
        """
        ...


def groups_used(catalog: Catalog) -> set[str]:
    """Return the lowercase names of the groups that store shards, or may after resharding or a rollback."""
    used = [grouped.groups for grouped in catalog.grouped.values()]
    used += [(*task.groups, *task.wanted.groups) for task in catalog.resharding.unfinished]
    for level in () if catalog.uncommitted is None else catalog.uncommitted.levels:
        used += [grouped.groups for grouped in level.before.grouped.values()]
    return {group.lower() for groups in used for group in groups}


def tables_in(catalog: Catalog, group: str) -> Sequence[str]:
    """Return the tables that are stored in a group or are moving there, and so prevent dropping it."""
    used = [(grouped.table.name, grouped.groups) for grouped in catalog.grouped.values()]
    for task in catalog.resharding.unfinished:
        used += [(name, (*task.groups, *task.wanted.groups)) for _, name in task.names]
    return list(dict.fromkeys(name for name, groups in used if group.lower() in map(str.lower, groups)))
