r"""Catalog queries are rewritten where they use PostgreSQL constructs that DuckDB lacks.

    FROM f(x) [AS a]                      a scalar function becomes a row with one column
    SELECT generate_series(1, n)          one row per value
    indkey[0]                             vectors are indexed from 0
    = ANY(ARRAY(SELECT …))                = ANY(SELECT …)
    pg_proc.oid = typreceive              a type's functions are compared by name
    relname LIKE 'pg\_%'                  a backslash escapes
    t.xmin                                always 0
    format('%I', …)                       the emulating macro; elsewhere it is DuckDB's function
    row_to_json(c)                        OIDs become strings
    (d).*                                 d.*, in any statement
    EXISTS (SELECT FROM …)                a placeholder column is added, in any statement

Names and casts are handled in `catalog_queries.py` and `missing_types.py`.
"""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.brackets import outermost_before
from ....parser.edits import Edit, commas, folded_at, text_at
from ....parser.lexer import Kind, Lexeme, matching_parenthesis
from ...pg_catalog.functions import MACROS, TABLE_MACROS
from ...pg_catalog.layout import SCHEMA
from .reserved_words import as_name

NO_COLUMN = "?none?"
"""This is the name of the placeholder column for an empty select list."""

_SCALARS = (
    {"string_to_array", "regexp_split_to_array", "generate_subscripts"} | MACROS.keys()
) - TABLE_MACROS.keys()
_VECTORS = frozenset({"indkey", "indclass", "indoption", "indcollation", "proargtypes"})
_TYPE_FUNCTION_COLUMNS = frozenset(
    {
        *("typinput", "typoutput", "typreceive", "typsend"),
        *("typmodin", "typmodout", "typanalyze", "typsubscript"),
    }
)
_NO_ALIASES = frozenset(
    {
        "WHERE",
        "GROUP",
        "ORDER",
        "HAVING",
        "LIMIT",
        "OFFSET",
        "UNION",
        "EXCEPT",
        "INTERSECT",
        "JOIN",
        "LEFT",
        "RIGHT",
    }
    | {"FULL", "INNER", "CROSS", "NATURAL", "ON", "USING", "WITH", "WINDOW", "FETCH"}
)


def catalog_syntax_edits(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits for catalog query syntax that DuckDB lacks, such as 0-based vector subscripts and `xmin`."""
    for index, lexeme in enumerate(lexemes):
        name, follows = folded_at(lexemes, index), text_at(lexemes, index + 1)
        if name in _VECTORS and follows == "[":
            yield from _subscript(lexemes, index + 1)
        elif name in _TYPE_FUNCTION_COLUMNS:
            yield from _function_of_type(lexemes, index)
        elif name == "xmin" and text_at(lexemes, index - 1) == ".":
            yield Edit(lexemes[index - 2].start, lexeme.end, "0")
        elif lexeme.upper in ("LIKE", "ILIKE") and text_at(lexemes, index + 2).upper() != "ESCAPE":
            if lexemes[index + 1 :] and lexemes[index + 1].kind is Kind.STRING and "\\" in follows:
                yield Edit(lexemes[index + 1].end, lexemes[index + 1].end, " ESCAPE '\\'", closes=True)
        elif follows == "(" and (closing := matching_parenthesis(lexemes, index + 1)) is not None:
            yield from _call(lexemes, index, name, closing)


def select_list_edits(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that turn `(value).*` into `value.*`, and add a placeholder column to an empty select list."""
    for index, lexeme in enumerate(lexemes):
        is_name = text_at(lexemes, index - 1).upper() in ("AS", ".")
        is_empty = text_at(lexemes, index + 1).upper() in ("FROM", "WHERE", ")", ";", "")
        if lexeme.upper == "SELECT" and is_empty and not is_name:
            yield Edit(lexeme.end, lexeme.end, f' 1 AS "{NO_COLUMN}"')
    for index in range(1, len(lexemes) - 3):
        after = [lexeme.text for lexeme in lexemes[index + 1 : index + 4]]
        if after == [")", ".", "*"] and lexemes[index - 1].text == "(" and folded_at(lexemes, index):
            yield Edit(lexemes[index - 1].start, lexemes[index + 1].end, as_name(lexemes[index]))


def functions_in_from(lexemes: list[Lexeme]) -> Iterator[Edit]:
    """Yield the edits that wrap each scalar function in a FROM clause in a subquery."""
    for index in range(len(lexemes) - 1):
        name = folded_at(lexemes, index)
        if name in _SCALARS and lexemes[index + 1].text == "(" and is_in_from(lexemes, index):
            closing = matching_parenthesis(lexemes, index + 1)
            if closing is not None:
                yield from _scalar_in_from(lexemes, index, name, closing)


def has_vector_argument(lexemes: list[Lexeme], opening: int) -> bool:
    """Return whether the first argument is a vector column, which PostgreSQL indexes from 0."""
    comma = next((i for i in range(opening, len(lexemes)) if lexemes[i].text == ","), opening)
    return folded_at(lexemes, comma - 1) in _VECTORS


def _call(lexemes: list[Lexeme], index: int, name: str, closing: int) -> Iterator[Edit]:
    """Yield the edits that adapt `format`, `row_to_json`, `ANY(ARRAY(…))` or a `generate_series` outside FROM."""
    lexeme = lexemes[index]
    if name == "format" and lexeme.kind is Kind.WORD:
        yield Edit(lexeme.start, lexeme.end, f"{SCHEMA}.formatted")
    if name == "row_to_json" and text_at(lexemes, index - 1) != "." and closing == index + 3:
        yield Edit(lexeme.start, lexeme.end, f"{SCHEMA}.catalog_row_to_json")
    if name == "any" and folded_at(lexemes, index + 2) == "array" and text_at(lexemes, index + 3) == "(":
        if matching_parenthesis(lexemes, index + 3) == closing - 1:
            yield Edit(lexemes[index + 2].start, lexemes[index + 2].end, "")
    elif name == "generate_series" and not is_in_from(lexemes, index):
        start = lexemes[index - 2].start if text_at(lexemes, index - 1) == "." else lexeme.start
        yield Edit(start, start, "unnest(")
        yield Edit(lexemes[closing].end, lexemes[closing].end, ")", closes=True)


def _scalar_in_from(lexemes: list[Lexeme], index: int, name: str, closing: int) -> Iterator[Edit]:
    """Wrap a single-column function in FROM in a subquery, whose column is named after the FROM item."""
    first = index - 2 if text_at(lexemes, index - 1) == "." else index
    end = lexemes[closing].end
    alias = alias_after(lexemes, closing)
    if text_at(lexemes, closing + 1).upper() == "WITH":
        return
    yield Edit(lexemes[first].start, lexemes[first].start, "(SELECT ")
    if alias is None:
        yield Edit(end, end, f") AS {name}({name})", closes=True)
        return
    yield Edit(end, end, ")", closes=True)
    if text_at(lexemes, alias + 1) != "(":
        known = lexemes[alias]
        yield Edit(known.end, known.end, f"({as_name(known)})", closes=True)


def alias_after(lexemes: list[Lexeme], closing: int) -> int | None:
    """Return the index of the alias of the FROM item that ends at `closing`, or None if it has none."""
    alias = closing + (2 if text_at(lexemes, closing + 1).upper() == "AS" else 1)
    return alias if folded_at(lexemes, alias) and lexemes[alias].upper not in _NO_ALIASES else None


def multi_unnest_edits(lexemes: list[Lexeme], index: int, closing: int) -> Iterator[Edit]:
    """Rewrite a multi-argument `unnest` as parallel columns, with row numbers for WITH ORDINALITY."""
    between = commas(lexemes, index + 1, closing)
    if [lexeme.upper for lexeme in lexemes[closing + 1 : closing + 3]] == ["WITH", "ORDINALITY"]:
        # The arrays are named in a subquery, so that each is translated and evaluated once.
        names = [f"__array{number}" for number in range(len(between) + 1)]
        columns = ", ".join(f"unnest({name})" for name in names)
        lengths = ", ".join(f"len({name})" for name in names)
        numbers = f"unnest(generate_series(1, greatest({lengths}))) AS ordinality"
        yield Edit(
            lexemes[index].start, lexemes[index + 1].end, f"(SELECT {columns}, {numbers} FROM (SELECT "
        )
        yield Edit(lexemes[closing].start, lexemes[closing + 2].end, f") AS __arrays({', '.join(names)}))")
        return
    yield Edit(lexemes[index].start, lexemes[index].start, "(SELECT ")
    for comma in between:
        yield Edit(comma.start, comma.end, "), unnest(")
    yield Edit(lexemes[closing].start, lexemes[closing].end, "))")


def _subscript(lexemes: list[Lexeme], opening: int) -> Iterator[Edit]:
    """Shift a vector subscript or slice from 0-based to 1-based."""
    depth = 0
    for lexeme in lexemes[opening:]:
        depth += (lexeme.text in ("[", "(")) - (lexeme.text in ("]", ")"))
        if depth == 0 or (depth == 1 and lexeme.text == ":"):
            yield Edit(lexeme.start, lexeme.start, " + 1", closes=True)
        if depth == 0:
            return


def _function_of_type(lexemes: list[Lexeme], index: int) -> Iterator[Edit]:
    """Rewrite a comparison of a column such as `typinput` with an OID or 0 to use names, which the column holds."""
    if text_at(lexemes, index + 1) in ("=", "<>", "!=") and text_at(lexemes, index + 2) == "0":
        yield Edit(lexemes[index + 2].start, lexemes[index + 2].end, "'-'")
        return
    after = index + 4 if text_at(lexemes, index + 3) == "." else index + 2
    before = index - 4 if text_at(lexemes, index - 1) == "." else index - 2
    if text_at(lexemes, index + 1) == "=" and folded_at(lexemes, after) == "oid":
        yield Edit(lexemes[after].start, lexemes[after].end, "proname")
    elif text_at(lexemes, before + 1) == "=" and folded_at(lexemes, before) == "oid":
        yield Edit(lexemes[before].start, lexemes[before].end, "proname")
        if text_at(lexemes, index + 1) == "::" and folded_at(lexemes, index + 2) == "oid":
            yield Edit(lexemes[index + 1].start, lexemes[index + 2].end, "")


def is_in_from(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether an item is in a FROM clause, as opposed to `trim(x FROM y)` or IS DISTINCT FROM."""
    found = False
    for place in outermost_before(lexemes, index):
        word, before = lexemes[place].upper, text_at(lexemes, place - 1).upper()
        if word in ("SELECT", "UPDATE"):
            return found
        if word in ("WHERE", "ON", "BY", "HAVING", "RETURNING") and not found:
            return False
        if word in ("JOIN", "USING") or (word == "FROM" and before in ("", "(", ")")):
            return True
        found = found or (word == "FROM" and before != "DISTINCT")
    return False
