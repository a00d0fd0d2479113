"""All that it takes to make a table once more, empty, in another file or another database.

Promises: keys, constraints, defaults, collations, indexes and comments are as DuckDB has them on the table's shards.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from ...catalog.codec import table_from_json, table_to_json
from ...errors import InternalError
from ...lazy import dataclass
from ...shards.definitions import comments_of, indexes_of, text_of
from ...shards.shapes import shape_on
from ...sql.collations import collations_in
from ...sql.lexer import significant
from ...sql.names import name_at
from ...sql.sequences import at_gateway, from_groups
from ...types import quote_identifier, quote_string
from .shape import column_list

if TYPE_CHECKING:
    from ...catalog.definition import Shape
    from ...catalog.model import Table
    from ...storage import duck


@dataclass(frozen=True, slots=True)
class Blueprint:
    """table: as the catalog of its database has it. columns_sql: the parenthesis of its CREATE TABLE.

    indexes: (name, whether unique, what follows the table's name, comment). comments: on columns and, under the empty
    name, on the table. unique_keys: the columns of its constraints that are. parents: the folded names of the tables to
    which DuckDB keeps foreign keys for it.
    """

    table: Table
    columns_sql: str
    indexes: tuple[tuple[str, bool, str, str | None], ...]
    comments: tuple[tuple[str, str], ...]
    unique_keys: tuple[tuple[str, ...], ...]
    generated: tuple[str, ...]
    parents: tuple[str, ...]

    def statements(self, schema: str) -> list[str]:
        """What makes it. schema: quoted, with its database if that is needed."""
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

    def bare(self) -> Blueprint:
        """That of a table which a query of all its rows would make."""
        table = replace(self.table, primary_key=(), constraint_names=(), replication="")
        columns_sql = column_list(table.columns, collations_in(f"CREATE TABLE t {self.columns_sql}"))
        return Blueprint(table, columns_sql, (), (), (), (), ())

    def packed(self) -> tuple[Any, ...]:
        """It as plain values."""
        rest = (self.indexes, self.comments, self.unique_keys, self.generated, self.parents)
        return (table_to_json(self.table), self.columns_sql, *rest)

    @classmethod
    def unpacked(cls, values: tuple[Any, ...]) -> Blueprint:
        """What `packed` was called on."""
        return cls(table_from_json(values[0]), *values[1:])


def blueprint_of(connection: duck.Connection, table: Table, *, for_its_shards: bool = False) -> Blueprint:
    """That of a table of this database. Raises errors.Error.

    for_its_shards: with what stands for sequences there, in the place of what a user has written.
    """
    text = text_of(connection, table)
    if text is None:
        raise InternalError(f'table "{table.name}" is in the catalog but is missing on its first shard')
    columns_sql = _behind_name(text, "TABLE")
    shape: Shape = shape_on(connection, table.placements[0], table.schema, table.name)
    indexes = sorted(indexes_of(connection, table), key=lambda index: index.name)
    return Blueprint(
        table,
        columns_sql if for_its_shards else from_groups(at_gateway(columns_sql)),
        tuple((one.name, one.is_unique, _behind_name(one.sql, "ON"), one.comment) for one in indexes),
        tuple(sorted(comments_of(connection, table).items())),
        shape.keys,
        shape.generated,
        tuple(sorted({key.parent.lower() for key in shape.foreign_keys})),
    )


def _behind_name(sql: str, word: str) -> str:
    """What follows the name that stands behind a word, in a statement that DuckDB has written."""
    lexemes = significant(sql)
    found = name_at(lexemes, [lexeme.upper for lexeme in lexemes].index(word) + 1)
    if found is None:
        raise InternalError(f"no name follows {word} in {sql}")
    return sql[lexemes[found[1]].start :].rstrip("; \n")
