"""`db.sharding`: tables and their shards.

Promises: what it tells is what `duckraft.tables` and `duckraft.shards` show.
Leaves to others: making tables (`commands/ddl`), strategies (`sharding`).
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..catalog.model import GroupedTable, Table
from ..errors import ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..lazy import dataclass
from ..parser.lexer import significant
from ..parser.names import name_at
from ..sharding.values import name_list
from ..types import Column, Parameters, Row, quote_identifier
from .strategies import Strategy
from .system_tables.grouped import groups_of, holds, places_of, shard_rows_over_groups, table_rows_over_groups
from .system_tables.shards import shard_rows, table_rows

Name = str | tuple[str, ...]
"""A table: as SQL writes its name (`orders`, `sales."Old Orders"`), or the parts of its name."""


@dataclass(frozen=True, slots=True)
class Placement:
    """Where a shard of a table is.

    shard: among the table's shards, from 0. holds: which rows, for people. database_shard: the database's shard that
    has it; None for a reference table. file: relative to the data directory; None in memory. node: of a shard that is
    a group of nodes, its name and all of them.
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
    """A row of `duckraft.shards`. file_bytes: of the file, which all tables share. bytes: an estimate, uncompressed.

    rows and bytes are None for a group that does not tell them.
    """

    rows: int | None
    file_bytes: int | None
    bytes: int | None


@dataclass(frozen=True, slots=True)
class TableInfo:
    """A table. strategy: its kind, such as `hash`. clause: of CREATE TABLE. colocated_with: names of tables.

    columns: in order, with their DuckDB types. version: the catalog version that changed it last. replication: when a
    cluster acknowledges its changes; empty for what `db.replication.mode()` says. placements: of its shards, in order.
    rows: None if a group that has some does not tell how many.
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
    """The tables of a database and where their rows live. execute: runs a statement."""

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
        """Make a table, and return what it became.

        columns: names and what SQL writes behind them, such as `BIGINT` or `VARCHAR NOT NULL`. strategy: None for the
        default: by a hash of the primary key or, without one, evenly. colocate_with: a table on whose shards equal keys
        are to be. Raises errors.Error, as CREATE TABLE does.
        """
        parts = _parts(name)
        written = [f"{quote_identifier(column)} {kind}" for column, kind in columns.items()]
        if primary_key:
            written.append(f"PRIMARY KEY ({name_list(primary_key)})")
        clauses = [] if strategy is None else [strategy.clause()]
        if colocate_with is not None:
            clauses.append(f"COLOCATE WITH {quoted_name(colocate_with)}")
        exists = "IF NOT EXISTS " if if_not_exists else ""
        self._execute(
            f"CREATE TABLE {exists}{quoted_name(parts)} ({', '.join(written)}) {' '.join(clauses)}", None
        )
        return self.table(parts)

    def drop_table(self, name: Name, *, if_exists: bool = False) -> None:
        """Drop a table with its rows, on all shards. Raises errors.Error, as DROP TABLE does."""
        self._execute(f"DROP TABLE {'IF EXISTS ' if if_exists else ''}{quoted_name(name)}", None)

    def tables(self) -> list[TableInfo]:
        """All tables, by schema and name; their rows are counted."""
        return self._described(self._all())

    def table(self, name: Name) -> TableInfo:
        """One table; its rows are counted. Raises ProgrammingError (42P01) if there is none of this name."""
        return self._described([self._find(name)])[0]

    def shards(self, name: Name | None = None) -> list[ShardInfo]:
        """The shards of a table, or of all; their rows are counted. Raises ProgrammingError (42P01)."""
        return [
            ShardInfo(*row) for row in self._shard_rows(self._all() if name is None else [self._find(name)])
        ]

    def shard_for(self, name: Name, key: Any) -> Placement:
        """Where a row with this shard key lives, or would live.

        key: the value; of a key of several columns, a sequence of them in order. It is cast to the column's type.
        Raises ProgrammingError (42P01: no such table; 42P17: another number of values), NoShardError if no shard takes
        it, NotSupportedError for a table whose rows are dealt evenly.
        """
        values = list(key) if isinstance(key, (list, tuple)) else [key]
        return self.shard_for_expressions(name, ["?"] * len(values), values)

    def shard_for_expressions(
        self, name: Name, expressions: Sequence[str], parameters: Parameters = None
    ) -> Placement:
        """The same for texts of SQL expressions, which are worked out first."""
        found = self._find(name)
        table = found.table if isinstance(found, GroupedTable) else found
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
        asked = ", ".join(
            f"CAST(({expression}) AS {kind})" for expression, kind in zip(expressions, kinds, strict=False)
        )
        values = self._execute(f"SELECT {asked}", parameters).fetchall()[0] if kinds else ()
        return self._placement(found, table.strategy.shard_of(values))

    def _find(self, name: Name) -> Table | GroupedTable:
        parts = _parts(name)
        found = self._gateway.find_table(parts) or self._gateway.find_grouped(parts)
        if found is None:
            raise ProgrammingError(
                f'''sharded table "{".".join(parts)}" does not exist''',
                sqlstate="42P01",
                hint="SHOW TABLES lists the tables.",
            )
        return found

    def _all(self) -> list[Table | GroupedTable]:
        catalog = self._gateway.catalog
        return [catalog.grouped.get(table.key, table) for table in catalog.listed_tables()]

    def _described(self, tables: Sequence[Table | GroupedTable]) -> list[TableInfo]:
        shards = self._shard_rows(tables)
        found: list[TableInfo] = []
        for one in tables:
            if isinstance(one, GroupedTable):
                table, (row,) = one.table, table_rows_over_groups(self._gateway, [one], shards)
            else:
                table, (row,) = one, table_rows(self._gateway, [one], shards)
            _, _, strategy, _, count, clause, _, together, _, _, rows = row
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
                    colocated_with=tuple(together),
                    version=table.version,
                    replication=table.replication,
                    columns=table.columns,
                    placements=tuple(
                        ShardInfo(*shard) for shard in shards if shard[:2] == (table.schema, table.name)
                    ),
                )
            )
        return found

    def _shard_rows(self, tables: Sequence[Table | GroupedTable]) -> list[Row]:
        """The rows of `duckraft.shards` about these tables."""
        here = [one for one in tables if isinstance(one, Table)]
        with self._gateway.asking() as connection:
            rows = shard_rows(self._gateway, connection, here)
        return rows + shard_rows_over_groups(
            self._gateway, [one for one in tables if isinstance(one, GroupedTable)]
        )

    def _placement(self, one: Table | GroupedTable, number: int) -> Placement:
        if isinstance(one, GroupedTable):
            return _in_group(self._gateway, one, one.groups[number])
        home = self._gateway.catalog.shard(one.placements[number])
        return Placement(
            one.schema,
            one.name,
            number,
            one.strategy.describe_shard(number),
            self._gateway.node_of(home.number),
            None if one.is_reference else home.number,
            home.file,
        )


def _in_group(gateway: Gateway, one: GroupedTable, group: str) -> Placement:
    """That of a shard which is a group."""
    return Placement(
        one.table.schema,
        one.table.name,
        groups_of(one).index(group),
        holds(one, group),
        places_of(gateway).get(group, group),
        None,
        None,
    )


def _parts(name: Name) -> tuple[str, ...]:
    """The parts of a name. Raises ProgrammingError (42601) for a text that is no name."""
    if isinstance(name, tuple):
        return name
    lexemes = significant(name)
    found = name_at(lexemes, 0)
    if found is None or found[1] != len(lexemes):
        raise ProgrammingError(f'invalid table name "{name}"', sqlstate="42601")
    return found[0]


def quoted_name(name: Name) -> str:
    """The name of a table as a text for SQL, with quotes. Raises ProgrammingError (42601)."""
    return ".".join(map(quote_identifier, _parts(name)))
