"""A rebuild performs ALTERs that DuckDB refuses, by recreating the table on each shard and copying its rows.

    DROP [COLUMN] name             if it, or a later column, has an index or a constraint
    ALTER [COLUMN] name TYPE …     likewise
    ADD …                          with a CHECK
    DROP CONSTRAINT name

The rebuild is one atomic change of the shards. As in PostgreSQL, dropping a column drops the constraints and indexes
that use it. `index_detachment.py` first tries DuckDB's own ALTER, which needs no copy.
"""

from __future__ import annotations

import re
from dataclasses import replace

from ..catalog.objects import Table
from ..dml.volatility import volatile_call
from ..errors import Error, ProgrammingError
from ..gateway.gateway import Gateway
from ..gateway.schema.columns import insertable_columns
from ..gateway.schema.names import full_type_names
from ..gateway.shards.definitions import Constraint, comments_of, find_constraint, table_ddl
from ..lazy import dataclass
from ..parser.alter import Action, Alteration
from ..parser.brackets import closing
from ..parser.constraints import column_list_offset, is_table_constraint, items_of, uses_column
from ..parser.lexer import significant
from ..parser.sequences import mask_nextval
from ..types import fold, quote_identifier, quote_string

_REFUSED = re.compile(
    r"^Cannot (?:drop|change|alter)|^No support for|not (?:yet )?supported(?: yet)?|^ALTER TABLE option|^TRY can",
    re.IGNORECASE,
)
_AFTER_TYPE = frozenset({"DEFAULT", "NOT", "NULL", "UNIQUE", "PRIMARY", "CHECK", "GENERATED", "REFERENCES"})
"""These keywords end a column's type. A collation is part of the type, as in PostgreSQL and DuckDB."""
_STAGING_NAME = "__duckraft_altered"


@dataclass(frozen=True, slots=True)
class RebuildPlan:
    """This is the target definition of a table that is rebuilt.

    `items` holds the SQL of its columns and constraints, and `values` the expression that fills each column from the
    existing rows. `comments` holds the column comments, and the table's own under the empty name. `gone` is the
    case-folded name of a dropped column.
    """

    items: tuple[str, ...]
    values: dict[str, str]
    comments: dict[str, str]
    gone: str | None = None

    def statements(self, schema: str, name: str) -> list[str]:
        """Return the SQL that copies a table's rows aside, recreates it with this definition, and refills it.

        `schema` is quoted and includes its database. The rows are staged, not the new table: after a rename, tables
        referenced by DuckDB's own foreign keys would keep looking for its original name.
        """
        table, staging = f"{schema}.{quote_identifier(name)}", f"{schema}.{_STAGING_NAME}"
        names = ", ".join(map(quote_identifier, self.values))
        return [
            f"CREATE TABLE {staging} AS FROM {table}",
            f"DROP TABLE {table}",
            f"CREATE TABLE {table} ({', '.join(self.items)})",
            f"INSERT INTO {table} ({names}) SELECT {', '.join(self.values.values())} FROM {staging}",
            f"DROP TABLE {staging}",
            *(
                f"COMMENT ON COLUMN {table}.{quote_identifier(column)} IS {quote_string(text)}"
                if column
                else f"COMMENT ON TABLE {table} IS {quote_string(text)}"
                for column, text in self.comments.items()
                if fold(column) != self.gone
            ),
        ]

    def keeps(self, index: str) -> bool:
        """Return whether an index survives the rebuild, because its key does not use the dropped column."""
        return self.gone is None or not _covers(index, self.gone)


def is_unsupported(error: Error) -> bool:
    """Return whether an error means that DuckDB does not support a statement, rather than that it is wrong."""
    return _REFUSED.search(error.message) is not None


def plan_rebuild(gateway: Gateway, table: Table, alteration: Alteration) -> RebuildPlan | None:
    """Return the columns, constraints and fill expressions for running an ALTER TABLE by recreating the table.

    Return None if a rebuild cannot implement the statement.
    """
    if alteration.is_field or volatile_call(alteration.item or alteration.expression) is not None:
        return None
    with gateway.internal_connection() as connection:
        text, comments = table_ddl(connection, table) or "", comments_of(connection, table)
    text = text[column_list_offset(text) : text.rindex(")")]
    items = [text[item[0].start : item[-1].end] for item in items_of(significant(text))]
    values = {
        insertable.column.name: quote_identifier(insertable.column.name)
        for insertable in insertable_columns(gateway, table)
    }
    current = RebuildPlan(tuple(items), values, comments)
    match alteration.action:
        case Action.ADD_COLUMN | Action.ADD_CONSTRAINT:
            added = full_type_names(gateway, mask_nextval(alteration.sql(alteration.item)))
            return replace(current, items=(*current.items, added))
        case Action.DROP_CONSTRAINT:
            with gateway.internal_connection() as connection:
                found = find_constraint(connection, table, alteration.path[0])
            return None if found is None else _without_constraint(current, found)
        case Action.DROP_COLUMN:
            return _without_column(current, fold(alteration.path[0]))
        case Action.SET_TYPE if alteration.type:
            return _with_type(gateway, current, alteration)
    return None


def _without_column(current: RebuildPlan, name: str) -> RebuildPlan:
    """Return a table's definition without a column and without the table constraints that name it."""
    kept = []
    for item in current.items:
        lexemes = significant(item)
        is_dropped = (
            _covers(item, name) if is_table_constraint(lexemes) else fold(lexemes[0].identifier) == name
        )
        if not is_dropped:
            kept.append(item)
    values = {column: value for column, value in current.values.items() if fold(column) != name}
    return replace(current, items=tuple(kept), values=values, gone=name)


def _covers(sql: str, column: str) -> bool:
    """Return whether a table constraint or CREATE INDEX uses a column in its key or its CHECK expression."""
    lexemes = significant(sql)
    opening = next(at for at, lexeme in enumerate(lexemes) if lexeme.text == "(")
    return uses_column(sql[lexemes[opening].start : lexemes[closing(lexemes, opening)].end], fold(column))


def _with_type(gateway: Gateway, current: RebuildPlan, alteration: Alteration) -> RebuildPlan:
    """Return a table's definition with a column's new type, filled by the USING expression or a cast."""
    name, kind = fold(alteration.path[0]), full_type_names(gateway, alteration.sql(alteration.type))
    cast = f"CAST({quote_identifier(name)} AS {full_type_names(gateway, alteration.uncollated_type)})"
    value = alteration.sql(alteration.expression) or cast
    is_generated = all(fold(column) != name for column in current.values)
    if is_generated and alteration.using is not None:
        raise ProgrammingError(
            "cannot specify USING when altering the type of a generated column",
            sqlstate="42611",
            hint="Omit USING. The values are computed from the generation expression.",
            position=alteration.using.start + 1,
        )

    def retyped(item: str) -> str:
        lexemes = significant(item)
        if is_table_constraint(lexemes) or fold(lexemes[0].identifier) != name:
            return item
        type_end = next((lexeme.start for lexeme in lexemes[2:] if lexeme.upper in _AFTER_TYPE), len(item))
        return f"{lexemes[0].text} {kind} {item[type_end:]}"

    values = {column: value if fold(column) == name else old for column, old in current.values.items()}
    return replace(current, items=tuple(map(retyped, current.items)), values=values)


def _without_constraint(current: RebuildPlan, constraint: Constraint) -> RebuildPlan | None:
    """Return a table's definition without a constraint, or None if it is not found there.

    DuckDB prints a single-column key inline, and other constraints after the columns.
    """
    text = _without_whitespace(constraint.text)
    items = tuple(item for item in current.items if _without_whitespace(item) != text)
    if len(items) == len(current.items) and len(constraint.columns) == 1:
        items = tuple(_without_key(item, constraint) for item in current.items)
    return None if items == current.items else replace(current, items=items)


def _without_key(item: str, constraint: Constraint) -> str:
    """Return a column definition without its inline PRIMARY KEY or UNIQUE, if that is the given constraint."""
    lexemes = significant(item)
    if is_table_constraint(lexemes) or lexemes[0].identifier != constraint.columns[0]:
        return item
    words = constraint.kind.split()
    at = next(
        (
            at
            for at in range(1, len(lexemes))
            if [lexeme.upper for lexeme in lexemes[at : at + len(words)]] == words
        ),
        None,
    )
    return item if at is None else item[: lexemes[at].start] + item[lexemes[at + len(words) - 1].end :]


def _without_whitespace(text: str) -> str:
    """Return SQL without whitespace and comments, for comparing texts."""
    return "".join(lexeme.text for lexeme in significant(text))
