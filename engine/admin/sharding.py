"""`db.sharding` creates and inspects tables and their shards.

Its results match `duckraft.tables` and `duckraft.shards`. `ddl` executes the DDL, and the `sharding` package
implements the strategies.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..catalog.objects import DistributedTable, Table
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.lexer import significant
from ..parser.names import name_at
from ..sharding.values import name_list
from ..types import Column, Parameters, Row, quote_identifier
from .strategies import Strategy
from .system_tables.distributed import (
    describe_group_keys,
    distributed_shard_rows,
    distributed_table_rows,
    group_labels,
    groups_of,
)
from .system_tables.shards import shard_rows, table_rows

Name = str | tuple[str, ...]
"""A table name is SQL text (`orders`, `sales."Old Orders"`) or a tuple of its parts."""


@dataclass(frozen=True, slots=True)
class Placement:
    """A `Placement` says where a shard of a table is stored.

    `shard` is the 0-based index among the table's shards, and `holds` a readable description of its rows.
    `database_shard` is the database shard that stores it, or None for a reference table. `file` is relative to the data
    directory, or None in memory. If the shard is a replication group, `node` names the group and all its nodes.
    """

    table_schema: str
    table_name: str
    shard: int
    holds: str
    node: str
    database_shard: int | None
    file: str | None


@dataclass(frozen=True, slots=True)
class ShardInfo(Placement):
    """This is a row of `duckraft.shards`.

    `file_bytes` is the size of the file, which all tables share, and `bytes` the estimated uncompressed size. `rows`
    and `bytes` are None if a group does not report them.
    """

    rows: int | None
    file_bytes: int | None
    bytes: int | None


@dataclass(frozen=True, slots=True)
class TableInfo:
    """This describes a table and its shards.

    `strategy` is the kind, such as `hash`, and `clause` the sharding clause of CREATE TABLE. `colocated_with` lists
    table names. `columns` and `placements` are in order. `version` is the catalog version of the table's last change.
    `replication` is its replication mode, or empty for that of `db.replication.mode()`. `rows` is None if one of its
    groups does not report a count.
    """

    schema: str
    name: str
    strategy: str
    key: tuple[str, ...]
    shards: int
    clause: str
    rows: int | None
    primary_key: tuple[str, ...]
    colocated_with: tuple[str, ...]
    version: int
    replication: str
    columns: tuple[Column, ...]
    placements: tuple[ShardInfo, ...]


class Sharding:
    """This API manages tables and locates their rows. `execute` runs its statements."""

    def __init__(self, gateway: Gateway, execute: Callable[[str, Parameters], Result]) -> None:
        self._gateway = gateway
        self._execute = execute

    def create_table(
        self,
        name: Name,
        columns: Mapping[str, str],
        strategy: Strategy | None = None,
        *,
        primary_key: Sequence[str] = (),
        colocate_with: Name | None = None,
        if_not_exists: bool = False,
    ) -> TableInfo:
        """Create a table and return its description. Raises errors.Error, as CREATE TABLE does.

        `columns` maps names to SQL definitions, such as `BIGINT` or `VARCHAR NOT NULL`. Without a `strategy`, rows are
        hashed by the primary key, or distributed evenly if there is none. `colocate_with` names a table whose rows
        should share a shard with rows of equal key.
        """
        parts = _parts(name)
        definitions = [f"{quote_identifier(column)} {kind}" for column, kind in columns.items()]
        if primary_key:
            definitions.append(f"PRIMARY KEY ({name_list(primary_key)})")
        clauses = [] if strategy is None else [strategy.clause()]
        if colocate_with is not None:
            clauses.append(f"COLOCATE WITH {quoted_name(colocate_with)}")
        exists = "IF NOT EXISTS " if if_not_exists else ""
        self._execute(
            f"CREATE TABLE {exists}{quoted_name(parts)} ({', '.join(definitions)}) {' '.join(clauses)}", None
        )
        return self.table(parts)

    def drop_table(self, name: Name, *, if_exists: bool = False) -> None:
        """Drop a table with its rows, on all shards. Raises errors.Error, as DROP TABLE does."""
        self._execute(f"DROP TABLE {'IF EXISTS ' if if_exists else ''}{quoted_name(name)}", None)

    def tables(self) -> list[TableInfo]:
        """Return all tables, sorted by schema and name. This counts their rows."""
        return self._table_infos(self._all_tables())

    def table(self, name: Name) -> TableInfo:
        """Describe a table and count its rows. Raises ProgrammingError (42P01) if it does not exist."""
        return self._table_infos([self._find(name)])[0]

    def shards(self, name: Name | None = None) -> list[ShardInfo]:
        """Return the shards of one or all tables, and count their rows. Raises ProgrammingError (42P01)."""
        return [
            ShardInfo(*row)
            for row in self._shard_rows(self._all_tables() if name is None else [self._find(name)])
        ]

    def shard_for(self, name: Name, key: Any) -> Placement:
        """Return the shard on which a row with this shard key is or would be stored.

        `key` is a value, or a sequence for a composite key, and is cast to the column types. Raises ProgrammingError
        for an unknown table (42P01) or the wrong number of values (42P17), NoShardError if no shard accepts the key,
        and NotSupportedError for an evenly distributed table.
        """
        values = list(key) if isinstance(key, (list, tuple)) else [key]
        return self.shard_for_expressions(name, ["?"] * len(values), values)

    def shard_for_expressions(
        self, name: Name, expressions: Sequence[str], parameters: Parameters = None
    ) -> Placement:
        """Evaluate SQL expressions as a shard key, and return the placement of the shard that it maps to."""
        found = self._find(name)
        table = found.table if isinstance(found, DistributedTable) else found
        kinds = [column.type for column in table.strategy.key]
        if table.is_reference:
            return self._placement(found, 0)
        if kinds and len(kinds) != len(expressions):
            raise ProgrammingError(
                f"shard key ({', '.join(table.shard_key)}) of "
                f'"{table.name}" requires {len(kinds)} '
                f"value{'s' * (len(kinds) > 1)}, not {len(expressions)}",
                sqlstate="42P17",
            )
        casts = ", ".join(
            f"CAST(({expression}) AS {kind})" for expression, kind in zip(expressions, kinds, strict=False)
        )
        values = self._execute(f"SELECT {casts}", parameters).fetchall()[0] if kinds else ()
        return self._placement(found, table.strategy.shard_of(values))

    def _find(self, name: Name) -> Table | DistributedTable:
        """Return the catalog entry of the named table, distributed or not. Raises ProgrammingError (42P01)."""
        parts = _parts(name)
        found = self._gateway.find_table(parts) or self._gateway.find_distributed(parts)
        if found is None:
            raise ProgrammingError(
                f'''sharded table "{".".join(parts)}" does not exist''',
                sqlstate="42P01",
                hint="SHOW TABLES lists the tables.",
            )
        return found

    def _all_tables(self) -> list[Table | DistributedTable]:
        """Return all listed tables of the catalog, each distributed one as its `DistributedTable`."""
        catalog = self._gateway.catalog
        return [catalog.grouped.get(table.key, table) for table in catalog.listed_tables()]

    def _table_infos(self, tables: Sequence[Table | DistributedTable]) -> list[TableInfo]:
        """Return a `TableInfo` for each table, with its shards and their row counts."""
        shards = self._shard_rows(tables)
        found: list[TableInfo] = []
        for listed in tables:
            if isinstance(listed, DistributedTable):
                table, (row,) = listed.table, distributed_table_rows(self._gateway, [listed], shards)
            else:
                table, (row,) = listed, table_rows(self._gateway, [listed], shards)
            _, _, strategy, _, count, clause, _, colocated, _, _, rows = row
            found.append(
                TableInfo(
                    schema=table.schema,
                    name=table.name,
                    strategy=strategy,
                    key=table.shard_key,
                    shards=count,
                    clause=clause,
                    rows=rows,
                    primary_key=table.primary_key,
                    colocated_with=tuple(colocated),
                    version=table.version,
                    replication=table.replication,
                    columns=table.columns,
                    placements=tuple(
                        ShardInfo(*shard) for shard in shards if shard[:2] == (table.schema, table.name)
                    ),
                )
            )
        return found

    def _shard_rows(self, tables: Sequence[Table | DistributedTable]) -> list[Row]:
        """Return the rows of `duckraft.shards` for these tables."""
        local_tables = [table for table in tables if isinstance(table, Table)]
        with self._gateway.internal_connection() as connection:
            rows = shard_rows(self._gateway, connection, local_tables)
        return rows + distributed_shard_rows(
            self._gateway, [table for table in tables if isinstance(table, DistributedTable)]
        )

    def _placement(self, entry: Table | DistributedTable, number: int) -> Placement:
        """Return where a table's shard of this number is stored: in a local file or a replication group."""
        if isinstance(entry, DistributedTable):
            return _group_placement(self._gateway, entry, entry.groups[number])
        database_shard = self._gateway.catalog.shard(entry.placements[number])
        return Placement(
            entry.schema,
            entry.name,
            number,
            entry.strategy.describe_shard(number),
            self._gateway.node_of(database_shard.number),
            None if entry.is_reference else database_shard.number,
            database_shard.file,
        )


def _group_placement(gateway: Gateway, distributed: DistributedTable, group: str) -> Placement:
    """Describe the shard that a replication group has of a table: its number, its keys and its nodes."""
    return Placement(
        distributed.table.schema,
        distributed.table.name,
        groups_of(distributed).index(group),
        describe_group_keys(distributed, group),
        group_labels(gateway).get(group, group),
        None,
        None,
    )


def _parts(name: Name) -> tuple[str, ...]:
    """Split a table name into its parts. Raises ProgrammingError (42601) for an invalid name."""
    if isinstance(name, tuple):
        return name
    lexemes = significant(name)
    found = name_at(lexemes, 0)
    if found is None or found[1] != len(lexemes):
        raise ProgrammingError(f'invalid table name "{name}"', sqlstate="42601")
    return found[0]


def quoted_name(name: Name) -> str:
    """Return a table name quoted for SQL. Raises ProgrammingError (42601)."""
    return ".".join(map(quote_identifier, _parts(name)))
