r"""Strings and identifiers with numeric escapes are written out, since DuckDB has no Unicode escapes.

    E'caf\u00e9', E'caf\xc3\xa9'      'café'
    U&'caf!00e9' UESCAPE '!'          'café'
    U&"caf\00e9"                      "café"

This precedes every other step, so that names, shard keys and long lists are read from plain quotes. Blanks pad the new
text to the length of the old one, which preserves error positions.
"""

from __future__ import annotations

from collections.abc import Iterator
from string import hexdigits

from ....errors import Error, ProgrammingError
from ....lazy import regex
from ....parser.edits import Edit, edited
from ....parser.escapes import escape_string_value, unicode_value
from ....parser.lexer import Kind, Lexeme, read_lexemes
from ....types import quote_identifier, quote_string

_NUMERIC_ESCAPE = regex(r"\\[uUx0-7]")
_ESCAPE_STRING = regex(r"'(?<=\b[eE]')")
_UNICODE_QUOTE = regex(r"""&(?<=[uU]&)['"]""")
_NEXT_LINE = r"[ \t\f]*+(?>--[^\n\r]*+)?+[\n\r](?>\s|--[^\n\r]*+)*+"
"""A string continues in the next one if only this is between them."""
_ESCAPED_PART = regex(rf"(?s){_NEXT_LINE}'((?>[^'\\]|''|\\.)*+)'")
_PLAIN_PART = regex(rf"{_NEXT_LINE}'((?>[^']|'')*+)'")


def without_escapes(sql: str) -> str:
    """Return the SQL with its numeric escapes decoded, or `sql` itself if it has none. Raises errors.Error."""
    # Drivers send bytes and JSON as escape strings with doubled backslashes, which DuckDB reads correctly.
    may_have_escapes = ("&" in sql and _UNICODE_QUOTE.search(sql)) or (
        "\\" in sql and _ESCAPE_STRING.search(sql) and _NUMERIC_ESCAPE.search(sql.replace("\\\\", ""))
    )
    return edited(sql, _edits(sql)) if may_have_escapes else sql


def _edits(sql: str) -> Iterator[Edit]:
    """Yield an edit for each string or identifier with numeric escapes. Raises errors.Error."""
    lexemes = read_lexemes(sql)
    while (lexeme := next(lexemes, None)) is not None:
        try:
            found = _decoded(sql, lexeme)
        except Error as error:
            error.position = lexeme.start + 1
            raise
        if found is not None:
            text, end = found
            yield Edit(lexeme.start, end, text.ljust(end - lexeme.start))
            lexemes = read_lexemes(sql, end)


def _decoded(sql: str, lexeme: Lexeme) -> tuple[str, int] | None:
    """Return the plain form and the end of what begins with a lexeme, or None unless it may have numeric escapes."""
    prefix = sql[lexeme.start : lexeme.start + 3].upper()
    if lexeme.kind is Kind.STRING and prefix.startswith("E'"):
        parts, end = [lexeme.text[2:-1]], lexeme.end
        while part := _ESCAPED_PART.match(sql, end):
            parts, end = [*parts, part[1]], part.end()
        if not any(_NUMERIC_ESCAPE.search(body.replace("\\\\", "")) for body in parts):
            return None
        return quote_string("".join(map(escape_string_value, parts))), end
    if lexeme.kind is Kind.STRING and prefix == "U&'":
        body, end = lexeme.text[3:-1], lexeme.end
        while part := _PLAIN_PART.match(sql, end):
            body, end = body + part[1], part.end()
        escape, end = _escape_character(sql, end)
        return quote_string(unicode_value(body.replace("''", "'"), escape)), end
    if prefix == 'U&"' and (name := next(read_lexemes(sql, lexeme.start + 2))).kind is Kind.QUOTED:
        escape, end = _escape_character(sql, name.end)
        return quote_identifier(unicode_value(name.identifier, escape)), end
    return None


def _escape_character(sql: str, start: int) -> tuple[str, int]:
    """Return the character that a UESCAPE at `start` chooses and the end of the clause, or a backslash and `start`."""
    following = (lexeme for lexeme in read_lexemes(sql, start) if lexeme.kind is not Kind.COMMENT)
    if (word := next(following, None)) is None or word.upper != "UESCAPE":
        return "\\", start
    chosen = next(following, word)
    escape = chosen.string or ""
    if len(escape) != 1 or not escape.isascii() or escape.isspace() or escape in f"{hexdigits}+'\"":
        raise ProgrammingError(
            "invalid Unicode escape character",
            sqlstate="42601",
            hint="Write one character that is no hexadecimal digit, plus sign, quote or blank: UESCAPE '!'.",
        )
    return escape, chosen.end
