"""What `duckraft cluster` asks of the nodes by SQL: to form groups, and to restart one by one.

Promises: it needs no user's password: it connects as nodes do, by the cluster's secret.
Leaves to others: which nodes form which group (`duckraft.proxy.node.groups.upkeep`).
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import closing

from duckraft.engine.consensus.coordination.groups import Group
from duckraft.engine.errors import OperationalError
from duckraft.engine.retry import attempts, retried, until
from duckraft.engine.types import Row
from duckraft.proxy.node.directory import cluster_of
from duckraft.proxy.node.groups.guest import Guest
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.secret import read_secret

from .configuration import node_options
from .local import LocalNode

_LOOK_S, _ANSWER_S = 0.1, 2.0
_GROUPS = "SELECT group_name, nodes, primary_node, present_nodes FROM duckraft.groups"


def form_groups(nodes: Sequence[LocalNode], replicas: int, timeout_s: float) -> list[str]:
    """Have so many nodes keep each shard; the groups, for people. Raises errors.Error."""
    with closing(_guest(nodes)) as guest:
        return _form(guest, nodes, replicas, timeout_s)


def restart_cluster(nodes: Sequence[LocalNode], timeout_s: float) -> list[str]:
    """Run RESTART CLUSTER; the order of the nodes. Returns when the last has stopped listening. Raises errors.Error."""
    with closing(_guest(nodes)) as guest:
        order = [str(name) for (name,) in guest.execute("RESTART CLUSTER")]
    last = next(node for node in nodes if node.name == order[-1])
    until(lambda: not last.serves(_ANSWER_S), timeout_s)
    return order


def _guest(nodes: Sequence[LocalNode]) -> Guest:
    members = [node_options({}, node.configuration_path).member for node in nodes]
    first = members[0]
    cluster = cluster_of(first.data, first.name)
    addresses = {member.name: member.advertise or member.listen for member in members}
    return Guest(
        NodeIdentity(cluster, 0, "cluster up", "cluster up"),
        Credentials(read_secret(first.data, first.secret_file, makes=False), first.tls),
        Group("home", cluster, tuple(addresses), addresses=addresses),
    )


def _ask(guest: Guest, sql: str, deadline: float) -> list[Row]:
    """The rows of a statement, once there is a primary to run it."""
    return retried(
        lambda: guest.execute(sql), lambda error: error.retryable, deadline - time.monotonic(), _LOOK_S
    )


def _form(guest: Guest, nodes: Sequence[LocalNode], replicas: int, timeout_s: float) -> list[str]:
    deadline = time.monotonic() + timeout_s
    _ask(guest, f"SET CLUSTER replicas = {replicas}", deadline)
    for _ in attempts(deadline - time.monotonic(), _LOOK_S):
        groups = _ask(guest, _GROUPS, deadline)
        kept = {node for _, members, *_ in groups for node in members}
        alone = [node for node in nodes if node.name not in kept]
        is_formed = len(alone) < replicas or len(nodes) <= replicas
        if is_formed and all(primary and members == present for _, members, primary, present in groups):
            return [f"{name} ({', '.join(members)})" for name, members, *_ in groups]
    raise OperationalError(
        f"replication groups are not ready after {timeout_s:g} s",
        sqlstate="57P03",
        hint="Check their progress with SHOW GROUPS, and see the node logs for the cause.",
    )
