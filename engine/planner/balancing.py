"""Which node of a cluster reads which shards for a query, where each of them could read all.

Promises: plain functions of their arguments. Every shard is dealt to one node; a node that can do half as much as
another is dealt half as much.
Leaves to others: which nodes can read now (`duckraft.proxy.node.reading`), whether others than the asked one should at
all (`spreading.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from ..lazy import dataclass
from ..settings import Balancer


@dataclass(frozen=True, slots=True)
class Reader:
    """A node that can read. host: the machine on which it runs, as the others reach it. zone: where that stands.
    threads: of its DuckDB. running: statements that run there. health: from 1 to 100.
    """

    number: int
    name: str
    host: str = ""
    zone: str = ""
    threads: int = 1
    running: int = 0
    health: int = 100


def deal(
    balancer: Balancer, shards: Sequence[int], readers: Sequence[Reader], turn: int = 0
) -> dict[int, Reader]:
    """The reader of each shard. readers: the asked node first. turn: a number that grows with each query, for those who
    take turns.
    """
    return _BALANCERS[balancer](shards, readers, turn)


def round_robin(shards: Sequence[int], readers: Sequence[Reader], turn: int) -> dict[int, Reader]:
    """One after the other, each query going on where the one before has ended."""
    return {shard: readers[(turn + at) % len(readers)] for at, shard in enumerate(shards)}


def weighted(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """As many for each as it has threads."""
    return _shared_out(shards, readers, lambda reader, dealt: (dealt + 1) / reader.threads)


def least_connections(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """Each to the one that has the least to do."""
    return _shared_out(shards, readers, lambda reader, dealt: reader.running + dealt)


def health_score(shards: Sequence[int], readers: Sequence[Reader], _turn: int) -> dict[int, Reader]:
    """More for those that are well."""
    return _shared_out(shards, readers, lambda reader, dealt: (dealt + 1) / reader.health)


def nearest_zone(shards: Sequence[int], readers: Sequence[Reader], turn: int) -> dict[int, Reader]:
    """As many for each as it has threads, but none for other zones than that of the asked node."""
    return weighted(shards, [reader for reader in readers if reader.zone == readers[0].zone], turn)


def _shared_out(
    shards: Sequence[int], readers: Sequence[Reader], burden: Callable[[Reader, int], float]
) -> dict[int, Reader]:
    """Each shard to the reader with the least burden then; the first of several. burden: given what it was dealt."""
    dealt = dict.fromkeys(readers, 0)
    found = {}
    for shard in shards:
        found[shard] = min(readers, key=lambda reader: burden(reader, dealt[reader]))
        dealt[found[shard]] += 1
    return found


_Balance = Callable[[Sequence[int], Sequence[Reader], int], dict[int, Reader]]
_BALANCERS: Mapping[Balancer, _Balance] = {
    Balancer.ROUND_ROBIN: round_robin,
    Balancer.WEIGHTED: weighted,
    Balancer.LEAST_CONNECTIONS: least_connections,
    Balancer.HEALTH_SCORE: health_score,
    Balancer.NEAREST_ZONE: nearest_zone,
}
