"""`/healthz` checks liveness, and `/readyz` checks readiness."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from duckraft.engine.api import Cluster

    from ..server import Server

MAX_LAG_S = 10.0
"""A replica whose lag exceeds this has not caught up."""
_RESPONSE_TIMEOUT_S = 5.0


async def why_dead(server: Server) -> str | None:
    """Return why the process should be restarted, or None if its database works and its event loop responds."""

    async def answer() -> None:
        return

    if (failure := server.database.gateway.transactions.failure) is not None:
        return failure.message
    asked = asyncio.wrap_future(asyncio.run_coroutine_threadsafe(answer(), server.loop))
    try:
        await asyncio.wait_for(asked, _RESPONSE_TIMEOUT_S)
    except TimeoutError:
        return f"the server has not responded for {_RESPONSE_TIMEOUT_S:g} s"
    return None


def why_not_ready(server: Server) -> str | None:
    """Return why the node should not receive clients, or None if it is ready."""
    if server.is_stopping or server.stop_requested.done():
        return "the server is shutting down"
    if not server.may_run.is_set():
        return "the server is paused"
    transactions = server.database.gateway.transactions
    if transactions.failure is not None:
        return transactions.failure.message
    if transactions.supervisor.is_down:
        return "the database is recovering from a failure of DuckDB"
    cluster = server.database.gateway.cluster
    return None if cluster is None else _why_out_of_sync(cluster)


def _why_out_of_sync(cluster: Cluster) -> str | None:
    """Return why the node is not in sync with its cluster, or None."""
    if not cluster.has_quorum:
        return "a majority of the nodes is unreachable"
    if not any(node.is_primary and node.is_present for node in cluster.nodes()):
        return "no primary is known"
    own = next((replica for replica in cluster.replicas() if replica.node == cluster.node), None)
    if own is None or own.role not in ("primary", "replica"):
        return "the node is not yet a primary or replica"
    if own.lag_s is None or own.lag_s > MAX_LAG_S:
        return f"replication lag exceeds {MAX_LAG_S:g} s"
    return None
