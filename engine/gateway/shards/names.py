"""Builds the SQL names of tables and schemas on a shard, which are valid on any node."""

from __future__ import annotations

from ...adapter import duck
from ...catalog.objects import Table
from ...parser.lexer import significant
from ...parser.names import name_at
from ...storage import shard
from ...types import fold, quote_identifier


def shard_table(table: Table, number: int) -> str:
    """Return a table's qualified name on one of its shards, or just `schema.name` for a distributed table."""
    if table.groups:
        return user_table(table)
    return table_on(table.placements[0 if table.is_reference else number], table.schema, table.name)


def user_table(table: Table) -> str:
    """Return a table's qualified name as a user would write it."""
    return f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"


def table_on(number: int, schema: str, name: str) -> str:
    """Return the qualified name that a table has, or would have, on database shard `number`."""
    return shard.qualified(number, schema, name)


def schema_on(number: int, schema: str) -> str:
    """Return the qualified name that a schema has, or would have, on database shard `number`."""
    return f"{shard.alias(number)}.{quote_identifier(schema)}"


def shard_of_database(name: str) -> int | None:
    """Return the number of the shard attached under this name, or None if it is not a shard."""
    return shard.number_of(name)


def use_shard(connection: duck.Connection, number: int) -> None:
    """Make a connection resolve user table names to one shard. Raises errors.Error."""
    shard.use(connection, number)


def table_key_of(full_name: str) -> tuple[str, str] | None:
    """Return the lowercase (schema, table) in a name `shard_database.schema.table`, or None for any other name."""
    match name_at(significant(full_name), 0):
        case (database, schema, name), _ if shard.number_of(database) is not None:
            return fold(schema), fold(name)
    return None
