"""What a metric is, and the text in which Prometheus reads them.

Promises: every metric is defined once, with what reads it; `/metrics`, `duckraft.metrics` and the reference page are
made of these definitions.
Leaves to others: the format itself (prometheus-client).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import TYPE_CHECKING, Generic, TypeVar

from ..lazy import dataclass, logger
from .figures import Figures

if TYPE_CHECKING:
    from prometheus_client import Metric as Family

log = logger("duckraft.monitoring")

S = TypeVar("S")

Labels = tuple[str, ...]
Readings = Iterable[tuple[Labels, float | Figures]]
"""Values of the labels, in their order, with what was measured for them; `Figures` for a histogram."""

_DOUBLINGS = range(6, 28)
"""The bounds of a histogram's buckets, from 64 µs to 134 s, each twice the one before."""


class MetricKind(StrEnum):
    """As Prometheus calls them. COUNTER: only grows, while the process lives."""

    COUNTER = "counter"
    GAUGE = "gauge"
    HISTOGRAM = "histogram"


@dataclass(frozen=True, slots=True)
class Metric(Generic[S]):
    """A metric of an `S`, such as the monitor or the gateway.

    name: with its unit, a counter's with `_total`. help: what is measured. labels: their names; each takes few values.
    """

    name: str
    kind: MetricKind
    help: str
    read: Callable[[S], Readings]
    labels: Labels = ()


def alone(value: float) -> Readings:
    """The reading of a metric without labels."""
    return [((), value)]


def families(metrics: Sequence[Metric[S]], measured: S) -> list[Family]:
    """What is measured now, as prometheus-client has it. What cannot be read has no values."""
    found: list[Family] = []
    for metric in metrics:
        try:
            readings = list(metric.read(measured))
        except Exception:  # A table that is dropped, a file of /proc that is not to be read: the others are.
            log.debug("could not read %s", metric.name, exc_info=True)
            readings = []
        found.append(_family(metric, readings))
    return found


def _family(metric: Metric[S], readings: Readings) -> Family:
    from prometheus_client import core  # Late: only who reads metrics needs it.

    if metric.kind is MetricKind.HISTOGRAM:
        histogram = core.HistogramMetricFamily(metric.name, metric.help, labels=metric.labels)
        for labels, value in readings:
            if isinstance(value, Figures):
                histogram.add_metric(labels, _buckets(value), value.total_s)
        return histogram
    made = core.CounterMetricFamily if metric.kind is MetricKind.COUNTER else core.GaugeMetricFamily
    family = made(metric.name, metric.help, labels=metric.labels)
    for labels, value in readings:
        if not isinstance(value, Figures):
            family.add_metric(labels, value)
    return family


def _buckets(figures: Figures) -> list[tuple[str, float]]:
    bounds = [(str(2**doublings / 1e6), figures.within(doublings)) for doublings in _DOUBLINGS]
    return [*bounds, ("+Inf", figures.calls)]


def exposition(found: Iterable[Family]) -> bytes:
    """The text that Prometheus reads, in its format 0.0.4."""
    from prometheus_client import generate_latest
    from prometheus_client.registry import Collector, CollectorRegistry

    class Found(Collector):
        def collect(self) -> Iterable[Family]:
            return found

    registry = CollectorRegistry(auto_describe=False)
    registry.register(Found())
    return generate_latest(registry)
