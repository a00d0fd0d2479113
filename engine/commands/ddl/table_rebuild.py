"""Alterations that DuckDB refuses: the table is made anew on each shard as it is to be, and filled with its rows.

    DROP [COLUMN] name             also of one that has an index or a constraint, or stands before one that has
    ALTER [COLUMN] name TYPE …     the same
    ADD …                          with a CHECK
    DROP CONSTRAINT name

Promises: all of it is one change of the shards: the table is as before, or as the statement says. What goes with a
column are the constraints and indexes that name it, as in PostgreSQL.
Leaves to others: alterations that DuckDB makes itself, which cost no copy (`index_detachment.py` tries them first).
"""

from __future__ import annotations

import re
from dataclasses import replace

from ...catalog.model import Table
from ...errors import Error, ProgrammingError
from ...executor.dml.volatility import unsteady_call
from ...gateway.columns import insertable_columns
from ...gateway.gateway import Gateway
from ...gateway.names import full_type_names
from ...gateway.shards.definitions import Constraint, comments_of, constraint_called, text_of
from ...lazy import dataclass
from ...parser.alter import Action, Alteration
from ...parser.constraints import columns_at, is_of_table, items_of
from ...parser.lexer import significant
from ...parser.names import folded
from ...parser.sequences import on_shards
from ...types import quote_identifier, quote_string

_REFUSED = re.compile(
    r"^Cannot (?:drop|change|alter)|^No support for|not (?:yet )?supported(?: yet)?|^ALTER TABLE option|^TRY can",
    re.IGNORECASE,
)
_BEHIND_TYPE = frozenset({"DEFAULT", "NOT", "NULL", "UNIQUE", "PRIMARY", "CHECK", "GENERATED", "REFERENCES"})
"""What ends a column's type. A collation is part of the type, as in PostgreSQL and DuckDB."""
_ASIDE = "__duckraft_altered"


@dataclass(frozen=True, slots=True)
class Rebuilt:
    """A table as it is to be. items: its columns and constraints, as SQL. values: by name of each column that is filled
    with the rows there are, what it gets. comments: on the table, under an empty name, and on columns. gone: the folded
    name of a column that goes.
    """

    items: tuple[str, ...]
    values: dict[str, str]
    comments: dict[str, str]
    gone: str | None = None

    def statements(self, schema: str, name: str) -> list[str]:
        """What makes it of the table that is there. schema: with its database, quoted.

        The rows wait aside, not the new table: if that were renamed, tables to which DuckDB's own foreign keys refer
        would go on looking for its first name.
        """
        table, aside = f"{schema}.{quote_identifier(name)}", f"{schema}.{_ASIDE}"
        names = ", ".join(map(quote_identifier, self.values))
        return [
            f"CREATE TABLE {aside} AS FROM {table}",
            f"DROP TABLE {table}",
            f"CREATE TABLE {table} ({', '.join(self.items)})",
            f"INSERT INTO {table} ({names}) SELECT {', '.join(self.values.values())} FROM {aside}",
            f"DROP TABLE {aside}",
            *(
                f"COMMENT ON COLUMN {table}.{quote_identifier(column)} IS {quote_string(text)}"
                if column
                else f"COMMENT ON TABLE {table} IS {quote_string(text)}"
                for column, text in self.comments.items()
                if folded(column) != self.gone
            ),
        ]

    def keeps(self, index: str) -> bool:
        """Whether an index, as DuckDB writes it, names no column that goes."""
        return self.gone is None or all(folded(one.identifier) != self.gone for one in significant(index))


def is_refused(error: Error) -> bool:
    """Whether DuckDB says that it cannot do what a statement asks for, not that the statement is wrong."""
    return _REFUSED.search(error.message) is not None


def rebuilt(gateway: Gateway, table: Table, alteration: Alteration) -> Rebuilt | None:
    """What an ALTER TABLE makes of a table; None if it is none of the forms above."""
    if alteration.is_field or unsteady_call(alteration.item or alteration.expression) is not None:
        return None
    with gateway.asking() as connection:
        text, comments = text_of(connection, table) or "", comments_of(connection, table)
    text = text[columns_at(text) : text.rindex(")")]
    items = [text[item[0].start : item[-1].end] for item in items_of(significant(text))]
    values = {
        one.column.name: quote_identifier(one.column.name) for one in insertable_columns(gateway, table)
    }
    now = Rebuilt(tuple(items), values, comments)
    match alteration.action:
        case Action.ADD_COLUMN | Action.ADD_CONSTRAINT:
            added = full_type_names(gateway, on_shards(alteration.sql(alteration.item)))
            return replace(now, items=(*now.items, added))
        case Action.DROP_CONSTRAINT:
            with gateway.asking() as connection:
                found = constraint_called(connection, table, alteration.path[0])
            return None if found is None else _without_constraint(now, found)
        case Action.DROP_COLUMN:
            return _without_column(now, folded(alteration.path[0]))
        case Action.SET_TYPE if alteration.type:
            return _with_type(gateway, now, alteration)
    return None


def _without_column(now: Rebuilt, name: str) -> Rebuilt:
    kept = []
    for item in now.items:
        lexemes = significant(item)
        named = lexemes if is_of_table(lexemes) else lexemes[:1]
        if all(folded(one.identifier) != name for one in named):
            kept.append(item)
    values = {column: value for column, value in now.values.items() if folded(column) != name}
    return replace(now, items=tuple(kept), values=values, gone=name)


def _with_type(gateway: Gateway, now: Rebuilt, alteration: Alteration) -> Rebuilt:
    name, kind = folded(alteration.path[0]), full_type_names(gateway, alteration.sql(alteration.type))
    cast = f"CAST({quote_identifier(name)} AS {full_type_names(gateway, alteration.uncollated_type)})"
    value = alteration.sql(alteration.expression) or cast
    is_generated = all(folded(column) != name for column in now.values)
    if is_generated and alteration.using is not None:
        raise ProgrammingError(
            "cannot specify USING when altering the type of a generated column",
            sqlstate="42611",
            hint="Omit USING. The values are computed from the generation expression.",
            position=alteration.using.start + 1,
        )

    def retyped(item: str) -> str:
        lexemes = significant(item)
        if is_of_table(lexemes) or folded(lexemes[0].identifier) != name:
            return item
        behind = next((one.start for one in lexemes[2:] if one.upper in _BEHIND_TYPE), len(item))
        return f"{lexemes[0].text} {kind} {item[behind:]}"

    values = {column: value if folded(column) == name else old for column, old in now.values.items()}
    return replace(now, items=tuple(map(retyped, now.items)), values=values)


def _without_constraint(now: Rebuilt, constraint: Constraint) -> Rebuilt | None:
    """DuckDB writes a key of one column with that, and all other constraints behind the columns."""
    text = _bare(constraint.text)
    items = tuple(item for item in now.items if _bare(item) != text)
    if len(items) == len(now.items) and len(constraint.columns) == 1:
        items = tuple(_without_key(item, constraint) for item in now.items)
    return None if items == now.items else replace(now, items=items)


def _without_key(item: str, constraint: Constraint) -> str:
    lexemes = significant(item)
    if is_of_table(lexemes) or lexemes[0].identifier != constraint.columns[0]:
        return item
    words = constraint.kind.split()
    at = next(
        (
            at
            for at in range(1, len(lexemes))
            if [one.upper for one in lexemes[at : at + len(words)]] == words
        ),
        None,
    )
    return item if at is None else item[: lexemes[at].start] + item[lexemes[at + len(words) - 1].end :]


def _bare(text: str) -> str:
    return "".join(lexeme.text for lexeme in significant(text))
