"""What system tables have of groups of nodes: to this database each is one shard of the tables over groups.

Promises: rows and bytes are as the groups tell them now, and NULL where one does not.
Leaves to others: asking them (`gateway/services/group_queries.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING

from ...catalog.colocation import colocated
from ...catalog.grouped import planned_over
from ...gateway.services.group_queries import ask_groups
from ...gateway.user_catalog import row_counts_sql
from ...sharding.values import name_list
from ...storage import duck
from ...types import Row, quote_string

if TYPE_CHECKING:
    from ...catalog.model import Catalog, GroupedTable
    from ...gateway.gateway import Gateway
    from .table import SystemTable

_HELD = """
    SELECT lower(table_schema), lower(table_name), system.main.sum(rows)::BIGINT, system.main.sum(bytes)::BIGINT
    FROM duckraft.shards GROUP BY ALL
"""
_COUNT = re.compile(r" SHARDS \d+$")


def groups_of(one: GroupedTable) -> list[str]:
    """The groups that keep a table, each once: its shards, in order."""
    return list(dict.fromkeys(one.groups))


def clause_of(one: GroupedTable) -> str:
    """The clause of CREATE TABLE that shards a table so."""
    # The number of shards follows from that of the groups, but where the clause says what is on each.
    clause = one.table.strategy.clause()
    if one.table.strategy.kind != "directory":
        clause = _COUNT.sub("", clause)
    return f"{clause} ON GROUPS ({name_list(groups_of(one))})"


def holds(one: GroupedTable, group: str) -> str:
    """Which rows a group has, for people."""
    strategy = one.table.strategy
    parts = [part for part, name in enumerate(one.groups) if name == group]
    if "hash" in strategy.kind and len(parts) > 1:
        return f"{len(parts)} of {strategy.shard_count} hash parts"
    return ", ".join(map(strategy.describe_shard, parts))


def places_of(gateway: Gateway) -> Mapping[str, str]:
    """By group, its name with the nodes that keep it, for people."""
    states = () if gateway.groups is None else gateway.groups.states()
    return {state.name: f"{state.name} ({', '.join(state.nodes)})" for state in states}


def shard_rows_over_groups(gateway: Gateway, tables: Iterable[GroupedTable]) -> list[Row]:
    """The rows of `duckraft.shards` that are about these tables."""
    tables = list(tables)
    if not tables:
        return []
    told = ask_groups(gateway.groups, (group for one in tables for group in one.groups), _HELD)
    held = {
        (group, schema, name): (rows, size)
        for group, answer in told.items()
        for schema, name, rows, size in answer
    }
    places = places_of(gateway)
    found: list[Row] = []
    for one in tables:
        for number, group in enumerate(groups_of(one)):
            rows, size = held.get((group, *one.table.key), (None, None))
            found.append(
                (
                    one.table.schema,
                    one.table.name,
                    number,
                    holds(one, group),
                    places.get(group, group),
                    None,
                    None,
                    rows,
                    None,
                    size,
                )
            )
    return found


def table_rows_over_groups(
    gateway: Gateway, tables: Iterable[GroupedTable], shards: Sequence[Row]
) -> list[Row]:
    """The rows of `duckraft.tables` about these tables. shards: what `shard_rows_over_groups` says of them."""
    return [
        (
            one.table.schema,
            one.table.name,
            one.table.strategy.kind,
            list(one.table.shard_key),
            len(groups_of(one)),
            clause_of(one),
            list(one.table.primary_key),
            colocated_with(gateway.catalog, one),
            one.table.version,
            None,
            rows_of(one, shards),
        )
        for one in tables
    ]


def refresh_row_counts(gateway: Gateway) -> None:
    """Ask the groups for what `duckdb_tables()` shows as `estimated_size`."""
    tables = gateway.catalog.grouped
    shards = shard_rows_over_groups(gateway, tables.values())
    counts = {key: count for key, one in tables.items() if (count := rows_of(one, shards)) is not None}
    with gateway.system_lock, gateway.asking(about_rows=False) as connection:
        duck.execute(connection, row_counts_sql(counts))


def colocated_with(catalog: Catalog, one: GroupedTable) -> list[str]:
    """The names of the tables whose equal keys are in the same groups."""
    groups = sorted({group for other in catalog.grouped.values() for group in other.groups})
    tables = planned_over(catalog, groups).tables
    own = tables.get(one.table.key)  # It may have been dropped since it was listed.
    return [other.name for other in tables.values() if own is not None and colocated(own, other)]


_PUT = {
    "transactions": """* REPLACE (CASE WHEN state = 'prepared' AND session LIKE 'prepared duckraft.%'
        AND begun_at < now() - INTERVAL 20 SECOND THEN 'in doubt' ELSE state END AS state)"""
}
"""What of a system table is selected, if not all as it is. Whoever prepares over groups ends that at once, or others do
soon after; what is still there waits for a group that nobody reaches."""


def rows_in_groups(gateway: Gateway, table: SystemTable) -> list[Row]:
    """What a system table has in the groups that answer, each session with the name of its group in front."""
    asked = f"FROM duckraft.{table.name} AS in_group WHERE session NOT IN"
    # The session that asks is of no interest.
    others = f"(SELECT session FROM duckraft.sessions WHERE contains(statement, {quote_string(asked)}))"
    sql = f"SELECT {_PUT.get(table.name, '*')} {asked} {others}"
    groups = {group for one in gateway.catalog.grouped.values() for group in one.groups}
    width, place = len(table.columns), [column.name for column in table.columns].index("session")
    found: list[Row] = []
    for group, rows in ask_groups(gateway.groups, sorted(groups), sql).items():
        for row in rows:
            # A node of another version may have more columns, or fewer.
            values = [*row[:width], *[None] * (width - len(row))]
            values[place] = f"{group}: {values[place]}"
            found.append(tuple(values))
    return found


def rows_of(one: GroupedTable, shards: Sequence[Row]) -> int | None:
    """How many rows a table has, by its rows of `duckraft.shards`; None if a group has not told."""
    counts = [row[7] for row in shards if (row[0], row[1]) == (one.table.schema, one.table.name)]
    if one.table.is_reference:  # Each has all of them.
        return max((count for count in counts if count is not None), default=None)
    return None if None in counts else sum(counts)
