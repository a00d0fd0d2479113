"""In PostgreSQL a table is also a type, and `(value::orders).*` expands a value of that type into its columns.

The type becomes a STRUCT, so a row that was cast to text can be read back. PostgreSQL's own text of a row, `(1,,"a")`,
is refused, because DuckDB would misread its NULLs and quotes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from ....catalog.objects import Table
from ....parser.edits import Edit, text_at
from ....parser.lexer import Lexeme
from ....parser.names import name_at
from ....types import quote_identifier
from .missing_types import operand_start

_CHECKED = (
    "CASE WHEN typeof(__row) = 'VARCHAR' AND regexp_matches(CAST(__row AS VARCHAR), '^[[:space:]]*[(]')"
    " THEN error('a row cannot be read from text in parentheses; use ROW(…)') ELSE __row END"
)


def expanded_rows(
    lexemes: list[Lexeme], table_named: Callable[[tuple[str, ...]], Table | None]
) -> Iterator[Edit]:
    """Yield the edits that turn each `(value::table).*` into the `unnest` of a STRUCT with the table's columns."""
    for index, lexeme in enumerate(lexemes):
        if lexeme.text != "::" or (found := name_at(lexemes, index + 1)) is None:
            continue
        name, end = found
        if [after.text for after in lexemes[end : end + 3]] != [")", ".", "*"]:
            continue
        opening = operand_start(lexemes, index) - 1
        if text_at(lexemes, opening) == "(" and (table := table_named(name)) is not None:
            fields = ", ".join(f"{quote_identifier(column.name)} {column.type}" for column in table.columns)
            yield Edit(lexemes[opening].start, lexemes[opening].end, " unnest(CAST(list_transform([")
            yield Edit(
                lexeme.start, lexemes[end + 2].end, f"], lambda __row: {_CHECKED})[1] AS STRUCT({fields})))"
            )
