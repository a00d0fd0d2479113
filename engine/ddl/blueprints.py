"""A blueprint captures everything that is needed to recreate a table, empty, in another file or database.

Keys, constraints, defaults, collations, indexes and comments are as DuckDB has them on the table's shards.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ..catalog.codec import table_from_json, table_to_json
from ..catalog.objects import KeyKind
from ..errors import InternalError
from ..gateway.gateway import Gateway
from ..gateway.schema.names import full_type_names
from ..gateway.shards.declarations import declared_constraints, declared_ddl, local_constraints
from ..gateway.shards.definitions import comments_of, indexes_of, table_ddl
from ..gateway.shards.names import schema_on, table_on
from ..gateway.shards.shapes import shape_on
from ..lazy import dataclass
from ..parser.collations import collations_in
from ..parser.constraints import is_table_constraint, items_of, text_after_name, unique_keys_in
from ..parser.lexer import significant
from ..parser.sequences import unmask_group_nextval, unmask_nextval
from ..types import fold, quote_identifier, quote_string
from .catalog_indexes import with_catalog_index
from .constraint_names import stored_names
from .local_keys import with_bare_shards, without_local_keys
from .shape import column_list

if TYPE_CHECKING:
    from ..adapter import duck
    from ..catalog.definition import Shape
    from ..catalog.objects import Table

_STAGING_NAME = "__duckraft_rewritten"


@dataclass(frozen=True, slots=True)
class Blueprint:
    """A `Blueprint` is the complete definition of a table.

    - `table` is its catalog entry, and `columns_sql` the parenthesized part of its CREATE TABLE.
    - `indexes` holds (name, is unique, SQL after the table's name, comment) for each index.
    - `comments` holds the column comments, and the table's own under the empty name.
    - `unique_keys` holds the columns of each unique constraint.
    - `parents` holds the case-folded names of the tables referenced by foreign keys that DuckDB enforces.
    """

    table: Table
    columns_sql: str
    indexes: tuple[tuple[str, bool, str, str | None], ...]
    comments: tuple[tuple[str, str], ...]
    unique_keys: tuple[tuple[str, ...], ...]
    generated: tuple[str, ...]
    parents: tuple[str, ...]

    def statements(self, schema: str) -> list[str]:
        """Return the DDL that creates the table. `schema` is quoted, and qualified with its database if necessary."""
        name = f"{schema}.{quote_identifier(self.table.name)}"
        made = [f"CREATE TABLE {name} {self.columns_sql}"]
        for index, is_unique, keys, comment in self.indexes:
            made.append(f"CREATE {'UNIQUE ' * is_unique}INDEX {quote_identifier(index)} ON {name} {keys}")
            if comment is not None:
                made.append(f"COMMENT ON INDEX {schema}.{quote_identifier(index)} IS {quote_string(comment)}")
        for column, text in self.comments:
            about = f"COLUMN {name}.{quote_identifier(column)}" if column else f"TABLE {name}"
            made.append(f"COMMENT ON {about} IS {quote_string(text)}")
        return made

    def rewrite_statements(self, gateway: Gateway, home: int) -> list[str]:
        """Return the SQL that recreates a table on one shard with this definition, keeping its rows through a copy."""
        table, generated = self.table, {fold(name) for name in self.generated}
        live, staging = (table_on(home, table.schema, name) for name in (table.name, _STAGING_NAME))
        names = ", ".join(
            quote_identifier(column.name) for column in table.columns if fold(column.name) not in generated
        )
        create, *rest = (
            full_type_names(gateway, sql) for sql in self.statements(schema_on(home, table.schema))
        )
        copy = [f"CREATE TABLE {staging} AS SELECT {names} FROM {live}", f"DROP TABLE {live}", create]
        return [*copy, f"INSERT INTO {live} ({names}) FROM {staging}", f"DROP TABLE {staging}", *rest]

    def bare(self) -> Blueprint:
        """Return this table definition reduced to columns and collations, as CREATE TABLE AS would produce it."""
        table = replace(self.table, primary_key=(), constraint_names=(), replication="")
        columns_sql = column_list(table.columns, collations_in(f"CREATE TABLE t {self.columns_sql}"))
        return Blueprint(table, columns_sql, (), (), (), (), ())

    def for_bare_shards(self) -> Blueprint:
        """Return this table definition with its unique keys and indexes moved from the DDL to the catalog entry.

        The shards' DuckDB tables then have none. The definition must come from `declared_blueprint`.
        """
        table, columns_sql = with_bare_shards(self.table, self.columns_sql)
        for name, is_unique, definition, comment in self.indexes:
            table = with_catalog_index(table, name, definition, comment, is_local_key=is_unique)
        return replace(self, table=table, columns_sql=columns_sql, indexes=(), unique_keys=())

    def packed(self) -> tuple[Any, ...]:
        """Return the blueprint as a tuple of serializable values."""
        rest = (self.indexes, self.comments, self.unique_keys, self.generated, self.parents)
        return (table_to_json(self.table), self.columns_sql, *rest)

    @classmethod
    def unpacked(cls, values: tuple[Any, ...]) -> Blueprint:
        """Rebuild a complete table definition from a tuple of serialized values."""
        return cls(table_from_json(values[0]), *values[1:])


def blueprint_of(connection: duck.Connection, table: Table) -> Blueprint:
    """Read a table's definition from its first shard: columns, constraints, indexes and comments.

    Raises errors.Error.
    """
    text = table_ddl(connection, table)
    if text is None:
        raise InternalError(f'table "{table.name}" is in the catalog but is missing on its first shard')
    columns_sql = text_after_name(text, "TABLE")
    shape: Shape = shape_on(connection, table)
    indexes = sorted(indexes_of(connection, table), key=lambda index: index.name)
    return Blueprint(
        table,
        columns_sql,
        tuple(
            (index.name, index.is_unique, text_after_name(index.sql, "ON"), index.comment)
            for index in indexes
        ),
        tuple(sorted(comments_of(connection, table).items())),
        shape.keys,
        shape.generated,
        tuple(sorted({fold(key.parent) for key in shape.foreign_keys})),
    )


def declared_blueprint(connection: duck.Connection, table: Table) -> Blueprint:
    """Return a table's definition as the user declared it, in a form that every release can read.

    Its DDL includes the per-shard keys and the indexes that only the catalog stores, and calls sequences as the user
    did. Raises errors.Error.
    """
    stored = blueprint_of(connection, table)
    columns_sql = unmask_group_nextval(unmask_nextval(declared_ddl(connection, table, stored.columns_sql)))
    unique = {key.name for key in table.declared_local_keys if key.kind is KeyKind.INDEX}
    indexes = sorted(
        (index.name, index.name in unique, index.definition, index.comment) for index in table.indexes
    )
    keys = local_constraints(table)
    has_names = table.constraint_names or any(declared.is_named for _, declared in keys)
    names = _names_in_order(connection, table, columns_sql) if has_names else ()
    return replace(
        stored,
        table=replace(without_local_keys(table), constraint_names=names),
        columns_sql=columns_sql,
        indexes=(*stored.indexes, *indexes),
        unique_keys=(*stored.unique_keys, *(key.columns for key, _ in keys)),
    )


def _names_in_order(connection: duck.Connection, table: Table, columns_sql: str) -> tuple[str, ...]:
    """Return a table's explicit constraint names in the order of its DDL, where column-level keys come first."""
    left, names = declared_constraints(connection, table), []
    for item in items_of(significant(columns_sql)[:-1]):
        for clause in () if is_table_constraint(item) else unique_keys_in(item):
            wanted = KeyKind.PRIMARY if clause.is_primary else KeyKind.UNIQUE, clause.columns
            at = next(
                at
                for at, (constraint, _) in enumerate(left)
                if (constraint.kind, constraint.columns) == wanted
            )
            names.append(left.pop(at)[1])
    return stored_names([*names, *(name for _, name in left)])
