"""Estimates whether a query gains from scanning on other nodes of a cluster.

Remote scans run in parallel, but need a snapshot marker in the Raft log that all nodes have reached, and must transfer
rows. That costs several milliseconds, too much for a small query. `load_balancer.py` assigns the shards to nodes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..catalog.objects import Table
from .tier import Tier

if TYPE_CHECKING:
    from .plan import Plan  # A session that reads no tables never imports this.

MIN_BYTES_PER_THREAD = 1 << 30
"""A query must read this much per local thread, about 0.4 s of work, before other nodes help."""

BytesOf = Callable[[Table, int], int]
"""This estimates the uncompressed bytes in one shard of a table."""


def small_scan_reason(read: int, threads: int = 1) -> str | None:
    """Return why a scan is too small to share with other nodes, or None if it is large enough.

    `read` comes from `bytes_read`, and `threads` is a lower bound on the node's threads.
    """
    if read >= MIN_BYTES_PER_THREAD * threads:
        return None
    return f"it reads about {read >> 20} MB, too little to benefit from other nodes"


def transfers_most_rows(plan: Plan) -> bool:
    """Return whether a plan is not pushed down to the shards, so that they would send about as much as they scan."""
    return plan.tier is not Tier.SPLIT


def bytes_read(plan: Plan, bytes_of: BytesOf) -> int:
    """Estimate the bytes that a plan's fragments read."""
    return sum(
        bytes_of(route.table, shard)
        for fragment in plan.all_fragments()
        for route in fragment.routes
        for shard in route.shards
    )
