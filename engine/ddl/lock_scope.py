"""Decides what a DDL statement locks.

DDL locks only the objects that it changes, because the users of a view, foreign key or trigger lock all the tables
behind it (`executor/used_tables.py`). It excludes all other transactions if it replaces or drops a macro or a type, or
shadows a built-in function: defaults, checks and the WAL may name these, and the WAL is cleared by a checkpoint, which
DuckDB cannot write while other transactions are open. So does any statement that is not recognized here.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from dataclasses import replace

from ..access.native import native_names
from ..catalog import capture, objects
from ..catalog.model import Key
from ..catalog.objects import Definition, Sequence
from ..catalog.triggers import triggers_of
from ..executor.context import Context
from ..executor.used_tables import Name, key_of, read_by
from ..gateway.connections.referenced_names import name_matcher
from ..gateway.connections.table_locks import DdlScope
from ..gateway.gateway import Gateway
from ..gateway.participants.markers import GLOBAL_FENCE, TABLE_FENCE
from ..gateway.shards.definitions import linked_tables, owners_of_index
from ..parser.classify import StatementKind
from ..parser.statement import Statement
from ..types import fold
from .distributed_tables import distributed_table_of_index
from .index_rebuild import tables_with_indexes_using
from .objects import may_appear_in_wal
from .sequences import dependents_of

_GLOBAL = DdlScope(is_global=True)
_MACRO_AND_TYPE_KINDS = frozenset({"MACRO", "FUNCTION", "MACRO TABLE", "FUNCTION TABLE", "TYPE"})


def scope_of(context: Context, statement: Statement) -> DdlScope:
    """Return the objects that a DDL statement must lock, according to the current catalog.

    They include the tables that its transaction has written. Raises errors.Error.
    """
    gateway = context.gateway
    scope = _own_scope(context, statement)
    changed = set(scope.changed)
    if (transaction := context.connections.transactions.explicit) is not None:
        # Its rows are committed before the DDL, and a rollback restores these tables from copies.
        changed |= context.connections.transactions.definitions.written(transaction)
    tables = gateway.catalog.tables
    if any(key in tables and not tables[key].has_bare_shards for key in changed):
        # DuckDB changes both ends of a foreign key of its own, which only tables of early releases have.
        with gateway.internal_connection() as connection:
            linked = linked_tables(connection)
        changed |= linked if linked & changed else set()
    return replace(scope, changed=changed)


def _own_scope(context: Context, statement: Statement) -> DdlScope:
    """Return the objects that DDL must lock for its own target, or a global lock if it is not recognized."""
    gateway, name = context.gateway, statement.target or ("",)
    target_kind = statement.target_kind
    if statement.kind in (StatementKind.ACCESS, StatementKind.FILES):
        return DdlScope()
    if target_kind == "SCHEMA":
        return _schema_scope(gateway, fold(name[-1])) if statement.kind is StatementKind.DROP else DdlScope()
    if target_kind in ("TABLE", "COLUMN", "VIEW", "TRIGGER") or statement.kind is StatementKind.CREATE_INDEX:
        return _relation_scope(context, statement, name)
    if gateway.is_elsewhere(name):
        return DdlScope()
    if target_kind == "INDEX":
        return DdlScope(_tables_with_index(gateway, name))
    if statement.kind is StatementKind.COMMENT:
        return DdlScope()
    if target_kind == "SEQUENCE":
        sequence = gateway.catalog.sequence(*key_of(gateway, name))
        is_kept = statement.kind is StatementKind.CREATE_SEQUENCE and not statement.or_replace
        return DdlScope(set() if sequence is None or is_kept else _sequences_and_users(gateway, [sequence]))
    return _macro_or_type_scope(gateway, statement, name) if target_kind in _MACRO_AND_TYPE_KINDS else _GLOBAL


def _relation_scope(context: Context, statement: Statement, name: Name) -> DdlScope:
    """Return the tables and views to lock for DDL on them, or on their columns, indexes or triggers."""
    gateway, text = context.gateway, statement.text
    drops_tables = statement.kind is StatementKind.DROP and statement.object_kind == "TABLE"
    changed = _keys(gateway, (drops_tables and statement.listed_names) or [name])
    if statement.kind is StatementKind.CREATE_TABLE and not statement.or_replace:
        if any(gateway.catalog.listed_table(*key) for key in changed):
            return DdlScope()  # The statement fails or does nothing.
    elif (new_name := statement.alteration.renamed_table) is not None:
        changed |= {(schema, fold(new_name)) for schema, _ in changed}
    parents = [reference.name for reference in statement.references.names if reference.is_parent]
    frozen = _keys(gateway, parents)
    frozen |= {(schema, fold(parent[0])) for schema, _ in changed for parent in parents if not parent[1:]}
    transaction = context.connections.transactions.explicit
    if (
        statement.kind is StatementKind.CREATE_TABLE
        and transaction
        and not transaction.isolation.has_statement_snapshots
    ):
        frozen |= read_by(context, text).read  # Its query runs outside the snapshot, and takes no row locks.
    # Creating or dropping a delta table changes what the writers of another table capture.
    affected = [key for key in changed if not drops_tables or gateway.catalog.listed_table(*key)]
    for delta in [name for schema, name in affected if schema == objects.SCHEMA]:
        frozen |= {
            table.key for table in gateway.catalog.listed_tables() if capture.is_delta_of(delta, table.key)
        }
    return DdlScope(changed, {key for key in frozen if gateway.catalog.listed_table(*key)})


def _schema_scope(gateway: Gateway, schema: str) -> DdlScope:
    """Return what DROP SCHEMA locks: its tables, views, sequences and their users, or everything."""
    catalog = gateway.catalog
    definitions = [
        definition
        for definition in catalog.definitions
        if definition.key[1] == schema and definition.kind != "SCHEMA"
    ]
    changed = {table.key for table in catalog.listed_tables() if table.key[0] == schema}
    changed |= {definition.key[1:] for definition in definitions if definition.kind == "VIEW"}
    changed |= _sequences_and_users(
        gateway, [sequence for sequence in catalog.sequences if sequence.key[0] == schema]
    )
    return DdlScope(changed, is_global=schema == objects.SCHEMA or any(map(may_appear_in_wal, definitions)))


def _macro_or_type_scope(gateway: Gateway, statement: Statement, name: Name) -> DdlScope:
    """Return what DDL on a macro or type locks: everything if it replaces or drops one, or shadows a built-in."""
    key, is_type = key_of(gateway, name), statement.object_kind == "TYPE"
    if statement.kind is StatementKind.ALTER or key[1] == GLOBAL_FENCE:
        return _GLOBAL
    if key[1] == TABLE_FENCE:
        return DdlScope()
    kinds = ("TYPE",) if is_type else ("MACRO", "MACRO TABLE")
    if any(
        definition.kind in kinds and definition.key[1:] == key for definition in gateway.catalog.definitions
    ):
        return _GLOBAL if statement.kind is StatementKind.DROP or statement.or_replace else DdlScope()
    if statement.kind is StatementKind.DROP:
        return DdlScope()
    if not is_type:
        native = native_names()
        if gateway.has_foreign_functions or key[1] in native.scalars or key[1] in native.tables:
            return _GLOBAL
    # An index may still refer to an earlier macro or type of this name.
    return DdlScope(
        {
            table.key
            for table in tables_with_indexes_using(gateway, Definition(kinds[0], *key, statement.text))
        }
    )


def _tables_with_index(gateway: Gateway, index: Name) -> set[Key]:
    """Return a set with the catalog key of the table that has the named index, or an empty set."""
    schema, name = key_of(gateway, index)
    with gateway.internal_connection() as connection:
        owners = {table.key for table in owners_of_index(connection, gateway.catalog, (schema, name))}
    if (distributed := distributed_table_of_index(gateway, index)) is not None:
        owners.add(distributed.table.key)
    in_schema = (table for table in gateway.catalog.listed_tables() if table.key[0] == schema)
    return owners | {
        table.key for table in in_schema for key in table.declared_global_keys if fold(key.name) == name
    }


def _sequences_and_users(gateway: Gateway, sequences: Iterable[Sequence]) -> Set[Key]:
    """Return these sequences, and the tables whose defaults or triggers draw from them."""
    catalog, keys = gateway.catalog, set[Key]()
    for sequence in sequences:
        with gateway.write_lock:
            keys |= {sequence.key, *(table.key for table in dependents_of(gateway, sequence))}
        calling = (
            trigger
            for trigger in triggers_of(catalog)
            if name_matcher(trigger.definition.sql, catalog)(sequence.name)
        )
        keys |= {(trigger.table[1], trigger.table[2]) for trigger in calling}
    return keys


def _keys(gateway: Gateway, names: Iterable[Name]) -> set[Key]:
    """Resolve names to (schema, name) catalog keys, skipping those in other databases."""
    return {key_of(gateway, name) for name in names if not gateway.is_elsewhere(name)}
