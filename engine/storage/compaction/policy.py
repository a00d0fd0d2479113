"""The compaction policy decides which rows of a table are moved, and in which steps.

Amounts are measured by *weight*: 1 is what a step moves, which is `STEP_ROWS` or, if rows are wide, `_STEP_FILE_BYTES`
of them. A table that fits into one step keeps the order of its rows.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import replace

from ...lazy import dataclass
from .. import periods
from ..shard import ROW_GROUP_ROWS

_STEP_GROUPS = 4
STEP_ROWS = _STEP_GROUPS * ROW_GROUP_ROWS
_STEP_FILE_BYTES = 16 << 20
_SMALL_WEIGHT = 0.25 / _STEP_GROUPS
_STEP_RANGES = 16

Step = list[range]
"""The rowids that one transaction moves, in ascending order."""


@dataclass(frozen=True, slots=True)
class RowGroup:
    """A `RowGroup` describes a DuckDB row group whose first rowid is `start`.

    `rows` includes deleted rows. `size_bytes` is 0 until the row group is in a file. `digest` is a hash of its
    zone maps, which tells it from a later row group with the same rowids.
    """

    rows: int
    size_bytes: int
    live: int
    start: int = 0
    digest: int = 0

    @property
    def weight(self) -> float:
        """Return the amount of live data as a fraction of a step, by rows or bytes if that is more."""
        return max(self.rows / STEP_ROWS, self.size_bytes / _STEP_FILE_BYTES) * self.live / self.rows


@dataclass(frozen=True, slots=True)
class Policy:
    """A `Policy` sets the thresholds above which a table is compacted.

    `dead_share` and `dead_weight` apply to deleted rows; moving rows takes twice the share that freeing row groups
    does. `small_share` and `small_groups` apply to row groups that are less than a quarter full. With `sorts_all`, a
    sorted table is merged into one run for each period at any cost. Work that would move more than `max_rows` is left
    undone.
    """

    dead_share: float
    dead_weight: float
    small_share: float
    small_groups: int
    sorts_all: bool = False
    max_rows: float = math.inf

    def is_due(self, groups: Sequence[RowGroup], dead_share: float) -> bool:
        """Return whether a table has enough deleted rows or small row groups to be considered for compaction.

        `groups` count all their rows as live.
        """
        weight = dead_share * sum(group.weight for group in groups)
        return (dead_share > self.dead_share and weight > self.dead_weight) or self._is_fragmented(groups)

    def steps(self, groups: Sequence[RowGroup]) -> list[Step]:
        """Return the rowid ranges to rewrite, grouped by transaction, to empty the sparse or small row groups."""
        groups = [group for group in groups if group.live]
        frees, merges = self._is_sparse(groups), self._is_fragmented(groups)
        chosen = [
            group
            for group in groups
            if (frees and self._is_sparse([group])) or (merges and group.weight < _SMALL_WEIGHT)
        ]
        if chosen and sum(group.weight for group in groups) <= 1:
            # All later rows move too, also those that are appended before the step.
            return [[range(chosen[0].start, groups[-1].start + groups[-1].rows + STEP_ROWS)]]
        return list(_pack_steps(chosen)) if sum(group.live for group in chosen) <= self.max_rows else []

    def _is_sparse(self, groups: Sequence[RowGroup]) -> bool:
        """Return whether the share of deleted rows in these row groups exceeds twice `dead_share`."""
        rows = sum(group.rows for group in groups)
        return rows - sum(group.live for group in groups) > 2 * self.dead_share * rows

    def _is_fragmented(self, groups: Sequence[RowGroup]) -> bool:
        """Return whether enough row groups are less than a quarter full to be worth merging."""
        small = sum(group.weight < _SMALL_WEIGHT for group in groups)
        if sum(group.rows for group in groups) >= periods.MIN_ROWS:
            small -= periods.COUNT - 1  # Each period may end in one.
        return small >= max(self.small_groups, self.small_share * len(groups))


AUTOMATIC = Policy(dead_share=0.1, dead_weight=0.25, small_share=0.25, small_groups=16)
INTERIM = replace(AUTOMATIC, max_rows=8 * STEP_ROWS)
"""The other shards get this policy between the steps of a long round."""
NEGLECTED = replace(AUTOMATIC, dead_share=0.3)
"""DuckDB's own vacuum gains nothing with fewer deleted rows."""
EAGER = Policy(dead_share=0.01, dead_weight=0, small_share=0, small_groups=2)
"""VACUUM uses this policy."""
COMPLETE = replace(EAGER, sorts_all=True)
"""OPTIMIZE TABLE uses this policy."""


def _pack_steps(groups: Sequence[RowGroup]) -> Iterator[Step]:
    """Pack row groups into steps of rowid ranges that each move a weight of at most 1."""
    step: Step = []
    total = 0.0
    for group in groups:
        parts, end = math.ceil(group.weight), group.start + group.rows
        length = math.ceil(group.rows / parts)
        for start in range(group.start, end, length):
            if total + group.weight / parts > 1 or len(step) == _STEP_RANGES:
                yield step
                step, total = [], 0.0
            first = step.pop().start if step and step[-1].stop == start else start
            step.append(range(first, min(start + length, end)))
            total += group.weight / parts
    if step:
        yield step
