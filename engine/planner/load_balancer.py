"""These pure functions assign a query's shards to cluster nodes, any of which could read all shards.

Each shard goes to exactly one node, and a node with half the capacity gets half the shards.
`duckraft.proxy.node.replica_reads` finds the available nodes, and `replica_scan_cost.py` decides whether to use remote
nodes at all.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from ..lazy import dataclass
from ..settings import Balancer


@dataclass(frozen=True, slots=True)
class Reader:
    """A `Reader` is a node that can serve scans.

    `host` is its address as other nodes reach it. `threads` is its DuckDB thread count, `running` its number of active
    statements, and `health` a score from 1 to 100.
    """

    number: int
    name: str
    host: str = ""
    zone: str = ""
    threads: int = 1
    running: int = 0
    health: int = 100


def assign_readers(
    balancer: Balancer, shards: Sequence[int], readers: Sequence[Reader], turn: int = 0
) -> dict[int, Reader]:
    """Map each shard to the node that will scan it, using the given load balancing policy.

    `readers` starts with the coordinating node. `turn` increases with each query, for round robin.
    """
    return _BALANCERS[balancer](shards, readers, turn)


def round_robin(shards: Sequence[int], readers: Sequence[Reader], turn: int) -> dict[int, Reader]:
    """Map shards to the nodes that will scan them in rotation, starting at the offset `turn`."""
    return {shard: readers[(turn + at) % len(readers)] for at, shard in enumerate(shards)}


def weighted(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """Map shards to the nodes that will scan them, in proportion to each node's threads."""
    return _assign_greedily(shards, readers, lambda reader, assigned: (assigned + 1) / reader.threads)


def least_connections(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """Map each shard to the node with the fewest running statements plus shards assigned so far."""
    return _assign_greedily(shards, readers, lambda reader, assigned: reader.running + assigned)


def health_score(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """Map shards to the nodes that will scan them, in proportion to each node's health score."""
    return _assign_greedily(shards, readers, lambda reader, assigned: (assigned + 1) / reader.health)


def nearest_zone(shards: Sequence[int], readers: Sequence[Reader], turn: int) -> dict[int, Reader]:
    """Assign shards only to readers in the coordinating node's zone, in proportion to their threads."""
    return weighted(shards, [reader for reader in readers if reader.zone == readers[0].zone], turn)


def _assign_greedily(
    shards: Sequence[int], readers: Sequence[Reader], load: Callable[[Reader, int], float]
) -> dict[int, Reader]:
    """Assign each shard to the first reader with the lowest `load`, given its shard count so far."""
    assigned = dict.fromkeys(readers, 0)
    found = {}
    for shard in shards:
        found[shard] = min(readers, key=lambda reader: load(reader, assigned[reader]))
        assigned[found[shard]] += 1
    return found


_Balance = Callable[[Sequence[int], Sequence[Reader], int], dict[int, Reader]]
_BALANCERS: Mapping[Balancer, _Balance] = {
    Balancer.ROUND_ROBIN: round_robin,
    Balancer.WEIGHTED: weighted,
    Balancer.LEAST_CONNECTIONS: least_connections,
    Balancer.HEALTH_SCORE: health_score,
    Balancer.NEAREST_ZONE: nearest_zone,
}
