"""Rewrites SQL that ORMs generate into the equivalent forms that `syntax.py` reads."""

from __future__ import annotations

from collections.abc import Iterator

from ...parser.edits import Edit, edited
from ...parser.lexer import Kind
from ...parser.reader import Reader
from ...parser.statement import Statement
from ...types import fold
from .tables import BatchTable


def with_conflict_columns(target: BatchTable, statement: Statement) -> Statement:
    """Replace ON CONFLICT ON CONSTRAINT by the columns of that constraint, if it is a local key."""
    if statement.verb != "INSERT" or "constraint" not in fold(statement.text):
        return statement
    reader = statement.reader
    at = reader.find(0, "CONSTRAINT") or 0
    if at and [reader.word(at + step) for step in (-2, -1, 2)] == ["CONFLICT", "ON", "DO"]:
        on, _, name = reader.lexemes[at - 1 : at + 2]
        for key in target.keys:
            if key.constraint == fold(name.identifier):
                return Statement(
                    edited(reader.text, [Edit(on.start, name.end, f"({', '.join(key.mapped.parts)})")])
                )
    return statement


def without_schema(target: BatchTable, statement: Statement) -> Statement:
    """Remove the schema from references to the target's columns, since a batch reads them from a subquery."""
    parts = statement.insert if statement.verb == "INSERT" else statement.change
    if parts is None or parts.alias or target.table.key[0] in target.positions:
        return statement
    edits = list(_qualifiers(target, statement.reader))
    return Statement(edited(statement.text, edits)) if edits else statement


def _qualifiers(target: BatchTable, reader: Reader) -> Iterator[Edit]:
    """Yield an edit that removes the first part of each `schema.table.column`."""
    names = [
        fold(lexeme.identifier) if lexeme.kind in (Kind.WORD, Kind.QUOTED) else ""
        for lexeme in reader.lexemes
    ]
    for at in range(1, reader.end - 4):
        if (
            (names[at], names[at + 2]) == target.table.key
            and names[at + 4] in target.positions
            and reader.symbol(at - 1) != "." == reader.symbol(at + 1) == reader.symbol(at + 3)
        ):
            yield Edit(reader.lexemes[at].start, reader.lexemes[at + 2].start, " ")
