"""The groups of a restored cluster are spread from its first node to the nodes that join.

The final number of nodes is unknown, so the groups are placed again whenever nodes have joined. This goes on for an
hour, and beyond that until each group has its original number of replicas. After that the groups stay where they are,
like any other group. After a failover, the new primary continues the work.

`duckraft.engine.consensus.coordination.group_placement` chooses a group's nodes, and `db.replication` moves it.
"""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Callable, Mapping
from dataclasses import asdict, replace

from duckraft.engine.api import Database
from duckraft.engine.consensus.api import (
    Delete,
    GroupRecords,
    MemberState,
    Store,
    Transaction,
    balanced_layout,
)
from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass
from duckraft.engine.node_api import cluster_of

PLACEMENT_WINDOW_S = 3600.0
_KEY = b"restored/groups"
_STABLE_S = 2.0
"""The set of nodes must be stable for this long, so that nodes that join together are placed together."""
_MOVE_S = 5.0
"""Each wait for a group to move lasts at most this long, because it delays the node's shutdown."""

log = logging.getLogger("duckraft.groups")


@dataclass(frozen=True, slots=True)
class _Progress:
    """A `_Progress` records the progress of the placement in the coordination store.

    `replicas` is the target count per group, `begun_at` is a Unix time, and `nodes` lists the nodes already covered.
    """

    replicas: Mapping[str, int]
    begun_at: float
    nodes: list[str]


def begin_spreading(store: Store, replicas: Mapping[str, int]) -> None:
    """Record in the coordination store that restored replication groups are to be spread over joining nodes.

    `replicas` is the target replica count by group name. Raises StoreUnavailableError.
    """
    _save_progress(store, _Progress(replicas, time.time(), []))


def _save_progress(store: Store, progress: _Progress) -> None:
    """Write the placement's progress to the coordination store."""
    store.put(_KEY, json.dumps(asdict(progress)).encode())


class RestorePlacement:
    """`RestorePlacement` places restored groups. One thread calls `tick` periodically; `clock` returns Unix time."""

    def __init__(self, database: Database, store: Store, clock: Callable[[], float] = time.time) -> None:
        self._database = database
        self._store = store
        self._clock = clock
        self._is_over = False
        self._seen: tuple[Mapping[str, str], float] = {}, 0.0
        """This holds the live nodes and their zones at the last poll, and when they last changed."""

    def is_due(self) -> bool:
        """Return whether restored groups have yet to be spread to some live node. Raises StoreUnavailableError."""
        progress = self._load_progress()
        return progress is not None and not self._zones().keys() <= set(progress.nodes)

    def tick(self) -> None:
        """On the primary, spread replication groups restored from a backup to new nodes. Errors are logged."""
        try:
            if (
                cluster_of(self._database.gateway).is_primary
                and (progress := self._load_progress()) is not None
            ):
                self._spread(progress)
        except Error as error:
            log.info("restored groups are not yet replicated to all their nodes: %s", error.message)

    def _spread(self, progress: _Progress) -> None:
        """Rebalance the restored groups once new nodes are stable, or delete the record when placement is over."""
        zones, now_s = self._zones(), self._clock()
        if zones != self._seen[0]:
            self._seen = zones, now_s
        if zones.keys() <= set(progress.nodes):
            if (
                len(progress.nodes) >= max(progress.replicas.values())
                and now_s > progress.begun_at + PLACEMENT_WINDOW_S
            ):
                self._store.commit(Transaction(then=(Delete(_KEY),)))
        elif now_s - self._seen[1] >= _STABLE_S:
            now = {group.name: group.nodes for group in GroupRecords(self._store).read().groups}
            left = {name: count for name, count in progress.replicas.items() if name in now}
            for name, nodes in balanced_layout(left, now, zones).items():
                if set(nodes) != set(now[name]):
                    self._database.replication.place_group(name, nodes, timeout_s=_MOVE_S)
            _save_progress(self._store, replace(progress, nodes=sorted(zones)))

    def _load_progress(self) -> _Progress | None:
        """Read the progress from the coordination store, or return None if no placement is under way."""
        entry = None if self._is_over else self._store.get(_KEY, serializable=True)
        self._is_over = entry is None  # The record is only created when the cluster is bootstrapped.
        return None if entry is None else _Progress(**json.loads(entry.value))

    def _zones(self) -> dict[str, str]:
        """Return the zone of each live, active node, by node name."""
        nodes = cluster_of(self._database.gateway).nodes()
        return {
            node.name: node.zone
            for node in nodes
            if node.is_present and node.state == MemberState.ACTIVE.value
        }
