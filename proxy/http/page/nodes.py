"""The monitoring page shows the cluster's nodes, with their roles and replication lag."""

from __future__ import annotations

from collections.abc import Sequence

from ..html import Html, element, join
from ..readiness import MAX_LAG_S
from ..snapshot import Record, Snapshot
from .table import table


def nodes(snapshot: Snapshot) -> Html:
    """Render a card for each node, and a table of the replication groups."""
    replicas = {replica["node"]: replica for replica in snapshot.replicas}
    cards = element(
        "ul",
        *(_node(node, replicas.get(node["node"]), snapshot.shards, snapshot.node) for node in snapshot.nodes),
        class_="nodes",
    )
    groups = [
        (group["group_name"], _members(group, snapshot.group_replicas), group["primary_node"] or "none")
        for group in snapshot.groups
    ]
    return join(
        (cards, table(("Replication group", "Nodes", "Primary"), groups, "groups") if groups else None)
    )


def _members(group: Record, replicas: Sequence[Record]) -> str:
    """Return a group's nodes as comma-separated text, each with any problems in parentheses."""
    problems = {
        replica["node"]: _replica_problems(replica)
        for replica in replicas
        if replica["group_name"] == group["group_name"]
    }
    problems |= {node: "unreachable" for node in group["nodes"] if node not in group["present_nodes"]}
    return ", ".join(f"{node} ({problems[node]})" if problems.get(node) else node for node in group["nodes"])


def _replica_problems(replica: Record) -> str:
    """Describe a replica's excessive lag and health problems, or return "" if it has none."""
    lag_s = replica["lag_s"] or 0.0
    behind = f"lagging by {lag_s:.0f} s" if lag_s > MAX_LAG_S else None
    return "; ".join(filter(None, (behind, replica["ailments"])))


def _node(node: Record, replica: Record | None, shards: int, here: str) -> Html:
    """Render a node's card with its status, role, shards, lag, health, address and zone."""
    name = node["node"]
    facts = {
        "Lag": None if replica is None or node["role"] == "primary" else _lag(replica),
        "Health": None if node["health"] is None else f"{node['health']} of 100",
        "Address": node["address"],
        "Zone": node["zone"],
    }
    details = [
        element("div", element("dt", name), element("dd", text)) for name, text in facts.items() if text
    ]
    return element(
        "li",
        element("h3", name, element("small", " this node") if name == here else None),
        element("p", node["status"], class_="status"),
        element("p", node["role"], class_="role"),
        _shards(shards, node["role"]) if shards and node["status"] != "joining" else None,
        element("dl", *details),
        class_=f"node {node['role']} {node['status']}",
        data_key=name,
    )


def _shards(count: int, role: str) -> Html:
    """Render one square per shard, up to 64, for a node's card. Every node has all shards."""
    what = f"{'the primary' if role == 'primary' else 'a replica'} of {count} shard{'s' if count > 1 else ''}"
    return element(
        "p", *[element("i")] * min(count, 64), class_="shards", role="img", aria_label=what, title=what
    )


def _lag(replica: Record) -> str:
    """Format a replica's lag in seconds and log entries, or as "none" or "unknown"."""
    if not replica["is_present"] or replica["lag_s"] is None or replica["lag_entries"] is None:
        return "unknown"
    if not replica["lag_entries"]:
        return "none"
    lag_entries = replica["lag_entries"]
    return f"{replica['lag_s']:.1f} s, {lag_entries:,} {'entry' if lag_entries == 1 else 'entries'}"
