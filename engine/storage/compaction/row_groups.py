"""Measures the tables of a shard and their row groups for compaction.

Writes go on meanwhile, so the results are estimates. That is harmless, since any range of rowids can be moved safely.
All functions raise errors.Error.
"""

from __future__ import annotations

import json
from bisect import bisect_left
from collections.abc import Sequence
from dataclasses import replace
from itertools import accumulate

from ...adapter import duck
from ...catalog.objects import Table
from ...lazy import dataclass
from ...parser.sort_keys import time_position
from ...types import fold
from .. import shard
from ..periods import hour_sql
from .policy import RowGroup

_BLOCK_BYTES = 1 << 18
_RUN = 16
"""One probe tries to locate this many row groups."""


@dataclass(frozen=True, slots=True)
class ShardTable:
    """A `ShardTable` describes a DuckDB table.

    `key` is its lowercase schema and name. `stored_rows` includes deleted rows that have not been freed.
    `hour` is the SQL of a row's hour if the table may have periods. A merge takes only the rows that meet `condition`.
    """

    key: tuple[str, str]
    name: str
    columns: int
    stored_rows: int
    has_index: bool
    hour: str | None = None
    condition: str = "true"

    def with_hour(self, known: Table | None) -> ShardTable:
        """Return the table with the `hour` that its entry in the catalog implies."""
        position = None if known is None else time_position(known.sort_key, known.columns)
        return self if position is None else replace(self, hour=hour_sql(position))

    @property
    def source(self) -> str:
        """Return the table for a FROM clause, with its columns renamed c0, c1, … so that none hides the rowid."""
        return f"{self.name} AS t({', '.join(f'c{at}' for at in range(self.columns))})"


def tables_on(connection: duck.Connection, number: int) -> list[ShardTable]:
    """Return a shard's tables that DuckDB estimates to be non-empty, including duckraft's own."""
    listed = duck.rows(
        connection,
        "SELECT schema_name, table_name, column_count, estimated_size, index_count > 0"
        " FROM system.main.duckdb_tables() WHERE database_name = ? AND estimated_size > 0",
        [shard.alias(number)],
    )
    return [
        ShardTable((fold(schema), fold(name)), shard.qualified(number, schema, name), *rest)
        for schema, name, *rest in listed
    ]


def count_live(connection: duck.Connection, table: ShardTable) -> int:
    """Return how many rows of a table are not deleted."""
    return int(duck.rows(connection, f"SELECT system.main.count(*) FROM {table.name}")[0][0])


def last_rowid_of(connection: duck.Connection, table: ShardTable) -> int:
    """Return the highest rowid of a live row, or 0."""
    return int(duck.rows(connection, f"SELECT system.main.max(rowid) FROM {table.source}")[0][0] or 0)


def row_groups(connection: duck.Connection, table: str) -> list[RowGroup]:
    """Return a table's row groups in order, with their sizes only. This reads no rows."""
    listed = duck.rows(
        connection,
        "SELECT system.main.sum(count) FILTER (column_path = '[0, 0]'),"
        # Small segments share a block with those of other row groups.
        " system.main.count(DISTINCT block_id) FILTER (block_id >= 0 AND block_offset = 0)"
        " + coalesce(system.main.sum(system.main.len(additional_block_ids)), 0),"
        " system.main.bit_xor(system.main.hash(column_path, segment_id, stats))"
        " FROM system.main.pragma_storage_info(?) GROUP BY row_group_id ORDER BY row_group_id ASC",
        [table],
    )
    return [
        RowGroup(rows, max(blocks - 1, 0) * _BLOCK_BYTES, rows, digest=digest)
        for rows, blocks, digest in listed
        if rows
    ]


def locate_row_groups(
    connection: duck.Connection, table: ShardTable, groups: Sequence[RowGroup]
) -> list[RowGroup]:
    """Return the row groups with their first rowids and their numbers of live rows."""
    starts = _starts(connection, table, [group.rows for group in groups])
    rowids = [range(start, start + group.rows) for start, group in zip(starts, groups, strict=True)]
    return [
        replace(group, start=start, live=min(live, group.rows))
        for group, start, live in zip(groups, starts, live_rows(connection, table, rowids), strict=True)
    ]


def live_rows(
    connection: duck.Connection, table: ShardTable, ranges: Sequence[range], scanned: Sequence[range] = ()
) -> list[int]:
    """Return the number of live rows in each rowid range. `scanned` is their union, or empty for the whole table."""
    lasts = [rowids[-1] for rowids in ranges]
    counts = f"system.main.histogram(rowid, CAST('{sorted(lasts)}' AS BIGINT[]))"
    condition = f"({rowid_condition(scanned) or 'true'}) AND {table.condition}"
    live = duck.rows(connection, f"SELECT {counts} FROM {table.source} WHERE {condition}")[0][0] or {}
    return [live.get(last, 0) for last in lasts]


def rowid_condition(ranges: Sequence[range]) -> str:
    """Return the condition that a row's rowid is in one of some ranges."""
    return " OR ".join(f"(rowid >= {span.start} AND rowid < {span.stop})" for span in ranges)


def _starts(connection: duck.Connection, table: ShardTable, sizes: Sequence[int]) -> list[int]:
    """Find the first rowid of each row group. DuckDB does not list them, and freed row groups leave gaps."""
    starts: list[int] = []
    end = 0
    while run := sizes[len(starts) : len(starts) + _RUN]:
        bounds = list(accumulate(run, initial=_next_start(connection, table, end)))
        count = len(run)
        while count > 1 and _count_groups(connection, table, bounds[0], bounds[count - 1]) < count:
            count //= 2
        starts += bounds[:count]
        end = bounds[count]
    return starts


def _next_start(connection: duck.Connection, table: ShardTable, end: int) -> int:
    """Return the first rowid of the next row group at or after `end`, skipping gaps left by freed ones."""
    found = duck.rows(connection, f"SELECT rowid FROM {table.source} WHERE rowid >= {end} LIMIT 1")
    live: int = found[0][0] if found else end
    if live == end or _count_groups(connection, table, end, end):
        return end
    if not _count_groups(connection, table, end, live - 1):
        return live
    return end + bisect_left(
        range(end, live), 1, key=lambda last: _count_groups(connection, table, end, last)
    )


def _count_groups(connection: duck.Connection, table: ShardTable, first: int, last: int) -> int:
    """Return how many row groups have a rowid in a range, whether or not its row is deleted."""
    scan = f"SELECT system.main.sum(rowid) FROM {table.source} WHERE rowid BETWEEN {first} AND {last}"
    profile = json.loads(duck.rows(connection, f"EXPLAIN (ANALYZE, FORMAT JSON) {scan}")[0][1])
    return int(profile["query"].get("total_row_groups_scanned", 0))
