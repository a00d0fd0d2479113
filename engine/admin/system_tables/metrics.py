"""`duckraft.metrics` exposes the Prometheus metrics to SQL."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _metrics(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.metrics`: the name, labels and value of each Prometheus sample."""
    return [
        (sample.name, _as_map(sample.labels), sample.value)
        for family in gateway.monitor.families()
        for sample in family.samples
    ]


def _as_map(labels: Mapping[str, str]) -> str:
    """Format labels as text that DuckDB can cast to a MAP."""
    quoted = (f"{name}={_quoted(value)}" for name, value in labels.items())
    return f"{{{', '.join(quoted)}}}"


def _quoted(value: str) -> str:
    """Return a label value in double quotes, with its backslashes and double quotes escaped."""
    escaped = value.replace("\\", "\\\\").replace('"', '\\"')
    return f'"{escaped}"'


TABLES = (
    SystemTable(
        "metrics",
        "Prometheus metrics of this node.",
        (
            SystemColumn(
                "name",
                "VARCHAR",
                "metric name; histograms add `_bucket`, `_sum`, `_count`",
            ),
            SystemColumn("labels", "MAP(VARCHAR, VARCHAR)", "labels, such as `labels['kind']`"),
            SystemColumn("value", "DOUBLE", "current value"),
        ),
        _metrics,
    ),
)
