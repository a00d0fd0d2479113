"""These value types describe a plan's execution costs and progress, for EXPLAIN ANALYZE and monitoring."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field
from enum import StrEnum

from ..lazy import dataclass

Periods = dict[tuple[str, int | None], tuple[float, float]]
"""This maps each part of a statement to its first start and last end, in Unix seconds.

A key is (fragment name or `change`, shard), or (commit phase, None).
"""


@dataclass(frozen=True, slots=True)
class Cost:
    """A `Cost` measures one part of a statement.

    `rows` and `bytes` are its output, in DuckDB's memory layout, and `scanned` counts the rows read from tables. None
    means not measured. `work_ms` sums the time of all threads, so it may exceed the elapsed time.
    """

    rows: int
    work_ms: float
    bytes: int | None = None
    scanned: int | None = None

    def plus(self, other: Cost) -> Cost:
        """Return the sum of two costs."""
        return Cost(
            self.rows + other.rows,
            self.work_ms + other.work_ms,
            _sum(self.bytes, other.bytes),
            _sum(self.scanned, other.scanned),
        )


@dataclass(frozen=True, slots=True)
class TableScan:
    """A `TableScan` totals the rows read from a table, and those that passed its filters, over `count` shard scans."""

    scanned: int
    matched: int
    count: int


Scans = Mapping[tuple[str, str], TableScan]


def total_scans(scans: Iterable[tuple[tuple[str, str], TableScan]]) -> Scans:
    """Sum the rows scanned, the rows matched and the number of scans per (schema, table)."""
    totals: dict[tuple[str, str], TableScan] = {}
    for key, scan in scans:
        known = totals.get(key, TableScan(0, 0, 0))
        totals[key] = TableScan(
            known.scanned + scan.scanned, known.matched + scan.matched, known.count + scan.count
        )
    return totals


class StepState(StrEnum):
    """These are the progress states of a step."""

    WAITING = "waiting"
    ACTIVE = "active"
    DONE = "done"


@dataclass(frozen=True, slots=True)
class Step:
    """A `Step` reports a running statement's progress on some shards.

    `part` is a fragment name, `change`, or empty for the whole statement. `shards` are table shards for a fragment,
    otherwise database shards. `node` is empty for the coordinating node. `rows` and `bytes` are the output so far, and
    `percent` is None if unknown.
    """

    part: str
    shards: tuple[int, ...]
    state: StepState
    node: str = ""
    rows: int | None = None
    bytes: int | None = None
    percent: float | None = None


@dataclass(frozen=True, slots=True)
class Costs:
    """`Costs` measures a whole statement.

    - `rows` counts the rows returned or written. `planning_ms` and `execution_ms` are elapsed times.
    - `fragments` has the costs by fragment name and shard.
    - `together` lists fragments that could not be measured separately; the first carries their total cost.
    - `merge` is the work outside all fragments, or None if not measured.
    - `groups` counts the last aggregation's groups before filtering, sorting or limiting, if there is a count.
    """

    rows: int
    planning_ms: float
    execution_ms: float
    fragments: Mapping[str, Mapping[int, Cost]] = field(default_factory=dict)
    together: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    merge: Cost | None = None
    groups: int | None = None
    scans: Scans = field(default_factory=dict)
    """These are the scans by table key, if they were measured."""

    def work_ms(self) -> float:
        """Return the total thread time of all parts."""
        parts = [cost for shards in self.fragments.values() for cost in shards.values()]
        return sum(cost.work_ms for cost in parts) + (self.merge.work_ms if self.merge else 0.0)


def _sum(one: int | None, other: int | None) -> int | None:
    """Add two counts, or return None if either was not measured."""
    return None if one is None or other is None else one + other
