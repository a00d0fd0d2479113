"""The parameter types of PREPARE, which DuckDB lacks, are translated into casts.

PREPARE add (int, bytea) AS INSERT INTO t VALUES ($1, $2)
PREPARE add AS INSERT INTO t VALUES (CAST($1 AS int), CAST($2 AS bytea))
"""

from __future__ import annotations

from ....parser.edits import Edit, commas, edited, text_at
from ....parser.lexer import Kind, matching_parenthesis, significant
from ....types import fold


def with_casts(sql: str) -> str:
    """Return a PREPARE's SQL with its list of parameter types replaced by casts, or unchanged if it has no list."""
    lexemes = significant(sql)
    closing = matching_parenthesis(lexemes, 2) if text_at(lexemes, 2) == "(" else None
    if closing is None or text_at(lexemes, closing + 1).upper() != "AS":
        return sql
    ends = [*commas(lexemes, 2, closing), lexemes[closing]]
    starts = [lexemes[2].end, *(comma.end for comma in ends[:-1])]
    types = {
        f"${number}": sql[start : end.start].strip()
        for number, (start, end) in enumerate(zip(starts, ends, strict=True), 1)
    }
    edits = [
        Edit(lexeme.start, lexeme.end, f"CAST({lexeme.text} AS {types[lexeme.text]})")
        for lexeme in lexemes[closing:]
        if lexeme.kind is Kind.PARAMETER and fold(types.get(lexeme.text, "unknown")) != "unknown"
    ]
    return edited(sql, [Edit(lexemes[2].start, lexemes[closing].end, ""), *edits])
