"""System table rows for distributed tables treat each replication group as one shard.

Row counts and sizes are fetched from the groups through `gateway/services/group_queries.py`, and are NULL for a group
that does not answer.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from ...catalog.colocation import colocated
from ...catalog.distributed import planner_catalog
from ...gateway.services.group_queries import query_available_groups
from ...sharding.values import name_list
from ...types import Row, fold_sql, quote_string

if TYPE_CHECKING:
    from ...catalog.model import Catalog, Key
    from ...catalog.objects import DistributedTable
    from ...gateway.gateway import Gateway
    from .table import SystemTable

_SIZES_SQL = f"""
    SELECT {fold_sql("table_schema")}, {fold_sql("table_name")},
        system.main.sum(rows)::BIGINT, system.main.sum(bytes)::BIGINT
    FROM duckraft.shards GROUP BY ALL
"""
_COUNT = re.compile(r" SHARDS \d+$")


def groups_of(distributed: DistributedTable) -> list[str]:
    """Return the distinct groups that store a table, in shard order."""
    return list(dict.fromkeys(distributed.groups))


def sharding_clause_of(distributed: DistributedTable) -> str:
    """Return the sharding clause of CREATE TABLE for a distributed table."""
    # The shard count follows from the number of groups, unless the clause lists each shard's contents.
    clause = distributed.table.strategy.clause()
    if distributed.table.strategy.kind != "directory":
        clause = _COUNT.sub("", clause)
    return f"{clause} ON GROUPS ({name_list(groups_of(distributed))})"


def describe_group_keys(distributed: DistributedTable, group: str) -> str:
    """Describe which keys of a table a replication group stores, such as `3 of 12 hash parts` or its ranges."""
    strategy = distributed.table.strategy
    parts = [part for part, name in enumerate(distributed.groups) if name == group]
    if "hash" in strategy.kind and len(parts) > 1:
        return f"{len(parts)} of {strategy.shard_count} hash parts"
    return ", ".join(map(strategy.describe_shard, parts))


def group_labels(gateway: Gateway) -> Mapping[str, str]:
    """Map each group to a label with its name and nodes."""
    states = () if gateway.groups is None else gateway.groups.states()
    return {state.name: f"{state.name} ({', '.join(state.nodes)})" for state in states}


def distributed_shard_rows(gateway: Gateway, tables: Iterable[DistributedTable]) -> list[Row]:
    """Return the rows of `duckraft.shards` for these distributed tables."""
    tables = list(tables)
    if not tables:
        return []
    replies = query_available_groups(
        gateway.groups, (group for distributed in tables for group in distributed.groups), _SIZES_SQL
    )
    sizes = {
        (group, schema, name): (rows, size)
        for group, answer in replies.items()
        for schema, name, rows, size in answer
    }
    labels = group_labels(gateway)
    found: list[Row] = []
    for listed in tables:
        for number, group in enumerate(groups_of(listed)):
            rows, size = sizes.get((group, *listed.table.key), (None, None))
            found.append(
                (
                    listed.table.schema,
                    listed.table.name,
                    number,
                    describe_group_keys(listed, group),
                    labels.get(group, group),
                    None,
                    None,
                    rows,
                    None,
                    size,
                )
            )
    return found


def distributed_table_rows(
    gateway: Gateway, tables: Iterable[DistributedTable], shards: Sequence[Row]
) -> list[Row]:
    """Return the rows of `duckraft.tables` for these tables. `shards` comes from `distributed_shard_rows`."""
    return [
        (
            distributed.table.schema,
            distributed.table.name,
            distributed.table.strategy.kind,
            list(distributed.table.shard_key),
            len(groups_of(distributed)),
            sharding_clause_of(distributed),
            list(distributed.table.primary_key),
            colocated_with(gateway.catalog, distributed),
            distributed.table.version,
            None,
            total_row_count(distributed, shards),
        )
        for distributed in tables
    ]


def distributed_row_counts(gateway: Gateway) -> dict[Key, int]:
    """Fetch the row counts of the distributed tables whose groups all answer."""
    tables = gateway.catalog.grouped
    shards = distributed_shard_rows(gateway, tables.values())
    return {
        key: count
        for key, distributed in tables.items()
        if (count := total_row_count(distributed, shards)) is not None
    }


def colocated_with(catalog: Catalog, distributed: DistributedTable) -> list[str]:
    """Return the names of the tables co-located with a distributed table: equal keys are in the same group."""
    groups = sorted({group for other in catalog.grouped.values() for group in other.groups})
    tables = planner_catalog(catalog, groups).tables
    own = tables.get(distributed.table.key)  # It may have been dropped since it was listed.
    return [other.name for other in tables.values() if own is not None and colocated(own, other)]


_SELECT_LISTS = {
    "transactions": """* REPLACE (CASE WHEN state = 'prepared' AND session LIKE 'prepared duckraft.%'
        AND begun_at < now() - INTERVAL 20 SECOND THEN 'in doubt' ELSE state END AS state)"""
}
"""These select lists replace `*` when a system table is read in a group.

A prepared distributed transaction is resolved at once by its coordinator, or soon after by another node. If it lingers,
it is waiting for an unreachable group, and so is shown as in doubt.
"""


def rows_in_groups(gateway: Gateway, table: SystemTable) -> list[Row]:
    """Return a system table's rows from the groups that answer, with each session prefixed by its group's name."""
    from_clause = f"FROM duckraft.{table.name} AS in_group WHERE session NOT IN"
    # Exclude the session that runs this query.
    own_session = (
        f"(SELECT session FROM duckraft.sessions WHERE contains(statement, {quote_string(from_clause)}))"
    )
    sql = f"SELECT {_SELECT_LISTS.get(table.name, '*')} {from_clause} {own_session}"
    groups = {group for distributed in gateway.catalog.grouped.values() for group in distributed.groups}
    width, session_index = len(table.columns), [column.name for column in table.columns].index("session")
    found: list[Row] = []
    for group, rows in query_available_groups(gateway.groups, sorted(groups), sql).items():
        for row in rows:
            # A node of another version may have more columns, or fewer.
            values = [*row[:width], *[None] * (width - len(row))]
            values[session_index] = f"{group}: {values[session_index]}"
            found.append(tuple(values))
    return found


def total_row_count(distributed: DistributedTable, shards: Sequence[Row]) -> int | None:
    """Return a table's row count from its `duckraft.shards` rows, or None if a needed group has not answered."""
    counts = [
        row[7] for row in shards if (row[0], row[1]) == (distributed.table.schema, distributed.table.name)
    ]
    if distributed.table.is_reference:  # Each group has all rows.
        return max((count for count in counts if count is not None), default=None)
    return None if None in counts else sum(counts)
