"""Groups of nodes that keep shards of this database: what the engine needs of them.

Each group has a duckraft database of its own, kept by a cluster of its own. To the database that is sharded over them,
a group is one large shard.
Leaves to others: running the groups (`duckraft.proxy.node`), what is sent there (`cluster/distributed`).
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
    """A group. nodes: those that keep it. primary: where its changes are made; None while there is none, or nobody
    tells. present: the nodes that are there and have joined it. is_formed: whether the cluster has chosen its nodes.
    """

    name: str
    nodes: tuple[str, ...]
    primary: str | None
    present: tuple[str, ...]
    is_formed: bool = False


@dataclass(frozen=True, slots=True)
class Offer:
    """Rows that a session in a group keeps for those in others. place: where its node listens. name: a secret.

    rows, bytes: how much it is; 0 from nodes of earlier versions.
    """

    place: str
    name: str
    rows: int = 0
    bytes: int = 0


class GroupSession(PrimarySession, Protocol):
    """A session on the database of a group."""

    is_legacy: bool
    """Whether the node runs release 4ef8a8df or an earlier one."""

    def offer(self, request: Execute, *, is_dealt: bool) -> Offer:
        """Run a query, and keep its rows there until the next offer, or the end of the transaction.

        is_dealt: as `cluster/distributed/queries/shuffle_source.py` has it. Raises errors.Error.
        """
        ...

    def take(self, request: Execute, offers: Sequence[Offer], part: int) -> None:
        """Run a statement that reads a part of each offer as `storage.rows.HANDED_IN`. Raises errors.Error."""
        ...

    def begin_load(self, request: Execute) -> None:
        """Start a statement that reads the rows handed in so far, and all that follow. Raises errors.Error.

        Handing in None, or any statement, aborts it.
        """
        ...

    def end_load(self) -> int:
        """All rows were handed in. Returns how many the statement has written, or raises its errors.Error."""
        ...

    def release(self) -> str:
        """Allow another connection to `adopt` this session while this one is open; the secret for that."""
        ...

    def adopt(self, secret: str) -> None:
        """Continue a released session, with its open transaction, in the place of this one. Raises errors.Error."""
        ...


class Groups(Protocol):
    """Every method may be called from any thread."""

    def names(self) -> Sequence[str]:
        """Those that there are, in their order."""
        ...

    def states(self) -> Sequence[GroupState]:
        """How they are, in the same order, as their nodes tell. It takes a moment if some do not."""
        ...

    def are_untroubled(self) -> bool:
        """Whether each had a primary, all its replicas in good health, and no lock waits, a few seconds ago."""
        ...

    def release(self, group: str, nodes: Collection[str]) -> None:
        """Have nodes leave a group, which has others. Raises errors.Error if most of the group is not there."""
        ...

    def open_session(self, group: str, client: Client, timeout_s: float) -> GroupSession:
        """A session at the primary of a group, for the same client.

        A group knows no roles: what the client may do there is to be looked at here. `current_user` is nobody there.
        Raises ProgrammingError (42704) for no such group, OperationalError (57P03) if it cannot be reached in time.
        """
        ...

    def replicas(self, group: str) -> Sequence[str]:
        """The nodes at which a group can be read now, as far as was heard: its primary first, if it has one."""
        ...

    def open_reader(self, group: str, node: str, client: Client) -> GroupSession:
        """As `open_session`, at one of `replicas`, for what changes nothing. It waits for nobody.

        Its reads include what `SET consistency` says there, or are refused after a moment (57P03).
        """
        ...


def groups_used(catalog: Catalog) -> set[str]:
    """The groups that have shards of tables, or may come to have some, by their folded names."""
    used = [one.groups for one in catalog.grouped.values()]
    used += [(*task.groups, *task.wanted.groups) for task in catalog.resharding.unfinished]
    for level in () if catalog.uncommitted is None else catalog.uncommitted.levels:
        used += [one.groups for one in level.before.grouped.values()]
    return {group.lower() for groups in used for group in groups}


def tables_in(catalog: Catalog, group: str) -> Sequence[str]:
    """The tables that have shards in a group, or are on their way there: while there are some, it cannot be dropped."""
    used = [(one.table.name, one.groups) for one in catalog.grouped.values()]
    for task in catalog.resharding.unfinished:
        used += [(name, (*task.groups, *task.wanted.groups)) for _, name in task.names]
    return list(dict.fromkeys(name for name, groups in used if group.lower() in map(str.lower, groups)))
