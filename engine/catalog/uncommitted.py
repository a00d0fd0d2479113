"""A transaction's undo information (`model.Uncommitted`) shows what its uncommitted DDL has changed.

DDL takes effect immediately, as it does outside a transaction. The catalog saves the undo information along with it, so
that it survives a crash or failover. `ddl/transactional/` maintains it and performs the rollback.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from ..types import fold
from .model import Key

if TYPE_CHECKING:
    from .model import Catalog
    from .objects import Definition, Table
    from .table_options import TableOptions


def committed_options(catalog: Catalog) -> Mapping[Key, TableOptions]:
    """Return the table options without the effects of uncommitted DDL."""
    return _states(catalog)[0].options


def _states(catalog: Catalog) -> list[Catalog]:
    """Return the catalogs at the start and each savepoint of any open DDL transaction, then the current one."""
    levels = () if catalog.uncommitted is None else catalog.uncommitted.levels
    return [*(level.before for level in levels), catalog]


def _is_same(one: Table, other: Table) -> bool:
    """Return whether two tables are equal apart from their versions."""
    return one is other or replace(one, version=other.version) == other


def _changed_definitions(catalog: Catalog) -> set[Definition]:
    """Return the old and new definitions of views, macros and so on that uncommitted DDL has changed."""
    first, *later = _states(catalog)
    return {definition for state in later for definition in {*state.definitions} ^ {*first.definitions}}


def changed_distributed_tables(catalog: Catalog) -> set[Key]:
    """Return the distributed tables that have changed since the transaction began."""
    first, *later = _states(catalog)
    return {
        key
        for state in later
        for key in state.grouped.keys() | first.grouped.keys()
        if state.grouped.get(key) != first.grouped.get(key)
    }


def closed_tables(catalog: Catalog) -> set[Key]:
    """Return the tables whose rows, columns or existence would expose uncommitted DDL to other sessions."""
    if catalog.uncommitted is None:
        return set()
    first, *later = (
        {(key, table.columns) for key, table in state.tables.items()} for state in _states(catalog)
    )
    changed = {image.key for image in catalog.uncommitted.all_images() if image.copy or image.is_altered}
    return (
        changed | changed_distributed_tables(catalog) | {key for state in later for key, _ in state ^ first}
    )


def closed_names(catalog: Catalog) -> set[str]:
    """Return the lowercase names of the tables, views and so on that uncommitted DDL has visibly changed.

    Other sessions must not use them until the transaction ends.
    """
    if catalog.uncommitted is None:
        return set()
    before, states = catalog.uncommitted.levels[0].before, _states(catalog)
    known = {sequence.key for sequence in before.sequences}
    sequences = {key for state in states for key in known ^ {sequence.key for sequence in state.sequences}}
    definitions = _changed_definitions(catalog)
    keys = closed_tables(catalog) | sequences | catalog.uncommitted.sequences_at(0).keys()
    return {name for _, name in keys} | {fold(definition.name) for definition in definitions}


def affects_only_locked_names(catalog: Catalog) -> bool:
    """Return whether uncommitted DDL affects only statements that name the objects which it has locked.

    Triggers and changes to existing macros, types and sequences can affect any statement, because defaults, checks and
    the WAL use them implicitly.
    """
    if catalog.uncommitted is None:
        return True
    before = {*catalog.uncommitted.levels[0].before.definitions}
    return not catalog.uncommitted.sequences_at(0) and not any(
        definition.kind == "TRIGGER" or (definition in before and definition.kind not in ("SCHEMA", "VIEW"))
        for definition in _changed_definitions(catalog)
    )


def redefined_objects(before: Catalog, after: Catalog) -> set[Key]:
    """Return the (schema, name) of the tables, views, macros, types and sequences that differ in two catalogs.

    Tables are compared by columns and sharding. A plan made with the second catalog cannot read these objects in a
    snapshot of the first.
    """
    changed = set[Key]()
    if before.tables is not after.tables or before.grouped is not after.grouped:
        keys = {
            key
            for key in {*before.tables, *after.tables}
            if before.tables.get(key) is not after.tables.get(key)
        }
        for key in keys.union(before.grouped, after.grouped):
            if _storage(before.listed_table(*key)) != _storage(after.listed_table(*key)):
                changed.add(key)
    definitions = {*before.definitions} ^ {*after.definitions}
    changed |= {
        definition.key[1:] for definition in definitions if definition.kind not in ("SCHEMA", "TRIGGER")
    }
    old_sequences, new_sequences = (
        {(sequence.key, sequence.sql) for sequence in state.sequences} for state in (before, after)
    )
    return changed | {key for key, _ in old_sequences ^ new_sequences}


def _storage(table: Table | None) -> object:
    """Return a table's columns, placements and shard key for comparison, or None for no table."""
    return None if table is None else (table.columns, table.placements, table.strategy.key)


def locked_names(catalog: Catalog) -> set[str]:
    """Return the lowercase names of the objects that other sessions must not write while DDL is uncommitted.

    These are all that the DDL changed, and the tables connected to them by foreign keys. A write would break a
    rollback.
    """
    if catalog.uncommitted is None:
        return set()
    states = _states(catalog)
    tables = [table for state in states for table in state.ready_tables()]
    locked = closed_tables(catalog) | {image.key for image in catalog.uncommitted.all_images()}
    first = {table.key: table for table in states[0].ready_tables()}
    locked |= {
        table.key for table in tables if table.key not in first or not _is_same(table, first[table.key])
    }
    tables += [distributed.table for state in states for distributed in state.grouped.values()]
    links = [{table.key, key.parent_key} for table in tables for key in table.foreign_keys]
    while more := {key for link in links if link & locked for key in link} - locked:
        locked |= more
    return closed_names(catalog) | {name for _, name in locked}
