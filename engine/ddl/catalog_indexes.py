"""The indexes of tables with bare shards, which exist only in the catalog.

DuckDB validates and normalizes each definition on an empty copy of the table. Only a unique index reads the rows.
"""

from __future__ import annotations

from dataclasses import replace

from ..adapter import duck, settings
from ..adapter.composed_sql import ComposedSql, at_position, execute
from ..catalog.declarations import LocalDeclaration, TableIndex
from ..catalog.objects import KeyKind, Table, UniqueKey
from ..errors import InternalError, ProgrammingError
from ..gateway.constraints.enforced_keys import bind_unique_key
from ..gateway.gateway import Gateway
from ..gateway.participants.unique_checks import duplicate_error
from ..gateway.shards.definitions import default_name, owners_of_index
from ..gateway.shards.names import shard_table
from ..parser.constraints import UniqueClause, index_clause, text_after_name
from ..parser.lexer import significant
from ..types import fold, quote_identifier
from .index_detachment import retarget_index_sql
from .local_keys import spelled
from .unique_keys import empty_copy


def definition_of(gateway: Gateway, table: Table, create: ComposedSql) -> tuple[str, bool]:
    """Validate a CREATE INDEX on an empty copy of its table, and return (normalized key SQL, is unique).

    The statement must use the table's unqualified name.
    """
    query = "SELECT sql, is_unique FROM system.main.duckdb_indexes() WHERE database_name = 'temp'"
    with empty_copy(gateway, table) as connection:
        execute(connection, create)
        ((sql, is_unique),) = duck.rows(connection, query)
    return text_after_name(sql, "ON"), is_unique


def with_catalog_index(
    table: Table, name: str, definition: str, comment: str | None = None, *, is_local_key: bool
) -> Table:
    """Return a table's catalog entry with one more index.

    With `is_local_key`, a unique key that each shard enforces alone is appended to `unique_keys` too.
    """
    clause = index_clause(definition, significant(definition))
    if clause is None:
        raise InternalError(f'index "{name}" has no column list: {definition}')
    columns = spelled(table, clause.columns)
    key = UniqueKey(
        name, KeyKind.INDEX, columns, () if all(columns) else clause.parts, declaration=LocalDeclaration()
    )
    return replace(
        table,
        indexes=(*table.indexes, TableIndex(name, columns, definition, comment)),
        unique_keys=(*table.unique_keys, key) if is_local_key else table.unique_keys,
    )


def with_index_for(gateway: Gateway, table: Table, clause: UniqueClause) -> Table:
    """Return a table's catalog entry with a unique index that implements an ALTER TABLE … ADD UNIQUE.

    This is for tables that already have indexes. Those with DuckDB's own indexes have no choice (`added_unique.py`),
    and the groups of a distributed table must all do the same. Raises errors.Error.
    """
    name = clause.name or default_name(table.name, KeyKind.UNIQUE, clause.columns)
    if table.index(name) or owners_of_index(gateway.instance, gateway.catalog, (table.schema, name)):
        raise ProgrammingError(f'Index with name "{name}" already exists!', sqlstate="42P07")
    sql = f"CREATE INDEX i ON {quote_identifier(table.name)} ({', '.join(map(quote_identifier, clause.columns))})"
    definition, _ = definition_of(gateway, table, ComposedSql(((sql, None),)))
    return with_catalog_index(table, name, definition, is_local_key=True)


def without_catalog_index(table: Table, name: str) -> Table:
    """Return a table without an index and without its unique key."""
    keys = (key for key in table.unique_keys if key.kind is not KeyKind.INDEX or fold(key.name) != fold(name))
    indexes = (index for index in table.indexes if fold(index.name) != fold(name))
    return replace(table, unique_keys=tuple(keys), indexes=tuple(indexes))


def with_indexes_rebound(gateway: Gateway, table: Table, renamed: tuple[str, str] | None) -> Table:
    """Return an altered table with indexes that fit its new columns. Raises errors.Error if one cannot."""
    rebound = replace(table, indexes=())
    for index in table.indexes:
        sql = retarget_index_sql(
            f"CREATE INDEX i ON t {index.definition}", quote_identifier(table.name), renamed
        )
        definition, _ = definition_of(gateway, table, ComposedSql(((sql, None),)))
        rebound = with_catalog_index(rebound, index.name, definition, index.comment, is_local_key=False)
    return rebound


def check_local_index(
    gateway: Gateway, connection: duck.Connection, table: Table, key: UniqueKey, shard: int
) -> None:
    """Raise IntegrityError if one shard's rows violate a unique index.

    As in a write, the session's settings do not apply.
    """
    with at_position(None), settings.overridden(connection, (), settings.current_overrides(connection)):
        values = bind_unique_key(gateway, table, key, connection).key
        texts = ", ".join(f"CAST(system.main.any_value({part}) AS VARCHAR)" for part in key.parts)
        found = duck.rows(
            connection,
            f"SELECT {texts} FROM {shard_table(table, shard)} WHERE {values.present}"
            f" GROUP BY {', '.join(values.compared)} HAVING system.main.count(1) > 1 LIMIT 1",
        )
    if found:
        raise duplicate_error(table, key, found[0])
