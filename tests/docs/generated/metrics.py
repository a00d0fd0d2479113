"""The documentation of metrics is generated from their definitions."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from duckraft.engine.admin.measurements.metrics import DATABASE_METRICS
from duckraft.engine.monitoring.metric import Metric
from duckraft.engine.monitoring.statement_metrics import STATEMENT_METRICS
from duckraft.engine.monitoring.system_metrics import SYSTEM_METRICS

_HEAD = """\
# Metrics

Each server or node exports metrics about itself. Prometheus can read them at `/metrics` on the
[`--http` address](monitoring.md#prometheus-and-health-checks), and SQL in the table `duckraft.metrics`.

```sql
SHOW METRICS WHERE name = 'duckraft_statements_total';
```

Names that end in `_total` are counters since the process started, the statement duration is a histogram, and all others
are gauges. Labels are listed in braces below.

| Question | PromQL |
|---|---|
"""

_QUESTIONS = {
    "throughput in statements per second": "sum(rate(duckraft_statements_total[1m]))",
    "95th percentile of latency": (
        "histogram_quantile(0.95, sum by (le) (rate(duckraft_statement_duration_seconds_bucket[5m])))"
    ),
    "error rate": ("sum(rate(duckraft_errors_total[5m])) / sum(rate(duckraft_statements_total[5m]))"),
    "commit rate": (
        'sum(rate(duckraft_transactions_total{outcome="committed"}[5m]))'
        " / sum(rate(duckraft_transactions_total[5m]))"
    ),
    "replication lag": "max(duckraft_replica_lag_seconds)",
}

_GROUPS: tuple[tuple[str, Iterable[Metric[Any]]], ...] = (
    ("Statements", STATEMENT_METRICS),
    ("Database and cluster", DATABASE_METRICS),
    ("Process and machine", SYSTEM_METRICS),
)


def page() -> str:
    """Return the Markdown page of metrics."""
    questions = "".join(f"| {question} | `{query}` |\n" for question, query in _QUESTIONS.items())
    parts = [_HEAD + questions]
    for group, metrics in _GROUPS:
        rows = "".join(f"- `{_series(one)}`: {one.help}\n" for one in metrics)
        parts.append(f"## {group}\n\n{rows}")
    return "\n".join(parts)


def _series(metric: Metric[Any]) -> str:
    return f"{metric.name}{{{','.join(metric.labels)}}}" if metric.labels else metric.name
