"""Whether a query is worth having other nodes of a cluster read for it.

That takes a mark in the cluster's log, to which all nodes must have come, and rows that travel: some milliseconds,
which a small query does not have. What it saves is reading, which the other nodes do at the same time.
Promises: estimates only; nothing is read.
Leaves to others: which nodes there are, and how they share the shards (`balancing.py`).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..catalog.model import Table
from .tier import Tier

if TYPE_CHECKING:
    from .plan import Plan  # A session that reads no tables never loads it.

LEAST_BYTES = 1 << 30
"""What a query must read at least for each thread of its node, before other nodes read for it: some 0.4 s of work."""

BytesOf = Callable[[Table, int], int]
"""About how many bytes a shard of a table has, uncompressed."""


def why_small(read: int, threads: int = 1) -> str | None:
    """Why one node is to read by itself what is so little; None if it is much.

    read: bytes, by `bytes_read`. threads: at least how many the node has.
    """
    if read >= LEAST_BYTES * threads:
        return None
    return f"it reads about {read >> 20} MB, too little to benefit from other nodes"


def travels(plan: Plan) -> bool:
    """Whether the shards answer with about as much as they have."""
    return plan.tier is not Tier.SPLIT


def bytes_read(plan: Plan, bytes_of: BytesOf) -> int:
    """About how many bytes the fragments of a plan read."""
    return sum(
        bytes_of(route.table, shard)
        for fragment in plan.all_fragments()
        for route in fragment.routes
        for shard in route.shards
    )
