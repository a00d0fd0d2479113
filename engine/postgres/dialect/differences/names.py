"""Unaliased columns are named as in PostgreSQL, and names that DuckDB reserves are quoted."""

from __future__ import annotations

from collections.abc import Iterator

from ....parser.brackets import find_word
from ....parser.classify import StatementKind
from ....parser.edits import Edit, text_at
from ....parser.lexer import Kind, Lexeme
from ..additions.reserved_words import WORDS, as_name, quote_reserved_names
from ..column_names import implicit_aliases, select_items
from .statement import Statement

_CLOCK_KEYWORDS = frozenset({"CURRENT_DATE", "CURRENT_TIME", "CURRENT_TIMESTAMP", "LOCALTIMESTAMP"})
_NO_ALIASES = frozenset({"NULL", "TRUE", "FALSE"}) | _CLOCK_KEYWORDS


def names(statement: Statement) -> Iterator[Edit]:
    """Add aliases to calls and casts in every select list, and to all unnamed top-level columns.

    DuckDB would otherwise name them after the translated text.
    """
    lexemes, places = statement.lexemes, set[int]()
    for place, text in implicit_aliases(lexemes):
        places.add(place)
        yield Edit(place, place, text, closes=True)
    begin = find_word(lexemes, "SELECT" if statement.kind is StatementKind.QUERY else "RETURNING")
    if begin is None:
        return
    for first, last in select_items(lexemes, begin + 1):
        if first >= last or lexemes[last - 1].end in places or _is_named(lexemes, first, last):
            continue
        end = lexemes[last - 1].end
        is_case = lexemes[first].upper == "CASE" and lexemes[last - 1].upper == "END"
        yield Edit(end, end, f' AS "{"case" if is_case else "?column?"}"', closes=True)


def quoted(statement: Statement) -> Iterator[Edit]:
    """Quote the names that only DuckDB reserves, such as a column `at`, which tools leave unquoted."""
    lexemes = statement.lexemes
    places = [index for index, lexeme in enumerate(lexemes) if index and lexeme.upper in WORDS]
    starts = {edit.start for edit in quote_reserved_names(lexemes)} if places else set[int]()
    for index in places:
        lexeme, before = lexemes[index], lexemes[index - 1].upper or lexemes[index - 1].text
        begins_query = before in ("(", "AS") and text_at(lexemes, index + 1).upper() == "FROM"
        is_join = text_at(lexemes, index + 2).upper() == "JOIN" and lexeme.upper == "ASOF"
        if (lexeme.start in starts and not (begins_query or is_join)) or _is_defined(statement, index):
            yield Edit(lexeme.start, lexeme.end, as_name(lexeme))


def star(statement: Statement, index: int) -> Iterator[Edit]:
    """Remove the schema from `schema.table.*`, which DuckDB cannot parse."""
    lexemes = statement.lexemes
    if index >= 4 and lexemes[index - 1].text == lexemes[index - 3].text == ".":
        yield Edit(lexemes[index - 4].start, lexemes[index - 2].start, "")


def _is_defined(statement: Statement, index: int) -> bool:
    """Return whether a CREATE or ALTER TABLE has a column name at this index."""
    if statement.kind is StatementKind.ALTER:
        return statement.lexemes[index - 1].upper in ("COLUMN", "ADD", "ALTER", "RENAME", "EXISTS")
    if statement.kind is not StatementKind.CREATE_TABLE:
        return False
    before = [lexeme.upper or lexeme.text for lexeme in statement.lexemes[:index]]
    is_listed = before[-1] in ("(", ",") and before.count("(") - before.count(")") == 1
    return is_listed and "AS" not in before[: before.index("(")]


def _is_named(lexemes: list[Lexeme], first: int, last: int) -> bool:
    """Return whether an item is a column, is a star, or ends with an alias."""
    final = lexemes[last - 1]
    if last - first == 1 and final.upper in _CLOCK_KEYWORDS:
        return True
    if final.text == "*" or final.upper in _NO_ALIASES or final.upper == "END":
        return final.text == "*"
    if final.kind not in (Kind.WORD, Kind.QUOTED):
        return final.text == "]" and lexemes[first].kind in (Kind.WORD, Kind.QUOTED)
    before = lexemes[last - 2] if last - first > 1 else None
    return before is None or before.kind is not Kind.SYMBOL or text_at(lexemes, last - 2) in (")", "]", ".")
