"""Reads table definitions from DuckDB, which stores what the catalog's columns and placement omit.

All shards of a table have the same definition, so the first shard is queried, or the empty stub of a distributed table.
Names match case-insensitively, as in DuckDB. `introspection/user_catalog.py` presents definitions to users, and `ddl/`
changes them.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ...adapter import duck
from ...adapter.table_info import generated_columns
from ...catalog.model import Catalog
from ...catalog.objects import ForeignKey, KeyKind, Table, UniqueKey
from ...lazy import dataclass
from ...parser.constraints import index_clause, indexed_columns
from ...parser.lexer import significant
from ...storage import shard
from ...transactions.writer import ShardWriter
from ...types import fold, fold_sql, quote_string
from .names import shard_table
from .stub_tables import DATABASE, defining_table

_IN_SCHEMA = f"database_name = $1 AND {fold_sql('schema_name')} = {fold_sql('$2')}"
OF_TABLE = f"{_IN_SCHEMA} AND {fold_sql('table_name')} = {fold_sql('$3')}"


@dataclass(frozen=True, slots=True)
class Constraint:
    """This is a table constraint or unique index. `kind`, `text` and the name `listed` are as DuckDB reports them."""

    name: str
    kind: str
    text: str
    columns: tuple[str, ...]
    listed: str = ""


@dataclass(frozen=True, slots=True)
class Index:
    """This is an index of a table, with the `sql` that creates it."""

    name: str
    sql: str
    is_unique: bool
    comment: str | None


def _name_parts(table: Table, number: int = 0) -> list[str]:
    """Return the [database, schema, name] under which DuckDB lists a table's shard, or its stub if distributed."""
    database = DATABASE if table.is_distributed else shard.alias(table.placements[number])
    return [database, table.schema, table.name]


def table_ddl(connection: duck.Connection, table: Table) -> str | None:
    """Return a table's CREATE TABLE as DuckDB writes it, or None if the table is missing."""
    # DuckDB evaluates the condition for one table at a time, and folding takes most of that time.
    for condition in ("database_name = $1 AND table_name = $3 AND schema_name = $2", OF_TABLE):
        query = f"SELECT sql FROM system.main.duckdb_tables() WHERE {condition}"
        if found := duck.rows(connection, query, _name_parts(table)):
            return str(found[0][0])
    return None


def ddl_by_table(connection: duck.Connection, tables: Sequence[Table]) -> dict[tuple[str, str], str | None]:
    """Map each table's (schema, name) to its CREATE TABLE text or None, reading DuckDB's catalog only once."""
    if len(tables) < 2:
        return {table.key: table_ddl(connection, table) for table in tables}
    query = "SELECT database_name, schema_name, table_name, sql FROM system.main.duckdb_tables()"
    texts = {tuple(map(fold, place)): sql for *place, sql in duck.rows(connection, query)}
    return {table.key: texts.get(tuple(map(fold, _name_parts(table)))) for table in tables}


def all_table_ddl(connection: duck.Connection) -> list[tuple[str, str]]:
    """Return (name, CREATE TABLE) for each table on each shard."""
    return duck.rows(
        connection,
        "SELECT table_name, sql FROM system.main.duckdb_tables()"
        f" WHERE system.main.starts_with(database_name, '{shard.PREFIX}')",
    )


def exists_on_shard(connection: duck.Connection, table: Table, number: int) -> bool:
    """Return whether database shard `number` has a table of this name."""
    place = [shard.alias(number), table.schema, table.name]
    return bool(duck.rows(connection, f"SELECT 1 FROM system.main.duckdb_tables() WHERE {OF_TABLE}", place))


def estimated_rows(connection: duck.Connection) -> dict[tuple[int, str, str], int]:
    """Return estimated row counts by (database shard, lowercase schema, lowercase table name)."""
    found = duck.rows(
        connection,
        f"SELECT database_name, {fold_sql('schema_name')}, {fold_sql('table_name')}, estimated_size"
        " FROM system.main.duckdb_tables() WHERE NOT internal",
    )
    numbered = ((shard.number_of(database), schema, name, rows) for database, schema, name, rows in found)
    return {(number, schema, name): rows for number, schema, name, rows in numbered if number is not None}


def row_counts(connection: duck.Connection, table: Table) -> list[int]:
    """Return a table's row count per shard, in one query that DuckDB answers from metadata."""
    parts = [
        f"SELECT {number}, count(*) FROM {shard_table(table, number)}"
        for number in range(table.strategy.shard_count)
    ]
    found = dict(duck.rows(connection, " UNION ALL ".join(parts)))
    return [found[number] for number in range(table.strategy.shard_count)]


def comments_of(connection: duck.Connection, table: Table) -> dict[str, str]:
    """Return a table's comments by column name. The empty name has the comment on the table itself."""
    found = duck.rows(
        connection,
        "SELECT '', comment FROM system.main.duckdb_tables()"
        f" WHERE comment IS NOT NULL AND {OF_TABLE} UNION ALL"
        " SELECT column_name, comment FROM system.main.duckdb_columns()"
        f" WHERE comment IS NOT NULL AND {OF_TABLE}",
        _name_parts(table),
    )
    return dict(found)


def defaults_of(connection: duck.Connection, table: Table) -> list[str]:
    """Return the default expressions of a table's columns."""
    found = duck.rows(
        connection,
        "SELECT column_default FROM system.main.duckdb_columns()"
        f" WHERE column_default IS NOT NULL AND {OF_TABLE}",
        _name_parts(table),
    )
    return [default for (default,) in found]


def generation_expressions(connection: duck.Connection, table: Table) -> list[str]:
    """Return the expressions of a table's generated columns, which are evaluated on every read."""
    found = duck.rows(
        connection,
        f"SELECT generation_expression FROM system.main.duckdb_columns() WHERE is_generated AND {OF_TABLE}",
        _name_parts(table),
    )
    return [expression for (expression,) in found]


def constraints_of(connection: duck.Connection, table: Table) -> list[Constraint]:
    """Return the constraints that DuckDB enforces on a table, except NOT NULL, in order."""
    rows = duck.rows(
        connection,
        "SELECT constraint_type, constraint_text, constraint_column_names, constraint_name"
        " FROM system.main.duckdb_constraints()"
        f" WHERE constraint_type <> 'NOT NULL' AND {OF_TABLE} ORDER BY constraint_index ASC",
        _name_parts(table),
    )
    names = [*table.constraint_names, *[""] * len(rows)]
    return [
        Constraint(name or default_name(table.name, kind, columns), kind, text, tuple(columns), listed)
        for (kind, text, columns, listed), name in zip(rows, names, strict=False)
    ]


def find_constraint(connection: duck.Connection, table: Table, name: str) -> Constraint | None:
    """Find a constraint by its name or, failing that, by the name that DuckDB lists for it."""
    constraints = constraints_of(connection, table)
    by_name = {fold(constraint.listed): constraint for constraint in reversed(constraints)}
    by_name |= {fold(constraint.name): constraint for constraint in reversed(constraints)}
    return by_name.get(fold(name))


def default_name(table: str, kind: str, columns: Sequence[str]) -> str:
    """Return the name that PostgreSQL gives an unnamed constraint."""
    match kind:
        case "PRIMARY KEY":
            return f"{table}_pkey"
        case "CHECK":
            return "_".join([table, *(columns if len(columns) == 1 else []), "check"])
        case "UNIQUE":
            return "_".join([table, *columns, "key"])
        case _:
            return "_".join([table, *columns, "fkey"])


def keys_of(
    connection: duck.Connection, table: Table, kinds: Collection[str] = ("PRIMARY KEY", "UNIQUE")
) -> list[tuple[str, ...]]:
    """Return the columns of each key of the given kinds that DuckDB enforces on a table."""
    if table.has_bare_shards:
        return []
    return [
        constraint.columns for constraint in constraints_of(connection, table) if constraint.kind in kinds
    ]


def indexes_of(connection: duck.Connection, table: Table, number: int = 0) -> list[Index]:
    """Return a table's indexes on one of its shards."""
    if table.has_bare_shards:
        return []
    place = _name_parts(table, number)
    found = duck.rows(
        connection,
        f"SELECT index_name, sql, is_unique, comment FROM system.main.duckdb_indexes() WHERE {OF_TABLE}",
        place,
    )
    return [Index(*row) for row in found]


def unique_indexes(connection: duck.Connection, table: Table) -> list[UniqueKey]:
    """Return the keys of the unique indexes that DuckDB enforces on a table."""
    indexes = [index for index in indexes_of(connection, table) if index.is_unique]
    clauses = {index.name: index_clause(index.sql, significant(index.sql)) for index in indexes}
    return [
        UniqueKey(name, KeyKind.INDEX, clause.columns, clause.parts)
        for name, clause in clauses.items()
        if clause
    ]


def indexed_table_ddl(connection: duck.Connection) -> list[tuple[str, str, str]]:
    """Return (schema, table, SQL) for each index, with the DDL of the index and its table concatenated."""
    return duck.rows(
        connection,
        "SELECT DISTINCT i.schema_name, i.table_name, i.sql || t.sql FROM system.main.duckdb_indexes() i"
        " JOIN system.main.duckdb_tables() t USING (database_name, schema_name, table_name)"
        f" WHERE system.main.starts_with(database_name, '{shard.PREFIX}')",
    )


def unique_keys(connection: duck.Connection, table: Table) -> list[tuple[str, ...]]:
    """Return the column sets that DuckDB keeps unique through constraints or indexes."""
    if table.has_bare_shards:
        return []
    indexes = [indexed_columns(index.sql) for index in indexes_of(connection, table) if index.is_unique]
    return keys_of(connection, table) + indexes


def index_locations(connection: duck.Connection, catalog: Catalog, name: tuple[str, str]) -> dict[int, str]:
    """Map each database shard that has the index (schema, name) to its qualified name there.

    Only the placements of the index's table are considered.
    """
    if all(table.has_bare_shards for table in catalog.tables.values()):
        return {}
    found = duck.rows(
        connection,
        "SELECT database_name, schema_name, table_name, index_name FROM system.main.duckdb_indexes()"
        f" WHERE {fold_sql('schema_name')} = {fold_sql('?')}"
        f" AND {fold_sql('index_name')} = {fold_sql('?')}",
        list(name),
    )
    locations: dict[int, str] = {}
    for database, schema, owner, index in found:
        number, table = shard.number_of(database), catalog.tables.get((fold(schema), fold(owner)))
        if number is not None and table is not None and number in table.placements:
            locations[number] = shard.qualified(number, schema, index)
    return locations


def owners_of_index(connection: duck.Connection, catalog: Catalog, name: tuple[str, str]) -> list[Table]:
    """Return the table that owns the index (schema, name), as a possibly empty list."""
    if (owner := catalog.table_with_index(*name)) is not None:
        return [owner]
    found = duck.rows(
        connection,
        "SELECT DISTINCT schema_name, table_name FROM system.main.duckdb_indexes()"
        f" WHERE {fold_sql('schema_name')} = {fold_sql('?')}"
        f" AND {fold_sql('index_name')} = {fold_sql('?')}",
        list(name),
    )
    return [table for key in found if (table := catalog.table(*key)) is not None]


def tables_with_prefix(connection: duck.Connection, schema: str, prefix: str) -> list[tuple[int, str]]:
    """Return (database shard, name) for the tables in a schema whose names start with `prefix`."""
    found = duck.rows(
        connection,
        "SELECT database_name, table_name FROM system.main.duckdb_tables()"
        " WHERE schema_name = ? AND system.main.starts_with(table_name, ?)",
        [schema, prefix],
    )
    return [(number, name) for database, name in found if (number := shard.number_of(database)) is not None]


def referencing_tables(connection: duck.Connection, table: Table) -> list[str]:
    """Return the tables in the same schema whose DuckDB-enforced foreign keys reference `table`."""
    if table.has_bare_shards:
        return []
    found = duck.rows(
        connection,
        "SELECT DISTINCT table_name FROM system.main.duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY'"
        f" AND {_IN_SCHEMA} AND {fold_sql('referenced_table')} = {fold_sql('$3')}",
        _name_parts(table),
    )
    return [name for (name,) in found]


def native_foreign_keys(connection: duck.Connection, table: Table) -> list[ForeignKey]:
    """Return the foreign keys of a table that DuckDB enforces, as it does for tables of early versions."""
    parents = duck.rows(
        connection,
        "SELECT referenced_table, referenced_column_names FROM system.main.duckdb_constraints()"
        f" WHERE constraint_type = 'FOREIGN KEY' AND {OF_TABLE} ORDER BY constraint_index ASC",
        _name_parts(table),
    )
    keys = [
        constraint for constraint in constraints_of(connection, table) if constraint.kind == "FOREIGN KEY"
    ]
    return [
        ForeignKey(key.name, key.columns, (table.schema, parent), tuple(columns))
        for key, (parent, columns) in zip(keys, parents, strict=False)
    ]


def has_deleted_rows(connection: duck.Connection, table: Table) -> bool:
    """Return whether any shard of a table still stores deleted rows."""
    stored = f"SELECT estimated_size FROM system.main.duckdb_tables() WHERE {OF_TABLE}"
    return any(
        duck.rows(
            connection,
            f"SELECT count(*) < ({stored}) FROM {shard_table(table, number)}",
            _name_parts(table, number),
        )[0][0]
        for number in range(len(table.placements))
    )


def linked_tables(connection: duck.Connection) -> set[tuple[str, str]]:
    """Return the lowercase (schema, name) of the tables at either end of a DuckDB-enforced foreign key."""
    found = duck.rows(
        connection,
        "SELECT DISTINCT schema_name, table_name, referenced_table"
        " FROM system.main.duckdb_constraints() WHERE constraint_type = 'FOREIGN KEY'",
    )
    return {(fold(schema), fold(name)) for schema, *names in found for name in names}


def defaults_and_generated(
    connection: duck.Connection, table: str
) -> tuple[dict[str, str | None], dict[str, str]]:
    """Return the defaults (or None) and the generation expressions by column, given a qualified table name."""
    described = duck.rows(connection, f"DESCRIBE {table}")
    return {row[0]: row[4] for row in described}, generated_columns(connection, table, described)


def nullable_columns(connection: duck.Connection, table: Table) -> frozenset[str]:
    """Return the lowercase names of a table's nullable columns."""
    described = duck.rows(connection, f"DESCRIBE {defining_table(table)}")
    return frozenset(fold(str(row[0])) for row in described if row[2] == "YES")


def record_schema_change(writer: ShardWriter, change: int) -> None:
    """Record in a shard's open transaction that it has applied schema change number `change`."""
    table = f"{shard.alias(writer.number)}.duckraft.changes"
    writer.execute(f"CREATE OR REPLACE TABLE {table} AS SELECT CAST({change} AS BIGINT) AS last")


def record_ddl_commit(writer: ShardWriter, transaction: str) -> None:
    """Write a commit marker to the reference shard, inside a transaction that has run DDL."""
    table = f"{shard.alias(writer.number)}.duckraft.committed"
    writer.execute(f"CREATE OR REPLACE TABLE {table} AS SELECT {quote_string(transaction)} AS last")


def last_ddl_commit(connection: duck.Connection) -> str:
    """Return the id in the reference shard's marker of the last committed DDL transaction, or "" if there is none."""
    if not tables_with_prefix(connection, "duckraft", "committed"):
        return ""
    return str(duck.rows(connection, f"SELECT last FROM {shard.REFERENCE_ALIAS}.duckraft.committed")[0][0])


def last_change(connection: duck.Connection, number: int) -> int:
    """Return the number of the last schema change applied on database shard `number`, or 0."""
    return shard.last_schema_change(connection, number)
