"""Tables such as `duckraft.all_sessions` combine a system table's rows from every node of the cluster.

`Cluster.peer_system_rows` fetches the rows. A node that does not answer in time contributes one row with the error, and
the other nodes' rows are still returned.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from ...catalog.objects import LOCAL_NODE
from ...errors import Error
from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

PREFIX = "all_"

PER_NODE_TABLES = (
    *("version", "databases", "state", "stats", "pools", "sessions", "transactions", "locks", "deadlocks"),
    *("statements", "statements_window", "slow_queries", "metrics", "audit", "lock_waits"),
    *("events", "alerts", "alert_history", "archive", "certificates", "source_partitions"),
)
"""The contents of these tables differ between nodes."""

_TIMEOUT_S = 0.5
"""The timeout is short because other system tables cannot be read meanwhile."""

_NODE_COLUMNS = (
    SystemColumn("node", "VARCHAR", "reporting node"),
    SystemColumn("node_error", "VARCHAR", "why the node did not respond; its other columns are then empty"),
)


def tables(known: Mapping[str, SystemTable]) -> list[SystemTable]:
    """Define the `all_…` system tables, each of which combines a per-node table's rows from every node."""
    return [_table(known[name]) for name in PER_NODE_TABLES]


def rows_on_primary(gateway: Gateway, table: str) -> dict[str, Sequence[Row]]:
    """Return a per-node table's rows under the primary's name, if this node is a replica and the primary answers."""
    if (cluster := gateway.cluster) is None or cluster.is_primary:
        return {}
    primaries = {node.name for node in cluster.nodes() if node.is_primary}
    replies = cluster.peer_system_rows(table, _TIMEOUT_S).items()
    return {node: reply for node, reply in replies if node in primaries and not isinstance(reply, Error)}


def _columns(table: SystemTable) -> tuple[SystemColumn, ...]:
    """Return a system table's columns for its cluster-wide version, with `node` renamed `about_node`."""
    # The node that an event concerns needs another column name than the node that reports it.
    return tuple(
        replace(column, name="about_node") if column.name == "node" else column for column in table.columns
    )


def _table(local_table: SystemTable) -> SystemTable:
    """Define the `all_…` system table that combines a per-node table's rows from every node."""
    return SystemTable(
        f"{PREFIX}{local_table.name}",
        f"The rows of `duckraft.{local_table.name}` on all nodes.",
        (*_NODE_COLUMNS, *_columns(local_table)),
        partial(_rows, local_table),
    )


def _rows(local_table: SystemTable, gateway: Gateway) -> Sequence[Row]:
    """Collect a system table's rows from all nodes, tagged by node. A failed node gives one error row."""
    cluster, width = gateway.cluster, len(local_table.columns)
    node = LOCAL_NODE if cluster is None else cluster.node
    found: list[Row] = [(node, None, *row) for row in local_table.contents(gateway)]
    replies = {} if cluster is None else cluster.peer_system_rows(local_table.name, _TIMEOUT_S)
    for other, reply in sorted(replies.items()):
        if isinstance(reply, Error):
            found.append((other, reply.message, *[None] * width))
        else:
            # A node of another version may have more columns, or fewer.
            found += [(other, None, *row[:width], *[None] * (width - len(row))) for row in reply]
    return found
