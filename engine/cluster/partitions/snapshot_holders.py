"""Nodes hold mutually consistent snapshots for the partitions of a query.

Each node that stores a shard takes a snapshot of it while commits are paused, as for a distributed query
(`transactions/distributed/consistent_snapshot.py`). It holds the snapshot until the requesting session ends. A node
that is unreachable, lagging or too old to support partitions is skipped if another node has its shards.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack, closing
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING

from ... import interruption
from ...errors import Error, QueryCanceledError
from ...executor.remote.failover_wait import is_no_primary_error
from ...executor.remote.forwarded_settings import settings, statement
from ...executor.remote.group_sessions import GroupSessions
from ...executor.remote.session import labelled
from ...lazy import dataclass
from ...parser.partitions import Verb, partitions_sql
from ...transactions.distributed.steps import HOME
from ...types import Parameters
from ..distributed.connections.fan_out import run_in_parallel
from ..distributed.transactions.consistent_snapshots import snapshot_consistently
from . import registry, snapshots

if TYPE_CHECKING:
    from ...catalog.objects import DistributedTable
    from ...executor.context import Context
    from ...gateway.services.cluster import Cluster, PrimarySession

log = logging.getLogger("duckraft.partitions")

_OPEN_S, _ANSWER_S = 1.0, 5.0
_CATCH_UP_TIMEOUT_S = 10.0
"""Lagging replicas get this long to catch up, as after a large load. Without them, one node would send all rows."""
_MIN_HOLDERS = 3
"""At least this many nodes, if available, hold snapshots, even for a single shard."""

TakeSnapshots = Callable[[str], object]
"""This function makes a node replace its snapshots with new ones under the given name. Raises errors.Error."""


@dataclass(eq=False)
class SnapshotHolders:
    """These are the nodes of one group, or of the metadata group, that hold snapshots under `name`."""

    nodes: dict[str, TakeSnapshots]
    name: str = field(default="", init=False)

    def take_snapshots(self, timeout_s: float = 0.0) -> None:
        """Take new snapshots on all nodes, dropping those that fail. Raises errors.Error if all fail.

        Each call uses a new name, so that a dropped node's older snapshot cannot be mistaken for this one. A lagging
        node is retried for up to `timeout_s`.
        """
        self.name = registry.new_name()
        tried = partial(self._try_node, time.monotonic() + timeout_s)
        errors = dict(zip(self.nodes, run_in_parallel(tried, list(self.nodes)), strict=True))
        failed = {node: error for node, error in errors.items() if error is not None}
        if len(failed) == len(self.nodes):
            raise next(iter(failed.values()))
        for node, error in failed.items():
            log.info("node %s cannot serve partitions: %s", node, error.message)
            del self.nodes[node]

    def _try_node(self, ends_s: float, node: str) -> Error | None:
        """Have one node take snapshots, retrying until `ends_s` while it lags. Return its error, or None."""
        while True:
            began_s = time.monotonic()
            try:
                self.nodes[node](self.name)
            except QueryCanceledError, snapshots.DefinitionsChangedError:
                raise
            except Error as error:
                # A lagging node waits before it refuses, whereas an unreachable one fails at once.
                if not (
                    is_no_primary_error(error) and began_s + snapshots.CATCH_UP_S <= time.monotonic() < ends_s
                ):
                    return error
                interruption.check()
            else:
                return None


def snapshot_local_shards(
    context: Context, stack: ExitStack, places: Collection[int], query: tuple[str, Parameters], version: int
) -> SnapshotHolders:
    """Have this node and some peers hold equal snapshots of non-distributed shards, and return those nodes.

    The catalog must be at `version`. Raises errors.Error.
    """
    cluster, here = context.gateway.cluster, stack.enter_context(ExitStack())

    def keep_here(name: str) -> None:
        here.close()
        snapshots.publish_snapshots(context, here, name, places, query, version)

    holders = SnapshotHolders({"" if cluster is None else cluster.node: keep_here})
    if cluster is not None and context.gateway.groups is not None:
        for node, session in _open_peer_sessions(
            context, cluster, stack, max(_MIN_HOLDERS, len(places)) - 1
        ).items():
            holders.nodes[node] = partial(_snapshot_on_peer, session, places, query, version)
    if len(holders.nodes) == 1:
        holders.take_snapshots()
    else:
        _snapshot_together(context, {HOME: holders})
    return holders


def snapshot_groups(
    context: Context,
    stack: ExitStack,
    groups: Sequence[str],
    tables: Sequence[DistributedTable],
    query: tuple[str, Parameters],
) -> dict[str, SnapshotHolders]:
    """Make all nodes of `groups` hold snapshots of their parts of `tables`. Raises errors.Error."""
    sessions = stack.enter_context(closing(context.nodes.in_groups().lend()))
    sessions.planned.add(tables)
    holders = {}
    for group in groups:
        sessions.open(group)  # This raises the right error if the group has no usable node.
        holders[group] = SnapshotHolders(
            {
                node: partial(_snapshot_in_group, context, sessions.at(node), group, query)
                for node in sessions.replicas(group)
            }
        )
    _snapshot_together(context, holders)
    return holders


def _snapshot_together(context: Context, holders: dict[str, SnapshotHolders]) -> None:
    """Let the nodes of all groups catch up, and then take their snapshots at one consistent point."""
    for holder in holders.values():
        holder.take_snapshots(
            _CATCH_UP_TIMEOUT_S
        )  # Before commits are paused, let nodes catch up and drop those that cannot.
    snapshot_consistently(
        context.nodes.in_groups(), {group: holder.take_snapshots for group, holder in holders.items()}
    )


def _open_peer_sessions(
    context: Context, cluster: Cluster, stack: ExitStack, count: int
) -> dict[str, PrimarySession]:
    """Open sessions with this session's settings on up to `count` other nodes, and return them by node name."""
    set_statements = [
        statement(context.session, name, setting) for name, setting in settings(context.session).items()
    ]
    found: dict[str, PrimarySession] = {}
    for node in cluster.nodes():
        if len(found) == count or node.name == cluster.node or not node.is_present or node.state != "active":
            continue
        try:
            session = cluster.open_reader(node.name, labelled(context.session, context.client), _OPEN_S)
            stack.callback(session.close)
            context.connections.on_interrupt.add(session.cancel)
            stack.callback(context.connections.on_interrupt.discard, session.cancel)
            for sql in set_statements:
                _execute_with_timeout(session, sql)
        except QueryCanceledError:
            raise
        except Error as error:
            log.info("node %s cannot serve partitions: %s", node.name, error.message)
        else:
            found[node.name] = session
    return found


def _snapshot_on_peer(
    session: PrimarySession, places: Collection[int], query: tuple[str, Parameters], version: int, name: str
) -> None:
    """Ask another node to take snapshots of these shards for a query, and to hold them under `name`."""
    _execute_with_timeout(session, partitions_sql(Verb.KEEP, name, query[0], version, *places), query[1])


@dataclass(frozen=True, slots=True, eq=False)
class _RequestTimeout:
    """This watchdog entry closes the session on a node that hangs."""

    expire: Callable[[], None]


def _execute_with_timeout(session: PrimarySession, sql: str, parameters: Parameters = None) -> None:
    """Run a statement on another node. Raises errors.Error, also if the node does not answer."""
    timeout = _RequestTimeout(session.close)
    interruption.watchdog.watch(timeout, time.monotonic() + _ANSWER_S)
    try:
        session.execute(sql, parameters).close()
    finally:
        interruption.watchdog.forget(timeout)


def _snapshot_in_group(
    context: Context, sessions: GroupSessions, group: str, query: tuple[str, Parameters], name: str
) -> None:
    """Ask a group's node to take a snapshot for a query, and to hold it under the user's private `name`."""
    text = partitions_sql(Verb.KEEP, registry.user_scoped_name(context, name), query[0])
    sessions.execute(group, text, query[1]).close()
