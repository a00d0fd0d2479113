"""The cluster as the engine of one of its nodes sees it; an embedded database has none (`Gateway.cluster` is None).

Every node of a cluster has a replica of the whole database. One of them is the primary: changes are made there and go
to the others by one replicated log. Positions are indexes of that log: they only grow, and what a replica that has
applied a position shows is the same on every node.
Leaves to others: how that is done (`replication`), which statements go where (`cluster/forwarding/forwarding.py`), what
admin commands say of it (`admin`).
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping, Sequence
from typing import TYPE_CHECKING, Protocol

from ...lazy import dataclass
from ...node_requests import Request
from ...parser.consistency import Consistency
from ...tasks import Task

if TYPE_CHECKING:
    import pyarrow as pa

    from ...consensus.coordination.store import Store
    from ...errors import Error, Notice
    from ...planner.balancing import Reader
    from ...settings import Balancer
    from ...storage.checksum import Checksums
    from ...types import Parameters, Row
    from ..results.query_start import WantsArrow
    from ..results.result import Result
    from .sessions import Client


@dataclass(frozen=True, slots=True)
class ReplicaState:
    """The replica of one node, as the asked node knows it.

    role: `primary`, `replica`, `learner` (it has no vote yet) or `unknown`. position: up to where it has the log.
    applied: up to where it shows it; None if that is not known here. lag_entries, lag_bytes: what it lacks of the
    primary's log. lag_s: how old the oldest entry is that it lacks; 0 if it lacks none; None if that is not known.
    in_sync: whether a SYNC commit waits for it.
    """

    node: str
    role: str
    is_present: bool
    position: int
    applied: int | None
    lag_entries: int | None
    lag_bytes: int | None
    lag_s: float | None
    in_sync: bool


@dataclass(frozen=True, slots=True)
class ClusterEvent:
    """Something that happened to the cluster, as this node saw it. at: in seconds since 1970.

    kind: one word, such as `primary` (there is a new one), `no_primary`, `joined`, `removed`, `lost`.
    """

    at: float
    kind: str
    node: str
    message: str


@dataclass(frozen=True, slots=True)
class NodeState:
    """A member of the cluster.

    state: `active` or `draining`. is_present: whether it is heard from. health: from 0, of no use, to 100.
    recovery: what happens when it comes back after a failure: `immediate`, `delayed 30s`, `manual`. ailments: why its
    health is not 100. clock_ahead_s: by how much its clock is ahead of the asked node's; None if that is not known.
    is_joining: whether it still copies the database, or has just done so; it was never heard from. duckdb: the version
    of its DuckDB; empty if that is not known.
    """

    name: str
    address: str
    zone: str
    state: str
    is_present: bool
    is_leader: bool
    is_primary: bool
    version: str
    health: int
    recovery: str
    ailments: tuple[str, ...] = ()
    clock_ahead_s: float | None = None
    is_joining: bool = False
    duckdb: str = ""


@dataclass(frozen=True, slots=True)
class ReplicaChecksums:
    """What a node's replica holds. position: up to where it had applied the log then."""

    node: str
    position: int
    checksums: Checksums


class PrimarySession(Protocol):
    """A session at the primary, used like one of the embedded database."""

    def execute(self, sql: str, parameters: Parameters = None, *, arrow: WantsArrow | None = None) -> Result:
        """Run one statement there. Raises errors.Error; `outcome_known` is false if the connection was lost."""
        ...

    def submit(self, batch: Sequence[Request], arrow: WantsArrow | None = None) -> Task[Result]:
        """Run requests there in one round trip, as `Session.submit` does. Raises as `execute`.

        Unless the task has moved to a thread, its result can be read without a wait.
        """
        ...

    @property
    def takes_rows(self) -> bool:
        """Whether `hand_in` works: a primary of an earlier version does not know it."""
        ...

    def hand_in(self, rows: pa.RecordBatch | None) -> None:
        """Send some rows ahead: the next statement reads all of them as the table `storage.rows.HANDED_IN`.

        None: they shall be forgotten. Raises errors.Error.
        """
        ...

    def take_notices(self) -> list[Notice]:
        """What there is to tell about the statements that succeeded since the last call."""
        ...

    def cancel(self) -> None:
        """Stop what runs there; any thread may call it."""
        ...

    def close(self) -> None:
        """End it. Closing twice is fine."""
        ...

    @property
    def in_transaction(self) -> bool:
        """Whether BEGIN has begun a transaction there that is not ended."""
        ...

    @property
    def closed(self) -> bool:
        """Whether it was closed, or the connection was lost."""
        ...


class SharedReads(Protocol):
    """How other nodes help a query of this one to read; see `executor/queries/replica_scan.py`. Nodes go by their
    numbers.

    Every method may be called from any thread.
    """

    def readers(self) -> tuple[Sequence[Reader], Balancer]:
        """The nodes that can read now, this one first, and how to deal shards to them."""
        ...

    def mark(self, request: bytes, look: Callable[[], None], timeout_s: float) -> str:
        """Put a mark into the cluster's log, and return its name when it had its turn here.

        Then `look` was called, by another thread, and the nodes that the request names have their snapshots or will
        have them (`executor/queries/replica_snapshots.py`): all show just what stands before the mark. Raises
        errors.Error.
        """
        ...

    def hold(self, node: int, mark: str, timeout_s: float) -> Callable[[], None]:
        """Have a node keep its snapshots of a mark until what this returns is called, which never raises.

        Returns when they are there. Raises errors.Error.
        """
        ...

    def read(self, node: int, mark: str, shard: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        """The rows of a query (`storage/operations.py`) on a node's snapshot of a shard of the database.

        None now and then while there are none yet. Raises errors.Error; closing it stops the query there.
        """
        ...


class Cluster(Protocol):
    """Every method may be called from any thread."""

    @property
    def node(self) -> str:
        """The name of this node."""
        ...

    @property
    def store(self) -> Store:
        """The coordination store."""
        ...

    # What statements need.

    @property
    def is_primary(self) -> bool:
        """Whether changes can be made here now. No promise: a commit finds out."""
        ...

    def is_primary_still(self, timeout_s: float) -> bool:
        """Whether no other node had become the primary when this was asked. False if nobody can tell in time."""
        ...

    @property
    def has_quorum(self) -> bool:
        """Whether most nodes are there, as far as was heard: if not, waiting for a primary is of no use."""
        ...

    @property
    def without_primary_s(self) -> float | None:
        """For how long no primary is known, once that is longer than an election takes; None before, and with one."""
        ...

    @property
    def position(self) -> int:
        """Up to where the log is applied here."""
        ...

    def open_session(self, client: Client, timeout_s: float) -> PrimarySession:
        """A session at the primary, for the same client; waits for a failover that is under way.

        Raises OperationalError (57P03) if there is no primary in time.
        """
        ...

    def open_reader(self, node: str, client: Client, timeout_s: float) -> PrimarySession:
        """A session at another node, for the same client and for what changes nothing. Raises errors.Error."""
        ...

    def wait_readable(
        self,
        consistency: Consistency,
        timeout_s: float,
        *,
        max_staleness_s: float = 0.0,
        position: int = 0,
        only_definitions: bool = False,
    ) -> None:
        """Return when this node shows what such a read must include, and at least `position`.

        only_definitions: of that, the catalog is enough, whatever rows are still to come.
        On the primary, STRONG means that it is the primary still. Raises OperationalError (57P03, retryable).
        """
        ...

    @property
    def reads(self) -> SharedReads:
        """What queries need that several nodes read."""
        ...

    # What admin commands tell. What this node has heard counts, so that it can be asked when there is no quorum.

    def nodes(self) -> Sequence[NodeState]:
        """The members, by name."""
        ...

    def replicas(self) -> Sequence[ReplicaState]:
        """The replica of each member, by name."""
        ...

    def events(self) -> Sequence[ClusterEvent]:
        """What happened lately, oldest first; a bounded number."""
        ...

    def rows_elsewhere(self, table: str, timeout_s: float) -> Mapping[str, Sequence[Row] | Error]:
        """The rows of a system table on each other node, by its name, or why it did not tell them in time."""
        ...

    def sessions_elsewhere(self, identity: str, timeout_s: float) -> int:
        """How many sessions a role has on the other nodes, of those that answer in time."""
        ...

    def measured_elsewhere(self, timeout_s: float) -> Mapping[str, bytes]:
        """What each other node has measured, as `admin/measurements/meter.py` encodes it, of those that answer in
        time."""
        ...

    def configuration(self) -> dict[str, str]:
        """All settings of the cluster with their values, defaults too."""
        ...

    def changed_configuration(self, known: Mapping[str, str], timeout_s: float) -> dict[str, str] | None:
        """As `configuration`, once that is no longer `known`; None if that takes longer."""
        ...

    # What they do. All wait in steps, asking `storage.interruption.check()`, so that their statement can be cancelled.
    # They raise StoreUnavailableError or OperationalError, besides what they say.

    def configure(self, name: str, value: str | None) -> None:
        """Set a setting on all nodes; None resets it. Raises ProgrammingError (42704, 22023)."""
        ...

    def fail_over(self, to: str | None, timeout_s: float) -> str:
        """Make another node the primary, in order: no statement fails. to: None for the best one. Who it is now.

        Raises ProgrammingError (42704) for no such node, OperationalError (55000) for one that cannot.
        """
        ...

    def drain(self, node: str, timeout_s: float) -> None:
        """Have a node give up its offices and take no new ones; its clients may stay until they leave."""
        ...

    def resume(self, node: str) -> None:
        """Have a drained node take part again."""
        ...

    def remove(self, node: str, timeout_s: float) -> None:
        """Have a node belong to the cluster no longer. Raises OperationalError (55006) if it is there, undrained."""
        ...

    def set_recovery(self, node: str, strategy: str) -> None:
        """What happens when the node comes back after a failure; see `NodeState.recovery`."""
        ...

    def checksums(self, timeout_s: float) -> Sequence[ReplicaChecksums]:
        """Those of the replica of each member that is there, by name, all as of the same position."""
        ...

    def own_checksums(self) -> ReplicaChecksums:
        """On the primary: its own, whatever replicas do. Raises errors.Error, also when its statement must stop."""
        ...

    def restart(self, node: str, timeout_s: float) -> None:
        """Have a node stop gracefully and run the installed program again. Raises errors.Error.

        Returns when it reports again; for this node, at once.
        """
        ...

    def repair(self, node: str, timeout_s: float) -> None:
        """Have a node throw its replica away and take a copy of the primary's; return when it follows again.

        Raises ProgrammingError (42704) for no such node, OperationalError (55000) for the primary itself.
        """
        ...
