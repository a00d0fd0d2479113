"""Admin APIs that require a cluster obtain it through a shared lookup."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ..errors import OperationalError

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway
    from ..gateway.services.cluster import Cluster


def cluster_of(gateway: Gateway) -> Cluster:
    """Return the cluster of a database. Raises OperationalError (55000) if it has none."""
    if gateway.cluster is None:
        raise OperationalError(
            "this database is not part of a cluster",
            sqlstate="55000",
            hint="Start a local cluster with `duckraft cluster up`, or a node with `duckraft start`.",
        )
    return gateway.cluster
