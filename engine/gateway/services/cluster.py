"""`Gateway.cluster` is the engine's interface to its cluster. An embedded database has none.

Every node has a replica of the whole database. Writes run on the primary and reach the other nodes through one Raft
log. Positions are indexes into that log. They only grow, and replicas that have applied the same position have the same
data.

`replication` implements replication, `cluster/forwarding/forwarding.py` routes statements, and `admin` has the
administrative commands.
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

    from ...adapter.checksum import Checksums
    from ...consensus.coordination.store import Store
    from ...errors import Error, Notice
    from ...planner.load_balancer import Reader
    from ...settings import Balancer
    from ...types import Parameters, Row
    from ..results.query_start import WantsArrow
    from ..results.result import Result
    from .sessions import Client


@dataclass(frozen=True, slots=True)
class ReplicaState:
    """A `ReplicaState` describes one node's replica, as seen by the reporting node.

    - `role` is `primary`, `replica`, `learner` (not yet a voter) or `unknown`.
    - `position` is the last log entry received, and `applied` the last one applied (None if unknown here).
    - `lag_entries` and `lag_bytes` measure how much of the primary's log is missing.
    - `lag_s` is the age of the oldest missing entry: 0 if none is missing, None if unknown.
    - `in_sync` is true if SYNC commits wait for this replica.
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
    """A `ClusterEvent` is an event that this node observed at Unix time `at`.

    `kind` is one word, such as `primary` (a new primary), `no_primary`, `joined`, `removed` or `lost`.
    """

    at: float
    kind: str
    node: str
    message: str


@dataclass(frozen=True, slots=True)
class NodeState:
    """A `NodeState` describes a member of the cluster.

    - `state` is `active` or `draining`, and `is_present` is true while its heartbeats arrive.
    - `health` ranges from 0 (unusable) to 100, and `ailments` lists the problems that lower it.
    - `recovery` is the policy for rejoining after a failure: `immediate`, `delayed 30s` or `manual`.
    - `clock_ahead_s` is how far its clock is ahead of the reporting node's, or None if unknown.
    - `is_joining` means that it is copying the database, or has just finished, and has sent no heartbeat yet.
    - `duckdb` is its DuckDB version, or empty if unknown.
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
    """These are the checksums of a node's replica as of the applied log `position`."""

    node: str
    position: int
    checksums: Checksums


class PrimarySession(Protocol):
    """A `PrimarySession` is a remote session on the primary that is used like an embedded session."""

    has_batch_requests: bool
    """This is true if the node knows optional rows and `Execute.references`, unlike d5df641a and earlier releases."""

    def execute(self, sql: str, parameters: Parameters = None, *, arrow: WantsArrow | None = None) -> Result:
        """Run a statement remotely. Raises errors.Error; `outcome_known` is false if the connection was lost."""
        ...

    def submit(self, batch: Sequence[Request], arrow: WantsArrow | None = None) -> Task[Result]:
        """Run requests remotely in one round trip, like `Session.submit`. Raises the same errors as `execute`.

        Unless the task has moved to a thread, its result can be read without blocking.
        """
        ...

    @property
    def takes_rows(self) -> bool:
        """Return whether the primary accepts rows uploaded with `upload_rows`, which older versions do not."""
        ...

    def upload_rows(self, rows: pa.RecordBatch | None) -> None:
        """Upload rows that the next statement reads as the table `storage.rows.INPUT_ROWS`.

        None discards the rows uploaded so far. Raises errors.Error.
        """
        ...

    def take_notices(self) -> list[Notice]:
        """Return the notices of the statements that succeeded since the last call."""
        ...

    def cancel(self) -> None:
        """Cancel the running statement. Any thread may call this."""
        ...

    def close(self) -> None:
        """Close the session. This is idempotent."""
        ...

    @property
    def in_transaction(self) -> bool:
        """Return whether the remote session has an open explicit transaction."""
        ...

    @property
    def closed(self) -> bool:
        """Return whether the session was closed or its connection was lost."""
        ...


class SharedReads(Protocol):
    """`SharedReads` lets a local query scan shards on other nodes (`executor/queries/replica_scan.py`).

    Nodes are identified by number. All methods are thread-safe.
    """

    def readers(self) -> tuple[Sequence[Reader], Balancer]:
        """Return the nodes available for reads, this node first, and the policy that assigns shards to them."""
        ...

    def mark(self, request: bytes, take_snapshots: Callable[[], None], timeout_s: float) -> str:
        """Append a snapshot marker to the Raft log, and return its name once it has been applied locally.

        By then another thread has called `take_snapshots`, and the nodes named in `request` have taken or will take
        their snapshots (`executor/queries/replica_snapshots.py`). All snapshots contain exactly the entries before the
        marker. Raises errors.Error.
        """
        ...

    def hold(self, node: int, mark: str, timeout_s: float) -> Callable[[], None]:
        """Wait until a node has taken its read snapshots at a marker in the Raft log, and pin them.

        Raises errors.Error. The returned function releases them and never raises.
        """
        ...

    def read(self, node: int, mark: str, shard: int, query: bytes) -> Generator[pa.RecordBatch | None]:
        """Yield the rows of a query (`storage/operations.py`) on a node's snapshot of a database shard.

        It periodically yields None while no rows are ready. Closing the generator cancels the remote query. Raises
        errors.Error.
        """
        ...


class Cluster(Protocol):
    """`Cluster` is a node's interface to its cluster. All methods are thread-safe."""

    @property
    def node(self) -> str:
        """Return this node's name."""
        ...

    @property
    def store(self) -> Store:
        """Return the coordination store."""
        ...

    # Statements use the following members.

    @property
    def is_primary(self) -> bool:
        """Return whether this node believes that it is the primary. Only a commit confirms it."""
        ...

    def confirm_primary(self, timeout_s: float) -> bool:
        """Confirm that no other node was primary when the call began. Return False on timeout."""
        ...

    @property
    def has_quorum(self) -> bool:
        """Return whether a majority of nodes appears alive. Without one, waiting for a primary is futile."""
        ...

    @property
    def without_primary_s(self) -> float | None:
        """Return how long no primary has been known, or None unless that exceeds the time of an election."""
        ...

    @property
    def position(self) -> int:
        """Return the last log position applied on this node."""
        ...

    def open_session(self, client: Client, timeout_s: float) -> PrimarySession:
        """Open a session for a client on the primary, waiting for any failover in progress.

        Raises OperationalError (57P03) if there is no primary in time.
        """
        ...

    def open_reader(self, node: str, client: Client, timeout_s: float) -> PrimarySession:
        """Open a session for a client's reads on another node. Raises errors.Error."""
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
        """Wait until this node satisfies a consistency level and has applied at least `position`.

        With `only_definitions`, only the catalog must be that recent. On the primary, STRONG confirms its leadership.
        Raises OperationalError (57P03, retryable).
        """
        ...

    @property
    def reads(self) -> SharedReads:
        """Return the interface for queries that scan on several nodes."""
        ...

    # Admin commands read the following state. It is this node's view, so it is available without a quorum.

    def nodes(self) -> Sequence[NodeState]:
        """Return the members, sorted by name."""
        ...

    def replicas(self) -> Sequence[ReplicaState]:
        """Return each member's replica state, sorted by name."""
        ...

    def events(self) -> Sequence[ClusterEvent]:
        """Return a bounded number of recent events, oldest first."""
        ...

    def peer_system_rows(self, table: str, timeout_s: float) -> Mapping[str, Sequence[Row] | Error]:
        """Return each other node's rows of a system table, or its error or timeout, by node name."""
        ...

    def count_peer_sessions(self, identity: str, timeout_s: float) -> int:
        """Count a role's sessions on the other nodes that answer in time."""
        ...

    def peer_measurements(self, timeout_s: float) -> Mapping[str, bytes]:
        """Return the measurements (`admin/measurements/meter.py`) of each other node that answers in time."""
        ...

    def configuration(self) -> dict[str, str]:
        """Return all cluster settings, including those at their defaults."""
        ...

    def wait_for_configuration_change(
        self, known: Mapping[str, str], timeout_s: float
    ) -> dict[str, str] | None:
        """Wait until the configuration differs from `known` and return it, or return None on timeout."""
        ...

    # Admin commands call the following actions, which poll `interruption.check()` while waiting so that they can be
    # canceled. Besides the documented errors, they raise StoreUnavailableError or OperationalError.

    def configure(self, name: str, value: str | None) -> None:
        """Set a setting on all nodes; None resets it. Raises ProgrammingError (42704, 22023)."""
        ...

    def fail_over(self, to: str | None, timeout_s: float) -> str:
        """Switch the primary to `to` (None: the best candidate) without failing statements; return its name.

        Raises ProgrammingError (42704) for an unknown node, and OperationalError (55000) for an ineligible one.
        """
        ...

    def drain(self, node: str, timeout_s: float) -> None:
        """Move all leadership off a node and keep it from leading. Its clients may stay connected."""
        ...

    def resume(self, node: str) -> None:
        """Return a drained node to service."""
        ...

    def remove(self, node: str, timeout_s: float) -> None:
        """Remove a node from the cluster. Raises OperationalError (55006) if it is alive and not drained."""
        ...

    def set_recovery(self, node: str, strategy: str) -> None:
        """Set a node's policy for rejoining after a failure: `immediate`, `manual`, or one like `delayed 30s`."""
        ...

    def checksums(self, timeout_s: float) -> Sequence[ReplicaChecksums]:
        """Return the checksums of all live replicas at one log position, sorted by node name."""
        ...

    def own_checksums(self) -> ReplicaChecksums:
        """Return the primary's checksums without involving replicas. Raises errors.Error, also if canceled."""
        ...

    def restart(self, node: str, timeout_s: float) -> None:
        """Restart a node gracefully with the installed program. Raises errors.Error.

        This waits until the node reports again, except when a node restarts itself.
        """
        ...

    def repair(self, node: str, timeout_s: float) -> None:
        """Replace a node's replica with a copy of the primary's, and wait until it replicates again.

        Raises ProgrammingError (42704) for an unknown node, and OperationalError (55000) for the primary.
        """
        ...
