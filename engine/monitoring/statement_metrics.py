"""Statement metrics cover counts, latency, errors and resource use."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Protocol

from .metric import Metric, MetricKind, Readings, unlabeled
from .slow_queries import SlowQueries
from .statement_stats import StatementStats

if TYPE_CHECKING:
    from .traces import Traces


class Statistics(Protocol):
    """These are the monitor's statistics that become metrics."""

    slow_queries: SlowQueries
    traces: Traces | None
    view_reads: int

    @property
    def cluster_events(self) -> Mapping[str, int]:
        """Return how often each kind of cluster event has occurred."""

    def kinds(self) -> dict[str, StatementStats]:
        """Return cumulative statistics by statement kind."""

    def errors(self) -> dict[str, int]:
        """Return the number of failed statements by SQLSTATE."""

    def shards(self) -> dict[int, int]:
        """Return the number of statements that have used each database shard."""


def _statements(monitor: Statistics) -> Readings:
    """Yield the number of successful and of failed statements of each kind, as metric readings."""
    for kind, stats in monitor.kinds().items():
        yield (kind, "ok"), stats.calls - stats.errors
        yield (kind, "error"), stats.errors


def _errors(monitor: Statistics) -> Readings:
    """Return the number of failed statements per SQLSTATE, as metric readings."""
    return [((sqlstate,), count) for sqlstate, count in monitor.errors().items()]


def _shards(monitor: Statistics) -> Readings:
    """Return the number of statements that have used each shard, as metric readings."""
    return [((str(shard),), count) for shard, count in sorted(monitor.shards().items())]


def _by_kind(
    statistic: Callable[[StatementStats], float | StatementStats],
) -> Callable[[Statistics], Readings]:
    """Return a reader that reports one statistic for each statement kind."""
    return lambda monitor: [((kind,), statistic(stats)) for kind, stats in monitor.kinds().items()]


STATEMENT_METRICS: tuple[Metric[Statistics], ...] = (
    Metric(
        "duckraft_statements_total",
        MetricKind.COUNTER,
        "Finished statements, by outcome: `ok` or `error`.",
        _statements,
        ("kind", "outcome"),
    ),
    Metric(
        "duckraft_statement_duration_seconds",
        MetricKind.HISTOGRAM,
        "Statement latency, excluding time clients spend fetching.",
        _by_kind(lambda stats: stats),
        ("kind",),
    ),
    Metric(
        "duckraft_errors_total",
        MetricKind.COUNTER,
        "Failed statements.",
        _errors,
        ("sqlstate",),
    ),
    Metric(
        "duckraft_deadlocks_total",
        MetricKind.COUNTER,
        "Statements aborted to resolve a deadlock.",
        lambda monitor: unlabeled(monitor.errors().get("40P01", 0)),
    ),
    Metric(
        "duckraft_lock_wait_seconds_total",
        MetricKind.COUNTER,
        "Time spent in lock waits.",
        _by_kind(lambda stats: stats.waited_s),
        ("kind",),
    ),
    Metric(
        "duckraft_statement_rows_total",
        MetricKind.COUNTER,
        "Rows read or written.",
        _by_kind(lambda stats: stats.rows),
        ("kind",),
    ),
    Metric(
        "duckraft_moved_bytes_total",
        MetricKind.COUNTER,
        "Data sent by shards to be merged or written elsewhere.",
        _by_kind(lambda stats: stats.bytes),
        ("kind",),
    ),
    Metric(
        "duckraft_plan_cache_hits_total",
        MetricKind.COUNTER,
        "Statements that reused a plan.",
        _by_kind(lambda stats: stats.known),
        ("kind",),
    ),
    Metric(
        "duckraft_shard_statements_total",
        MetricKind.COUNTER,
        "Statements per shard; −1 is the reference shard.",
        _shards,
        ("shard",),
    ),
    Metric(
        "duckraft_slow_queries_total",
        MetricKind.COUNTER,
        "Statements slower than `slow_query_threshold`.",
        lambda monitor: unlabeled(monitor.slow_queries.count),
    ),
    Metric(
        "duckraft_slow_queries_lost_total",
        MetricKind.COUNTER,
        "Slow statements not logged because the disk was full or too slow.",
        lambda monitor: unlabeled(monitor.slow_queries.lost),
    ),
    Metric(
        "duckraft_view_reads_total",
        MetricKind.COUNTER,
        "Statements that read the stored rows of an incremental view.",
        lambda monitor: unlabeled(monitor.view_reads),
    ),
    Metric(
        "duckraft_untraced_statements_total",
        MetricKind.COUNTER,
        "Statements not traced because too many ran at once.",
        lambda monitor: unlabeled(0 if monitor.traces is None else monitor.traces.lost),
    ),
    Metric(
        "duckraft_cluster_events_total",
        MetricKind.COUNTER,
        "Cluster events, as in `SHOW EVENTS`; `primary` is a failover.",
        lambda monitor: [((event,), count) for event, count in list(monitor.cluster_events.items())],
        ("event",),
    ),
)
