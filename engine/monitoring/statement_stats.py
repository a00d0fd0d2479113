"""Executions are aggregated into counts, sums and a latency histogram of bounded size.

The histogram has eight buckets per doubling, so percentiles are accurate to within 5%.
"""

from __future__ import annotations

from math import log2
from typing import TYPE_CHECKING

from ..types import Parameters
from .execution import Execution
from .shapes import Shape

if TYPE_CHECKING:
    from ..planner.tier import Tier

_PER_DOUBLING = 8
_SHORTEST_S = 1e-6
_MAX_BUCKET = 40 * _PER_DOUBLING
"""The last bucket starts at twelve days."""


class StatementStats:
    """`StatementStats` aggregates the executions of one statement shape. It is not thread-safe.

    `rows`, `bytes`, `shards` and `waited_s` are sums, and `known` counts plan cache hits. `last_at` (Unix seconds) and
    `tier` describe the latest execution. `buckets` counts executions by `bucket_of` their duration. `example` is
    the `Execution.query` of a slow one, for suggesting views.
    """

    __slots__ = (
        *("shape", "calls", "errors", "rows", "bytes", "shards", "known"),
        *("total_s", "waited_s", "max_s", "last_at", "tier", "buckets", "example"),
    )

    def __init__(self, shape: Shape) -> None:
        self.shape = shape
        self.calls = self.errors = self.rows = self.bytes = self.shards = self.known = 0
        self.total_s = self.waited_s = self.max_s = self.last_at = 0.0
        self.tier: Tier | None = None
        self.example: tuple[str, Parameters] = "", None
        self.buckets: dict[int, int] = {}

    def add(self, execution: Execution) -> None:
        """Add an execution's rows, latency, lock waits and outcome to the statistics."""
        duration_s = execution.duration_s
        self.calls += 1
        self.rows += execution.rows
        self.shards += len(execution.shards)
        self.known += execution.was_known
        self.total_s += duration_s
        self.last_at = execution.finished_at
        self.tier = execution.tier
        if execution.query and (duration_s > self.max_s / 2 or not self.example[0]):
            self.example = execution.query
        if duration_s > self.max_s:
            self.max_s = duration_s
        if execution.waited_s:
            self.waited_s += execution.waited_s
        if execution.costs:
            self.bytes += execution.bytes
        if execution.error:
            self.errors += 1
        bucket = bucket_of(duration_s)
        self.buckets[bucket] = self.buckets.get(bucket, 0) + 1

    def merge(self, other: StatementStats) -> None:
        """Add the statistics of `other` to these."""
        for name in ("calls", "errors", "rows", "bytes", "shards", "known", "total_s", "waited_s"):
            setattr(self, name, getattr(self, name) + getattr(other, name))
        self.example = other.example if other.example[0] else self.example
        self.max_s = max(self.max_s, other.max_s)
        if other.last_at >= self.last_at:
            self.last_at, self.tier = other.last_at, other.tier
        for bucket, count in other.buckets.items():
            self.buckets[bucket] = self.buckets.get(bucket, 0) + count

    def percentile_s(self, percent: float) -> float:
        """Return a latency percentile, or 0 if there were no executions."""
        wanted = self.calls * percent / 100
        passed = 0
        for number, count in sorted(self.buckets.items()):
            passed += count
            if passed >= wanted:
                return min(self.max_s, _SHORTEST_S * 2 ** ((number + 0.5) / _PER_DOUBLING))
        return self.max_s

    def within(self, doublings: int) -> int:
        """Count the executions that took less than 2^`doublings` microseconds."""
        return sum(count for number, count in self.buckets.items() if number < doublings * _PER_DOUBLING)


def bucket_of(duration_s: float) -> int:
    """Return the histogram bucket for a duration."""
    if duration_s <= _SHORTEST_S:
        return 0
    return min(int(log2(duration_s / _SHORTEST_S) * _PER_DOUBLING), _MAX_BUCKET)
