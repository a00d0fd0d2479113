"""Sees to it that the groups that have shards on this node run here, each in a process of its own.

    groups/ID/      below the node's directory: that of the group's node (`directory.py`)

Promises: what is noted of groups in the coordination store comes true here, also behind a restart; without the store,
as it was known last.
Leaves to others: noting groups and hearing of them, what each process needs (`group_node.py`).
"""

from __future__ import annotations

import logging
import shutil
from contextlib import suppress

from duckraft.engine.consensus.coordination.groups import GroupRecords, KnownGroups
from duckraft.engine.errors import StoreUnavailableError

from ..directory import GROUPS_NAME
from ..links.identity import NodeIdentity
from ..options import NodeOptions
from ..repeating import Repeating
from .group_node import GroupNode

_LOOK_S, _STEADY_LOOK_S = 0.2, 1.0

log = logging.getLogger("duckraft.groups")


class Supervisor:
    """Of one node, until `close`. me, options: who it is, and what it was started with. known: the groups at first."""

    def __init__(
        self, me: NodeIdentity, options: NodeOptions, records: GroupRecords, known: KnownGroups
    ) -> None:
        self._me = me
        self._options = options
        self._records = records
        self.known = known
        """Whoever hears of others sets them here."""
        self._processes: dict[str, GroupNode] = {}
        self._repeating = Repeating("groups' processes", self.look, _LOOK_S)

    def processes(self) -> int:
        """How many this node has, with its own."""
        return 1 + len(self._processes)

    def wake(self) -> None:
        """Act on `known` now."""
        self._repeating.wake()

    def close(self) -> None:
        """Stop the processes in order. Closing twice is fine."""
        self._repeating.close()
        self._stop(list(self._processes))

    def look(self) -> None:
        """Do what is to be done now."""
        known, name = self.known, self._me.name
        if any(name in nodes for nodes in known.left.values()):
            with suppress(StoreUnavailableError):
                self._leave()  # Before it may belong to a group once more.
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
            with suppress(StoreUnavailableError):  # The others may need nothing of it.
                self._processes[group.id].look(group, 1 + len(mine))
        is_steady = all(group.is_founded and self._processes[id_].is_running for id_, group in mine.items())
        self._repeating.interval_s = _STEADY_LOOK_S if is_steady else _LOOK_S

    def _stop(self, ids: list[str]) -> None:
        """End these processes one by one: a transaction would wait in one's lull, and keep another from draining."""
        for process in [self._processes.pop(id_) for id_ in ids]:
            process.ask_to_stop()
            process.wait()

    def _leave(self) -> None:
        """Remove what is here of groups that are no more, or elsewhere. Raises StoreUnavailableError."""
        latest = self._records.read()  # What this node has heard may be old: it may have come back since.
        for id_ in [id_ for id_, nodes in latest.left.items() if self._me.name in nodes]:
            self._stop([id_] if id_ in self._processes else [])
            folder = self._options.member.data / GROUPS_NAME / id_
            if folder.exists():
                log.info("removing the files of a group that is no longer on this node: %s", folder)
                shutil.rmtree(folder, ignore_errors=True)
            self._records.forget(id_, self._me.name)
