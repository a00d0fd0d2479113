"""A node of the metadata group implements `duckraft.engine.gateway.services.groups.Groups`.

A session opens as soon as its replication group has a primary. If a group has had none for a while, callers get an
error at once instead of waiting.

`supervisor.py` runs the groups' processes, and `duckraft.engine.consensus.coordination.groups` stores their records.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import replace

from duckraft.engine import interruption
from duckraft.engine.api import Client
from duckraft.engine.consensus.api import (
    Group,
    GroupRecords,
    KnownGroups,
    MirrorThread,
    no_such_group,
    node_of_member,
)
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.node_api import EMBEDDED, GroupSession, GroupState

from ..links.identity import Credentials, NodeIdentity
from ..options import NodeOptions
from ..periodic_task import PeriodicTask
from .condition import Condition, ask_condition
from .group_client import GroupClient
from .maintenance import GroupMaintenance, MetadataGroupView
from .supervisor import Supervisor

_STEP_S = 0.05
_POLL_S = 0.3
_CONDITION_S = 3.0
_REQUEST_TIMEOUT_S = 1.0
"""A node has this long to respond before another node is asked for the primary."""
_LOST_S, _SILENT_S = 10.0, 5.0
"""Callers stop waiting once a group has had no primary, or no responding quorum, for this long.

A failed process restarts sooner than that.
"""


class NodeGroups:
    """A `NodeGroups` gives one node access to the replication groups until `close`. It is thread-safe.

    `me` and `options` describe this node, and `home` the metadata group. `is_unrestricted` returns whether this
    database's roles exempt a client from all checks. Groups have no roles of their own.
    """

    def __init__(
        self,
        me: NodeIdentity,
        credentials: Credentials,
        options: NodeOptions,
        records: GroupRecords,
        is_unrestricted: Callable[[Client], bool],
        home: MetadataGroupView,
    ) -> None:
        self._me = me
        self._credentials = credentials
        self._records = records
        self._is_unrestricted = is_unrestricted
        self._clients: dict[str, GroupClient] = {}
        self._no_primary_since_s: dict[str, float] = {}
        """This maps a group's ID to the time since which it has had no primary."""
        self._lock = threading.Lock()
        self._is_closed = False
        self._health_cache = (False, 0.0)
        """This caches the result of `are_healthy`, with its expiry time."""
        self.on_loss: Callable[[], None] = lambda: None
        """Called when the link to a process of a group fails."""
        self._known = records.read(serializable=True)
        self._supervisor = Supervisor(me, options, records, self._known)
        self._task = PeriodicTask("groups' primaries", self._tick, _POLL_S)
        self._maintenance = GroupMaintenance(home, records, self.guests)
        self._mirror = MirrorThread("groups", records.follow, self._update_groups)

    def close(self) -> None:
        """Close the sessions in the groups, and stop the local group processes gracefully. This is idempotent."""
        self._maintenance.close()
        self._task.close()
        self._mirror.close()
        self._is_closed = True
        self._update_groups(KnownGroups())
        self._supervisor.close()

    def processes(self) -> int:
        """Return this node's number of processes, including the main one."""
        return self._supervisor.processes()

    def names(self) -> Sequence[str]:
        """Return the names of all groups."""
        return [group.name for group in self._known.groups]

    def known(self) -> Sequence[Group]:
        """Return the cached records of all groups."""
        return self._known.groups

    def states(self) -> Sequence[GroupState]:
        """Return the state of each group as its nodes report it, ordered by name."""
        return [self._state(group) for group in self._known.groups]

    def are_healthy(self) -> bool:
        """Return whether all replication groups are complete and healthy, so that no built-in alert can apply.

        The result is cached briefly.
        """
        if time.monotonic() > self._health_cache[1]:
            self._health_cache = (
                all(map(self._is_healthy, self._known.groups)),
                time.monotonic() + _CONDITION_S,
            )
        return self._health_cache[0]

    def _is_healthy(self, group: Group) -> bool:
        """Return whether a group is bootstrapped, complete and reports no problem. Errors count as False."""
        with suppress(Error):
            group_client = self._client_for(group)
            return (
                group.is_founded and ask_condition(group_client).is_untroubled and group_client.is_complete()
            )
        return False

    def condition(self, group: str) -> Condition:
        """Ask a group's primary for its health and its prepared transactions. Raises errors.Error."""
        return ask_condition(self._client_for(self._find(group)))

    def release(self, group: str, nodes: Collection[str]) -> None:
        """Drain these nodes' members of a replication group, and remove them from it. Raises errors.Error."""
        group_client = self._client_for(self._find(group))
        group_client.release(
            [member.name for member in group_client.fetch_status() if node_of_member(member.name) in nodes]
        )

    def open_session(self, group: str, client: Client, timeout_s: float) -> GroupSession:
        """Open a session on a group's primary. Raises ProgrammingError (42704) or OperationalError (57P03, 53100)."""
        known = self._find(group)
        group_client, trusted = self._client_for(known), self._trusted_identity(client)
        ends_at = time.monotonic() + timeout_s
        while True:
            session = group_client.open_session(
                trusted, max(_STEP_S, min(_REQUEST_TIMEOUT_S, ends_at - time.monotonic()))
            )
            now = time.monotonic()
            if session is not None:
                self._no_primary_since_s.pop(known.id, None)
                return session
            if full := group_client.stopped_by_disks():
                raise OperationalError(
                    f'too few nodes of the group "{known.name}" can accept writes: the disk is full on '
                    + ", ".join(sorted(map(node_of_member, full))),
                    sqlstate="53100",
                    hint="Free disk space on those nodes. The group then resumes automatically.",
                )
            without_s = now - self._no_primary_since_s.setdefault(known.id, now)
            if now > ends_at or without_s > _LOST_S or group_client.without_quorum_s() > _SILENT_S:
                raise OperationalError(
                    f'the group "{known.name}" has no primary at the moment',
                    sqlstate="57P03",
                    hint=f"A majority of its nodes ({', '.join(known.nodes)}) must be able to reach each other. "
                    "Check SHOW GROUPS.",
                    retryable=True,
                )
            interruption.check()
            time.sleep(_STEP_S)

    def replicas(self, group: str) -> Sequence[str]:
        """Return the nodes that can serve a group's reads, its primary first. Raises ProgrammingError (42704)."""
        return [node_of_member(member.name) for member in self._client_for(self._find(group)).present()]

    def open_reader(self, group: str, node: str, client: Client) -> GroupSession:
        """Open a read session on a group's replica. Raises ProgrammingError (42704) or OperationalError (57P03)."""
        group_client, reader = (
            self._client_for(self._find(group)),
            replace(self._trusted_identity(client), is_reader=True),
        )
        for member in group_client.present():
            if node_of_member(member.name) == node and (
                session := group_client.open_at(member, reader, _REQUEST_TIMEOUT_S)
            ):
                return session
        raise OperationalError(
            f'the group "{group}" cannot currently be read on {node}', sqlstate="57P03", retryable=True
        )

    def _find(self, name: str) -> Group:
        """Return the group with this name. Raises ProgrammingError (42704)."""
        found = self._known.find(name) or self._records.read().find(name)
        if found is None:
            raise no_such_group(name)
        return found

    def _client_for(self, group: Group) -> GroupClient:
        """Return this node's client for a group's cluster. Raises OperationalError (57P03) after `close`."""
        with self._lock:
            # A new client would never be closed, and its threads would keep the process alive.
            if self._is_closed:
                raise OperationalError("this node is shutting down", sqlstate="57P03", retryable=True)
            if group.id not in self._clients:
                # The caller's record may be older than the addresses that `_update_groups` has given the other clients.
                latest = next((known for known in self._known.groups if known.id == group.id), group)
                self._clients[group.id] = GroupClient(
                    self._me, self._credentials, latest, lambda: self.on_loss()
                )
            return self._clients[group.id]

    def guests(self) -> Sequence[GroupClient]:
        """Return this node's clients for all groups that have been bootstrapped."""
        return [self._client_for(group) for group in self._known.groups if group.is_founded]

    def _tick(self) -> None:
        """In each group, abort the sessions that wait on a silent node which is no longer the primary."""
        with self._lock:
            clients = list(self._clients.values())
        for group_client in clients:
            group_client.tick()

    def _update_groups(self, known: KnownGroups) -> None:
        """Apply a change of the groups or their addresses from the coordination store."""
        self._known = self._supervisor.known = known
        self._supervisor.wake()
        by_id = {group.id: group for group in known.groups}
        with self._lock:
            gone = [self._clients.pop(id_) for id_ in self._clients.keys() - by_id.keys()]
            for id_, group_client in self._clients.items():
                group_client.group = by_id[id_]
        for group_client in gone:
            group_client.close()

    def _trusted_identity(self, client: Client) -> Client:
        """Return a client's identity for a group, without user or role, since this node checks its privileges.

        Its `node` field signals that this node locates the primary itself, so any other member rejects its statements.
        """
        protocol = EMBEDDED if self._is_unrestricted(replace(client, role="")) else client.protocol
        return replace(client, user="", identity="", role="", node=self._me.name, protocol=protocol)

    def _state(self, group: Group) -> GroupState:
        """Return a group's nodes, its primary and its live nodes, as its members report them."""
        members = self._client_for(group).fetch_status() if group.is_founded else ()
        present = {node_of_member(member.name) for member in members if member.is_present}
        primary = next((node_of_member(member.name) for member in members if member.is_primary), None)
        live_nodes = tuple(node for node in group.nodes if node in present)
        return GroupState(group.name, group.nodes, primary, live_nodes, group.is_formed)
