"""All system tables but those of `shards.py`: what goes on, who is there, what the server, the database and the
cluster are.

Promises: SHOW, its completion and the reference page are made from `LISTS`. None of them asks a shard, but that
those of `balancing.py` count rows.
Leaves to others: filling them (`population.py`).
"""

from __future__ import annotations

from . import (
    about,
    access,
    activity,
    alerts,
    backups,
    balancing,
    cluster,
    cluster_wide,
    columns,
    jobs,
    metrics,
    schema_dump,
    server,
    sessions,
    settings,
    sort_keys,
    standby,
    statements,
    subscriptions,
    tasks,
)
from .table import SystemTable

OF_THIS_NODE: dict[str, SystemTable] = {
    table.name: table
    for table in (
        *activity.TABLES,
        *sessions.TABLES,
        *settings.TABLES,
        *server.TABLES,
        *about.TABLES,
        *columns.TABLES,
        *schema_dump.TABLES,
        *access.TABLES,
        *cluster.TABLES,
        *tasks.TABLES,
        *jobs.TABLES,
        *sort_keys.TABLES,
        *balancing.TABLES,
        *backups.TABLES,
        *standby.TABLES,
        *subscriptions.TABLES,
        *alerts.TABLES,
        *statements.TABLES,
        *metrics.TABLES,
    )
}
"""By name: those that tell of this node, or of what all nodes share."""

LISTS = OF_THIS_NODE | {table.name: table for table in cluster_wide.tables(OF_THIS_NODE)}
"""By name: these, and those that ask all nodes."""

__all__ = ["LISTS", "OF_THIS_NODE", "SystemTable"]
