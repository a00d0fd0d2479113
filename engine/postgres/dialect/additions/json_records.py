"""The functions that unpack JSON objects into rows become subqueries with one extraction for each column.

    FROM jsonb_to_recordset(d) AS r(sku text, n int)
    FROM jsonb_populate_record(NULL::orders, d)

The result is in PostgreSQL's dialect, and is translated like any other query.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....executor.context import Context
from ....lazy import regex
from ....parser.brackets import arguments, closing
from ....parser.edits import Edit, edited, folded_at, text_at
from ....parser.lexer import Lexeme, significant
from ....parser.names import name_at
from ....types import fold, quote_identifier, quote_string
from .tables import writable_columns

_FUNCTION = regex(r"(jsonb?)_(to|populate)_record(set)?")
_IS_OBJECT = (
    "if(json_type(__record) <> 'OBJECT', error('cannot unpack a JSON value that is not an object'), true)"
)


def with_records_unpacked(context: Context, sql: str) -> str:
    """Return the SQL with the calls replaced whose columns are known from a definition list or a table."""
    lexemes = significant(sql)
    return edited(sql, [edit for at in range(len(lexemes)) for edit in _edits(context, sql, lexemes, at)])


def _edits(context: Context, sql: str, lexemes: list[Lexeme], at: int) -> Iterator[Edit]:
    """Yield the edits for the call that begins at an index, if it is one of these functions."""
    found = _FUNCTION.fullmatch(name := folded_at(lexemes, at))
    spans = arguments(lexemes, at + 1) if found and text_at(lexemes, at + 1) == "(" else []
    if found is None or len(spans) != (1 if found[2] == "to" else 2) or context.gateway.has_macro(name):
        return
    end = closing(lexemes, at + 1)
    if found[2] == "to":
        opening = next((index for index in range(end + 1, end + 4) if text_at(lexemes, index) == "("), None)
        if opening is None:
            return
        columns = [
            (folded_at(lexemes, first), sql[lexemes[first].end : lexemes[last - 1].end].strip())
            for first, last in arguments(lexemes, opening)
        ]
        alias = f" {name}" if lexemes[opening - 1].upper == "AS" else ""
        yield Edit(lexemes[opening].start, lexemes[closing(lexemes, opening)].end, alias)
    else:
        is_null = lexemes[at + 2].upper == "NULL" and text_at(lexemes, at + 3) == "::"
        table = name_at(lexemes, at + 4) if is_null else None
        columns = [(one.name, one.type) for one in writable_columns(context, table[0])] if table else []
    if not columns:
        return
    listed = ", ".join(f"{_field(*column)} AS {quote_identifier(column[0])}" for column in columns)
    rows = f"{found[1]}_array_elements(" if found[3] else "unnest([CAST("
    after = ")" if found[3] else f" AS {found[1]})])"
    start = lexemes[at - 2 if text_at(lexemes, at - 1) == "." else at].start
    yield Edit(start, lexemes[spans[-1][0]].start, f"(SELECT {listed} FROM {rows}")
    yield Edit(
        lexemes[end].start,
        lexemes[end].end,
        f"{after} AS __records(__record) WHERE {_IS_OBJECT})",
    )


def _field(name: str, kind: str) -> str:
    """Return the SQL that reads a member as a type. JSON's null is NULL for every type."""
    key = quote_string(name)
    if "json" in fold(kind) or kind.endswith("]"):
        return f"CAST(CASE WHEN json_type(__record -> {key}) <> 'NULL' THEN __record -> {key} END AS {kind})"
    return f"CAST(__record ->> {key} AS {kind})"
