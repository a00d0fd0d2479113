"""An array type has any number of dimensions in PostgreSQL, whereas a list type of DuckDB has a fixed number.

    '{{a,b},{c,d}}'::text[]                    '{{a,b},{c,d}}'::text[][]
    CAST(ARRAY[ARRAY[1], ARRAY[2]] AS int[])   CAST(ARRAY[ARRAY[1], ARRAY[2]] AS int[][])
    unnest(ARRAY[[1, 2], [3, 4]])              unnest(flatten(ARRAY[[1, 2], [3, 4]]))

A column cannot be widened like that, so a constant with more dimensions than its column is rejected. DuckDB would
store the text of each subarray in a `text[]`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from ....executor.context import Context
from ....lazy import regex
from ....parser.brackets import closing
from ....parser.classify import classify
from ....parser.edits import Edit, edited, text_at
from ....parser.insert import parse_insert
from ....parser.lexer import Kind, Lexeme, significant
from ....parser.target import name_of_target
from ...assigned_values import WRITES, assigned_values, nested_writes
from ...values.inputs import check_dimensions
from ..operands import end_of_type
from .tables import column_types, writable_columns

_OF_ELEMENTS = frozenset({"ALL", "ANY", "ARRAY_TO_STRING", "UNNEST"})
"""These take the elements of all dimensions from their first argument."""
_BRACES = regex(r"[\s{]*")


def with_nested_arrays(context: Context, sql: str) -> str:
    """Return the SQL with a cast's type as deep as the constant array that it is applied to. Raises errors.Error."""
    for start, end in [(0, len(sql)), *nested_writes(sql, classify(sql).kind)]:
        _check_assigned(context, sql[start:end])
    return edited(sql, _edits(significant(sql)))


def _dimensions(lexemes: Sequence[Lexeme], at: int) -> tuple[int, int]:
    """Return the dimensions of the array literal or constructor at `at`, which may be 0, and the index after it."""
    if lexemes[at].kind is Kind.STRING:
        braces = _BRACES.match(lexemes[at].string or "")
        return braces[0].count("{") if braces else 0, at + 1
    count, inner = 0, at
    while lexemes[at].upper == "ARRAY" and inner < len(lexemes):
        if lexemes[inner].text != "[" and lexemes[inner].upper != "ARRAY":
            break
        count, inner = count + (lexemes[inner].text == "["), inner + 1
    return count, closing(lexemes, at + 1) + 1 if count else at + 1


def _edits(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that add the missing brackets to the casts of nested arrays, or that flatten such an array."""
    for at in range(len(lexemes)):
        count, after = _dimensions(lexemes, at)
        if count < 2:
            continue
        is_call = text_at(lexemes, at - 2).upper() == "CAST" and text_at(lexemes, after).upper() == "AS"
        if (text_at(lexemes, at - 1), text_at(lexemes, after)) == ("(", ")"):
            after += (
                lexemes[at - 2].kind is Kind.SYMBOL or lexemes[at - 2].upper == "SELECT"
            )  # It is no call.
        while is_call or text_at(lexemes, after) == "::":
            end = min(end_of_type(lexemes, after + 1), len(lexemes))
            if 0 < (declared := sum(lexeme.text == "[" for lexeme in lexemes[after:end])) < count:
                yield Edit(lexemes[end - 1].end, lexemes[end - 1].end, "[]" * (count - declared))
            is_call, after = False, max(end, after + 1)
        is_typed = lexemes[at].kind is not Kind.STRING or after > at + 1
        is_argument = text_at(lexemes, at - 1) == "(" and text_at(lexemes, after) in (")", ",")
        if is_typed and is_argument and lexemes[at - 2].upper in _OF_ELEMENTS:
            yield Edit(lexemes[at].start, lexemes[at].start, "flatten(" * (count - 1))
            yield Edit(lexemes[after].start, lexemes[after].end, ")" * (count - 1) + lexemes[after].text)


def _check_assigned(context: Context, sql: str) -> None:
    """Raise NotSupportedError if a write assigns a constant with more dimensions than its column has."""
    name = name_of_target(sql) if classify(sql).kind in WRITES else None
    columns = writable_columns(context, name) if name else []
    for names, values, _, _ in assigned_values(sql, parse_insert(sql)) if columns else ():
        for kind, value in zip(column_types(columns, names), values, strict=False):
            if value is not None and kind.endswith("]"):
                check_dimensions(_dimensions(significant(value.text), 0)[0], kind)
