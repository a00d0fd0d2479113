"""A rolling restart also upgrades a cluster: each node restarts into the installed version.

A node is restarted only when every replica of the metadata group and of each replication group has just answered a
strong read, so no group lacks more than one replica. One rolling restart runs at a time. It leaves no state, so it can
simply be rerun after an error. `duckraft.proxy.node.process` hands over leadership and stops the node.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from ..consensus.coordination.lease_keeper import RenewedLease
from ..consensus.coordination.store import Put, Transaction, absent
from ..errors import Error, OperationalError
from ..gateway.services.sessions import Client
from ..retry import attempts
from .cluster_lookup import cluster_of

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import PrimarySession

_KEY = b"restarting"
_LEASE_S = 30.0
_PROBE_SQL = "SELECT count(*) FROM system.main.range(1)"
_READY_S = 15.0
"""Replicas may take this long to answer before the first restart."""
_CONNECT_S = 2.0
_POLL_S = 0.2


def restart_nodes(gateway: Gateway, names: Sequence[str] | None, timeout_s: float) -> list[str]:
    """Restart the named nodes, or all for None, one by one, and return the order. Raises errors.Error.

    This node is last, and restarts after the call returns. Each node has `timeout_s` to come back and catch up.
    """
    cluster = cluster_of(gateway)
    primaries = {node.name for node in cluster.nodes() if node.is_primary}
    order = sorted(
        [node.name for node in cluster.nodes()] if names is None else names,
        key=lambda name: (name == cluster.node, name in primaries),
    )
    with _restart_lock(gateway):
        _wait_for_replicas(gateway, min(_READY_S, timeout_s), ())
        for done, name in enumerate(order, 1):
            cluster.restart(name, timeout_s)
            if name != cluster.node:
                _wait_for_replicas(gateway, timeout_s, order[:done])
    return order


@contextmanager
def _restart_lock(gateway: Gateway) -> Iterator[None]:
    """Hold the cluster-wide lock of rolling restarts. Raises OperationalError (55006) if it is taken."""
    store = cluster_of(gateway).store
    with RenewedLease(store, _LEASE_S) as lease:
        if not store.commit(Transaction((absent(_KEY),), (Put(_KEY, b"", lease.id),))).succeeded:
            raise OperationalError(
                "another restart is in progress",
                sqlstate="55006",
                hint="Retry when it has finished. SHOW EVENTS shows its progress.",
                retryable=True,
            )
        yield


def _wait_for_replicas(gateway: Gateway, timeout_s: float, restarted: Sequence[str]) -> None:
    """Wait until the replicas on other nodes, and those of groups on this one, answer a strong read.

    Raises OperationalError (55000) on timeout.
    """
    cluster, groups, deadline_s = cluster_of(gateway), gateway.groups, time.monotonic() + timeout_s
    client = Client(node=cluster.node)
    readers: dict[str, Callable[[], PrimarySession]] = {
        f'node "{node.name}"': partial(cluster.open_reader, node.name, client, _CONNECT_S)
        for node in cluster.nodes()
        if node.name != cluster.node
    }
    if groups is not None:
        readers |= {
            f'group "{group.name}" on node "{node}"': partial(groups.open_reader, group.name, node, client)
            for group in groups.states()
            for node in group.nodes
        }
    for name, open_reader in readers.items():
        for _ in attempts(deadline_s - time.monotonic(), _POLL_S):
            if (failed := _probe_replica(open_reader)) is None:
                break
            error = failed
        else:
            raise OperationalError(
                f"cannot restart a node safely: {name} is down or has not caught up",
                sqlstate="55000",
                detail=f"{error.message}. Restarted so far: {', '.join(restarted) or 'none'}.",
                hint="Check SHOW NODES and SHOW GROUP_REPLICAS, then run the statement again.",
            )


def _probe_replica(open_reader: Callable[[], PrimarySession]) -> Error | None:
    """Run a test read on a replica, and return its error, or None on success."""
    try:
        with closing(open_reader()) as session:
            session.execute(_PROBE_SQL).close()
    except Error as error:
        return error
    return None
