"""The rows of SHOW NODES and SHOW REPLICAS are computed from one node's view of the cluster.

`reports.py` and `failure_detector.py` supply the data, and `duckraft.engine.admin.system_tables` presents it.
"""

from __future__ import annotations

from collections.abc import Sequence

from duckraft.engine.consensus.api import Member
from duckraft.engine.node_api import NodeState, Replica, ReplicaState

from .background_tasks import IMMEDIATE, RECOVERY, BackgroundTasks
from .reports import primary_among


class Overview:
    """An `Overview` summarizes the reports that one node has received. It is thread-safe."""

    def __init__(self, replica: Replica, tasks: BackgroundTasks) -> None:
        self._replica = replica
        self._tasks = tasks

    def nodes(self) -> Sequence[NodeState]:
        """Return each member's address, liveness, role, version and health for SHOW NODES, sorted by name."""
        received, state = self._tasks.reports.heard(), self._tasks.state
        coordinator, primary = self._tasks.coordinator(), self._tasks.primary_monitor.primary()

        def of(member: Member) -> NodeState:
            last = received.get(member.number)
            present = last if self._tasks.detector.is_present(member.number) else None
            return NodeState(
                name=member.name,
                address=member.address,
                zone=member.zone,
                state=member.state.value,
                is_present=present is not None,
                is_leader=member.number == coordinator,
                is_primary=member.number == primary and present is not None,
                version="" if last is None else last.report.version,
                health=0 if present is None else present.report.health,
                recovery=state.texts.get(RECOVERY + member.name, IMMEDIATE),
                ailments=() if present is None else present.report.ailments,
                clock_ahead_s=None if present is None else present.clock_ahead_s,
                is_joining=self._tasks.detector.must_retain_log(member.number),
                duckdb="" if last is None else last.report.duckdb,
            )

        return sorted(map(of, state.members), key=lambda node: node.name)

    def replicas(self) -> Sequence[ReplicaState]:
        """Return each replica's role, log position and lag for SHOW REPLICAS, sorted by node name."""
        reports, detector = self._tasks.reports, self._tasks.detector
        received, membership = reports.heard(), self._replica.journal.driver.status().membership
        primary, latest = self._tasks.primary_monitor.primary(), primary_among(received)
        newest = None if latest is None else received[latest].report
        behind_bytes = (None if newest is None else newest.behind_bytes) or {}

        def of(member: Member) -> ReplicaState:
            number = member.number
            report = received[number].report if number in received else None
            is_present = report is not None and detector.is_present(number)
            role = "unknown"
            if number == primary and is_present:
                role = "primary"
            elif number in membership.members:
                role = "replica" if number in membership.voters else "learner"
            is_primary = role == "primary"
            lag_s = None if report is None else reports.lag_s(report.applied)
            lag_entries = (
                None if report is None or newest is None else max(0, newest.position - report.applied)
            )
            return ReplicaState(
                node=member.name,
                role=role,
                is_present=is_present,
                position=0 if report is None else report.position,
                applied=None if report is None else report.applied,
                lag_entries=lag_entries,
                lag_bytes=0 if is_primary else behind_bytes.get(str(number)),
                lag_s=0.0 if is_primary else lag_s,
                in_sync=is_present and role in ("primary", "replica") and not detector.is_full(number),
            )

        return sorted(map(of, self._tasks.state.members), key=lambda replica: replica.node)
