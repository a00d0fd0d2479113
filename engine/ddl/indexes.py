"""CREATE INDEX and DROP INDEX change only the catalog if the table has bare shards.

A legacy table has a DuckDB index on each shard (`shard_changes.py`). DuckDB has no partial indexes, and sees only one
shard. So there the index of a global key covers all rows and is not unique, and the catalog records the key.
"""

from __future__ import annotations

from dataclasses import replace

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql
from ..catalog.model import Catalog
from ..catalog.objects import KeyKind, Table
from ..errors import ProgrammingError
from ..executor.context import Context
from ..gateway.connections import SessionConnections
from ..gateway.constraints.checks import check_unique
from ..gateway.constraints.enforced_keys import bind_unique_key
from ..gateway.constraints.finder import Finder
from ..gateway.gateway import Gateway
from ..gateway.results.result import Result
from ..gateway.shards.definitions import index_locations, indexes_of, keys_of
from ..gateway.shards.names import shard_table
from ..parser.constraints import indexed_columns
from ..parser.edits import blanked, without_keyword
from ..parser.statement import Statement
from ..types import fold, quote_identifier
from .catalog_indexes import check_local_index, definition_of, with_catalog_index, without_catalog_index
from .distributed_tables import alter_in_groups, distributed_table_of_index
from .foreign_keys import without_keys_on
from .shard_changes import change_shards
from .unique_keys import check_index, check_stable, free_name, is_global_index, key_of_index


def create_index(context: Context, statement: Statement) -> Result:
    """Run a CREATE INDEX. The caller holds the write lock. Raises errors.Error."""
    gateway, connections, sql = context.gateway, context.connections, statement.text
    found = statement.target_span
    table = gateway.find_listed(found[0]) if found is not None else None
    if found is None or table is None:
        duck.execute(connections.gateway, sql)
        return Result((), "CREATE INDEX")
    name = statement.name[-1]
    index = table.schema, name
    is_local = gateway.catalog.table_with_index(*index) or index_locations(
        gateway.instance, gateway.catalog, index
    )
    if is_local or distributed_table_of_index(gateway, index):
        if statement.if_exists:
            return Result((), "CREATE INDEX")
        raise ProgrammingError(f'Index with name "{name}" already exists!', sqlstate="42P07")
    sql, keyed = _split_off_global_key(gateway, connections, table, statement)
    if table.is_distributed:
        if keyed is not table:
            gateway.views.publish(gateway.catalog.with_table(keyed))
        alter_in_groups(context, table, sql)
        return Result((), "CREATE INDEX")
    _, start, end = found
    if table.has_bare_shards:
        create = ComposedSql(((sql[:start], 0), (quote_identifier(table.name), None), (sql[end:], end)))
        _create_in_catalog(context, keyed, name, create)
        return Result((), "CREATE INDEX")
    statements = {
        home: [ComposedSql(((sql[:start], 0), (shard_table(table, number), None), (sql[end:], end)))]
        for number, home in enumerate(table.placements)
    }
    _change(
        gateway,
        connections,
        statements,
        gateway.catalog if keyed is table else gateway.catalog.with_table(keyed),
    )
    return Result((), "CREATE INDEX")


def _create_in_catalog(context: Context, table: Table, name: str, create: ComposedSql) -> None:
    """Validate an index and record it in the catalog only. A unique one is first checked against the rows."""
    gateway = context.gateway
    definition, is_local_key = definition_of(gateway, table, create)
    table = with_catalog_index(table, name, definition, is_local_key=is_local_key)
    if is_local_key and (key := table.unique_keys[-1]).expressions:
        gateway.transactions.flush_memtables(table.shard_numbers)
        with gateway.internal_connection() as connection:
            for shard in range(len(table.placements)):
                check_local_index(gateway, connection, table, key, shard)
    elif is_local_key:
        check_unique(Finder(gateway, context.connections), bind_unique_key(gateway, table, key))
    gateway.views.publish(gateway.catalog.with_table(table))


def _split_off_global_key(
    gateway: Gateway, connections: SessionConnections, table: Table, statement: Statement
) -> tuple[str, Table]:
    """Return a CREATE INDEX for the shards, and the table with any unique key that they cannot enforce.

    Raises errors.Error, also if the rows violate that key.
    """
    sql, clause = statement.text, statement.index
    if clause is None:
        return sql, table
    check_stable(gateway, table, (*clause.parts, clause.condition))
    if statement.is_unique and is_global_index(table, clause):
        name = statement.name[-1]
        key = key_of_index(gateway, table, free_name(table, name, name), clause)
        check_unique(Finder(gateway, connections), bind_unique_key(gateway, table, key))
        sql, table = (
            without_keyword(sql, "UNIQUE"),
            replace(table, unique_keys=(*table.unique_keys, key)),
        )
    elif clause.condition:
        check_index(gateway, table, clause)
    return blanked(sql, [clause.nulls])[: clause.end], table


def drop_index(context: Context, statement: Statement) -> Result:
    """Drop an index on every shard that has it. The caller holds the write lock. Raises errors.Error."""
    sql = statement.text
    gateway, connections, name = context.gateway, context.connections, statement.name
    distributed = distributed_table_of_index(gateway, name)
    place = None if gateway.is_elsewhere(name) else gateway.schema_and_name(name)
    bare = None if place is None else gateway.catalog.table_with_index(*place)
    homes = {} if place is None or bare else index_locations(gateway.instance, gateway.catalog, place)
    if not (bare or homes or distributed) or len(statement.listed_names or ()) > 1:
        duck.execute(connections.gateway, sql)  # DuckDB reports any error.
        return Result((), "DROP INDEX")
    statements = {
        number: [ComposedSql(((f"DROP INDEX {qualified}", None),))] for number, qualified in homes.items()
    }
    catalog = _without_index(gateway, gateway.schema_and_name(name), cascade=statement.cascades)
    if bare is not None:
        gateway.views.publish(catalog.with_table(without_catalog_index(catalog.tables[bare.key], name[-1])))
    elif distributed is None:
        _change(gateway, connections, statements, catalog)
    else:
        if catalog is not gateway.catalog:
            gateway.views.publish(catalog)
        alter_in_groups(context, distributed.table, sql)
    return Result((), "DROP INDEX")


def drop_unique_index(context: Context, table: Table, name: str) -> bool:
    """Drop a table's unique index `name`, and return whether it existed. Raises errors.Error."""
    if _unique_columns(context.gateway, table, name) is None:
        return False
    drop_index(context, Statement(f"DROP INDEX {quote_identifier(table.schema)}.{quote_identifier(name)}"))
    return True


def _without_index(gateway: Gateway, name: tuple[str, str], *, cascade: bool) -> Catalog:
    """Return the catalog without an index's unique key, if any. Raises ProgrammingError if a foreign key needs it."""
    catalog = gateway.catalog
    parents = {key.parent_key for table in catalog.listed_tables() for key in table.foreign_keys}
    for table in catalog.listed_tables():
        if table.key[0] == fold(name[0]) and (table.unique_keys or table.key in parents):
            columns = _unique_columns(gateway, table, name[1])
            if columns is not None:
                break
    else:
        return catalog
    table = without_catalog_index(table, name[1])
    catalog = catalog.with_table(table)
    others = [key.columns for key in table.unique_keys if key.identifies_rows] + keys_of(
        gateway.instance, table
    )
    unique = {fold(column) for column in columns}
    if any(unique == {fold(column) for column in other} for other in others):
        return catalog
    return without_keys_on(catalog, table, unique.__eq__, f'"{name[1]}"', cascade=cascade)


def _unique_columns(gateway: Gateway, table: Table, name: str) -> tuple[str, ...] | None:
    """Return the columns that an index makes unique across all rows, or None if it is not a unique index."""
    for key in table.unique_keys:
        if key.kind is KeyKind.INDEX and fold(key.name) == fold(name):
            return key.columns if key.identifies_rows else ()
    indexes = indexes_of(gateway.instance, table)
    found = [index for index in indexes if index.is_unique and fold(index.name) == fold(name)]
    return indexed_columns(found[0].sql) if found else None


def _change(
    gateway: Gateway,
    connections: SessionConnections,
    statements: dict[int, list[ComposedSql]],
    catalog: Catalog,
) -> None:
    """Run index DDL on the shards atomically, publish the given catalog's tables, and refresh their views."""
    before = gateway.catalog.version
    change_shards(
        gateway,
        connections,
        statements,
        lambda _: replace(
            gateway.catalog, tables=catalog.tables, grouped=catalog.grouped, version=catalog.version + 1
        ),
    )
    gateway.views.refresh_since(before)
