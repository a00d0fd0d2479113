"""`duckraft.tables`, `duckraft.shards` and `duckraft.statistics` describe the contents of the shards.

Row counts are exact, `bytes` is an estimate, and `file_bytes` is the size of the shard's file. `statistics` is a view
of DuckDB's column statistics.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import TYPE_CHECKING

from ...adapter import duck
from ...catalog.colocation import colocation_key
from ...catalog.objects import SCHEMA, Table
from ...errors import Error
from ...gateway.connections.row_counts import committed_row_counts
from ...gateway.shards.names import shard_table
from ...types import Row, fold, quote_identifier, quote_string
from .table import Content, SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

_TABLE_NAME_COLUMNS = (
    SystemColumn("table_schema", "VARCHAR", "table"),
    SystemColumn("table_name", "VARCHAR", "table"),
)

_TABLES = SystemTable(
    "tables",
    "Tables, with their sharding, keys and row counts.",
    (
        *_TABLE_NAME_COLUMNS,
        SystemColumn(
            "strategy",
            "VARCHAR",
            "`hash`, `consistent hash`, `range`, `directory`, `spread` (`EVENLY`) or `reference`",
        ),
        SystemColumn("shard_key", "VARCHAR[]", "shard key columns; empty for `spread` and `reference`"),
        SystemColumn("shards", "INTEGER", "shard count; a replication group counts as one"),
        SystemColumn("clause", "VARCHAR", "sharding clause for `CREATE TABLE`"),
        SystemColumn("primary_key", "VARCHAR[]", "primary key columns"),
        SystemColumn("colocated_with", "VARCHAR[]", "co-located tables"),
        SystemColumn("version", "BIGINT", "catalog version of its last DDL change"),
        SystemColumn("replication", "VARCHAR", "replication mode; `NULL` for the cluster's default"),
        SystemColumn("rows", "BIGINT", "exact row count"),
    ),
)

_SHARDS = SystemTable(
    "shards",
    "Shards of each table, with their key ranges, locations and sizes.",
    (
        *_TABLE_NAME_COLUMNS,
        SystemColumn("shard", "INTEGER", "shard number in the table, from 0"),
        SystemColumn(
            "holds",
            "VARCHAR",
            "which rows: `hash part 1 of 4`, `[10, 20)`, `'de', 'at'`, `default`, `all rows`",
        ),
        SystemColumn(
            "node", "VARCHAR", "`local` (this process), a node, or a group such as `east (n4, n5, n6)`"
        ),
        SystemColumn(
            "database_shard",
            "INTEGER",
            "database shard that stores it; `NULL` for reference tables",
        ),
        SystemColumn("file", "VARCHAR", "path in the data directory; `NULL` if in-memory"),
        SystemColumn("rows", "BIGINT", "exact row count"),
        SystemColumn("file_bytes", "BIGINT", "size of the file, shared by all tables on the database shard"),
        SystemColumn("bytes", "BIGINT", "estimated uncompressed size"),
    ),
)

_COLUMN_STATISTICS = SystemTable(
    "statistics",
    "DuckDB's column statistics for each shard.",
    (
        *_TABLE_NAME_COLUMNS,
        SystemColumn("shard", "INTEGER", "shard number in the table; empty shards are omitted"),
        SystemColumn("column_name", "VARCHAR", "column"),
        SystemColumn("column_type", "VARCHAR", "DuckDB type"),
        SystemColumn("min_value", "VARCHAR", "lower bound; long strings are truncated"),
        SystemColumn("max_value", "VARCHAR", "upper bound"),
        SystemColumn("has_null", "BOOLEAN", "whether it may contain `NULL`"),
        SystemColumn("approx_unique", "BIGINT", "estimated distinct values, if known"),
    ),
)

SHARD_TABLES = {table.name: table for table in (_TABLES, _SHARDS, _COLUMN_STATISTICS)}
"""These system tables read the shards. `contents` fills the first two."""

_STATISTICS = """
    CREATE OR REPLACE VIEW memory.duckraft.statistics AS
    SELECT table_schema, table_name, shard, column_name, column_type,
           known.min AS min_value, known.max AS max_value, known.has_null, known.approx_unique
    FROM ({}) AS statistics (table_schema, table_name, shard, column_name, column_type, known)
"""
_STATS_TYPE = "STRUCT(min VARCHAR, max VARCHAR, has_null BOOLEAN, approx_unique BIGINT)"
_NO_STATISTICS = f"SELECT '', '', 0, '', '', NULL::{_STATS_TYPE} WHERE false"


def contents(
    gateway: Gateway, connection: duck.Connection, names: Collection[str], *, with_states: bool
) -> list[Content]:
    """Count the shards' rows, and return (DDL, name, rows) of `duckraft.tables` and `duckraft.shards`, if named.

    The view `duckraft.statistics` is recreated if it is named and outdated. `duckraft.tables` lists the internal tables
    of incremental views only `with_states`.
    """
    if "statistics" in names:
        retry_on_catalog_change(gateway, lambda: _refresh_statistics_view(gateway, connection))
    rows = retry_on_catalog_change(
        gateway, lambda: shard_rows(gateway, connection, gateway.catalog.ready_tables())
    )
    tables = table_rows(gateway, gateway.catalog.ready_tables(), rows) if "tables" in names else []
    if gateway.catalog.grouped:
        from .distributed import (
            distributed_shard_rows,
            distributed_table_rows,
        )  # Imported lazily: few databases have groups.

        grouped = list(gateway.catalog.grouped.values())
        in_groups = distributed_shard_rows(gateway, grouped)
        rows = sorted(rows + in_groups, key=_name)
        tables = sorted(tables + distributed_table_rows(gateway, grouped, in_groups), key=_name)
    tables = [row for row in tables if with_states or row[0] != SCHEMA]
    filled = ((_TABLES, tables), (_SHARDS, rows))
    return [(table.definition, table.name, found) for table, found in filled if table.name in names]


def retry_on_catalog_change[T](gateway: Gateway, call: Callable[[], T]) -> T:
    """Call a function and return its result, retrying if it fails while the catalog changes (as in a DROP)."""
    while True:
        catalog = gateway.catalog
        try:
            return call()
        except Error:
            if gateway.catalog is catalog:
                raise


def _refresh_statistics_view(gateway: Gateway, connection: duck.Connection) -> None:
    """Recreate the statistics view if the catalog has changed since it was created."""
    version = gateway.catalog.version
    if gateway.statistics.shown_version == version:
        return
    parts = [
        _statistics_sql(table, number)
        for table in gateway.catalog.ready_tables()
        for number in range(table.strategy.shard_count)
    ]
    duck.execute(connection, _STATISTICS.format(" UNION ALL ".join(parts or [_NO_STATISTICS])))
    gateway.statistics.shown_version = version


def _statistics_sql(table: Table, number: int) -> str:
    """Return a query that yields one row of statistics per column of a non-empty shard."""
    names = ", ".join(quote_string(column.name) for column in table.columns)
    kinds = ", ".join(quote_string(column.type) for column in table.columns)
    known = ", ".join(
        f"system.main.stats({quote_identifier(column.name)})::{_STATS_TYPE}" for column in table.columns
    )
    return (
        f"SELECT {quote_string(table.schema)}, {quote_string(table.name)}, {number}, unnest([{names}]),"
        f" unnest([{kinds}]), unnest(known) FROM (SELECT [{known}] AS known FROM {shard_table(table, number)} LIMIT 1)"
    )


def shard_rows(gateway: Gateway, connection: duck.Connection, tables: Iterable[Table]) -> list[Row]:
    """Return a `duckraft.shards` row (location, row count, size) for each shard of non-distributed tables."""
    catalog = gateway.catalog
    rows: list[Row] = []
    for table in tables:
        counts = committed_row_counts(gateway, connection, table)
        for number in range(table.strategy.shard_count):
            placement = catalog.shard(table.placements[number])
            size = None
            if gateway.directory is not None and placement.file is not None:
                size = (gateway.directory.path / placement.file).stat().st_size
            holds = table.strategy.describe_shard(number)
            database_shard = None if table.is_reference else placement.number
            rows.append(
                (
                    table.schema,
                    table.name,
                    number,
                    holds,
                    gateway.node_of(placement.number),
                    database_shard,
                    placement.file,
                    counts[number],
                    size,
                    gateway.statistics.bytes_of(table, counts[number]),
                )
            )
    return rows


def _name(row: Row) -> tuple[str, str]:
    """Return the lowercase schema and name of the table that a row describes."""
    return (fold(row[0]), fold(row[1]))


def table_rows(gateway: Gateway, tables: Iterable[Table], shards: Sequence[Row]) -> list[Row]:
    """Return a `duckraft.tables` row (sharding, keys, row count) for each given non-distributed table.

    `shards` comes from `shard_rows`.
    """
    counts, colocated = Counter[tuple[str, str]](), defaultdict[object, list[Table]](list)
    for row in shards:
        counts[_name(row)] += row[7] or 0
    for other in gateway.catalog.ready_tables():
        if other.shard_key:
            colocated[colocation_key(other)].append(other)
    rows: list[Row] = []
    for table in tables:
        colocated_names = [other.name for other in colocated[colocation_key(table)] if other is not table]
        rows.append(
            (
                table.schema,
                table.name,
                table.strategy.kind,
                list(table.shard_key),
                table.strategy.shard_count,
                table.strategy.clause(),
                list(table.primary_key),
                colocated_names,
                table.version,
                table.replication or None,
                counts[table.key],
            )
        )
    return rows
