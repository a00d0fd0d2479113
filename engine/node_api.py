"""This is the interface from which a node assembles replication, groups, backups and alerts around a database."""

from typing import TYPE_CHECKING

from .lazy import interface

if TYPE_CHECKING:
    from .access.native import native_names
    from .admin.cluster_lookup import cluster_of
    from .admin.measurements.checksums import decode as decode_checksums
    from .admin.measurements.checksums import encode as encode_checksums
    from .admin.measurements.inactive_alerts import is_healthy
    from .admin.measurements.machine import HealthProblem, host_health_problems
    from .admin.measurements.meter import encode as encode_reading
    from .admin.measurements.meter import take_reading
    from .admin.measurements.survey import survey
    from .admin.system_tables.cluster_wide import PER_NODE_TABLES
    from .admin.system_tables.registry import LOCAL_TABLES
    from .backup import service
    from .backup.archiver import Archiver
    from .backup.outlines import add_outline, expire_outlines, group_location
    from .backup.replay import ReplayPolicy
    from .backup.salvage.directories import DirectoryCopier, read_raft_log
    from .backup.salvage.salvage import salvage_into
    from .catalog.archive_settings import ArchiveSettings
    from .catalog.resharding import Stage, Task
    from .catalog.store import NEWEST_FORMAT
    from .cluster.distributed.connections.load_stream import LoadStream
    from .cluster.distributed.connections.metadata_group import is_primary
    from .cluster.distributed.ddl.schema_changes import finish
    from .cluster.distributed.queries.shuffle_source import offer
    from .cluster.distributed.transactions.commit_driver import forget_decisions, resolve_abandoned
    from .cluster.distributed.transactions.deadlocks import RECOVERY, break_deadlocks
    from .cluster.replication import base_backup
    from .cluster.replication.bootstrap import bootstrap_from, check_source
    from .cluster.replication.failures import BaseBackupNeededError, not_primary
    from .cluster.replication.journal import SETTINGS, Journal
    from .cluster.replication.records import Kind, Record
    from .cluster.replication.replica import LAGGING_ENTRIES, Replica
    from .executor import fencing
    from .executor.remote.failover_wait import no_primary_error
    from .executor.remote.group_sessions import groups_of
    from .executor.remote.session import primary_changed
    from .gateway.participants.markers import is_coordinator
    from .gateway.results.shuffle_output import ShuffleOutput, read_pieces, rows_unavailable_error
    from .gateway.schema.table_format import track_formats
    from .gateway.services.access_control import EMBEDDED
    from .gateway.services.backups import Status
    from .gateway.services.cluster import (
        ClusterEvent,
        NodeState,
        PrimarySession,
        ReplicaChecksums,
        ReplicaState,
    )
    from .gateway.services.groups import GroupSession, GroupState, Offer, groups_used
    from .monitoring.alerts.snapshots import decode as decode_alerts
    from .monitoring.alerts.snapshots import encode as encode_alerts
    from .monitoring.alerts.watch import AlertWatch
    from .monitoring.alerts.webhook import Origin
    from .monitoring.host.cpu import available_cores
    from .monitoring.host.memory import default_memory_limit
    from .planner.load_balancer import Reader
    from .settings import ALL_NODES, CLUSTER_SETTINGS, UNNAMED, Balancer
    from .sharding.rebalancing.advice import Move
    from .sharding.rebalancing.rules import advise
    from .sharding.rebalancing.schedule import AdviceScheduler
    from .sharding.rebalancing.state import State
    from .transactions.distributed.steps import HOME
    from .transactions.distributed.two_phase_commit import DECISION_RETENTION_S
else:
    __getattr__ = interface(__name__)
