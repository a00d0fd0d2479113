"""When a commit is acknowledged: for how many replicas its session waits beyond those of a quorum.

The cluster has a mode, and each table may have one of its own. A commit that has changed several tables waits for as
much as the strictest of them asks.
Leaves to others: the quorum, which every commit needs that is not asynchronous (`journal.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from ..lazy import dataclass
from ..settings import CLUSTER_SETTINGS, ReplicationMode, replication


@dataclass(slots=True)
class Acknowledging:
    """The rule, as one node goes by it. Modes are texts such as `semi sync (2)`; an empty one is the cluster's.

    mode: the cluster's. is_there: whether a node, by its number, is heard from; for others nobody waits.
    """

    mode: str = CLUSTER_SETTINGS["replication_mode"].default
    is_there: Callable[[int], bool] = lambda _: True

    def is_asynchronous(self, modes: Collection[str]) -> bool:
        """Whether a commit need only be durable on the primary that has changed tables of these modes."""
        return all(mode is ReplicationMode.ASYNC for mode, _ in self._read(modes))

    def is_met_by(self, replicas: int, modes: Collection[str]) -> bool:
        """Return whether any so many replicas are enough for these modes."""
        return all(
            mode is not ReplicationMode.SYNC and asked <= replicas for mode, asked in self._read(modes)
        )

    def has_enough(self, index: int, matches: Mapping[int, int], modes: Collection[str]) -> bool:
        """Whether it may be acknowledged. matches: up to which index each of the other nodes has the log."""
        there = [match for number, match in matches.items() if self.is_there(number)]
        having = sum(match >= index for match in there)
        asked = self._read(modes)
        if any(mode is ReplicationMode.SYNC for mode, _ in asked):
            return having == len(there)
        return having >= min(len(there), max(replicas for _, replicas in asked))

    def _read(self, modes: Collection[str]) -> list[tuple[ReplicationMode, int]]:
        return [replication(mode or self.mode) for mode in modes or ("",)]
