"""A node implements `duckraft.engine.gateway.services.cluster.Cluster` for its sessions.

Status comes from the nodes' recent reports, so it is available without a quorum. See
`duckraft.engine.cluster.replication` for replication, `background_tasks.py` for background work, and `links` for
connections.
"""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from duckraft.engine import interruption
from duckraft.engine.api import Client
from duckraft.engine.consensus.api import (
    Change,
    ChangeKind,
    ClusterConfiguration,
    Member,
    Membership,
    MemberState,
    Store,
    validate_setting,
)
from duckraft.engine.errors import Error, OperationalError, ProgrammingError, SerializationError
from duckraft.engine.node_api import (
    ClusterEvent,
    Kind,
    NodeState,
    PrimarySession,
    Record,
    Replica,
    ReplicaChecksums,
    ReplicaState,
    decode_checksums,
    encode_checksums,
)
from duckraft.engine.parser.api import Consistency
from duckraft.engine.retry import attempts, until
from duckraft.engine.types import Row

from .background_tasks import RECOVERY, BackgroundTasks
from .links.links import Links
from .links.services import Peer
from .liveness import REMOVAL
from .overview import Overview
from .peer_queries import PeerQueries
from .replica_reads import NodeReads
from .reports import primary_among

_STEP_S = 0.05
_REQUEST_TIMEOUT_S = 10.0
_NOTIFY_S = 1.0
_UNREACHABLE = "08001"
_HAND_OVER, _REPAIR, _MARK, _CHECKSUMS = "hand-over", "repair", "mark", "checksums"
_RESTART = "restart"

ChangeGroups = Callable[[Change, float], None]
"""This callback applies a membership change to all Raft groups of the cluster, within a timeout."""


class NodeCluster:
    """A `NodeCluster` is the cluster as seen from a node with a running replica. It is thread-safe.

    `open_session` opens a session on the node with a given number, and `restart` restarts this node.
    """

    def __init__(
        self,
        links: Links,
        replica: Replica,
        members: Membership,
        configuration: ClusterConfiguration,
        tasks: BackgroundTasks,
        change_groups: ChangeGroups,
        open_session: Callable[[int, Client, float], PrimarySession],
        restart: Callable[[], None],
    ) -> None:
        self._restart = restart
        self.node = links.me.name
        self._links = links
        self._replica = replica
        self._members = members
        self._configuration = configuration
        self._reports = tasks.reports
        self._tasks = tasks
        self._state = tasks.state
        self._detector = tasks.detector
        self._change_groups = change_groups
        self._open_session = open_session
        self.reads = NodeReads(links, replica, tasks)
        self._overview = Overview(replica, tasks)
        self._peer_queries = PeerQueries(links, replica.gateway, tasks)
        links.serve(_HAND_OVER, self._answer_hand_over)
        links.serve(_REPAIR, self._answer_repair)
        links.serve(_RESTART, self._answer_restart)
        links.serve(_MARK, self._answer_mark)
        links.serve(_CHECKSUMS, self._answer_checksums)

    @property
    def store(self) -> Store:
        """Return the coordination store."""
        return self._members.store

    # Support for statements.

    @property
    def is_primary(self) -> bool:
        """Return whether this node currently accepts writes."""
        return self._replica.is_primary

    def confirm_primary(self, timeout_s: float) -> bool:
        """Confirm that no other node had become primary at the time of the call. Return False on a timeout."""
        journal = self._replica.journal
        if not journal.has_leader_lease():
            try:
                journal.barriers.index(timeout_s)
            except OperationalError:
                return False
        return self._leads_open_term

    @property
    def _leads_open_term(self) -> bool:
        """Return whether this node is the primary of the latest term that it knows, and has applied the earlier ones.

        `is_primary` is not enough after a read barrier: another leader may have answered before the replica noticed.
        """
        journal = self._replica.journal
        status = journal.driver.status()
        return self.is_primary and status.leads and journal.is_open(status.term)

    @property
    def has_quorum(self) -> bool:
        """Return whether a majority of the voters is reachable and can accept writes. Learners do not count."""
        voters, detector = self._replica.journal.driver.status().membership.voters, self._detector
        fit = [number for number in voters if detector.answers(number) and not detector.is_full(number)]
        return not voters or 2 * len(fit) > len(voters)

    @property
    def without_primary_s(self) -> float | None:
        """Return how long there has been no primary, or None unless that exceeds a normal election."""
        return self._tasks.primary_monitor.overdue_s()

    @property
    def position(self) -> int:
        """Return the log position that this node has applied."""
        return self._replica.journal.position

    def open_session(self, client: Client, timeout_s: float) -> PrimarySession:
        """Open a session on the primary. Raises OperationalError (57P03) if no primary appears in time."""
        ends_at = time.monotonic() + timeout_s
        for _ in attempts(timeout_s, min(_STEP_S, timeout_s)):
            number = self._primary()
            if number is not None and number != self._links.me.number:
                return self._open_session(number, client, max(_STEP_S, ends_at - time.monotonic()))
            self._check_disks()
        raise OperationalError(
            "there is no primary at the moment",
            sqlstate="57P03",
            hint="A majority of the nodes must be able to reach each other. Check SHOW NODES.",
            retryable=True,
        )

    def open_reader(self, node: str, client: Client, timeout_s: float) -> PrimarySession:
        """Open a read-only session on another node. Raises errors.Error."""
        return self._open_session(self._member(node).number, replace(client, is_reader=True), timeout_s)

    def wait_readable(
        self,
        consistency: Consistency,
        timeout_s: float,
        *,
        max_staleness_s: float = 0.0,
        position: int = 0,
        only_definitions: bool = False,
    ) -> None:
        """Wait until this node has applied what the consistency level requires. Raises OperationalError (57P03)."""
        journal = self._replica.journal
        if consistency is Consistency.WEAK:
            return
        if consistency is Consistency.STRONG or self._is_too_stale(consistency, max_staleness_s):
            if self.is_primary and journal.has_leader_lease():
                return
            self._check_disks(of_this_node=True)
            position = max(position, journal.barriers.index(timeout_s))
            if self._leads_open_term:
                return  # As under a lease: the commits that a primary is still applying are not acknowledged.
        journal.pacing.suspend_pacing()
        wait_for_position = journal.wait_catalog if only_definitions else journal.wait_applied
        if position and not wait_for_position(position, timeout_s):
            raise OperationalError(
                "this node is lagging and has not yet applied the commits that the read requires",
                sqlstate="57P03",
                hint="Retry the statement, or allow stale reads with SET consistency = 'weak'.",
                retryable=True,
            )

    def _is_too_stale(self, consistency: Consistency, max_staleness_s: float) -> bool:
        """Return whether this replica's staleness exceeds the cluster's lag limit or a bounded read's own."""
        limit_s = self._state.settings.replica_lag_limit_s
        if consistency is Consistency.BOUNDED:
            limit_s = max_staleness_s if limit_s is None else min(limit_s, max_staleness_s)
        return limit_s is not None and self._tasks.freshness.staleness_s() > limit_s

    def _primary(self) -> int | None:
        """Return the number of the Raft leader as far as this node knows, or None."""
        status = self._replica.journal.driver.status()
        if not status.is_full:
            return status.leader
        received = self._reports.heard()  # With a full disk, the local Raft state is stale.
        return primary_among(
            {number: peer for number, peer in received.items() if number != self._links.me.number}
        )

    def _with_full_disk(self, members: Iterable[Member]) -> list[str]:
        """Return the names of the members whose disks are full."""
        return [member.name for member in members if self._detector.is_full(member.number)]

    def _check_disks(self, *, of_this_node: bool = False) -> None:
        """Raise OperationalError (53100) if full disks leave the cluster without a primary.

        With `of_this_node`, also raise if a full disk keeps this node from replicating.
        """
        if of_this_node and self._replica.is_full and self.has_quorum:
            raise OperationalError(
                f'disk is full on node "{self.node}": it cannot apply new commits',
                sqlstate="53100",
                hint="Free disk space on that node, use another node, or allow stale reads with SET consistency = "
                "'weak'.",
            )
        if self._primary() is not None or self.has_quorum:
            return
        if full := self._with_full_disk(self._state.members):
            raise OperationalError(
                f"too few nodes can accept writes: the disk is full on {', '.join(full)}",
                sqlstate="53100",
                hint="Free disk space on those nodes. The cluster then resumes automatically.",
            )

    # Status for admin commands.

    def nodes(self) -> Sequence[NodeState]:
        """Return the state of each member, sorted by name."""
        return self._overview.nodes()

    def replicas(self) -> Sequence[ReplicaState]:
        """Return the state of each member's replica, sorted by name."""
        return self._overview.replicas()

    def events(self) -> Sequence[ClusterEvent]:
        """Return the recent cluster events, oldest first."""
        return self._tasks.events.latest()

    def peer_system_rows(self, table: str, timeout_s: float) -> Mapping[str, Sequence[Row] | Error]:
        """Return a system table's rows from each other node, or the error if a node did not answer in time."""
        return self._peer_queries.ask(table, timeout_s)

    def count_peer_sessions(self, identity: str, timeout_s: float) -> int:
        """Count a role's sessions on the other nodes that answer in time."""
        return self._peer_queries.sessions_of(identity, timeout_s)

    def peer_measurements(self, timeout_s: float) -> Mapping[str, bytes]:
        """Return the encoded load measurements of each other node that answers in time, by node name."""
        return self._peer_queries.measured(timeout_s)

    def configuration(self) -> dict[str, str]:
        """Return all cluster settings with their values."""
        return self._state.values()

    def wait_for_configuration_change(
        self, known: Mapping[str, str], timeout_s: float
    ) -> dict[str, str] | None:
        """Wait until the cluster settings differ from `known` and return them, or None on a timeout."""
        return self.configuration() if until(lambda: self.configuration() != known, timeout_s) else None

    # Actions of admin commands.

    def configure(self, name: str, value: str | None) -> None:
        """Validate a cluster setting and save it in the coordination store. A `value` of None resets it."""
        while True:
            now = self._configuration.read()
            text = validate_setting(now.settings, name, value)
            try:
                if value is None:
                    self._configuration.reset(name.lower(), based_on=now.version)
                else:
                    self._configuration.set(name.lower(), text, based_on=now.version)
                return
            except SerializationError:
                continue

    def fail_over(self, to: str | None, timeout_s: float) -> str:
        """Perform a planned failover, and return the name of the new primary."""
        target = None if to is None else self._member(to)
        if target is not None and target.state is MemberState.DRAINING:
            raise OperationalError(
                f'node "{target.name}" is drained and cannot become the primary',
                sqlstate="55000",
                hint=f"RESUME NODE {target.name} first.",
            )
        until(lambda: self._primary() or not self.has_quorum, timeout_s)
        primary = self._primary()
        if primary is None:
            raise _no_primary()
        if target is not None and primary == target.number:
            return target.name
        return self._hand_over(primary, None if target is None else target.number, timeout_s)

    def _hand_over(self, primary: int, number: int | None, timeout_s: float) -> str:
        """Make the primary transfer leadership to node `number` (None for any), and return the new one's name."""
        if primary == self._links.me.number:
            self._tasks.leadership.hand_over(number, timeout_s)
        else:
            request = json.dumps([number, timeout_s]).encode()
            try:
                b"".join(self._links.ask(primary, _HAND_OVER, request, timeout_s + _REQUEST_TIMEOUT_S))
            except OperationalError as error:
                if error.sqlstate != _UNREACHABLE:
                    raise
                raise _no_primary() from None  # The primary has just become unreachable.
        until(
            lambda: self._is_new_primary_reported(self._primary(), but=primary) or not self.has_quorum,
            timeout_s,
        )
        now = self._primary()
        if now is None:
            raise _no_primary("the primary stepped down, and no other node could take over")
        return next((member.name for member in self._state.members if member.number == now), str(now))

    def _is_new_primary_reported(self, primary: int | None, *, but: int) -> bool:
        """Return whether `primary` differs from `but` and has reported its role, so that status queries show it."""
        received = self._reports.heard().get(primary or 0)
        return primary != but and received is not None and received.report.is_primary

    def drain(self, node: str, timeout_s: float) -> None:
        """Drain a node: it hands over any leadership, and accepts none until it is resumed."""
        member = self._member(node)
        self._members.set_state(node, MemberState.DRAINING)
        if self._primary() == member.number:
            self._hand_over(member.number, None, timeout_s)

    def resume(self, node: str) -> None:
        """Return a drained node to service."""
        self._member(node)
        self._members.set_state(node, MemberState.ACTIVE)

    def remove(self, node: str, timeout_s: float) -> None:
        """Remove a node from the cluster. A running node must be drained first."""
        member = self._member(node)
        is_present = self._detector.is_present(member.number)
        if is_present and member.state is not MemberState.DRAINING:
            raise OperationalError(
                f'node "{node}" is still running and may be in use',
                sqlstate="55006",
                hint=f"DRAIN NODE {node} first.",
            )
        self._change_groups(Change(ChangeKind.REMOVE, member.number), timeout_s)
        if is_present:
            with suppress(Error):  # If the node misses this notice, it finds out later by itself.
                b"".join(self._links.ask(member.number, REMOVAL, b"", _NOTIFY_S))
        self._members.remove(node)

    def set_recovery(self, node: str, strategy: str) -> None:
        """Set the recovery strategy that a node follows when it returns after a failure."""
        self._member(node)
        self._configuration.set(RECOVERY + node, strategy)

    def checksums(self, timeout_s: float) -> Sequence[ReplicaChecksums]:
        """Return the checksums of every reachable replica, all taken at the same log position."""
        run = secrets.token_hex(8)
        present = {node.name for node in self.nodes() if node.is_present}
        members = [member for member in self._state.members if member.name in present]
        primary = self._primary()
        if primary is None:
            raise OperationalError("cannot compare replicas: there is no primary", sqlstate="57P03")
        if primary == self._links.me.number:
            self._replica.journal.append(Record(Kind.MARK, run))
        else:
            b"".join(self._links.ask(primary, _MARK, run.encode(), _REQUEST_TIMEOUT_S))
        request = json.dumps([run, timeout_s]).encode()
        found = []
        for member in members:
            interruption.check()
            if member.number == self._links.me.number:
                at, parts = self._replica.checksums.result(run, timeout_s)
            else:
                response = b"".join(self._links.ask(member.number, _CHECKSUMS, request, timeout_s))
                head, _, rest = response.partition(b"\n")
                at, parts = int(head), decode_checksums(rest)
            found.append(ReplicaChecksums(member.name, at, parts))
        return sorted(found, key=lambda replica: replica.node)

    def own_checksums(self) -> ReplicaChecksums:
        """Checksum this node's data at a newly appended log position, and return the result. Primary only."""
        run, runs = secrets.token_hex(8), self._replica.checksums
        self._replica.journal.append(Record(Kind.MARK, run))
        while not runs.has_ended(run, 0.05) and self.is_primary:
            interruption.check()
        return ReplicaChecksums(self.node, *runs.result(run, 0))

    def repair(self, node: str, timeout_s: float) -> None:
        """Make a node copy the primary's files, and wait until it is replicating again."""
        member = self._member(node)
        if member.number == self._primary():
            raise OperationalError(
                f'cannot repair node "{node}" because it is the primary',
                sqlstate="55000",
                hint="Run FAILOVER first, then repair the node.",
            )
        if member.number == self._links.me.number:
            raise OperationalError(
                "cannot repair the node that this session is connected to",
                sqlstate="55000",
                hint="Run the statement on another node.",
            )
        before = self._started_at(member)
        b"".join(self._links.ask(member.number, _REPAIR, b"", _REQUEST_TIMEOUT_S))

        def follows() -> bool:
            """Return whether the node has restarted and caught up with the primary."""
            return self._started_at(member) != before and any(
                replica.node == node and replica.is_present and replica.lag_entries == 0
                for replica in self.replicas()
            )

        if not until(follows, timeout_s):
            raise OperationalError(
                f'node "{node}" has not resumed replication yet', sqlstate="57P03", retryable=True
            )

    def restart(self, node: str, timeout_s: float) -> None:
        """Restart a node's process, and wait until it reports again. For this node, return at once."""
        member = self._member(node)
        if member.number == self._links.me.number:
            self._restart()
            return
        before = self._started_at(member)
        b"".join(self._links.ask(member.number, _RESTART, b"", _REQUEST_TIMEOUT_S))
        if not until(lambda: self._started_at(member) != before, timeout_s):
            raise OperationalError(
                f'node "{node}" has not come back after its restart',
                sqlstate="57P03",
                hint="See its log. No further node was restarted.",
            )

    def _started_at(self, member: Member) -> float | None:
        """Return the Unix time at which a node last started, or None if there is no report from it."""
        received = self._reports.heard().get(member.number)
        return None if received is None else received.report.started_at

    def _member(self, name: str) -> Member:
        """Return the cluster member with this name. Raises ProgrammingError if there is none."""
        for member in self._state.members:
            if member.name == name:
                return member
        raise ProgrammingError(
            f'node "{name}" does not exist', sqlstate="42704", hint="Use SHOW NODES to list the nodes."
        )

    # Handlers for requests from other nodes.

    def _answer_hand_over(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Transfer this node's leadership at another node's request, and send an empty reply."""
        target, timeout_s = json.loads(request)
        self._tasks.leadership.hand_over(target, timeout_s)
        return [b""]

    def _answer_repair(self, peer: Peer, _: bytes) -> Iterable[bytes]:
        """Abandon the local replica at another node's request, so that it is copied again from the primary."""
        self._replica.give_up(f"repair requested by node {peer.node.name}")
        return [b""]

    def _answer_restart(self, peer: Peer, _: bytes) -> Iterable[bytes]:
        """Record an event and restart this node, at another node's request."""
        self._tasks.events.record_node_event(
            "restart", self.node, f"restarts at the request of {peer.node.name}"
        )
        self._restart()
        return [b""]

    def _answer_mark(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Append the log record at which all replicas take their checksums, at another node's request."""
        self._replica.journal.append(Record(Kind.MARK, request.decode()))
        return [b""]

    def _answer_checksums(self, _: Peer, request: bytes) -> Iterable[bytes]:
        """Wait for this replica's checksums of a run, and reply with them and their log position."""
        run, timeout_s = json.loads(request)
        position, checksums = self._replica.checksums.result(run, timeout_s)
        return [b"%d\n" % position, encode_checksums(checksums)]


def _no_primary(what: str = "there is no primary to hand over leadership") -> OperationalError:
    """Return the retryable error (57P03) for a failover that finds or leaves no primary."""
    return OperationalError(
        what,
        sqlstate="57P03",
        hint="A majority of the nodes must be able to reach each other. Check SHOW NODES.",
        retryable=True,
    )
