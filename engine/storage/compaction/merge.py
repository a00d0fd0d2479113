"""Merges the row groups of a sorted table into one run, in steps of bounded size.

The row groups are divided into *blocks*, which are opened in the order of their lowest keys. Each step moves the lowest
rows of the open blocks, exactly as many as fill some row groups. DuckDB gives these row groups of their own, so rows
that are inserted between two steps do not widen their zone maps. Only wide rows take smaller steps. Any rows can be
moved safely, so concurrent writes can only make the order less perfect. All functions raise errors.Error.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from dataclasses import replace

from ...adapter import duck
from ..periods import choose_periods, rows_by_hour
from . import policy
from .policy import RowGroup, Step
from .row_groups import ShardTable, live_rows, rowid_condition
from .sorted_runs import Zone, combine_zones, rows_in, runs_of

BLOCK_ROWS = 2048
_STEP_BYTES, _MEMORY_SHARE = 64 << 20, 16
_SAMPLE_ROWS = 256
_SORTED_RUNS = 4
_OPEN_STEPS = 8
"""A step chooses among at most this many steps' worth of rows: all unsorted row groups that one merge reads."""


def blocks_by_group(
    connection: duck.Connection,
    table: ShardTable,
    groups: Sequence[RowGroup],
    terms: Sequence[tuple[str, str]],
) -> dict[Zone, list[Zone]]:
    """Scan a table, and return each row group's rowid blocks with their row counts and sort key bounds.

    `terms` come from `sort_terms`.
    """
    found = _blocks(connection, table, [group.start for group in groups], terms)
    return {
        combine_zones(blocks): [combine_zones(blocks)] if _is_unsorted(blocks) else blocks for blocks in found
    }


class KnownZones:
    """`KnownZones` remembers the key bounds of a table's row groups, so that only new ones are scanned for them.

    A row's sort key never changes in place, and deletes only make the bounds wider than they need be.
    """

    def __init__(self, terms: Sequence[tuple[str, str]]) -> None:
        self.terms = terms
        self._zones: dict[tuple[int, int, int], Zone] = {}

    def of(self, connection: duck.Connection, table: ShardTable, groups: Sequence[RowGroup]) -> list[Zone]:
        """Return a zone for each row group that has live rows."""
        names = {(group.start, group.rows, group.digest): group for group in groups if group.live}
        self._zones = {name: zone for name, zone in self._zones.items() if name in names}
        if unknown := [group.start for name, group in names.items() if name not in self._zones]:
            scanned = [group for group in groups if group.start >= unknown[0]]
            for zone in blocks_by_group(connection, table, scanned, self.terms):
                group = group_of(zone, scanned)
                self._zones[group.start, group.rows, group.digest] = zone
        return [
            replace(self._zones[name], rows=group.live)
            for name, group in names.items()
            if name in self._zones
        ]


def group_of(zone: Zone, groups: Sequence[RowGroup]) -> RowGroup:
    """Return the row group in which a zone begins."""
    return groups[bisect_right(groups, zone.rowids.start, key=lambda group: group.start) - 1]


def unsorted_rows(
    connection: duck.Connection, table: ShardTable, start: int, terms: Sequence[tuple[str, str]]
) -> Zone | None:
    """Return the rows of a table from rowid `start` on, unless they are about in order."""
    found = _blocks(connection, table, [start], terms)
    return combine_zones(found[0]) if found and _is_unsorted(found[0]) else None


def parts_by_period(connection: duck.Connection, table: ShardTable) -> list[ShardTable]:
    """Return a table with the condition of each period that it should have, the oldest first."""
    if table.hour is None:
        return [table]
    chosen = choose_periods(rows_by_hour(connection, table.source, table.hour))
    return [replace(table, condition=period.condition(table.hour)) for period in chosen]


def is_in_order(connection: duck.Connection, table: ShardTable, terms: Sequence[tuple[str, str]]) -> bool:
    """Return whether all rows of a table are stored by period, and in each in the order of its sort key."""
    periods = [(part.condition, "ASC NULLS LAST") for part in parts_by_period(connection, table)[:0:-1]]
    keys = f"SELECT {_key_sql([*periods, *terms])} AS key FROM {table.source}"
    pairs = f"SELECT key, system.main.lag(key) OVER () AS earlier FROM ({keys})"
    return not duck.rows(connection, f"SELECT 1 FROM ({pairs}) WHERE key < earlier LIMIT 1")


def _key_sql(terms: Sequence[tuple[str, str]]) -> str:
    """Return SQL for bytes that compare as the sort keys of rows do."""
    listed = ", ".join(f"{value}, '{direction}'" for value, direction in terms)
    return f"system.main.create_sort_key({listed})"


def _blocks(
    connection: duck.Connection, table: ShardTable, starts: Sequence[int], terms: Sequence[tuple[str, str]]
) -> list[list[Zone]]:
    """Return the blocks of each part of a table that has rows, given the first rowid of each part."""
    found = dict[int, list[Zone]]()
    # Row groups begin at any rowid, so a block that has rows of several is divided.
    group = _row_group_index_sql(starts, 0, len(starts))
    listed = duck.rows(
        connection,
        "SELECT system.main.min(id), system.main.max(id), system.main.count(*), system.main.min(key),"
        " system.main.max(key), system.main.max(hour)"
        f" FROM (SELECT rowid AS id, {group} AS part, {_key_sql(terms)} AS key, {table.hour or 0} AS hour"
        f" FROM {table.source} WHERE rowid >= {min(starts, default=0)} AND {table.condition})"
        f" GROUP BY part, id // {BLOCK_ROWS}",
    )
    end = 0
    for first, last, *rest in sorted(listed):
        blocks = found.setdefault(bisect_right(starts, first), [])
        # A block includes the deleted rows before it, so that neighbors form one range.
        blocks.append(Zone(range(end if blocks else first, last + 1), *rest))
        end = last + 1
    return list(found.values())


def _is_unsorted(blocks: Sequence[Zone]) -> bool:
    """Return whether the key ranges of some blocks show them to be unsorted.

    Such a row group is merged as one block, since its parts would be opened in random order, as many slow ranges.
    """
    return len(runs_of(blocks)) > _SORTED_RUNS


def _row_group_index_sql(starts: Sequence[int], first: int, end: int) -> str:
    """Return SQL for the index of the row group that contains `rowid`, by binary search of `starts`."""
    if end - first <= 1:
        return str(first)
    middle = (first + end) // 2
    below, above = _row_group_index_sql(starts, first, middle), _row_group_index_sql(starts, middle, end)
    return f"CASE WHEN rowid < {starts[middle]} THEN {below} ELSE {above} END"


def step_rows(connection: duck.Connection, table: ShardTable, step: Step, limit_bytes: int | None) -> int:
    """Return how many rows a step may sort in memory, from a sample. `limit_bytes` is the `memory_limit`."""
    sample = f"(FROM {table.source} WHERE {rowid_condition(step)} LIMIT {_SAMPLE_ROWS})"
    (widths,) = duck.rows(
        connection, f"SELECT system.main.avg(system.main.strlen(CAST(COLUMNS(*) AS VARCHAR))) FROM {sample}"
    )
    max_bytes = _STEP_BYTES if limit_bytes is None else min(_STEP_BYTES, limit_bytes // _MEMORY_SHARE)
    return min(policy.STEP_ROWS, 1 + int(max_bytes / sum(width or 1 for width in widths)))


class Merge:
    """A `Merge` is one pass over some blocks. `is_exact` holds while every step has seen the lowest remaining rows."""

    def __init__(self, table: ShardTable, blocks: Sequence[Zone]) -> None:
        self.rows = rows_in(blocks)
        self.is_exact = True
        self._table = table
        self._closed = sorted(blocks, key=lambda block: block.low, reverse=True)
        self._open: list[Zone] = []

    def next_step(self, connection: duck.Connection) -> Step:
        """Return the rowid ranges that hold the next step's worth of lowest sort keys, or [] when done."""
        self._recount(connection)
        while self._closed and self._settled_rows() < policy.STEP_ROWS:
            if rows_in(self._open) >= _OPEN_STEPS * policy.STEP_ROWS:
                self.is_exact = False
                break
            self._open.append(self._closed.pop())
        return _ranges(self._open)

    def _settled_rows(self) -> int:
        """Return how many rows of the blocks being merged surely sort before all blocks not yet started."""
        bound = self._closed[-1].low
        return rows_in(block for block in self._open if block.high <= bound)

    def _recount(self, connection: duck.Connection) -> None:
        """Recount the live rows of the rowid ranges being merged, and drop the ranges that have become empty."""
        if self._open:
            live = live_rows(
                connection, self._table, [block.rowids for block in self._open], _ranges(self._open)
            )
            self._open = [
                replace(block, rows=rows) for block, rows in zip(self._open, live, strict=True) if rows
            ]


def _ranges(blocks: Iterable[Zone]) -> Step:
    """Return the blocks' rowid ranges in ascending order, with adjacent ranges merged."""
    step: Step = []
    for rowids in sorted((block.rowids for block in blocks), key=lambda rowids: rowids.start):
        first = step.pop().start if step and step[-1].stop == rowids.start else rowids.start
        step.append(range(first, rowids.stop))
    return step
