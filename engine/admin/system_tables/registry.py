"""This is the registry of all system tables except those of `shards.py`.

SHOW, its completion and the reference page are derived from `LISTS`. Most of these tables need no shard, but those of
`balancing.py` count rows, and `sort_keys.py` scans sort keys. `population.py` fills the tables.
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
    lock_waits,
    metrics,
    schema_dump,
    server,
    sessions,
    settings,
    sort_keys,
    sources,
    standby,
    statements,
    subscriptions,
    tasks,
    view_suggestions,
)
from .table import SystemTable

LOCAL_TABLES: dict[str, SystemTable] = {
    table.name: table
    for table in (
        *activity.TABLES,
        *lock_waits.TABLES,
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
        *view_suggestions.TABLES,
        *balancing.TABLES,
        *backups.TABLES,
        *standby.TABLES,
        *subscriptions.TABLES,
        *sources.TABLES,
        *alerts.TABLES,
        *statements.TABLES,
        *metrics.TABLES,
    )
}
"""These tables describe this node, or state that all nodes share."""

LISTS = LOCAL_TABLES | {table.name: table for table in cluster_wide.tables(LOCAL_TABLES)}
"""This adds the cluster-wide tables, which query all nodes."""

__all__ = ["LISTS", "LOCAL_TABLES", "SystemTable"]
