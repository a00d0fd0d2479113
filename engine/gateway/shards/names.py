"""What tables and schemas are called in a text for one shard of the database, wherever that text runs."""

from __future__ import annotations

from ...catalog.model import Table
from ...parser.lexer import significant
from ...parser.names import name_at
from ...storage import duck, shard
from ...types import quote_identifier


def shard_table(table: Table, number: int) -> str:
    """The full name of one shard of a table; a reference table has one. A group uses the user's name."""
    if table.groups:
        return user_table(table)
    return table_on(table.placements[0 if table.is_reference else number], table.schema, table.name)


def user_table(table: Table) -> str:
    """The name of a table in a user's statement."""
    return f"{quote_identifier(table.schema)}.{quote_identifier(table.name)}"


def table_on(number: int, schema: str, name: str) -> str:
    """The full name that a table has, or would have, on shard `number` of the database."""
    return shard.qualified(number, schema, name)


def schema_on(number: int, schema: str) -> str:
    """The full name that a schema has, or would have, on shard `number` of the database."""
    return f"{shard.alias(number)}.{quote_identifier(schema)}"


def shard_of_database(name: str) -> int | None:
    """The number of the shard that is attached under this name; None if none is."""
    return shard.number_of(name)


def use_shard(connection: duck.Connection, number: int) -> None:
    """Have a connection take a user's own table names for those of one shard. Raises errors.Error."""
    shard.use(connection, number)


def table_key_of(full_name: str) -> tuple[str, str] | None:
    """Return the catalog's key for the full name of a table on a shard, or None for any other name."""
    match name_at(significant(full_name), 0):
        case (database, schema, name), _ if shard.number_of(database) is not None:
            return schema.lower(), name.lower()
    return None
