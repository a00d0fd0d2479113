"""`duckraft cluster` runs SQL to form groups, to list roles and to perform a rolling restart.

It connects with the cluster secret, as nodes do, so it needs no user's password.
`duckraft.proxy.node.groups.maintenance` decides which nodes form each group.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing, suppress

from duckraft.engine.consensus.api import Group
from duckraft.engine.errors import Error, OperationalError
from duckraft.engine.retry import attempts, retried, until
from duckraft.engine.types import Row
from duckraft.proxy.node.directory import cluster_of
from duckraft.proxy.node.groups.group_client import GroupClient
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.secret import read_secret

from .configuration import node_options
from .local import LocalNode
from .probe import ROLES

_POLL_S, _QUERY_TIMEOUT_S = 0.1, 2.0
_GROUPS = "SELECT group_name, nodes, primary_node, present_nodes FROM duckraft.groups"


def form_groups(nodes: Sequence[LocalNode], replicas: int, timeout_s: float) -> list[str]:
    """Set the cluster's replica count, wait for its replication groups, and return each as `name (nodes)`.

    Raises errors.Error.
    """
    with closing(_cluster_client(nodes)) as client:
        return _form(client, nodes, replicas, timeout_s)


def restart_cluster(nodes: Sequence[LocalNode], timeout_s: float) -> list[str]:
    """Run RESTART CLUSTER, and return the node order once the last has stopped serving. Raises errors.Error."""
    with closing(_cluster_client(nodes)) as client:
        order = [str(name) for (name,) in client.execute("RESTART CLUSTER")]
    last = next(node for node in nodes if node.name == order[-1])
    until(lambda: not last.is_serving(_QUERY_TIMEOUT_S), timeout_s)
    return order


def roles_from_primary(nodes: Sequence[LocalNode]) -> dict[str, str]:
    """Return each node's role, or none if no primary answers."""
    with suppress(Error), closing(_cluster_client(nodes)) as client:
        return {str(name): str(role) for name, role in client.execute(ROLES)}
    return {}


def _cluster_client(nodes: Sequence[LocalNode]) -> GroupClient:
    """Return a client of the local cluster's metadata group, which authenticates with the cluster secret."""
    members = [node_options({}, node.configuration_path).member for node in nodes]
    first = members[0]
    cluster = cluster_of(first.data, first.name)
    addresses = {member.name: member.advertise or member.listen for member in members}
    return GroupClient(
        NodeIdentity(cluster, 0, "cluster up", "cluster up"),
        Credentials(read_secret(first.data, first.secret_file, makes=False), first.tls),
        Group("home", cluster, tuple(addresses), addresses=addresses),
    )


def _execute_with_retry(client: GroupClient, sql: str, deadline: float) -> list[Row]:
    """Run a statement and return its rows, retrying until there is a primary or `deadline` passes."""
    return retried(
        lambda: client.execute(sql), lambda error: error.retryable, deadline - time.monotonic(), _POLL_S
    )


def _form(client: GroupClient, nodes: Sequence[LocalNode], replicas: int, timeout_s: float) -> list[str]:
    """Set the replica count, wait until the groups are fully up, and return each as `name (nodes)`.

    Raises OperationalError (57P03) after `timeout_s`.
    """
    deadline = time.monotonic() + timeout_s
    _execute_with_retry(client, f"SET CLUSTER replicas = {replicas}", deadline)
    for _ in attempts(deadline - time.monotonic(), _POLL_S):
        groups = _execute_with_retry(client, _GROUPS, deadline)
        grouped = {node for _, members, *_ in groups for node in members}
        ungrouped = [node for node in nodes if node.name not in grouped]
        is_formed = len(ungrouped) < replicas or len(nodes) <= replicas
        if is_formed and all(primary and members == present for _, members, primary, present in groups):
            return [f"{name} ({', '.join(members)})" for name, members, *_ in groups]
    raise OperationalError(
        f"replication groups are not ready after {timeout_s:g} s",
        sqlstate="57P03",
        hint="Check their progress with SHOW GROUPS, and see the node logs for the cause.",
    )
