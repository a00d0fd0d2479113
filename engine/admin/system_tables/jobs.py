"""`duckraft.jobs` lists tables with a TTL, and materialized views that are refreshed on a schedule or compacted."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.jobs`: each TTL, refresh or compaction job with its last run."""
    catalog, found = gateway.catalog, list[Row]()
    for key, options in sorted(catalog.options.items()):
        if kind := options.job_kind:
            table, status = catalog.listed_table(*key), gateway.job_board.status_of(kind, key)
            ran_at = None if status.ran_at is None else time_of(status.ran_at)
            last_run = ran_at, rounded(status.took_s), ran_at and status.rows, status.error
            name = key if table is None else (table.schema, table.name)
            interval = options.ttl or options.refresh_interval or None
            found.append((*name, kind, interval, *last_run, rounded(status.lag_s), status.waits_for))
    return found


TABLES = (
    SystemTable(
        "jobs",
        "[TTLs, scheduled refreshes and view maintenance](materialized-views.md). In a cluster, only the primary has "
        "the statistics, which `SHOW JOBS` fetches from there.",
        (
            SystemColumn("table_schema", "VARCHAR", "schema"),
            SystemColumn("table_name", "VARCHAR", "table or materialized view"),
            SystemColumn("kind", "VARCHAR", "`ttl`, `refresh`, or `compaction` for view maintenance"),
            SystemColumn("interval", "VARCHAR", "the TTL, or the time between refreshes"),
            SystemColumn("last_run_at", "TIMESTAMPTZ", "start of the last successful run on this primary"),
            SystemColumn("duration_s", "DOUBLE", "duration of that run"),
            SystemColumn(
                "rows",
                "BIGINT",
                "rows that a refresh stored, or expired rows or deltas that this primary has removed",
            ),
            SystemColumn("error", "VARCHAR", "why the last run failed"),
            SystemColumn(
                "lag_s", "DOUBLE", "time since the next run was due, or since the oldest row expired"
            ),
            SystemColumn("waits_for", "VARCHAR", "why the job is late"),
        ),
        _rows,
    ),
)
