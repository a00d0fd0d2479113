"""ALTER TABLE also applies to the keys that duckraft enforces.

    ADD [CONSTRAINT c] FOREIGN KEY | UNIQUE | PRIMARY KEY …      DROP CONSTRAINT [IF EXISTS] c [CASCADE]
    ADD [COLUMN] name type REFERENCES | UNIQUE | PRIMARY KEY …   RENAME CONSTRAINT c TO d
    DROP, TYPE and DROP NOT NULL of columns that a key names

Existing rows are validated when a key is added or one of its columns changes type. `catalog_foreign_keys.py` and
`unique_keys.py` define the keys, and `alter.py` does the rest of the alteration.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ..adapter.composed_sql import ComposedSql
from ..catalog.model import Catalog
from ..catalog.objects import ForeignKey, KeyKind, Table, UniqueKey
from ..errors import NotSupportedError, ProgrammingError
from ..executor.context import Context
from ..gateway.connections import SessionConnections
from ..gateway.constraints.checks import check_foreign_key, check_unique
from ..gateway.constraints.enforced_keys import bind_foreign_key, bind_unique_key, columns_in
from ..gateway.constraints.finder import Finder
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import described_columns
from ..gateway.shards.declarations import listed_name
from ..gateway.shards.definitions import constraints_of, defaults_and_generated, find_constraint, keys_of
from ..gateway.shards.names import shard_table, user_table
from ..gateway.shards.stub_tables import defining_table
from ..lazy import dataclass
from ..parser.alter import Action, Alteration
from ..parser.constraints import (
    ForeignKeyClause,
    UniqueClause,
    foreign_keys_in,
    key_options,
    unique_keys_in,
    uses_column,
)
from ..parser.edits import blanked
from ..parser.lexer import Lexeme
from ..parser.statement import Statement
from ..types import fold, quote_identifier
from .catalog_foreign_keys import check_types, with_keys
from .catalog_indexes import check_local_index, with_index_for, without_catalog_index
from .distributed_tables import alter_in_groups
from .foreign_keys import foreign_keys_to, without_keys_on
from .index_detachment import alter_indexed_table
from .indexes import create_index, drop_unique_index
from .local_keys import with_name
from .shard_changes import Writers
from .unique_keys import (
    belongs_in_catalog,
    check_constraint,
    free_name,
    index_sql,
    is_global,
    with_constraints,
    without_key,
)


@dataclass(frozen=True, slots=True)
class AlteredKeys:
    """This describes the effect of an ALTER TABLE on the keys that duckraft enforces.

    `dropped` and `retyped` are the case-folded name of a column that is dropped or changes type. `cascades` says
    whether foreign keys that reference a dropped column are dropped too.
    """

    foreign: Sequence[ForeignKeyClause] = ()
    unique: Sequence[UniqueClause] = ()
    dropped: str | None = None
    retyped: str | None = None
    cascades: bool = False

    def before(self, catalog: Catalog, table: Table) -> Catalog:
        """Return the catalog without the dropped column's keys. Raises ProgrammingError if foreign keys need it."""
        name = self.dropped
        if name is None:
            return catalog
        foreign = tuple(key for key in table.foreign_keys if name not in map(fold, key.columns))
        table = replace(table, foreign_keys=foreign)
        for key in table.unique_keys:
            if uses_column(", ".join([*key.parts, key.condition]), name):
                is_index = key.kind is KeyKind.INDEX
                table = without_catalog_index(table, key.name) if is_index else without_key(table, key)
        table = replace(
            table, indexes=tuple(index for index in table.indexes if not uses_column(index.definition, name))
        )
        return without_keys_on(
            catalog.with_table(table),
            table,
            lambda columns: name in columns,
            f'column "{name}"',
            cascade=self.cascades,
        )

    def partial_indexes(self, table: Table) -> list[str]:
        """Return the partial indexes of the unaltered `table` that use the dropped column, and must be dropped too."""
        return [
            key.name
            for key in table.unique_keys
            if key.condition
            and self.dropped
            and uses_column(", ".join([*key.parts, key.condition]), self.dropped)
        ]

    def after(
        self, gateway: Gateway, connections: SessionConnections, table: Table, writers: Writers | None
    ) -> Table:
        """Return the altered table with its new keys, after validating its rows. Raises errors.Error.

        `writers` are the writers that see the alteration, or None if no shard is altered.
        """
        if not (self.foreign or self.unique or self.retyped):
            return table
        finder = Finder(gateway, connections, writers)
        with gateway.internal_connection() as reader:
            connection = reader if writers is None else writers[table.placements[0]].connection
            taken = [constraint.name for constraint in constraints_of(connection, table)]
            if self.unique:
                _check_stored(self.unique, defaults_and_generated(connection, defining_table(table))[1])
            changed = table
            for clause in self.unique:
                if table.indexes and not clause.is_primary and not is_global(table, clause):
                    changed = with_index_for(gateway, changed, clause)
                else:
                    changed = with_constraints(gateway, changed, [clause], taken)
            changed = with_keys(gateway, changed, keys_of(connection, table), self.foreign, taken)
            for key in changed.unique_keys:
                is_affected = key not in table.unique_keys or self.retyped in columns_in(table, key)
                if not self._check_retyped(gateway, changed, key, writers) and is_affected:
                    check_unique(finder, bind_unique_key(gateway, changed, key, connection))
        for foreign in changed.foreign_keys:
            parent = (
                changed if foreign.parent_key == table.key else gateway.catalog.table_of(foreign.parent_key)
            )
            own = foreign.columns + (foreign.parent_columns if parent is changed else ())
            if foreign not in table.foreign_keys or self._retypes(own):
                _check_foreign(finder, changed, foreign, parent)
        for child, foreign in foreign_keys_to(gateway.catalog, table):
            if self._retypes(foreign.parent_columns):
                _check_foreign(finder, child, foreign, changed)
        return changed

    def _check_retyped(self, gateway: Gateway, table: Table, key: UniqueKey, writers: Writers | None) -> bool:
        """After a column's type change, validate a unique key that each shard enforces alone. Raises errors.Error.

        Return whether the rows were checked for duplicates too, as they are for a unique index.
        """
        if not (self.retyped and writers and key.declaration):
            return False
        if key.kind is not KeyKind.INDEX:
            check_constraint(gateway, table, key.kind, key.columns)
            return False
        # Any index may use the column through a generated one.
        for shard, home in enumerate(table.placements):
            check_local_index(gateway, writers[home].connection, table, key, shard)
        return True

    def _retypes(self, columns: Sequence[str]) -> bool:
        """Return whether the ALTER TABLE changes the type of one of these columns."""
        return any(fold(name) == self.retyped for name in columns)


def altered_keys(table: Table, alteration: Alteration) -> tuple[str, AlteredKeys]:
    """Split an ALTER TABLE into its SQL for the shards and its effect on the keys that duckraft enforces.

    Raises errors.Error.
    """
    if alteration.item:
        return _split_added_keys(table, alteration)
    nullable = alteration.column_of(Action.DROP_NOT_NULL)
    if any(key.kind is KeyKind.PRIMARY and nullable in columns_in(table, key) for key in table.unique_keys):
        raise ProgrammingError(f'column "{alteration.path[0]}" is in a primary key', sqlstate="42P16")
    dropped, retyped = map(alteration.column_of, (Action.DROP_COLUMN, Action.SET_TYPE))
    return alteration.text, AlteredKeys(dropped=dropped, retyped=retyped, cascades=alteration.cascades)


def alter_constraint(context: Context, table: Table, alteration: Alteration) -> bool:
    """Add, drop or rename a constraint in the catalog, and return True. Raises errors.Error.

    Return False if the shards must run the ALTER TABLE instead.
    """
    match alteration.action:
        case Action.ADD_CONSTRAINT:
            return _add(context, table, alteration.item)
        case Action.DROP_CONSTRAINT:
            return _drop(context, table, alteration)
        case Action.RENAME_CONSTRAINT:
            return _rename(context.gateway, table, alteration.path[0], alteration.new_name)
    return False


def _split_added_keys(table: Table, alteration: Alteration) -> tuple[str, AlteredKeys]:
    """Return an ALTER TABLE … ADD for the shards, and the new column's keys that duckraft enforces instead."""
    sql, item = alteration.text, alteration.item
    if alteration.action is Action.ADD_CONSTRAINT:
        return blanked(sql, key_options(item)), AlteredKeys()
    foreign, all_unique = list(foreign_keys_in(item)), list(unique_keys_in(item))
    unique = [clause for clause in all_unique if belongs_in_catalog(table, clause)]
    spans = [(clause.start, clause.end) for clause in foreign] + [
        (clause.start, clause.end) for clause in unique
    ]
    sql = blanked(sql, spans + key_options(item))
    if alteration.is_conditional and fold(item[0].identifier) in (
        fold(column.name) for column in table.columns
    ):
        return sql, AlteredKeys()
    if any(clause.is_primary for clause in unique):
        _check_has_no_primary(table)
        sql = f"{sql[: item[-1].end]} NOT NULL{sql[item[-1].end :]}"
    return sql, AlteredKeys(foreign, unique)


def _add(context: Context, table: Table, item: list[Lexeme]) -> bool:
    """Add a foreign, unique or primary key to the catalog after checking the rows, and return True.

    Return False for a constraint that the shards must add themselves, such as a CHECK.
    """
    foreign, unique = list(foreign_keys_in(item)), list(unique_keys_in(item))
    if unique and unique[0].is_primary:
        _check_has_no_primary(table)
    if not foreign and not (unique and belongs_in_catalog(table, unique[0])):
        return False
    end = foreign[0].end if foreign else unique[0].end
    trailing = [lexeme for lexeme in item if lexeme.start >= end and lexeme.text != ";"]
    if trailing and not (foreign and [lexeme.upper for lexeme in trailing] == ["NOT", "VALID"]):
        raise ProgrammingError(
            f'syntax error at or near "{trailing[0].text}"', sqlstate="42601", position=trailing[0].start + 1
        )
    if unique and unique[0].needs_index(described_columns(context.gateway, table).generated):
        create_index(context, Statement(index_sql(user_table(table), table.name, unique[0])))
        return True
    changed = AlteredKeys(foreign, unique).after(context.gateway, context.connections, table, None)
    required = () if table.primary_key else changed.primary_key
    _publish(context, table, context.gateway.catalog.with_table(changed), required, "SET NOT NULL")
    return True


def _publish(context: Context, table: Table, catalog: Catalog, columns: Sequence[str], change: str) -> None:
    """Publish a catalog with changed keys, and run SET or DROP NOT NULL on the primary key's columns with it."""
    gateway, actions = context.gateway, [f"ALTER {quote_identifier(name)} {change}" for name in columns]
    if not actions or table.is_distributed:
        gateway.views.publish(catalog)
        for action in actions:
            alter_in_groups(context, table, f"ALTER TABLE {user_table(table)} {action}")
        return
    statements = {
        home: [
            ComposedSql(((f"ALTER TABLE {shard_table(table, number)} {action}", None),)) for action in actions
        ]
        for number, home in enumerate(table.placements)
    }
    before = gateway.catalog.version
    alter_indexed_table(
        gateway, context.connections, table, statements, lambda _: replace(catalog, pending=None)
    )
    gateway.views.refresh_since(before)


def _key_by_name(table: Table, name: str) -> UniqueKey | None:
    """Return a table's primary key or unique constraint by its stored or displayed name, or None."""
    keys = [key for key in reversed(table.unique_keys) if key.kind is not KeyKind.INDEX]
    by_name = {fold(listed_name(table, key)): key for key in keys}
    by_name = {
        listed: key for listed, key in by_name.items() if listed not in map(fold, table.constraint_names)
    }
    return (by_name | {fold(key.name): key for key in keys}).get(fold(name))


def _drop(context: Context, table: Table, alteration: Alteration) -> bool:
    """Run DROP CONSTRAINT for a catalog key or unique index. Return False if the shards must drop it."""
    gateway, name = context.gateway, alteration.path[0]

    def unneeded(columns: Sequence[str]) -> Catalog:
        unique = {fold(column) for column in columns}
        return without_keys_on(
            gateway.catalog, table, unique.__eq__, f'"{name}"', cascade=alteration.cascades
        )

    foreign = tuple(key for key in table.foreign_keys if fold(key.name) != fold(name))
    if foreign != table.foreign_keys:
        gateway.views.publish(gateway.catalog.with_table(replace(table, foreign_keys=foreign)))
        return True
    if (key := _key_by_name(table, name)) is not None:
        catalog = unneeded(key.columns)
        catalog = catalog.with_table(without_key(catalog.table_of(table.key), key))
        _publish(context, table, catalog, key.implied_not_null, "DROP NOT NULL")
        return True
    with gateway.internal_connection() as connection:
        found = find_constraint(connection, table, name)
    if found is not None:
        catalog = unneeded(found.columns) if found.kind in ("PRIMARY KEY", "UNIQUE") else gateway.catalog
        if catalog is not gateway.catalog:
            gateway.views.publish(catalog)
        return False  # The table has to be altered itself.
    if not drop_unique_index(context, table, name) and not alteration.is_conditional:
        raise _missing_constraint_error(table, name)
    return True


def _rename(gateway: Gateway, table: Table, before: str, new_name: str) -> bool:
    """Rename a constraint in the catalog. Return False if the table's groups have it and must rename it."""
    with gateway.internal_connection() as connection:
        names = [constraint.name for constraint in constraints_of(connection, table)]
    after = free_name(table, new_name, "", names)

    def named(name: str) -> str:
        return after if fold(name) == fold(before) else name

    changed = replace(
        table,
        foreign_keys=tuple(replace(key, name=named(key.name)) for key in table.foreign_keys),
        unique_keys=tuple(
            with_name(key, after) if key is _key_by_name(table, before) else key for key in table.unique_keys
        ),
        constraint_names=tuple(map(named, names)) if after in map(named, names) else table.constraint_names,
    )
    if changed == table:
        raise _missing_constraint_error(table, before)
    if table.is_distributed and changed.enforced_keys == table.enforced_keys:
        return False  # The groups have this constraint.
    gateway.views.publish(gateway.catalog.with_table(changed))
    return True


def _check_foreign(finder: Finder, child: Table, key: ForeignKey, parent: Table) -> None:
    """Raise an error unless a foreign key's column types are comparable and all existing rows satisfy it."""
    check_types(child, key, parent)
    check_foreign_key(finder, bind_foreign_key(finder.gateway, child, key, parent))


def _check_has_no_primary(table: Table) -> None:
    """Raise ProgrammingError (42P16) if the table already has a primary key."""
    if table.primary_key:
        raise ProgrammingError(f'table "{table.name}" can have only one primary key', sqlstate="42P16")


def _check_stored(clauses: Sequence[UniqueClause], generated: dict[str, str]) -> None:
    """Refuse a key of generated columns, as DuckDB does."""
    if {fold(name) for name in generated} & {fold(name) for clause in clauses for name in clause.columns}:
        raise NotSupportedError("Constraints on generated columns are not supported yet")


def _missing_constraint_error(table: Table, name: str) -> ProgrammingError:
    """Return the error for a constraint name that the table does not have."""
    return ProgrammingError(
        f'constraint "{name}" of relation "{table.name}" does not exist', sqlstate="42704"
    )
