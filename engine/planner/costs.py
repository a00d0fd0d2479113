"""What running a plan costs, as values: for EXPLAIN ANALYZE, and while it runs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import field
from enum import StrEnum

from ..lazy import dataclass

Periods = dict[tuple[str, int | None], tuple[float, float]]
"""When parts of a statement were worked on, from the first time to the last, in seconds since 1970: by the name of a
fragment, or `change`, and shard; by the name of a phase of its commit, and None."""


@dataclass(frozen=True, slots=True)
class Cost:
    """One part of the work.

    rows, bytes: what it gave (bytes: as DuckDB lays values out; None if nobody counted). scanned: rows read from
    tables; None if nobody counted. work_ms: the time that threads spent on it, added up: with several threads it may be
    more than the time that went by.
    """

    rows: int
    work_ms: float
    bytes: int | None = None
    scanned: int | None = None

    def plus(self, other: Cost) -> Cost:
        """Both together."""
        return Cost(
            self.rows + other.rows,
            self.work_ms + other.work_ms,
            _sum(self.bytes, other.bytes),
            _sum(self.scanned, other.scanned),
        )


@dataclass(frozen=True, slots=True)
class TableScan:
    """The rows that a query has read of one table, and those that its filters have kept. count: of its shard scans."""

    scanned: int
    matched: int
    count: int


Scans = Mapping[tuple[str, str], TableScan]


def total_scans(scans: Iterable[tuple[tuple[str, str], TableScan]]) -> Scans:
    """Add up scans by the keys of their tables."""
    totals: dict[tuple[str, str], TableScan] = {}
    for key, scan in scans:
        known = totals.get(key, TableScan(0, 0, 0))
        totals[key] = TableScan(
            known.scanned + scan.scanned, known.matched + scan.matched, known.count + scan.count
        )
    return totals


class StepState(StrEnum):
    """How far a step is."""

    WAITING = "waiting"
    ACTIVE = "active"
    DONE = "done"


@dataclass(frozen=True, slots=True)
class Step:
    """What a running statement does on some shards, as far as that is known.

    part: the name of a fragment, `change`, or nothing for the statement as a whole. shards: of the table for a
    fragment, else of the database. node: who does it; empty for the node that was asked. rows, bytes: that have come of
    it so far. percent: of its work; None if nobody knows.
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
    """What a whole statement cost.

    rows: of the result, or changed. planning_ms, execution_ms: time that went by. fragments: by the name of a fragment,
    the cost by shard. together: fragments that could not be told apart; the first of them has the cost of all. merge:
    what was not done for a fragment; None if nobody counted. groups: that the query made last, before it filtered,
    sorted or cut them; None if it made none, or nobody counted.
    """

    rows: int
    planning_ms: float
    execution_ms: float
    fragments: Mapping[str, Mapping[int, Cost]] = field(default_factory=dict)
    together: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    merge: Cost | None = None
    groups: int | None = None
    scans: Scans = field(default_factory=dict)
    """By the table's key, if they were counted."""

    def work_ms(self) -> float:
        """The work of all threads on all parts."""
        parts = [cost for shards in self.fragments.values() for cost in shards.values()]
        return sum(cost.work_ms for cost in parts) + (self.merge.work_ms if self.merge else 0.0)


def _sum(one: int | None, other: int | None) -> int | None:
    return None if one is None or other is None else one + other
