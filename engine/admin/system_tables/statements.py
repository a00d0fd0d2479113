"""`duckraft.statements`, `duckraft.statements_window` and `duckraft.slow_queries` show statement statistics."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ...monitoring.statement_stats import StatementStats
from ...monitoring.tally import WINDOWS_S
from ...types import Row
from .table import SystemColumn, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_COLUMNS = (
    SystemColumn("statement", "VARCHAR", "SQL text, with `?` for values"),
    SystemColumn("calls", "BIGINT", "completed calls"),
    SystemColumn("errors", "BIGINT", "failed calls"),
    SystemColumn("total_ms", "DOUBLE", "total time, excluding time clients spend fetching"),
    SystemColumn("mean_ms", "DOUBLE", "mean latency"),
    SystemColumn("p50_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    SystemColumn("p95_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    SystemColumn("p99_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    SystemColumn("max_ms", "DOUBLE", "maximum latency"),
    SystemColumn("wait_ms", "DOUBLE", "part of `total_ms` spent in lock waits"),
    SystemColumn("rows", "BIGINT", "rows read or written"),
    SystemColumn(
        "bytes",
        "BIGINT",
        "data sent by shards to be merged or written elsewhere; 0 if read in place",
    ),
    SystemColumn("shards", "DOUBLE", "mean shards per call"),
    SystemColumn(
        "tier",
        "VARCHAR",
        "tier of the last query: `local`, `route`, `split` or `gather`",
    ),
    SystemColumn("cache_hit_ratio", "DOUBLE", "fraction of calls that reused a plan"),
    SystemColumn("last_at", "TIMESTAMPTZ", "end of the last call"),
    SystemColumn("fingerprint", "VARCHAR", "identifier of the normalized statement"),
    SystemColumn("kind", "VARCHAR", "such as `query`, `insert`, `create table`"),
)


def statement_row(stats: StatementStats) -> Row:
    """Return the `duckraft.statements` row (calls, latencies, rows) of one normalized statement."""
    calls, total_ms = stats.calls, stats.total_s * 1000
    return (
        stats.shape.statement,
        calls,
        stats.errors,
        rounded(total_ms),
        rounded(total_ms / calls),
        *(rounded(stats.percentile_s(percent) * 1000) for percent in (50, 95, 99)),
        rounded(stats.max_s * 1000),
        rounded(stats.waited_s * 1000),
        stats.rows,
        stats.bytes,
        stats.shards / calls,
        None if stats.tier is None else str(stats.tier),
        stats.known / calls,
        time_of(stats.last_at),
        stats.shape.fingerprint,
        stats.shape.kind,
    )


def _statements(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.statements`: the cumulative statistics of each statement shape."""
    return [statement_row(stats) for stats in gateway.monitor.statements()]


def _windows(gateway: Gateway) -> Sequence[Row]:
    """Return a row of statistics per statement shape for each of the last minute, hour and day."""
    return [(name, *statement_row(stats)) for name in WINDOWS_S for stats in gateway.monitor.statements(name)]


def _slow_queries(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.slow_queries`, one per entry of the slow-query log."""
    return [
        (
            *astuple(query)[:-2],
            [{"shard": shard, "ms": ms} for shard, ms in query.shards_ms.items()],
            query.error,
        )
        for query in gateway.monitor.slow_queries.entries()
    ]


TABLES = (
    SystemTable(
        "statements",
        "Statement statistics on this node. Statements that differ only in values share a row.",
        _COLUMNS,
        _statements,
    ),
    SystemTable(
        "statements_window",
        "Statement statistics for the last minute, hour and day.",
        (SystemColumn("window", "VARCHAR", "`minute`, `hour` or `day`"), *_COLUMNS),
        _windows,
    ),
    SystemTable(
        "slow_queries",
        "The last 500 statements on this node that exceeded `slow_query_threshold`, oldest first.",
        (
            SystemColumn("finished_at", "TIMESTAMPTZ", "end time"),
            SystemColumn("session", "VARCHAR", "session ID"),
            SystemColumn("user_name", "VARCHAR", "user; `NULL` without users"),
            SystemColumn(
                "duration_ms",
                "DOUBLE",
                "duration, excluding time the client spent fetching",
            ),
            SystemColumn("wait_ms", "DOUBLE", "time spent in lock waits"),
            SystemColumn("rows", "BIGINT", "rows read or written"),
            SystemColumn("statement", "VARCHAR", "SQL text, up to 10,000 characters"),
            SystemColumn("parameters", "VARCHAR", "parameter values, truncated"),
            SystemColumn(
                "plan",
                "VARCHAR",
                "query plan, with costs from the second slow run onward",
            ),
            SystemColumn(
                "shards_ms",
                "STRUCT(shard INTEGER, ms DOUBLE)[]",
                "thread time per database shard",
            ),
            SystemColumn("error", "VARCHAR", "SQLSTATE, if it failed"),
        ),
        _slow_queries,
    ),
)
