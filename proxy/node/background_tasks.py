"""A cluster node runs background tasks, none of which blocks a statement.

The node exchanges status reports with the other members, and acts on them through leadership management
(`leadership.py`), events (`events.py`) and the coordination store. `duckraft.engine.consensus.raft` runs elections, and
`cluster.py` exposes the state to sessions.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence

from duckraft.engine.consensus.api import ClusterConfiguration, Member, MemberState
from duckraft.engine.data_api import VERSION_WITH_DIRECTIVES, duck
from duckraft.engine.node_api import NEWEST_FORMAT, Replica, track_formats
from duckraft.engine.parser.api import milliseconds
from duckraft.engine.version import __version__

from ..memory import trim_malloc
from .cluster_state import ClusterState
from .coordination import Coordination
from .events import Events
from .failure_detector import FailureDetector
from .freshness import Freshness
from .health import Health
from .high_water import HighWaterMarks
from .leadership import Leadership
from .links.links import Links
from .periodic_task import PeriodicTask
from .primary_monitor import PrimaryMonitor
from .reports import IDLE_INTERVAL_S, INTERVAL_S, PROTOCOL_VERSION, ReceivedReport, Report, Reports

RECOVERY = "recovery."
"""The setting for a node's recovery strategy is named with this prefix and the node's name."""
IMMEDIATE = "immediate"
_HEALTH_S = 2.0
_STORE_S = 1.0
_TRIM_S = 30.0


class BackgroundTasks:
    """These tasks run from `start` until `close`. Their components are public attributes.

    `has_failed` means that the node is returning from a failure, so its recovery strategy applies. `give_up` is called
    for a node that is silent while another is the primary, so that requests to it can be abandoned.
    """

    def __init__(
        self,
        links: Links,
        replica: Replica,
        coordination: Coordination,
        configuration: ClusterConfiguration,
        high_water: HighWaterMarks,
        *,
        has_failed: bool = False,
        give_up: Callable[[int], None] = lambda _: None,
    ) -> None:
        self._links = links
        self._replica = replica
        self._coordination = coordination
        self._high_water = high_water
        self._has_failed = has_failed
        self._abandon_requests = give_up
        self._health = Health(replica.gateway)
        with replica.gateway.internal_connection() as connection:
            self._threads = int(duck.rows(connection, "SELECT system.main.current_setting('threads')")[0][0])
        self._started_at = time.time()
        self._store_error = ""
        self._trimmed_s = time.monotonic()
        self.events = Events(replica.gateway.monitor.cluster_events, links.shown)
        self.state = ClusterState(coordination, configuration, self.events)
        self.reports = Reports(links, self._report)
        self.detector = FailureDetector(links, self.reports, self.state)
        self.primary_monitor = PrimaryMonitor(replica, self.state, self.reports, self.detector)
        self.freshness = Freshness(links, replica, self.state, self.detector)
        self.leadership = Leadership(links, replica, self.state, self.reports, self.detector)
        track_formats(replica.gateway, self._catalog_formats)
        self._replicas_keep_up = True
        self._report_task: PeriodicTask | None = None
        self._periodic_tasks: list[PeriodicTask] = []
        self.watchers: list[Callable[[], None]] = []
        """`wake_tasks` calls these callbacks."""

    def start(self) -> None:
        """Start the node's periodic status reports and health probes, and follow the coordination store.

        They begin with the last known members and settings, since the store may be unavailable.
        """
        self._apply_settings()
        self._replica.journal.ack_policy.is_present = lambda number: (
            self.detector.is_present(number) and not self.detector.is_full(number)
        )
        self._replica.journal.may_load = lambda: self._replicas_keep_up
        self._replica.gateway.transactions.prepared.may_log_by_reference = lambda: (
            self.reports.all_can_replay(
                self._replica.journal.driver.status().membership.members, VERSION_WITH_DIRECTIVES
            )
        )
        self.state.start(self._on_settings_changed)
        self._report_task = PeriodicTask("reports", self._tick, INTERVAL_S)
        self._periodic_tasks = [self._report_task, PeriodicTask("health", self._health.tick, _HEALTH_S)]
        if self._coordination.server() is None:
            self._periodic_tasks.append(PeriodicTask("coordination", self._maintain_store, _STORE_S))
        self._links.on_loss = self.wake_tasks

    def wake_tasks(self) -> None:
        """Run the periodic status exchange now and notify `watchers`, after a link, role or state change.

        This never blocks.
        """
        if self._report_task is not None:
            self._report_task.wake()
        for watcher in self.watchers:
            watcher()

    def close(self) -> None:
        """Stop all tasks. This is idempotent."""
        self.state.close()
        for task in self._periodic_tasks:
            task.close()
        self.leadership.close()
        self._health.close()

    def coordinator(self) -> int | None:
        """Return the number of the node that leads the coordination store, or None."""
        return self._coordination.leader()

    def _catalog_formats(self) -> dict[str, int | None]:
        """Return the newest catalog format that each other node supports, by name, with None if unknown."""
        names = {member.number: member.name for member in self.state.members}
        numbers = {*names, *self._replica.journal.driver.status().membership.members}
        formats = self.reports.catalog_formats(numbers - {self._links.me.number})
        return {names.get(number, str(number)): known for number, known in formats.items()}

    def _tick(self) -> None:
        """Exchange status reports with the other nodes, and update liveness, events, staleness and leadership.

        This also abandons the requests to silent nodes, and tells Raft when the link to its leader is lost.
        """
        self.detector.tick(INTERVAL_S if self._report_task is None else self._report_task.interval_s)
        members = self.state.members
        own = self.reports.exchange({member.number for member in members} - {self._links.me.number})
        received = self.reports.heard()
        for number, peer in received.items():
            self._high_water.merge_marks(number, peer.report.marks)
        self.primary_monitor.tick()
        self._record_events(members, received)
        self.freshness.tick(own.applied)
        others = {number for number in received if self.detector.is_present(number)} - {self._links.me.number}
        self._replicas_keep_up = not any(map(self.reports.is_lagging, others))
        status = self._replica.journal.driver.status()
        self.detector.expect(status.membership.voters)
        if status.leader is not None and not status.leads and self._links.is_lost(status.leader):
            self._replica.journal.driver.report_unreachable(status.leader)
        for member in members:
            if status.leader not in (None, member.number) and self.detector.is_silent(member.number):
                self._abandon_requests(member.number)
        self.leadership.tick(own)
        self._tune_raft_groups()

    def _tune_raft_groups(self) -> None:
        """Tell the Raft groups whether they may stop heartbeats when idle, and how much to extend timeouts.

        While the database's group is idle, also report less often, and return free memory to the system.
        """
        data, store = self._replica.journal.driver, self._coordination.server()
        slack_s = self.detector.slack_s()
        for log in (data,) if store is None else (data, store):
            log.advise(
                may_quiesce=self.detector.allows_quiescence(log.status().membership.members), slack_s=slack_s
            )
        is_idle, now_s = data.status().is_quiescent, time.monotonic()
        if self._report_task is not None:
            self._report_task.interval_s = IDLE_INTERVAL_S if is_idle else INTERVAL_S
        if is_idle and now_s > self._trimmed_s + _TRIM_S:
            self._trimmed_s = now_s
            trim_malloc()

    def _record_events(self, members: Sequence[Member], received: Mapping[int, ReceivedReport]) -> None:
        """Record cluster events for changes in the nodes' liveness and reports, and for a missing primary."""
        self.events.compare(
            {member.name for member in members if self.detector.is_present(member.number)},
            received,
            awaited={member.name for member in members if member.state is not MemberState.DRAINING},
            vacant_s=self.primary_monitor.no_primary_s(),
        )

    def _report(self) -> Report:
        """Build this node's status report for the others: its role, log position, health, load and versions."""
        status, replica = self._replica.journal.driver.status(), self._replica
        health, ailments = self._health.state(
            status, is_full=replica.is_full, slack_s=self.detector.slack_s()
        )
        behind_bytes = {str(number): replica.journal.bytes_after(at) for number, at in status.matches.items()}
        return Report(
            name=self._links.me.name,
            version=__version__,
            is_primary=replica.is_primary,
            term=status.term,
            position=status.last_index,
            applied=replica.journal.position,
            health=health,
            ailments=ailments,
            behind_bytes=behind_bytes if replica.is_primary else None,
            threads=self._threads,
            running=sum(session.is_running for session in replica.gateway.sessions.members()),
            is_full=status.is_full,
            started_at=self._started_at,
            duckdb=duck.VERSION,
            marks=self._high_water.own(),
            has_leader=status.leader is not None,
            operations_version=VERSION_WITH_DIRECTIVES,
            protocol_version=PROTOCOL_VERSION,
            catalog_format=NEWEST_FORMAT,
            is_serving=self.leadership.is_serving,
            delay_s=round(self.detector.delay_s, 3),
        )

    def _maintain_store(self) -> None:
        """Maintain the external coordination store, and record an event when it fails or recovers."""
        replicas = self._replica.journal.driver.status().membership.members
        trouble = self._coordination.maintain(replicas if self._replica.is_primary else None)
        if bool(trouble) != bool(self._store_error):
            message = "the coordination store is available again"
            if trouble:
                message = f"cluster membership and settings cannot be changed: {trouble}"
            self.events.note("coordination", self._links.me.name, message)
        self._store_error = trouble

    def _on_settings_changed(self) -> None:
        """Apply updated cluster settings, and then the recovery strategy if this node returns from a failure."""
        self._apply_settings()
        self._recover()

    def _apply_settings(self) -> None:
        """Pass the cluster's replication mode, heartbeat interval and failure timeout to the Raft log."""
        settings, journal = self.state.settings, self._replica.journal
        journal.ack_policy.mode = settings.replication_mode
        journal.driver.set_timeouts(settings.heartbeat_interval_s, settings.failure_timeout_s)

    def _recover(self) -> None:
        """Apply the recovery strategy once after a failure: allow leadership now, after a delay, or manually."""
        if not self._has_failed:
            return
        strategy = self.state.texts.get(RECOVERY + self._links.me.name, IMMEDIATE)
        if strategy.startswith("delayed"):
            self.leadership.delay(milliseconds(strategy.removeprefix("delayed"), "recovery") / 1000)
        elif strategy == "manual":
            self._coordination.members.set_state(self._links.me.name, MemberState.DRAINING)
        self._has_failed = False
