"""These functions find the words and names in any piece of SQL, outside its strings and comments."""

from __future__ import annotations

from itertools import pairwise

from ..types import fold
from .lexer import Kind, Lexeme, matching_parenthesis, significant
from .names import name_at
from .references import References, references
from .text_cache import cached_by_text

VALUE_FUNCTIONS = frozenset(
    {"user", "session_user", "localtime", "localtimestamp"}
    | {f"current_{name}" for name in ("catalog", "date", "role", "schema", "time", "timestamp", "user")}
)
"""DuckDB calls these functions without parentheses, unless a column or an alias has their name."""
_QUERY_WORDS = frozenset({"SELECT", "FROM", "WITH"})
"""In DDL, these words indicate an embedded query."""
_WITH_FROM = frozenset({"EXTRACT", "OVERLAY", "SUBSTRING", "TRIM"})


def identifiers(sql: str) -> set[str]:
    """Return the lowercase, unquoted text of every lexeme in SQL, as a superset of the names that it uses.

    Operators count, since a macro may be named like one.
    """
    return {fold(lexeme.identifier) for lexeme in significant(sql)}


def keywords(sql: str) -> set[str]:
    """Return the set of unquoted words in SQL, both keywords and names, in uppercase."""
    return {lexeme.upper for lexeme in significant(sql)}


@cached_by_text
def references_in(sql: str) -> References:
    """Return the relations, functions, sequences and types that a text uses."""
    return references(significant(sql))


def referenced_tables(sql: str) -> list[tuple[tuple[str, ...], int]]:
    """Return the name after each REFERENCES, with the position of that keyword."""
    lexemes = significant(sql)
    found = (
        (name_at(lexemes, at + 1), lexeme)
        for at, lexeme in enumerate(lexemes)
        if lexeme.upper == "REFERENCES"
    )
    return [(name[0], lexeme.start + 1) for name, lexeme in found if name is not None]


def first_parentheses(sql: str) -> str:
    """Return the first pair of parentheses with what they enclose, or an empty string."""
    lexemes = significant(sql)
    opening = next((at for at, lexeme in enumerate(lexemes) if lexeme.text == "("), len(lexemes))
    end = matching_parenthesis(lexemes, opening)
    return "" if end is None else sql[lexemes[opening].start : lexemes[end].end]


def calls_and_operators(sql: str) -> list[str]:
    """Return every symbol, and every name before a parenthesis: the operators and functions that SQL may call."""
    pairs = pairwise(significant(sql))
    return [lexeme.identifier for lexeme, after in pairs if lexeme.kind is Kind.SYMBOL or after.text == "("]


def calls_in_definition(sql: str) -> list[tuple[str, str | None]] | None:
    """Return (lowercase function name, leading string argument or None) for each call in a DDL statement.

    The result is None if the text may contain a query, or ends inside a quote.
    """
    lexemes = significant(sql)
    if any(_begins_query(lexemes, at) or lexeme.kind is Kind.UNFINISHED for at, lexeme in enumerate(lexemes)):
        return None
    return [
        (fold(lexeme.identifier), _string_at(lexemes, at + 2))
        for at, (lexeme, after) in enumerate(pairwise(lexemes))
        if after.text == "(" and lexeme.kind in (Kind.WORD, Kind.QUOTED)
    ]


def _begins_query(lexemes: list[Lexeme], index: int) -> bool:
    """Return whether the word at `index` of a DDL statement may begin a query."""
    word = lexemes[index].upper
    if word not in _QUERY_WORDS:
        return False
    before = [lexeme.upper for lexeme in lexemes[max(index - 2, 0) : index]]
    after = [lexeme.upper or lexeme.text for lexeme in lexemes[index + 1 : index + 3]]
    if word == "WITH":
        is_clause = before[-1:] in (["COLOCATE"], ["START"], ["RESTART"]) or after[:1] in (
            ["("],
            ["="],
            ["&&"],
        )
        return not is_clause and after != ["TIME", "ZONE"]
    if word == "SELECT":
        return True
    return (
        before not in (["IS", "DISTINCT"], ["NOT", "DISTINCT"])
        and _function_around(lexemes, index) not in _WITH_FROM
    )


def _function_around(lexemes: list[Lexeme], index: int) -> str:
    """Return the word before the innermost parenthesis around a lexeme."""
    depth = 0
    for at in range(index - 1, 0, -1):
        depth += (lexemes[at].text == ")") - (lexemes[at].text == "(")
        if depth < 0:
            return lexemes[at - 1].upper
    return ""


def _string_at(lexemes: list[Lexeme], index: int) -> str | None:
    """Return the value of the plain string literal at `index`, or None."""
    found = lexemes[index] if index < len(lexemes) else None
    if found is None or found.kind is not Kind.STRING or not found.text.startswith("'"):
        return None
    return found.value
