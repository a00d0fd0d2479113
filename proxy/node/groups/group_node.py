"""A node's member of one replication group runs in a separate process.

The group's first node bootstraps the group's cluster, exactly once. The other nodes join it, as does a new node that
reuses a former node's name. A process that exits is restarted with exponential backoff, on the same port unless that
has been taken. `supervisor.py` decides which groups run, and `child.py` configures the process.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from duckraft.engine.consensus.api import Group, GroupRecords, member_name
from duckraft.engine.errors import Error

from ...address import Address
from ...lifecycle import ClientOptions
from ..directory import is_member_directory, make_directory
from ..links.identity import NodeIdentity
from ..options import NodeOptions
from ..ports import free_ports, is_free
from ..secret import SECRET_NAME
from .child import Child

_PAUSE_S, _PAUSE_MAX_S = 0.5, 30.0
_STEADY_S = 60.0
"""A process that has run this long did not fail because of its options, so its backoff is reset."""

log = logging.getLogger("duckraft.groups")


class GroupNode:
    """A `GroupNode` keeps one group's process running, from the first `tick` until `wait`. One thread uses it.

    `me` and `options` belong to the parent node, and `folder` is the process's data directory.
    """

    def __init__(self, me: NodeIdentity, options: NodeOptions, records: GroupRecords, folder: Path) -> None:
        self._me = me
        self._options = options
        self._records = records
        self._folder = folder
        self._child: Child | None = None
        self._started_s = 0.0
        self._pause_s = 0.0
        self._has_logged_loss = False

    @property
    def is_running(self) -> bool:
        """Return whether the process was running at the last check."""
        return self._child is not None

    def tick(self, group: Group, processes: int) -> None:
        """Start this node's process for a replication group, restarting it with backoff if it has exited.

        A running one is sent the peers' addresses from `group`, the current record, and the node's number of
        `processes`. Raises errors.Error.
        """
        if self._child is not None:
            code = self._child.exit_code()
            if code is None:
                self._child.send_update(_peer_addresses(group, self._me.name), processes)
                if not group.is_founded and is_member_directory(self._folder):
                    self._records.record_founded(group)
                return
            self._child = None
            self._failed(group, f"exited with code {code}")
        if time.monotonic() - self._started_s < self._pause_s or not self._may_start(group):
            return
        self._started_s = time.monotonic()
        name = f"{group.name}/{self._me.name}"
        try:
            self._child = Child(
                self._options.group_program, name, self._options_for(group), processes, self._options.forks
            )
        except (Error, OSError) as error:
            self._failed(group, f"could not start: {error}")

    def _failed(self, group: Group, what: str) -> None:
        """Log why a group's process failed, and double the restart delay, or reset it after a long run."""
        was_steady = time.monotonic() - self._started_s > _STEADY_S
        self._pause_s = 0.0 if was_steady else min(max(_PAUSE_S, 2 * self._pause_s), _PAUSE_MAX_S)
        log.warning('process for group "%s" %s; retrying in %g s', group.name, what, self._pause_s)

    def request_stop(self) -> None:
        """Ask the process to stop gracefully."""
        if self._child is not None:
            self._child.request_stop()

    def wait(self) -> None:
        """Wait until the group's process has exited, and kill it if it takes too long."""
        if self._child is not None:
            self._child.wait(self._options.clients.limits.drain_timeout_s)
            self._child = None

    def _may_start(self, group: Group) -> bool:
        """Return whether the process already belongs to the group's cluster, can join it, or should bootstrap it."""
        if is_member_directory(self._folder):
            return True
        if not group.is_founded:
            return group.nodes[0] == self._me.name and self._needs_bootstrap(group)
        if _peer_addresses(group, self._me.name):
            return True
        if not self._has_logged_loss:
            log.error('the files of group "%s" are lost: no other node has a copy', group.name)
            self._has_logged_loss = True
        return False

    def _needs_bootstrap(self, group: Group) -> bool:
        """Return whether the group still needs bootstrapping, by a fresh read, since the cached record may be stale."""
        latest = self._records.read().find(group.name)
        return latest is not None and latest.id == group.id and not latest.is_founded

    def _options_for(self, group: Group) -> NodeOptions:
        """Return a group process's startup options, choosing a free port and registering its address if new."""
        member, clients = self._options.member, self._options.clients
        listen = Address.parse(member.listen)
        advertised = Address.parse(member.advertise or member.listen)
        recorded = group.addresses.get(self._me.name)
        port = None if recorded is None else Address.parse(recorded).port
        if port is None or not is_free(port, listen.host):
            port = free_ports(1, listen.host)[0]
        address = str(Address(advertised.host, port))
        if address != recorded:
            self._records.record_address(group, self._me.name, address)
        make_directory(self._folder.parent)
        return NodeOptions(
            replace(
                member,
                name=member_name(self._me.name, self._me.number),
                data=self._folder,
                listen=str(Address(listen.host, port)),
                advertise=address,
                join=_peer_addresses(group, self._me.name) if group.is_founded else (),
                secret_file=member.secret_file or member.data / SECRET_NAME,
                etcd=None,
                cluster=group.id,
                source=None,
            ),
            ClientOptions(limits=clients.limits, allow_files=clients.allow_files),
        )


def _peer_addresses(group: Group, node: str) -> Sequence[str]:
    """Return the addresses of the group's other nodes."""
    return tuple(address for name, address in group.addresses.items() if name != node)
