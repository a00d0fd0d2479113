"""A node's process is both a cluster member and a server for clients.

Components are always closed in reverse order of their start. A node that needs a new copy of the database, or whose
disk was full, restarts itself at the same addresses. A node that stops gracefully hands over its leadership first.

See `member.py` for membership, `duckraft.proxy.lifecycle` for clients, and `shell` for the options.
"""

from __future__ import annotations

import importlib
import logging
import pkgutil
import sys
import time
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial

from duckraft.engine.consensus.api import ClusterConfiguration, GroupRecords
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.node_api import BaseBackupNeededError
from duckraft.engine.retry import until

from ..address import Address
from ..lifecycle import Announce, prepare_process, serve_clients
from ..server import Server
from ..tls import certificates_in
from .alerts import SharedAlerts
from .archive_coordinator import ArchiveCoordinator
from .background_tasks import BackgroundTasks
from .balancer import Balancer
from .cancel_relay import CancelRelay
from .cluster import NodeCluster
from .groups.archive_service import ArchiveService
from .groups.condition import serve_condition
from .groups.groups import NodeGroups
from .groups.maintenance import MetadataGroupView
from .groups.member_status import StatusService
from .groups.recovery import GroupRecovery
from .groups.restore_placement import RestorePlacement
from .groups.warmup import warm_up
from .links.links import Links
from .member import ClusterMember, set_files_aside
from .memory_share import MemoryShare, with_machine_share
from .options import NodeOptions
from .periodic_task import PeriodicTask
from .sessions import NodeSessions

_HAND_OVER_S = 6.0
_LEADER_S = 0.4
"""This is longer than a heartbeat takes to arrive, and shorter than an election."""
_DISK_FULL_RETRY_S = 10.0
_SPREAD_S = 2.0
_MEMORY_S = 2.0
_TASKS_S = 2.0
_SESSION_RANGE, _SESSION_RANGES = 10_000_000, 100
"""Nodes behind one port number their sessions from different multiples of the first number, all within 32 bits."""
_DISK_FULL = "53100"
_PRELOADED = (
    "adapter",
    "admin.measurements",
    "archive",
    "cluster",
    "commands",
    "ddl",
    "disk",
    "dispatch",
    "dml",
    "executor",
    "file_formats",
    "gateway",
    "monitoring.alerts",
    "planner",
    "row_security",
    "storage",
    "transactions",
    "views",
    "wal",
)
SWITCH_S = 0.0005
"""This is Python's thread switch interval in a node.

A commit takes many short steps on several nodes. With the default of 5 ms, one busy session lengthens one in twenty
round trips between nodes from 1 ms to 25 ms.
"""

log = logging.getLogger("duckraft.node")


def preload() -> None:
    """Import what statements need: a new primary then does not keep them waiting, and forked processes share it."""
    for name in (*(f"duckraft.engine.{module}" for module in _PRELOADED), "duckraft.proxy.lines"):
        for module in pkgutil.walk_packages(importlib.import_module(name).__path__, f"{name}."):
            importlib.import_module(module.name)


def run_node(options: NodeOptions, announce: Announce) -> bool:
    """Run a node until a signal or statement stops it, and return whether that was RESTART.

    Call this on the main thread. Raises errors.Error.
    """
    prepare_process(options.clients)
    sys.setswitchinterval(SWITCH_S)
    options = replace(options, member=with_machine_share(options.member))
    has_served = False
    while True:
        addresses: dict[str, list[str]] = {"postgres": [], "lines": [], "quack": [], "api": [], "http": []}

        def note(protocol: str, address: Address, found: dict[str, list[str]] = addresses) -> None:
            found.setdefault(protocol, []).append(str(address))
            announce(protocol, address)

        try:
            return _run(options, note)
        except BaseBackupNeededError as error:
            log.warning("replacing the local database with a copy from another node: %s", error.message)
            set_files_aside(options.member.data)
        except OperationalError as error:
            has_served = has_served or any(addresses.values())
            if error.sqlstate != _DISK_FULL or not has_served:
                raise
            # A checkpoint filled the disk, so DuckDB must restart. The commits are safe in the Raft log.
            log.warning("restarting in %g s: %s", _DISK_FULL_RETRY_S, error.message)
            time.sleep(_DISK_FULL_RETRY_S)
        if any(addresses.values()):
            postgres, lines, quack, api = (
                tuple(addresses[name]) for name in ("postgres", "lines", "quack", "api")
            )
            http = next(iter(addresses["http"]), None)
            clients = replace(
                options.clients, postgres=postgres, lines=lines, quack=quack, api=api, http=http
            )
            options = replace(options, clients=clients)


def _run(options: NodeOptions, announce: Announce) -> bool:
    """Assemble the node and run it until it stops. Return whether a restart was requested."""
    shutdown = ShutdownControl()
    with ExitStack() as running:
        sessions: list[NodeSessions] = []
        status_services: list[StatusService] = []
        archive_services: list[ArchiveService] = []

        def prepare(links: Links) -> None:
            sessions.append(NodeSessions(links))
            status_services.append(StatusService(links))
            archive_services.append(ArchiveService(links))

        member = ClusterMember(options.member, running, prepare=prepare, failed=shutdown.fail)
        running.callback(sessions[0].exchange.close)
        if (tls := options.member.tls) is not None:
            files = {"node": tls.certificate, "node authority": tls.authority}
            member.data.replica.gateway.certificates["nodes"] = certificates_in(files)
        background = _attach_cluster(member, sessions[0], shutdown)
        running.callback(background.close)
        background.leadership.is_serving = not member.is_rejoining
        member.data.on_role = background.wake_tasks
        status_services[0].know(member.data.replica, background)
        processes = options.processes
        if options.group_program:
            placement = RestorePlacement(member.data.database, member.coordination.store)
            groups = _groups(member, options, background, placement)
            running.callback(groups.close)
            processes = groups.processes
            member.data.replica.gateway.groups = groups
            recovery = GroupRecovery(member.data.database, groups.condition)
            running.callback(recovery.close)
            groups.on_loss = recovery.wake
            background.watchers.append(recovery.wake)
            running.callback(
                ArchiveCoordinator(member.data.replica.gateway, groups, lambda: background.state.texts).close
            )
            running.callback(PeriodicTask("restored groups", placement.tick, _SPREAD_S).close)
        if processes is not None:
            share = MemoryShare(member.data.replica.gateway, processes, options.member.nodes_per_machine)
            running.callback(PeriodicTask("memory share", share.adjust, _MEMORY_S).close)
        if options.member.cluster is None:
            running.callback(lambda: member.data.database.close_tasks())
            tasks = PeriodicTask("tasks", member.data.database.resume_tasks, _TASKS_S)
            running.callback(tasks.close)
            background.watchers.append(tasks.wake)  # Statements may be waiting at a task's fence.
            note = partial(background.events.note, "balancing", options.member.name)
            running.callback(Balancer(member.data.database, note).close)
        else:
            archive_services[0].know(member.data.replica.gateway)
            serve_condition(member.links, member.data.replica.gateway)
            member.data.replica.gateway.alerts.close()  # The metadata group's rules cover the other groups.
            warm_up(member.data.database, allows_files=options.clients.allow_files)

        def begin(server: Server) -> None:
            shutdown.begin(server)
            _join_server(server, member.links, background, options)
            sessions[0].serve(server)
            background.leadership.is_serving = True
            background.wake_tasks()

        def end() -> None:
            """Hand over leadership of the database and the coordination store before a graceful stop."""
            if shutdown.reason is None:
                background.leadership.is_serving = False
                background.wake_tasks()
                with suppress(OperationalError):
                    if member.data.replica.is_primary:
                        background.leadership.hand_over(None, _HAND_OVER_S)
                member.coordination.hand_over()

        member.data.wait_until_ready(lambda: shutdown.reason is not None)
        if shutdown.reason is None:
            warms_up = _is_restarted(member)
            serve_clients(member.data.database, options.clients, announce, begin, end, warms_up=warms_up)
    if shutdown.reason is not None:
        raise shutdown.reason
    return shutdown.restarts


def _join_server(server: Server, links: Links, background: BackgroundTasks, options: NodeOptions) -> None:
    """Prepare a server for clients that cannot choose their node. Runs in its event loop."""
    from ..postgres.connection import Registry  # Imported lazily: it is slow to load.

    server.cluster_id = links.me.cluster
    registry = Registry.of(server)
    relay = CancelRelay(
        links, lambda: (member.number for member in background.state.members), registry.cancel
    )
    registry.forward = relay.forward
    if options.clients.shared_postgres is not None:
        # Otherwise pg_terminate_backend, given an ID from another node, would end an unrelated session.
        server.database.number_sessions_from((links.me.number % _SESSION_RANGES + 1) * _SESSION_RANGE)


def _is_restarted(member: ClusterMember) -> bool:
    """Return whether this node is back from a clean shutdown, and soon finds another node leading Raft."""
    driver, me = member.data.journal.driver, member.links.me.number
    was_stopped = member.is_rejoining and not member.directory.has_failed
    return was_stopped and until(lambda: driver.status().leader not in (None, me), _LEADER_S)


def _attach_cluster(
    member: ClusterMember, sessions: NodeSessions, shutdown: ShutdownControl
) -> BackgroundTasks:
    """Connect the database to its cluster, and start and return the node's background tasks."""
    coordination, replica = member.coordination, member.data.replica
    configuration = ClusterConfiguration(coordination.store)
    background = BackgroundTasks(
        member.links,
        replica,
        coordination,
        configuration,
        member.high_water,
        has_failed=member.directory.has_failed,
        give_up=sessions.give_up,
    )
    replica.gateway.cluster = cluster = NodeCluster(
        member.links,
        replica,
        coordination.members,
        configuration,
        background,
        member.change_groups,
        sessions.open,
        shutdown.restart,
    )
    SharedAlerts(member.links, replica.gateway.alerts, background, cluster)
    background.start()
    return background


def _groups(
    member: ClusterMember, options: NodeOptions, background: BackgroundTasks, placement: RestorePlacement
) -> NodeGroups:
    """Return a new manager that runs this node's replication group processes and opens sessions in groups."""
    replica = member.data.replica
    return NodeGroups(
        member.links.me,
        member.credentials,
        options,
        GroupRecords(member.coordination.store),
        replica.gateway.access.is_unrestricted,
        MetadataGroupView(
            lambda: replica.is_primary,
            background.state.values,
            lambda: background.state.members,
            placement.is_due,
        ),
    )


class ShutdownControl:
    """This class stops the process gracefully on a failure or restart. Any thread may call `fail` and `restart`."""

    def __init__(self) -> None:
        self.reason: Error | None = None
        self._server: Server | None = None
        self._is_restarting = False

    @property
    def restarts(self) -> bool:
        """Return whether the program should run again. A signal during the shutdown cancels the restart."""
        return self._is_restarting and self._server is not None and not self._server.was_signaled

    def restart(self) -> None:
        """Stop as for SIGTERM, and then run the program again. Raises OperationalError (57P03)."""
        if self._server is None or self._server.stop_requested.done():
            raise OperationalError("the node is starting or stopping", sqlstate="57P03", retryable=True)
        self._is_restarting = True
        self._server.loop.call_soon_threadsafe(self._server.request_stop)

    def fail(self, reason: Error) -> None:
        """Stop the server, and leave the error for `run_node` to handle."""
        self.reason = reason
        if self._server is not None:
            self._server.loop.call_soon_threadsafe(self._server.request_stop)

    def begin(self, server: Server) -> None:
        """Remember the server to stop later, or stop it now if the node has failed. Runs in its event loop."""
        self._server = server
        if self.reason is not None:
            server.request_stop()
