"""Which tables a definition changes in their place, and whether they lose anything by it.

Leaves to others: tables that are dropped or replaced, which show in the catalog first (`statements.py`).
"""

from __future__ import annotations

from collections.abc import Callable

from ....catalog.model import Definition, Table
from ....gateway.connections.reach import sayer
from ....gateway.gateway import Gateway
from ....gateway.shards.definitions import owners_of_index
from ....parser.classify import StatementKind
from ....parser.lexer import significant
from ....parser.names import name_at
from ....parser.statement import Statement
from ....parser.target import start_of_target
from ..alter import action_of
from ..renewed_indexes import tables_naming
from ..table_options import sets_options

_KEEPS_VALUES = (
    ("SET", "DEFAULT"),
    ("DROP", "DEFAULT"),
    ("SET", "NOT"),
    ("DROP", "NOT"),
)
"""What may follow the column in an ALTER COLUMN that leaves its values alone."""


def changed_by(gateway: Gateway, statement: Statement) -> tuple[list[Table], bool]:
    """The tables, and whether the statement may take their names, or rows or values of theirs."""
    name = statement.target
    if not name or gateway.is_elsewhere(name):
        return [], False
    words = [lexeme.upper for lexeme in significant(statement.text)[:3]]
    if sets_options(action_of(statement.text)):
        return [], False
    if statement.kind is StatementKind.CREATE_DEFINITION:
        # An index has entries by what a macro has meant: it must be made again, though its text is the same.
        kind = "MACRO" if statement.object_kind == "FUNCTION" else statement.object_kind
        return tables_naming(gateway, Definition(kind, *gateway.schema_and_name(name), statement.text)), True
    if words[:2] == ["DROP", "INDEX"] or words == ["COMMENT", "ON", "INDEX"]:
        with gateway.asking(about_rows=False) as connection:
            return owners_of_index(connection, gateway.catalog, gateway.schema_and_name(name)), False
    table = gateway.find_table(name)
    if table is None or statement.kind not in (
        StatementKind.ALTER,
        StatementKind.CREATE_INDEX,
        StatementKind.COMMENT,
    ):
        return [], False
    return [table], statement.kind is StatementKind.ALTER and not _loses_nothing(statement.text)


def keys_affected_by(gateway: Gateway, statement: Statement) -> Callable[[str], bool]:
    """What tells by its name whether a table may have other keys, columns or shards behind a statement."""
    words = {lexeme.upper for lexeme in significant(statement.text)}
    if statement.kind is StatementKind.DROP and statement.object_kind != "TABLE" and "CASCADE" in words:
        return lambda _: True
    keeps_keys = statement.kind is StatementKind.ALTER and _loses_nothing(statement.text)
    if keeps_keys and not words & {"PRIMARY", "DROP", "RENAME"}:
        return lambda _: False
    if statement.kind in (StatementKind.ALTER, StatementKind.DROP) or statement.or_replace:
        return sayer(statement.text, gateway.catalog)
    return lambda _: False


def _loses_nothing(sql: str) -> bool:
    """Whether an ALTER TABLE leaves the table its name, and all its columns their names and values."""
    lexemes = significant(sql)
    _, behind = name_at(lexemes, start_of_target(lexemes)) or ((), len(lexemes))
    rest = [lexeme.upper or lexeme.text for lexeme in lexemes[behind:]]
    match rest:
        case ["ADD", "COLUMN", "IF", "NOT", "EXISTS", _, ".", *_] | [
            "ADD",
            "IF",
            "NOT",
            "EXISTS",
            _,
            ".",
            *_,
        ]:
            return False  # A field: the struct gets another type.
        case ["ADD", "COLUMN", _, ".", *_] | ["ADD", _, ".", *_]:
            return False
        case (
            ["ADD", *_]
            | ["DROP" | "RENAME" | "VALIDATE", "CONSTRAINT", *_]
            | ["SET", "REPLICATION", *_]
            | ["SET" | "RESET", "(" | "SORTED", *_]
        ):
            return True
        case ["ALTER", "COLUMN", _, verb, what, *_] | ["ALTER", _, verb, what, *_]:
            return (verb, what) in _KEEPS_VALUES
    return False
