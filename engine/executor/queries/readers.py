"""Which other nodes of the cluster read for a query of this session, if any do.

Promises: without a cluster, or with the binding `attached`, this costs nothing.
Leaves to others: whether it is worth it (`planner/spreading.py`), doing it (`replica_scan.py`).
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from ...catalog.model import REFERENCE_SHARD
from ...parser.isolation import Isolation
from ..context import Context

if TYPE_CHECKING:
    from ...planner.plan import Plan
    from .replica_scan import Spread

NODES = "nodes"
AUTO = "auto"

_turns = itertools.count()


def spread_of(
    context: Context, plan: Plan, numbers_of: Callable[[Plan], Collection[int]], split: Callable[[], Plan]
) -> tuple[Plan, Spread | None, str | None]:
    """The plan to run, who reads what of it, and why; None for this node alone. No reason where there is no choice.

    numbers_of: tells the database's shards that a plan reads. split: plans the statement so that little leaves a shard.
    """
    cluster, is_auto = context.gateway.cluster, context.binding == AUTO
    if cluster is None or context.binding not in (NODES, AUTO) or not plan.fragments():
        return plan, None, None
    transaction = context.connections.transactions.explicit
    if transaction is not None and (
        transaction.writers
        or transaction.isolation is Isolation.REPEATABLE_READ
        or context.connections.snapshots.is_held
    ):
        return plan, None, "the transaction uses its own snapshot"
    from ...planner.balancing import deal
    from ...planner.spreading import bytes_read, travels, why_small
    from .replica_scan import Spread

    read = bytes_read(plan, context.gateway.statistics.recent_bytes) if is_auto else 0
    if is_auto and (why := why_small(read)) is not None:
        return plan, None, why
    (here, *others), balancer = cluster.reads.readers()
    if is_auto:
        others = [other for other in others if other.host != here.host]  # They would share its processors.
    if not others:
        return plan, None, "no other node is available"
    if is_auto and (why := why_small(read, here.threads)) is not None:
        return plan, None, why
    shared = split()
    if is_auto and travels(shared):
        return plan, None, "its rows would have to be sent between nodes"
    shards = sorted(set(numbers_of(shared)) - {REFERENCE_SHARD})
    if not shards:
        return plan, None, "every node has the reference tables"
    readers = [here, *others]
    dealt = deal(balancer, shards, readers, next(_turns))
    return shared, Spread(cluster.reads, readers, dealt), f"assigned by {balancer}"
