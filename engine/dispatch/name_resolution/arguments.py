"""Resolves object names that are passed to functions as values, through a macro or an expression.

A computed name never bypasses the search path by silently resolving in `main`. It is evaluated if it consists of
constants and variables, and rejected otherwise.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from ...adapter.composed_sql import at_position
from ...catalog.objects import Definition
from ...errors import NotSupportedError
from ...executor.context import Context
from ...parser.brackets import arguments
from ...parser.edits import Edit
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.references import Reference, ReferenceKind, References, reference_at, references_in_string
from ...types import fold, quote_string

_TAKE_NAMES = frozenset({"query", "query_table", "nextval", "currval", "setval"})
_BUILTIN_TABLE_MACROS = {"histogram": [(0, "source")], "histogram_values": [(0, "source")]}
"""These built-in macros read a table that an argument names. Each maps to that argument's position and name."""
_EVALUABLE_WORDS = frozenset({"GETVARIABLE", "CONCAT", "FORMAT", "LOWER", "CAST", "AS", "VARCHAR", "TEXT"})
_QUALIFIED_NAME_CALLS = frozenset({"PG_GET_SERIAL_SEQUENCE", "PG_CATALOG", "DUCKRAFT_PG"})
"""Calls that begin with these words return a schema-qualified name."""
_NAMES = (Kind.WORD, Kind.QUOTED)
_READ = re.compile(r"query_table\s*\(\s*\"?(\w+)", re.IGNORECASE)


def computed_name_edits(
    context: Context, sql: str, lexemes: list[Lexeme], found: References
) -> Iterator[Edit]:
    """Evaluate the expressions that name objects in calls such as `nextval`, and yield edits that inline them.

    Raises errors.Error.
    """
    for call in found.names:
        if call.sort is not ReferenceKind.FUNCTION or fold(call.name[-1]) not in _TAKE_NAMES:
            continue
        given = next(_arguments(lexemes, call), [])
        if not given or given[0].upper in _QUALIFIED_NAME_CALLS or _is_plain(given):
            continue
        start, end = given[0].start, given[-1].end
        if fold(call.name[-1]) == "query_table" and len(given) == 1 and given[0].kind in _NAMES:
            yield Edit(start, end, quote_string(given[0].text))
        elif all(
            lexeme.kind in (Kind.STRING, Kind.NUMBER, Kind.SYMBOL) or lexeme.upper in _EVALUABLE_WORDS
            for lexeme in given
        ):
            with at_position(start + 1):  # Run it as a statement, so that privileges are checked.
                ((value,),) = context.run(f"SELECT {sql[start:end]}").fetchall()
            if isinstance(value, str):
                yield Edit(start, end, quote_string(value))
            elif isinstance(value, list):
                yield Edit(start, end, f"[{', '.join(quote_string(str(item)) for item in value)}]")
        else:
            raise NotSupportedError(
                f"cannot resolve this argument of {call.name[-1]}() using the search path",
                hint="Use a string literal or a variable, or RESET search_path and use qualified names.",
                position=start + 1,
            )


def tables_of_macros(
    lexemes: list[Lexeme], found: References, definitions: Iterable[Definition]
) -> list[Reference]:
    """Return the table names that macro calls pass on to `query_table`."""
    calls = [
        reference
        for reference in found.names
        if reference.sort is ReferenceKind.FUNCTION and reference.receiver is None
    ]
    called = {fold(call.name[-1]) for call in calls}
    reading = {
        fold(definition.name): _table_parameters(definition.sql)
        for definition in definitions
        if definition.kind.startswith("MACRO") and fold(definition.name) in called
    }
    names: list[Reference] = []
    for call in calls:
        builtin = _BUILTIN_TABLE_MACROS.get(fold(call.name[-1]), []) if call.is_source else []
        for position, name in reading.get(fold(call.name[-1]), builtin):
            for number, given in enumerate(_arguments(lexemes, call)):
                is_named = len(given) > 2 and given[1].text in (":=", "=>")
                if fold(given[0].identifier) == name if is_named else number == position:
                    names += _relation(given[2 * is_named :])
    return names


def _is_plain(given: list[Lexeme]) -> bool:
    """Return whether an argument is a string literal, optionally cast, or a list of string literals."""
    if given[0].text == "[":
        return all(lexeme.kind is Kind.STRING or lexeme.text in "[,]" for lexeme in given)
    return given[0].kind is Kind.STRING and (len(given) == 1 or (given[1].text == "::" and len(given) <= 5))


def _relation(given: list[Lexeme]) -> list[Reference]:
    """Return a one-item list of the table that an argument names as a string or identifier, or else []."""
    if len(given) == 1 and given[0].kind is Kind.STRING:
        return references_in_string(given[0], ReferenceKind.RELATION)
    name = reference_at(given, 0, ReferenceKind.RELATION)
    return [name[0]] if name is not None and name[1] == len(given) else []


def _table_parameters(definition: str) -> list[tuple[int, str]]:
    """Return the position and name of each macro parameter that names a table."""
    read = {fold(name) for name in _READ.findall(definition)}
    lexemes = significant(definition) if read else []
    opening = next((index for index, lexeme in enumerate(lexemes) if lexeme.text == "("), len(lexemes))
    names = [fold(given[0].identifier) for given in _parenthesized_items(lexemes, opening)]
    return [(position, name) for position, name in enumerate(names) if name in read]


def _arguments(lexemes: list[Lexeme], call: Reference) -> Iterator[list[Lexeme]]:
    """Yield the lexemes of each argument of a function call."""
    return _parenthesized_items(
        lexemes, next(index for index, lexeme in enumerate(lexemes) if lexeme.start >= call.end)
    )


def _parenthesized_items(lexemes: list[Lexeme], opening: int) -> Iterator[list[Lexeme]]:
    """Yield the comma-separated items in the parentheses that open at index `opening`."""
    return (lexemes[first:end] for first, end in arguments(lexemes, opening) if first < end)
