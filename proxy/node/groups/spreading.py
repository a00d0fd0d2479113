"""Brings the groups of a restored cluster, which begin on its first node, to the nodes that join.

Nobody says how many will come. So the groups are laid out anew whenever some have joined: for an hour, and beyond that
until each has as many replicas as it had. From then on they stay where they are, as any group does.
Promises: whoever is the primary goes on with it.
Leaves to others: which nodes a group gets (`duckraft.engine.consensus.coordination.group_placement`), moving it
(`db.replication`).
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from duckraft.engine.admin.clustered import cluster_of
from duckraft.engine.consensus.coordination.group_placement import laid_out
from duckraft.engine.consensus.coordination.groups import GroupRecords
from duckraft.engine.consensus.coordination.membership import MemberState
from duckraft.engine.consensus.coordination.store import Delete, Store, Transaction
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

OPEN_S = 3600.0
_KEY = b"restored/groups"
_CALM_S = 2.0
"""Nodes that join together should be there first."""
_MOVE_S = 5.0
"""For so long a move is waited for at a time: a node that stops waits for that."""

log = logging.getLogger("duckraft.groups")


@dataclass(frozen=True, slots=True)
class _Note:
    """replicas: by group. begun_at: in seconds since 1970. nodes: those for which the groups are laid out by now."""

    replicas: Mapping[str, int]
    begun_at: float
    nodes: list[str]


def begin_spreading(store: Store, replicas: Mapping[str, int]) -> None:
    """Note that groups are to have so many replicas, by their names. Raises StoreUnavailableError."""
    _keep(store, _Note(replicas, time.time(), []))


def _keep(store: Store, note: _Note) -> None:
    store.put(_KEY, json.dumps(asdict(note)).encode())


class Spreading:
    """Of one node. One thread calls `look`, again and again. clock: seconds since 1970."""

    def __init__(self, database: Database, store: Store, clock: Callable[[], float] = time.time) -> None:
        self._database = database
        self._store = store
        self._clock = clock
        self._is_over = False
        self._seen: tuple[Mapping[str, str], float] = {}, 0.0
        """The nodes that were there at the last look, with their zones, and since when."""

    def is_due(self) -> bool:
        """Whether there are nodes for which the groups are not laid out yet. Raises StoreUnavailableError."""
        note = self._note()
        return note is not None and not self._zones().keys() <= set(note.nodes)

    def look(self) -> None:
        """Do what is to be done now."""
        try:
            if cluster_of(self._database.gateway).is_primary and (note := self._note()) is not None:
                self._spread(note)
        except Error as error:
            log.info("restored groups are not yet replicated to all their nodes: %s", error.message)

    def _spread(self, note: _Note) -> None:
        zones, now_s = self._zones(), self._clock()
        if zones != self._seen[0]:
            self._seen = zones, now_s
        if zones.keys() <= set(note.nodes):
            if len(note.nodes) >= max(note.replicas.values()) and now_s > note.begun_at + OPEN_S:
                self._store.commit(Transaction(then=(Delete(_KEY),)))
        elif now_s - self._seen[1] >= _CALM_S:
            now = {group.name: group.nodes for group in GroupRecords(self._store).read().groups}
            left = {name: count for name, count in note.replicas.items() if name in now}
            for name, nodes in laid_out(left, now, zones).items():
                if set(nodes) != set(now[name]):
                    self._database.replication.place_group(name, nodes, timeout_s=_MOVE_S)
            _keep(self._store, replace(note, nodes=sorted(zones)))

    def _note(self) -> _Note | None:
        entry = None if self._is_over else self._store.get(_KEY, serializable=True)
        self._is_over = entry is None  # Only who founds the cluster makes one.
        return None if entry is None else _Note(**json.loads(entry.value))

    def _zones(self) -> dict[str, str]:
        nodes = cluster_of(self._database.gateway).nodes()
        return {
            one.name: one.zone for one in nodes if one.is_present and one.state == MemberState.ACTIVE.value
        }
