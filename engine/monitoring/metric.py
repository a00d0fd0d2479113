"""Metrics are exposed to Prometheus through prometheus-client.

Each metric is defined once, with the function that reads it. `/metrics`, `duckraft.metrics` and the reference page are
all generated from these definitions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING

from ..lazy import dataclass, logger
from .statement_stats import StatementStats

if TYPE_CHECKING:
    from prometheus_client import Metric as Family

log = logger("duckraft.monitoring")


Labels = tuple[str, ...]
Readings = Iterable[tuple[Labels, float | StatementStats]]
"""A reading pairs ordered label values with a number, or with `StatementStats` for a histogram."""

_DOUBLINGS = range(6, 28)
"""Histogram bucket bounds double from 64 µs to 134 s."""


class MetricKind(StrEnum):
    """These are Prometheus's metric types. A COUNTER never decreases while the process runs."""

    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class Metric[S]:
    """A `Metric` is read from an `S`, such as the monitor or the gateway.

    `name` includes the unit, and ends in `_total` for a counter. Each of the `labels` must have low cardinality.
    """

    name: str
    kind: MetricKind
    help: str
    read: Callable[[S], Readings]
    labels: Labels = ()


def unlabeled(value: float) -> Readings:
    """Wrap a number as a metric's list of readings: a single one, without labels."""
    return [((), value)]


def families[S](metrics: Sequence[Metric[S]], measured: S) -> list[Family]:
    """Read metrics as prometheus-client families. A metric that cannot be read has no samples."""
    found: list[Family] = []
    for metric in metrics:
        try:
            readings = list(metric.read(measured))
        except Exception:  # A dropped table or an unreadable /proc file must not fail the other metrics.
            log.debug("could not read %s", metric.name, exc_info=True)
            readings = []
        found.append(_family(metric, readings))
    return found


def _family[S](metric: Metric[S], readings: Readings) -> Family:
    """Build the prometheus-client histogram, counter or gauge family for a metric's readings."""
    from prometheus_client import core  # Imported lazily: only reading metrics needs it.

    if metric.kind is MetricKind.HISTOGRAM:
        histogram = core.HistogramMetricFamily(metric.name, metric.help, labels=metric.labels)
        for labels, value in readings:
            if isinstance(value, StatementStats):
                histogram.add_metric(labels, _buckets(value), value.total_s)
        return histogram
    family_class = core.CounterMetricFamily if metric.kind is MetricKind.COUNTER else core.GaugeMetricFamily
    family = family_class(metric.name, metric.help, labels=metric.labels)
    for labels, value in readings:
        if not isinstance(value, StatementStats):
            family.add_metric(labels, value)
    return family


def _buckets(stats: StatementStats) -> list[tuple[str, float]]:
    """Return a latency histogram as Prometheus buckets: (upper bound in seconds, cumulative count)."""
    bounds = [(str(2**doublings / 1e6), stats.within(doublings)) for doublings in _DOUBLINGS]
    return [*bounds, ("+Inf", stats.calls)]


def exposition(found: Iterable[Family]) -> bytes:
    """Render metrics in Prometheus's text format 0.0.4."""
    from prometheus_client import generate_latest
    from prometheus_client.registry import Collector, CollectorRegistry

    class Found(Collector):
        def collect(self) -> Iterable[Family]:
            return found

    registry = CollectorRegistry(auto_describe=False)
    registry.register(Found())
    return generate_latest(registry)
