"""Expression indexes are rebuilt when a user-defined macro or type that they use is redefined.

DuckDB finds a deleted row's index entry by evaluating the current expression. If that differs from the one that built
the entry, a DELETE brings down the whole instance, and does so again on every WAL replay. A catalog index stores no
entries. If it is unique, the rows are first checked against the new definition.

Dropped macros and types are not handled here: their tables reject writes until they are back or the index is dropped.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql
from ..catalog.objects import Definition, KeyKind, Table, UniqueKey
from ..errors import DataError, Error, IntegrityError, ProgrammingError
from ..gateway.connections import SessionConnections
from ..gateway.gateway import Gateway
from ..gateway.shards.definitions import ddl_by_table, indexed_table_ddl
from ..parser.mentions import identifiers
from ..types import fold
from .catalog_indexes import check_local_index, without_catalog_index
from .index_detachment import drop_and_recreate_sql
from .shard_changes import change_shards

_DROPPED = (
    "Indexes that use {} were dropped because they cannot be built with its new definition. Correct the definition or "
    "the rows, then recreate the indexes."
)


@contextmanager
def rebuilding_indexes(
    gateway: Gateway, connections: SessionConnections, definition: Definition
) -> Iterator[None]:
    """Rebuild or recheck the indexes that use a macro or type, around a block that creates or replaces it.

    An index that cannot be rebuilt is dropped, and errors.Error is raised. The caller holds the write lock.
    """
    tables = tables_with_indexes_using(gateway, definition)
    bare, legacy = (
        [table for table in tables if table.has_bare_shards == is_bare] for is_bare in (True, False)
    )
    with _verified(gateway, bare, definition), _rebuilt(gateway, connections, legacy, definition):
        yield


@contextmanager
def _rebuilt(
    gateway: Gateway, connections: SessionConnections, tables: Sequence[Table], definition: Definition
) -> Iterator[None]:
    """Drop these tables' DuckDB indexes on all shards before the block, and create them again after it."""
    drops: dict[int, list[ComposedSql]] = {}
    creates: dict[int, list[ComposedSql]] = {}
    for table in tables:
        for number, home in enumerate(table.placements):
            before, after = drop_and_recreate_sql(gateway, table, number)
            drops.setdefault(home, []).extend(before)
            creates.setdefault(home, []).extend(after)
    if not drops:
        yield
        return
    change_shards(gateway, connections, drops, lambda _: gateway.catalog.next_version())
    try:
        yield
    finally:
        try:
            change_shards(gateway, connections, creates, lambda _: gateway.catalog.next_version())
        except Error as error:
            error.hint = _DROPPED.format(definition.name)
            raise


@contextmanager
def _verified(gateway: Gateway, tables: Sequence[Table], definition: Definition) -> Iterator[None]:
    """Drop the unique indexes that a redefined macro or type would violate, run the block, and then raise why.

    Nothing is raised if all of them still hold.
    """
    catalog, failure = gateway.catalog, None
    for table in tables:
        for key in _local_indexes(table):
            if (error := _violation(gateway, table, key, definition)) is not None:
                catalog = catalog.with_table(without_catalog_index(catalog.tables[table.key], key.name))
                failure = error
    if failure is None:
        yield
        return
    gateway.views.publish(catalog)  # Publish first, so that no crash leaves a key that the rows violate.
    try:
        yield
    except Error as refusal:
        refusal.hint = _DROPPED.format(definition.name)
        raise
    failure.hint = _DROPPED.format(definition.name)
    raise failure


def _violation(gateway: Gateway, table: Table, key: UniqueKey, definition: Definition) -> Error | None:
    """Try out a new macro or type definition, and return the error with which a unique index fails, or None.

    Raises errors.Error if the definition itself is invalid.
    """
    gateway.transactions.flush_memtables(table.shard_numbers)
    with gateway.internal_connection() as connection:
        duck.begin(connection)  # Closing the connection rolls back.
        duck.execute(connection, definition.sql)
        try:
            for shard in range(len(table.placements)):
                check_local_index(gateway, connection, table, key, shard)
        except (DataError, IntegrityError, ProgrammingError) as error:
            return error
    return None


def _local_indexes(table: Table) -> list[UniqueKey]:
    """Return a table's unique indexes that each shard can enforce alone."""
    return [key for key in table.local_keys if key.kind is KeyKind.INDEX]


def tables_with_indexes_using(gateway: Gateway, definition: Definition) -> list[Table]:
    """Return the tables whose indexes may use a macro or type, also through generated columns."""
    if definition.kind not in ("MACRO", "TYPE") or definition in gateway.catalog.definitions:
        return []
    names = {fold(definition.name)}
    others = [(fold(known.name), identifiers(known.sql)) for known in gateway.catalog.definitions]
    while more := {name for name, used in others if used & names} - names:
        names |= more  # One macro may call another.
    with gateway.internal_connection() as connection:
        texts = indexed_table_ddl(connection)
        keyed = [table for table in gateway.catalog.ready_tables() if _local_indexes(table)]
        for key, text in ddl_by_table(connection, keyed).items():
            indexes = _local_indexes(gateway.catalog.tables[key])
            texts.append((*key, " ".join([text or "", *(part for index in indexes for part in index.parts)])))
    found = {(fold(schema), fold(table)) for schema, table, text in texts if identifiers(text) & names}
    return [table for table in gateway.catalog.ready_tables() if table.key in found]
