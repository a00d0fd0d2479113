"""The supervisor runs one child process for each replication group that has shards on this node.

Each process has the data directory `groups/ID/` under the node's directory (`directory.py`). The processes follow the
group records in the coordination store, also after a restart. While the store is unavailable, the last known records
apply. Other modules write and watch the records, and `group_node.py` manages each process.
"""

from __future__ import annotations

import logging
import shutil
from contextlib import suppress

from duckraft.engine.consensus.api import GroupRecords, KnownGroups
from duckraft.engine.errors import StoreUnavailableError

from ..directory import GROUPS_NAME
from ..links.identity import NodeIdentity
from ..options import NodeOptions
from ..periodic_task import PeriodicTask
from .group_node import GroupNode

_POLL_S, _STEADY_POLL_S = 0.2, 1.0

log = logging.getLogger("duckraft.groups")


class Supervisor:
    """A `Supervisor` manages one node's group processes until `close`.

    `me` and `options` are the node's identity and startup options. `known` holds the initial group records.
    """

    def __init__(
        self, me: NodeIdentity, options: NodeOptions, records: GroupRecords, known: KnownGroups
    ) -> None:
        self._me = me
        self._options = options
        self._records = records
        self.known = known
        """The owner replaces these group records when it learns of changes."""
        self._processes: dict[str, GroupNode] = {}
        self._repeating = PeriodicTask("groups' processes", self.tick, _POLL_S)

    def processes(self) -> int:
        """Return the number of this node's processes, including the main one."""
        return 1 + len(self._processes)

    def wake(self) -> None:
        """Wake the background thread, so that it starts and stops the replication groups' processes now."""
        self._repeating.wake()

    def close(self) -> None:
        """Shut down the processes gracefully. This is idempotent."""
        self._repeating.close()
        self._stop(list(self._processes))

    def tick(self) -> None:
        """Start a child process for each replication group assigned to this node, and stop the other ones.

        The files of groups that have left the node are deleted.
        """
        known, name = self.known, self._me.name
        if any(name in nodes for nodes in known.left.values()):
            with suppress(StoreUnavailableError):
                self._remove_departed_groups()  # Clean up before the node can rejoin the group.
        mine = {
            group.id: group
            for group in known.groups
            if name in group.nodes and name not in known.left.get(group.id, ())
        }
        self._stop([id_ for id_ in self._processes if id_ not in mine])
        for group in mine.values():
            if group.id not in self._processes:
                folder = self._options.member.data / GROUPS_NAME / group.id
                self._processes[group.id] = GroupNode(self._me, self._options, self._records, folder)
            with suppress(StoreUnavailableError):  # The other groups may not need the store.
                self._processes[group.id].tick(group, 1 + len(mine))
        is_steady = all(group.is_founded and self._processes[id_].is_running for id_, group in mine.items())
        self._repeating.interval_s = _STEADY_POLL_S if is_steady else _POLL_S

    def _stop(self, ids: list[str]) -> None:
        """Stop the given replication groups' child processes, and wait for each to exit.

        They stop one at a time, because a transaction paused by one's quiesce would keep another from draining.
        """
        for process in [self._processes.pop(id_) for id_ in ids]:
            process.request_stop()
            process.wait()

    def _remove_departed_groups(self) -> None:
        """Remove the processes and files of groups that were dropped or moved. Raises StoreUnavailableError."""
        latest = self._records.read()  # `known` may be stale: a group may have moved back here.
        for id_ in [id_ for id_, nodes in latest.left.items() if self._me.name in nodes]:
            self._stop([id_] if id_ in self._processes else [])
            folder = self._options.member.data / GROUPS_NAME / id_
            if folder.exists():
                log.info("removing the files of a group that is no longer on this node: %s", folder)
                shutil.rmtree(folder, ignore_errors=True)
            self._records.forget(id_, self._me.name)
