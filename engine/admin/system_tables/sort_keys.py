"""`duckraft.sort_keys` shows how well each table is sorted, and the sort key that recent queries suggest."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from ... import interruption
from ...errors import ProgrammingError
from ...gateway.services.group_queries import query_available_groups
from ...parser.sort_keys import SortKey, sort_key_text, sort_terms
from ...types import Row, fold
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_Key = tuple[str, str]
_GROUP_TIMEOUT_S = 30.0
_IN_GROUP = "SELECT table_schema, table_name, rows, sorted_rows, runs FROM duckraft.sort_keys WHERE runs >= 0"


def _rows(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.sort_keys`: each table's actual and suggested key, and its sortedness."""
    catalog, suggested = gateway.catalog, _suggestions(gateway)
    groups = {
        key: set(distributed.groups)
        for key, distributed in catalog.grouped.items()
        if distributed.table.sort_key
    }
    answers = query_available_groups(
        gateway.groups, set[str]().union(*groups.values()), _IN_GROUP, _GROUP_TIMEOUT_S
    )
    parts = defaultdict[_Key, list[list[int]]](list)
    for schema, name, *amounts in (
        *_local_shards(gateway),
        *(row for rows in answers.values() for row in rows),
    ):
        parts[fold(schema), fold(name)].append(amounts)
    found: list[Row] = []
    for table in sorted(catalog.listed_tables(), key=lambda table: table.key):
        own = parts[table.key][: 1 if table.is_reference else None]
        rows, sorted_rows, runs = zip([0, 0, 0], *own, strict=True)
        is_known = table.sort_key and groups.get(table.key, set()) <= answers.keys()
        totals = (sum(rows), sum(sorted_rows), max(runs)) if is_known else (None,) * 3
        texts = (sort_key_text(key) or None for key in (table.sort_key, suggested.get(table.key, ())))
        found.append((table.schema, table.name, *texts, *totals))
    return found


def _local_shards(gateway: Gateway) -> Iterator[Row]:
    """Scan each local shard of each sorted table, and yield (schema, name, rows, sorted rows, runs)."""
    from ...storage.compaction.merge import blocks_by_group  # Imported lazily: rarely needed.
    from ...storage.compaction.row_groups import locate_row_groups, row_groups, tables_on
    from ...storage.compaction.sorted_runs import divide_by_period, rows_in, runs_of

    tables = {table.key: table for table in gateway.catalog.ready_tables() if table.sort_key}
    for number in {home for table in tables.values() for home in table.shard_numbers}:
        with gateway.internal_connection() as connection:
            for stored in (table for table in tables_on(connection, number) if table.key in tables):
                interruption.check()
                known = tables[stored.key]
                terms, timed = sort_terms(known.sort_key, known.columns), stored.with_hour(known)
                with suppress(ProgrammingError):  # DDL has changed the table.
                    groups = locate_row_groups(connection, stored, row_groups(connection, stored.name))
                    zones = list(blocks_by_group(connection, timed, groups, terms))
                    periods = divide_by_period(zones)[0] if timed.hour else []
                    largest = [max(map(rows_in, runs_of(part)), default=0) for part in periods or [zones]]
                    yield (*stored.key, rows_in(zones), sum(largest), len(runs_of(zones)))


def _suggestions(gateway: Gateway) -> dict[_Key, SortKey]:
    """Return a suggested sort key for each table that recently sampled queries have filtered."""
    from ...planner.sort_advice import Filter, filters_in, suggested_key  # Imported lazily: it needs sqlglot.

    catalog = replace(gateway.catalog, tables={table.key: table for table in gateway.catalog.listed_tables()})
    rates, weights = defaultdict[str, float](float), defaultdict[_Key, dict[Filter, float]](dict)
    for sample in gateway.monitor.samples.taken(time.time()):
        rates[sample.statement] += sample.rate
    for sql, rate in rates.items():
        for scan_filter in filters_in(sql, catalog) if "where" in sql.lower() else ():
            weights[scan_filter.table][scan_filter] = weights[scan_filter.table].get(scan_filter, 0) + rate
    return {key: suggested_key(filters) for key, filters in weights.items()}


TABLES = (
    SystemTable(
        "sort_keys",
        "How well each table is [sorted](sorting.md). Reading it scans the sort keys of all tables.",
        (
            SystemColumn("table_schema", "VARCHAR", "schema"),
            SystemColumn("table_name", "VARCHAR", "table"),
            SystemColumn("sort_key", "VARCHAR", "its `SORTED BY`"),
            SystemColumn(
                "suggested_sort_key", "VARCHAR", "from the filters of this node's queries in the last minute"
            ),
            SystemColumn(
                "rows", "BIGINT", "rows; NULL without a sort key, or if a replication group does not answer"
            ),
            SystemColumn(
                "sorted_rows",
                "BIGINT",
                "rows that are in the largest sorted run of their shard, or of their period on it",
            ),
            SystemColumn(
                "runs",
                "INTEGER",
                "highest number of sorted runs on one shard; a lookup reads a row group of each",
            ),
        ),
        _rows,
        is_remote=True,
    ),
)
