"""The ack policy decides how many replicas, beyond the quorum, must have a commit before it is acknowledged.

The cluster has a replication mode, which each table may override. A commit that changes several tables uses the
strictest of their modes. `journal.py` waits for the quorum, which all but asynchronous commits need.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping

from ...lazy import dataclass
from ...settings import CLUSTER_SETTINGS, ReplicationMode, parse_replication_mode


@dataclass(slots=True)
class AckPolicy:
    """This is a node's acknowledgment policy. Modes are strings such as `semi sync (2)`.

    An empty mode stands for `mode`, the cluster's default. `is_present` reports whether a node is reachable; commits do
    not wait for unreachable nodes.
    """

    mode: str = CLUSTER_SETTINGS["replication_mode"].default
    is_present: Callable[[int], bool] = lambda _: True

    def is_asynchronous(self, modes: Collection[str]) -> bool:
        """Return whether a commit to tables with these modes need only be durable on the primary."""
        return all(mode is ReplicationMode.ASYNC for mode, _ in self._parse_modes(modes))

    def is_met_by(self, replicas: int, modes: Collection[str]) -> bool:
        """Return whether acknowledgments from this many replicas always satisfy all these replication modes."""
        return all(
            mode is not ReplicationMode.SYNC and required <= replicas
            for mode, required in self._parse_modes(modes)
        )

    def has_enough(self, index: int, matches: Mapping[int, int], modes: Collection[str]) -> bool:
        """Return whether enough replicas have the entry at `index`. `matches` holds each peer's match index."""
        reachable = [match for number, match in matches.items() if self.is_present(number)]
        having = sum(match >= index for match in reachable)
        required = self._parse_modes(modes)
        if any(mode is ReplicationMode.SYNC for mode, _ in required):
            return having == len(reachable)
        return having >= min(len(reachable), max(replicas for _, replicas in required))

    def _parse_modes(self, modes: Collection[str]) -> list[tuple[ReplicationMode, int]]:
        """Parse replication modes into (mode, replica count) pairs, using the cluster's default where none is given."""
        return [parse_replication_mode(mode or self.mode) for mode in modes or ("",)]
