"""Chooses the other nodes of the cluster that read shards for a query, if any.

Without a cluster, or with the `attached` binding, this costs nothing. `planner/replica_scan_cost.py` estimates whether
it pays off, and `replica_scan.py` executes it.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection
from typing import TYPE_CHECKING

from ...catalog.objects import REFERENCE_SHARD
from ...parser.isolation import Isolation
from ..context import Context

if TYPE_CHECKING:
    from ...planner.plan import Plan
    from .replica_scan import ReplicaScan

NODES = "nodes"
AUTO = "auto"

_round_robin = itertools.count()


def choose_readers(
    context: Context, plan: Plan, numbers_of: Callable[[Plan], Collection[int]], split: Callable[[], Plan]
) -> tuple[Plan, ReplicaScan | None, str | None]:
    """Decide whether other nodes scan some of a query's shards, and return the plan, their assignment and why.

    The assignment is None if this node reads alone, and the reason is None if there was no choice. `numbers_of` returns
    the database shards that a plan reads. `split` plans the statement so that few rows leave each shard.
    """
    cluster, is_auto = context.gateway.cluster, context.settings.binding == AUTO
    if cluster is None or context.settings.binding not in (NODES, AUTO) or not plan.fragments():
        return plan, None, None
    transaction = context.connections.transactions.explicit
    if transaction is not None and (
        transaction.writers
        or transaction.isolation is Isolation.REPEATABLE_READ
        or context.connections.snapshots.is_held
    ):
        return plan, None, "the transaction uses its own snapshot"
    from ...planner.load_balancer import assign_readers
    from ...planner.replica_scan_cost import bytes_read, small_scan_reason, transfers_most_rows
    from .replica_scan import ReplicaScan

    read = bytes_read(plan, context.gateway.statistics.recent_bytes) if is_auto else 0
    if is_auto and (why := small_scan_reason(read)) is not None:
        return plan, None, why
    (here, *others), balancer = cluster.reads.readers()
    if is_auto:
        others = [other for other in others if other.host != here.host]  # They would share this node's CPUs.
    if not others:
        return plan, None, "no other node is available"
    if is_auto and (why := small_scan_reason(read, here.threads)) is not None:
        return plan, None, why
    shared = split()
    if is_auto and transfers_most_rows(shared):
        return plan, None, "its rows would have to be sent between nodes"
    shards = sorted(set(numbers_of(shared)) - {REFERENCE_SHARD})
    if not shards:
        return plan, None, "every node has the reference tables"
    readers = [here, *others]
    assignment = assign_readers(balancer, shards, readers, next(_round_robin))
    return shared, ReplicaScan(cluster.reads, readers, assignment), f"assigned by {balancer}"
