"""`duckraft.statements`, `duckraft.statements_window` and `duckraft.slow_queries` show statement statistics."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ...monitoring.figures import Figures
from ...monitoring.tally import WINDOWS_S
from ...types import Row
from .table import Shown, SystemTable, rounded, time_of

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_COLUMNS = (
    Shown("statement", "VARCHAR", "SQL text, with `?` for values"),
    Shown("calls", "BIGINT", "completed calls"),
    Shown("errors", "BIGINT", "failed calls"),
    Shown("total_ms", "DOUBLE", "total time, excluding time clients spend fetching"),
    Shown("mean_ms", "DOUBLE", "mean latency"),
    Shown("p50_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    Shown("p95_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    Shown("p99_ms", "DOUBLE", "latency percentiles, accurate to 5%"),
    Shown("max_ms", "DOUBLE", "maximum latency"),
    Shown("wait_ms", "DOUBLE", "part of `total_ms` spent in lock waits"),
    Shown("rows", "BIGINT", "rows read or written"),
    Shown(
        "bytes",
        "BIGINT",
        "data sent by shards to be merged or written elsewhere; 0 if read in place",
    ),
    Shown("shards", "DOUBLE", "mean shards per call"),
    Shown(
        "tier",
        "VARCHAR",
        "tier of the last query: `local`, `route`, `split` or `gather`",
    ),
    Shown("cache_hit_ratio", "DOUBLE", "fraction of calls that reused a plan"),
    Shown("last_at", "TIMESTAMPTZ", "end of the last call"),
    Shown("fingerprint", "VARCHAR", "identifier of the normalized statement"),
    Shown("kind", "VARCHAR", "such as `query`, `insert`, `create table`"),
)


def statement_row(figures: Figures) -> Row:
    """Return the `duckraft.statements` row for one statement shape."""
    calls, total_ms = figures.calls, figures.total_s * 1000
    return (
        figures.shape.statement,
        calls,
        figures.errors,
        rounded(total_ms),
        rounded(total_ms / calls),
        *(rounded(figures.percentile_s(percent) * 1000) for percent in (50, 95, 99)),
        rounded(figures.max_s * 1000),
        rounded(figures.waited_s * 1000),
        figures.rows,
        figures.bytes,
        figures.shards / calls,
        None if figures.tier is None else str(figures.tier),
        figures.known / calls,
        time_of(figures.last_at),
        figures.shape.fingerprint,
        figures.shape.kind,
    )


def _statements(gateway: Gateway) -> Sequence[Row]:
    return [statement_row(figures) for figures in gateway.monitor.statements()]


def _windows(gateway: Gateway) -> Sequence[Row]:
    return [
        (name, *statement_row(figures)) for name in WINDOWS_S for figures in gateway.monitor.statements(name)
    ]


def _slow_queries(gateway: Gateway) -> Sequence[Row]:
    return [
        (*astuple(one)[:-2], [{"shard": shard, "ms": ms} for shard, ms in one.shards_ms.items()], one.error)
        for one in gateway.monitor.slow_queries.entries()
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
        (Shown("window", "VARCHAR", "`minute`, `hour` or `day`"), *_COLUMNS),
        _windows,
    ),
    SystemTable(
        "slow_queries",
        "The last 500 statements on this node that exceeded `slow_query_threshold`, oldest first.",
        (
            Shown("finished_at", "TIMESTAMPTZ", "end time"),
            Shown("session", "VARCHAR", "session ID"),
            Shown("user_name", "VARCHAR", "user; `NULL` without users"),
            Shown(
                "duration_ms",
                "DOUBLE",
                "duration, excluding time the client spent fetching",
            ),
            Shown("wait_ms", "DOUBLE", "time spent in lock waits"),
            Shown("rows", "BIGINT", "rows read or written"),
            Shown("statement", "VARCHAR", "SQL text, up to 10,000 characters"),
            Shown("parameters", "VARCHAR", "parameter values, truncated"),
            Shown(
                "plan",
                "VARCHAR",
                "query plan, with costs from the second slow run onward",
            ),
            Shown(
                "shards_ms",
                "STRUCT(shard INTEGER, ms DOUBLE)[]",
                "thread time per database shard",
            ),
            Shown("error", "VARCHAR", "SQLSTATE, if it failed"),
        ),
        _slow_queries,
    ),
)
