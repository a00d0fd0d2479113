"""ALTER TABLE and ALTER VIEW run the user's SQL, which applies to all shards of a table or to none.

The shards stay identical after an error or a crash, and the shard key and the unique keys that rely on it stay valid.
`shard_changes.py` makes the change atomic, `index_detachment.py` handles indexed tables, and `sequences.py` runs ALTER
SEQUENCE.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import replace

from ..adapter import duck
from ..adapter.composed_sql import ComposedSql, execute
from ..catalog.definition import check_keys, with_key_column, with_renamed_key
from ..catalog.model import Catalog
from ..catalog.objects import Definition, KeyKind, Table
from ..errors import NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..gateway.connections import SessionConnections
from ..gateway.default_database import HOME
from ..gateway.gateway import Gateway
from ..gateway.introspection.user_catalog import SCHEMA as LISTS
from ..gateway.results.result import Result
from ..gateway.schema.collations import Collations
from ..gateway.schema.fixed_names import KnownNames, parse_definitions
from ..gateway.schema.names import check_name, full_type_names
from ..gateway.schema.views import make_definition
from ..gateway.shards.definitions import keys_of
from ..gateway.shards.names import shard_table
from ..gateway.shards.shapes import shape_on
from ..parser.alter import OPTION_ACTIONS, Action, Alteration, parse_alter
from ..parser.clauses import parse_replication, parse_sort_change
from ..parser.declared_types import as_duckdb
from ..parser.sequences import mask_nextval, may_advance_sequence
from ..parser.statement import Statement
from ..parser.target import find_target
from ..sharding import KeyColumn
from ..types import INTEGER_TYPES, Column, fold, fold_sql, quote_identifier
from .added_primary_key import add_primary_key
from .added_unique import added_unique
from .altered_keys import AlteredKeys, alter_constraint, altered_keys
from .catalog_foreign_keys import with_column_renamed, with_table_renamed
from .catalog_indexes import with_indexes_rebound
from .constraint_names import names_after, with_key_positions_updated
from .conversions import with_checked_conversion
from .declared_types import declared_enums, with_declared, with_enum_names
from .distributed_tables import alter_in_groups
from .foreign_keys import foreign_keys_to
from .index_detachment import alter_indexed_table
from .indexes import drop_index
from .local_keys import with_default_names
from .objects import run_and_publish
from .replication_mode import set_mode
from .sequences import alter_sequence, with_owner_renamed
from .shard_changes import Writers
from .sort_keys import altered_sort_key, check_sort_key
from .table_options import check_keeps_ttl_column, set_options, set_view_options
from .table_rebuild import plan_rebuild
from .volatile_defaults import filled_column

_NO_INTEGER = frozenset({"DOUBLE", "FLOAT", "REAL", "DECIMAL", "NUMERIC", "VARCHAR", "TEXT"})
"""Changing a shard key to one of these common types is rejected early.

Other types are checked after the shards' ALTER.
"""
_TEXT = re.compile(r"(?:VARCHAR|CHARACTER VARYING|TEXT|STRING)(?: \( \d+ \))?")


def alter(context: Context, statement: Statement) -> Result:
    """Run ALTER TABLE on all shards or groups of a table, or ALTER VIEW or ALTER SEQUENCE.

    The caller holds the write lock. Raises errors.Error.
    """
    gateway, connections = context.gateway, context.connections
    sql, written = statement.text, statement.alteration
    kind, name = written.object_kind, written.table or ("",)
    text, declared = as_duckdb(sql)
    if kind == "SEQUENCE":
        return alter_sequence(gateway, connections, statement)
    table = gateway.find_listed(name)
    if (
        table is None
        and kind == "VIEW"
        and written.action in OPTION_ACTIONS
        and (view := _view(gateway, name))
    ):
        set_view_options(context, view, written)
        return Result((), "ALTER VIEW")
    if table is None:
        return _alter_other(gateway, connections, text, name)
    if kind != "TABLE":
        raise ProgrammingError(
            "Can only modify table with ALTER TABLE statement",
            sqlstate="42809",
            position=written.position(1),
        )
    if written.action in OPTION_ACTIONS:
        set_options(context, table, written)
        return Result((), "ALTER TABLE")
    alteration = parse_alter(text)
    if add_primary_key(gateway, connections, table, alteration) or alter_constraint(
        context, table, alteration
    ):
        return Result((), "ALTER TABLE")
    table = gateway.catalog.table_of(table.key)
    if _keeps_labels(gateway, table, alteration):
        _record_enum_name(gateway, table, text)
        return Result((), "ALTER TABLE")
    text, keys = _validate_alter(context, table, sql if table.is_distributed else text)
    if table.is_distributed:
        _alter_groups(context, table, text, keys)
    else:
        _alter_shards(context, table, text, keys, declared)
    _record_enum_name(gateway, table, text)
    for index in keys.partial_indexes(table):
        drop_index(
            context,
            Statement(f"DROP INDEX IF EXISTS {quote_identifier(table.schema)}.{quote_identifier(index)}"),
        )
    return Result((), "ALTER TABLE")


def check_alter(context: Context, statement: Statement) -> None:
    """Validate an ALTER TABLE against the catalog without running it. The caller holds the write lock."""
    if (table := context.gateway.find_listed(statement.target or ("",))) is not None:
        _validate_alter(context, table, statement.text)


def _validate_alter(context: Context, table: Table, sql: str) -> tuple[str, AlteredKeys]:
    """Validate an ALTER TABLE, and return its SQL for the shards and its effect on enforced keys.

    It rejects changes that each shard would accept but the whole table cannot, such as dropping the shard key.
    """
    check_sort_key(context.gateway, table, parse_sort_change(sql) or ())
    sql, keys = altered_keys(table, parse_alter(sql))
    keys.before(context.gateway.catalog, table)
    alteration = parse_alter(as_duckdb(sql)[0])
    for changed in (keys.dropped, keys.retyped, *(alteration.renamed_column or ())[:1]):
        check_keeps_ttl_column(context.gateway.catalog, table, changed)
    for key in table.shard_key:
        is_retyped = fold(key) == keys.retyped and not keeps_type(table, alteration)
        if fold(key) == keys.dropped or (is_retyped and not _only_widens(table, fold(key), alteration)):
            raise _cannot_change_key(table, key)
    if (name := alteration.renamed_table) is not None and fold(name) != fold(table.name):
        check_name(context.gateway, table.schema, name, or_replace=False, old_name=table.name)
    _check_sequence_use(context.connections, parse_alter(sql))
    return sql, keys


def _keeps_labels(gateway: Gateway, table: Table, alteration: Alteration) -> bool:
    """Return whether an ALTER TABLE sets a column to an enum with the same labels, so that no shard changes."""
    types = {(name, kind) for name, (_, kind) in declared_enums(gateway, alteration.text).items()}
    is_same = any((fold(column.name), column.type) in types for column in table.columns)
    return is_same and alteration.action is Action.SET_TYPE and alteration.using is None


def _record_enum_name(gateway: Gateway, table: Table, sql: str) -> None:
    """Record in the catalog which named enum type an ALTER TABLE has given to a column, if any."""
    if (now := gateway.catalog.listed_table(*table.key)) is not None:
        columns = with_enum_names(gateway, now.columns, sql)
        if columns != now.columns:
            gateway.views.publish(gateway.catalog.with_table(replace(now, columns=columns)))


def _alter_groups(context: Context, table: Table, sql: str, keys: AlteredKeys) -> None:
    """Alter a distributed table. If keys change too, the coordinator has wrapped these steps in a transaction."""
    gateway = context.gateway
    if keys.dropped and (table.enforced_keys or foreign_keys_to(gateway.catalog, table)):
        gateway.views.publish(keys.before(gateway.catalog, table))
    alter_in_groups(context, table, sql)
    if (altered := gateway.catalog.listed_table(*table.key)) is not None:
        keyed = keys.after(gateway, context.connections, altered, None)
        if keyed != altered:
            gateway.views.publish(gateway.catalog.with_table(keyed))


def _alter_shards(
    context: Context, table: Table, sql: str, keys: AlteredKeys, declared: Mapping[str, str]
) -> None:
    """Apply an ALTER TABLE to all local shards atomically, and update the catalog and the views.

    A new sort key, replication mode or VARCHAR length normally changes only the catalog.
    """
    gateway, connections, alteration = context.gateway, context.connections, parse_alter(sql)
    if (sort_key := parse_sort_change(sql)) is not None:
        gateway.catalogs.publish(gateway.catalog.with_table(replace(table, sort_key=sort_key)))
        return
    if alteration.action is Action.SET_REPLICATION:
        at = alteration.arguments_at
        set_mode(gateway, table, parse_replication(sql, at), alteration.position(at - 1))
        return
    if keeps_type(table, alteration) and not Collations(lambda: connections.reader(None)).has(table):
        columns = with_declared(table.columns, table.columns, declared)
        if columns != table.columns:
            gateway.catalogs.publish(gateway.catalog.with_table(replace(table, columns=columns)))
        return
    checked = with_checked_conversion(gateway, connections, table, alteration)
    statements = {
        home: [_on_shard(gateway, checked, table, number)] for number, home in enumerate(table.placements)
    }
    if (name := alteration.renamed_table) is not None:
        _rename_table(gateway, connections, table, name, statements)
        return
    renamed = alteration.renamed_column

    def catalog_after(writers: Writers) -> Catalog:
        connection = writers[table.placements[0]].connection
        catalog = keys.before(gateway.catalog, table)
        changed = _reread(connection, catalog.tables[table.key], renamed)
        changed = replace(changed, columns=with_declared(changed.columns, table.columns, declared, renamed))
        changed = replace(changed, constraint_names=names_after(gateway, connection, table, alteration))
        if alteration.action in (Action.DROP_COLUMN, Action.DROP_CONSTRAINT):
            changed = with_key_positions_updated(gateway, connection, changed)
        if not set(table.columns) <= set(changed.columns):
            changed = with_indexes_rebound(gateway, changed, renamed)
        retyped = keys.retyped or _retyped_column(table, changed)
        changed = replace(keys, retyped=retyped).after(gateway, connections, changed, writers)
        catalog = catalog.with_table(changed)
        return catalog if renamed is None else with_column_renamed(catalog, changed, *renamed)

    before = gateway.catalog.version
    filled = filled_column(gateway, table, alteration)
    unique = added_unique(table, alteration)
    alter_indexed_table(
        gateway,
        connections,
        table,
        statements,
        catalog_after,
        filled=filled,
        renamed=renamed,
        unique=unique,
        rebuild=lambda: plan_rebuild(gateway, table, alteration),
    )
    gateway.views.refresh_since(before)


def _retyped_column(before: Table, after: Table) -> str | None:
    """Return the folded name of a column whose type has changed, as a struct's does when it loses a field."""
    types = {column.name: column.type for column in before.columns}
    return next(
        (fold(column.name) for column in after.columns if types.get(column.name, column.type) != column.type),
        None,
    )


def _on_shard(gateway: Gateway, sql: str, table: Table, number: int) -> ComposedSql:
    """Return the user's SQL with the table's name replaced by that of one of its shards."""
    _, start, end = find_target(sql) or ((), 0, 0)
    rest = sql[end:]
    shard_sql = full_type_names(gateway, mask_nextval(rest))
    # Error positions in rewritten SQL would not match the user's text.
    tail = (rest, end) if shard_sql == rest else (shard_sql, None)
    return ComposedSql(((sql[:start], 0), (shard_table(table, number), None), tail))


def _rename_table(
    gateway: Gateway,
    connections: SessionConnections,
    table: Table,
    name: str,
    statements: dict[int, list[ComposedSql]],
) -> None:
    """Rename a table on its shards and in the catalog, including the references to it there."""
    renamed = with_default_names(replace(table, name=name))
    if keys_of(gateway.instance, table, ["FOREIGN KEY"]):
        raise NotSupportedError(
            f'cannot rename table "{table.name}" because DuckDB would not update its foreign key',
            hint="Create a table with the new name, copy the rows, and drop the old table.",
        )

    def catalog_after(_: Writers) -> Catalog:
        catalog = gateway.catalog.without_table(table).with_table(renamed)
        return with_owner_renamed(with_table_renamed(catalog, table, renamed), table, renamed)

    before = gateway.catalog.version
    alter_indexed_table(gateway, connections, table, statements, catalog_after, name=name)
    gateway.views.drop_views(table)
    gateway.views.refresh_since(before)


def keeps_type(table: Table, alteration: Alteration) -> bool:
    """Return whether this is `ALTER name TYPE VARCHAR(n)` on a text column, whose storage has no length."""
    name = alteration.column_of(Action.SET_TYPE)
    kind = " ".join(lexeme.text.upper() for lexeme in alteration.type)
    is_text = any(fold(known.name) == name and known.type == "VARCHAR" for known in table.columns)
    return is_text and alteration.using is None and _TEXT.fullmatch(kind) is not None


def _reread(connection: duck.Connection, table: Table, renamed: tuple[str, str] | None) -> Table:
    """Return the table with the columns, primary key and key column names that its first shard now has."""
    shape = shape_on(connection, table)
    changed = with_columns(table, shape.columns, shape.primary_key, renamed)
    check_keys(shape, changed.strategy, None)
    return changed


def with_columns(
    table: Table, columns: tuple[Column, ...], primary_key: tuple[str, ...], renamed: tuple[str, str] | None
) -> Table:
    """Return the table with the columns and primary key of its altered shards. Raises NotSupportedError."""
    strategy = table.strategy if renamed is None else with_renamed_key(table.strategy, *renamed)
    types = {fold(column.name): column.type for column in columns}
    for key in strategy.key:
        kind = types.get(fold(key.name), "")
        are_enums = all(
            type_name.startswith("ENUM(") and type_name.endswith(")") for type_name in (kind, key.type)
        )
        if kind != key.type and not (are_enums or {kind, key.type} <= INTEGER_TYPES):
            raise _cannot_change_key(table, key.name)
        if kind != key.type:  # The shard depends only on an integer's value or an enum's label.
            strategy = with_key_column(strategy, key.name, KeyColumn(key.name, kind))
    catalog_key = next((key.columns for key in table.unique_keys if key.kind is KeyKind.PRIMARY), ())
    sort_key = altered_sort_key(table.sort_key, columns, renamed)
    return replace(
        table, columns=columns, primary_key=primary_key or catalog_key, strategy=strategy, sort_key=sort_key
    )


def _check_sequence_use(connections: SessionConnections, alteration: Alteration) -> None:
    """Refuse an ALTER TABLE that names a sequence, unless it sets a default from one that exists."""
    if not may_advance_sequence(sql := alteration.text):
        return
    if alteration.action is not Action.SET_DEFAULT or not alteration.expression:
        raise NotSupportedError(
            "cannot allocate sequence values for existing rows",
            hint="Add the column without the default, then use ALTER … SET DEFAULT nextval(…) for new rows.",
        )
    start = alteration.expression[0].start
    bound = ComposedSql((("EXPLAIN SELECT (", None), (sql[start:], start), ("\n)", None)))
    execute(connections.gateway, bound)


def _only_widens(table: Table, name: str, alteration: Alteration) -> bool:
    """Return whether ALTER … TYPE keeps the values of an integer or enum shard key: any USING is only a cast."""
    kind = [fold(lexeme.identifier) for lexeme in alteration.type[-1:]]
    is_cast = [fold(lexeme.identifier) for lexeme in alteration.expression] in (
        [],
        [name],
        [name, "::", *kind],
    )
    may_be_integer = _NO_INTEGER.isdisjoint(lexeme.upper for lexeme in alteration.type)
    return (
        is_cast
        and may_be_integer
        and any(
            fold(key.name) == name and (key.type in INTEGER_TYPES or key.type.startswith("ENUM("))
            for key in table.strategy.key
        )
    )


def _cannot_change_key(table: Table, column: str) -> NotSupportedError:
    """Return the error for an ALTER TABLE that would drop a shard key column or change its type."""
    return NotSupportedError(
        f'cannot alter column "{column}" because it is the shard key of table "{table.name}"',
        hint=f"Change the shard key first with ALTER TABLE {quote_identifier(table.name)} SHARD BY.",
    )


def _alter_other(
    gateway: Gateway, connections: SessionConnections, sql: str, name: tuple[str, ...]
) -> Result:
    """Run an ALTER whose target is not a catalog table: a view, a temporary table, or a missing object."""
    connection = connections.gateway
    view = None if gateway.is_elsewhere(name) else _view(gateway, name)
    if view is None:
        duck.execute(connection, sql)
        return Result((), "ALTER")
    new_name = parse_alter(sql).new_name

    def catalog_after() -> Catalog:
        texts = duck.rows(
            connection,
            f"SELECT sql FROM {LISTS}.duckdb_views()"
            f" WHERE database_name = ? AND {fold_sql('schema_name')} = {fold_sql('?')}"
            f" AND {fold_sql('view_name')} = {fold_sql('?')}",
            [HOME, view.schema, new_name],
        )
        renamed = replace(view, name=new_name, sql=texts[0][0])
        duck.execute(
            connection, f"DROP VIEW {HOME}.{quote_identifier(view.schema)}.{quote_identifier(new_name)}"
        )
        catalog = _with_view_renamed(gateway.catalog, view, renamed)
        (known,) = parse_definitions(connection, [renamed])
        make_definition(connection, KnownNames.of(catalog), known, catalog.comments)
        return catalog

    run_and_publish(gateway, connections, sql, None, catalog_after)
    return Result((), "ALTER VIEW")


def _view(gateway: Gateway, name: tuple[str, ...]) -> Definition | None:
    """Return the catalog's view `name`, or None."""
    key = ("VIEW", *(fold(part) for part in gateway.schema_and_name(name)))
    return next((known for known in gateway.catalog.definitions if known.key == key), None)


def _with_view_renamed(catalog: Catalog, view: Definition, renamed: Definition) -> Catalog:
    """Return the catalog with a view's definition and comments moved to its new name."""
    comments = [known for known in catalog.comments if known.is_about("VIEW", view.schema, view.name)]
    catalog = catalog.without_definition(*view.key).with_definition(renamed)
    for comment in comments:
        catalog = catalog.with_comment(replace(comment, name=renamed.name))
    return catalog
