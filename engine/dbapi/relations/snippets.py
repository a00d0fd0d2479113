"""SQL snippets passed to relation methods, such as conditions and column lists, are inspected before use.

A snippet that `checked_fragment` returns can be embedded without changing the meaning of the surrounding SQL. DuckDB
checks whether it is valid.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from ...errors import ProgrammingError
from ...parser.lexer import Kind, Lexeme, significant
from ...parser.names import name_at
from ...types import fold, quote_identifier
from ..exceptions import ParserException

_OPENING, _CLOSING = frozenset("([{"), frozenset(")]}")
_NAMES = (Kind.WORD, Kind.QUOTED)


def checked_fragment(text: object) -> str:
    """Return an SQL fragment without surrounding comments, after checking that it is safe to embed.

    Raises ParserException if it is empty, or has a semicolon, unbalanced brackets or an unclosed quote.
    """
    if not isinstance(text, str):
        raise ParserException(f"expected an SQL string or an Expression, got {type(text).__name__}")
    lexemes, depth = significant(text), 0
    for lexeme in lexemes:
        depth += (lexeme.text in _OPENING) - (lexeme.text in _CLOSING)
        if depth < 0 or lexeme.text == ";" or lexeme.kind is Kind.UNFINISHED:
            raise ParserException(f'syntax error at or near "{lexeme.text}" in: {text}')
    if depth or not lexemes:
        raise ParserException(f"syntax error at the end of: {text!r}")
    return text[lexemes[0].start : lexemes[-1].end]


def outermost(lexemes: list[Lexeme]) -> Iterator[tuple[int, Lexeme]]:
    """Yield the lexemes outside all brackets, each with its index. The brackets themselves are left out."""
    depth = 0
    for index, lexeme in enumerate(lexemes):
        depth += lexeme.text in _OPENING
        if depth == 0:
            yield index, lexeme
        depth -= lexeme.text in _CLOSING


def split_list(text: str) -> list[str]:
    """Split SQL text at the commas outside of brackets, and return the non-empty items."""
    commas = [lexeme.start for _, lexeme in outermost(significant(text)) if lexeme.text == ","]
    parts = (text[start + 1 : end] for start, end in pairwise([-1, *commas, len(text)]))
    return [checked_fragment(part) for part in parts if significant(part)]


def bare_names(text: str) -> list[str] | None:
    """Return the names in a list of bare identifiers, or None if it contains anything else."""
    items = [significant(item) for item in split_list(text)]
    if all(len(item) == 1 and item[0].kind in _NAMES for item in items):
        return [item[0].identifier for item in items]
    return None


def identifiers_in(text: str) -> set[str]:
    """Return the set of words and quoted identifiers in an SQL fragment, in lower case."""
    return {fold(lexeme.identifier) for lexeme in significant(text) if lexeme.kind in _NAMES}


def depends_on_column_set(text: str) -> bool:
    """Return whether extra columns could change a snippet's meaning: it has a star, COLUMNS or a position."""
    before = ["", ""]
    for lexeme in significant(text):
        is_star = lexeme.text.startswith("*") and before[-1] in ("", ",", ".", "(", "DISTINCT")
        if (is_star and before[-2:] != ["COUNT", "("]) or "#" in lexeme.text or lexeme.upper == "COLUMNS":
            return True
        before.append(lexeme.upper or lexeme.text)
    return False


def qualified(name: object) -> tuple[str, ...]:
    """Split a table name into its parts. A name that would need quotes, such as `my table`, is a single part."""
    if not isinstance(name, str) or not name:
        raise ProgrammingError(f"invalid table name {name!r}", sqlstate="42602")
    lexemes = significant(name)
    found = name_at(lexemes, 0)
    is_whole = found is not None and found[1] == len(lexemes) and lexemes[-1].end == len(name.rstrip())
    return found[0] if found is not None and is_whole else (name,)


def quoted(name: object) -> str:
    """Return a table name as quoted SQL."""
    return ".".join(map(quote_identifier, qualified(name)))
