"""Cursor analysis finds the syntactic context: the cursor's statement, the preceding words and the current word.

It accepts any text, valid or not. `scope.py` resolves names, and `completion.py` produces the candidates.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto

from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import Kind, Lexeme, scan


class Expected(Enum):
    """An `Expected` is the kind of token that is expected at the cursor."""

    START = auto()
    """The cursor is at the first word of a statement."""
    RELATION = auto()
    MEMBER = auto()
    """The cursor follows a name and a dot."""
    TYPE = auto()
    SETTING = auto()
    FILE = auto()
    EXPRESSION = auto()
    """Columns, functions and keywords are possible. This is the default."""
    NOTHING = auto()
    """Nothing can be completed in a number, comment, string or new name."""


@dataclass(frozen=True, slots=True)
class Cursor:
    """A `Cursor` is a position in a statement.

    `statement` holds all its lexemes except comments, and `before` those that precede the current word. `typed` is that
    word up to the cursor, without its quote, and `length` is the number of characters that a completion replaces.
    """

    place: Expected
    statement: Sequence[Lexeme]
    before: Sequence[Lexeme]
    typed: str
    length: int
    offset: int

    def word(self, back: int) -> str:
        """Return the bare word `back` lexemes before the current word, in upper case, or "" if it is no word."""
        return self.before[-back].upper if len(self.before) >= back else ""

    @property
    def qualifier(self) -> tuple[str, ...]:
        """Return the dotted names that qualify the current word."""
        parts: list[str] = []
        index = len(self.before) - 1
        while index > 0 and self.before[index].text == "." and _is_name(self.before[index - 1]):
            parts.insert(0, self.before[index - 1].identifier)
            index -= 2
        return tuple(parts)


_TABLES_FOLLOW = frozenset(
    {"FROM", "JOIN", "INTO", "UPDATE", "TABLE", "DESCRIBE", "SUMMARIZE", "TRUNCATE", "COPY"}
)
_TABLES_END = frozenset(
    {"WHERE", "GROUP", "ORDER", "HAVING", "LIMIT", "SELECT", "SET", "ON", "USING", "BY", "VALUES"}
)
_FROM_IS_NO_CLAUSE_IN = frozenset({"EXTRACT", "TRIM", "SUBSTRING", "OVERLAY"})
_FILES_FOLLOW = frozenset({"FROM", "TO", "JOIN", "COPY", "ATTACH", "DATABASE", "LOAD", "INSTALL"})
_READS_FILES = ("READ_", "PARQUET_", "SNIFF_", "GLOB")


def cursor_in(text: str, offset: int) -> Cursor:
    """Return the completion context at `offset` in SQL: its statement, the partial word and what is expected."""
    lexemes: list[Lexeme] = []
    for lexeme in scan(text):
        if lexeme.text == ";":
            if lexeme.start >= offset:
                break
            lexemes = []
        else:
            lexemes.append(lexeme)
    statement = [lexeme for lexeme in lexemes if lexeme.kind is not Kind.COMMENT]
    before = [lexeme for lexeme in statement if lexeme.start < offset]
    touched = next((lexeme for lexeme in lexemes if lexeme.start < offset <= lexeme.end), None)
    if touched is None:
        return Cursor(_expected_after(before), statement, before, "", 0, offset)
    typed, is_at_end = text[touched.start : offset], offset == touched.end
    if touched.kind is Kind.SYMBOL or (touched.kind in (Kind.STRING, Kind.QUOTED) and is_at_end):
        return Cursor(_expected_after(before), statement, before, "", 0, offset)
    before = before[:-1] if touched.kind is not Kind.COMMENT else before
    if touched.kind is Kind.WORD:
        return Cursor(_expected_after(before), statement, before, typed, len(typed), offset)
    if typed[0] in '"`':
        return Cursor(_expected_after(before), statement, before, typed[1:], len(typed), offset)
    place = Expected.FILE if typed[0] == "'" and _takes_a_file(before) else Expected.NOTHING
    return Cursor(place, statement, before, typed[1:], len(typed) - 1, offset)


def _expected_after(before: Sequence[Lexeme]) -> Expected:
    """Return the kind of token that is expected after these lexemes."""
    if not before:
        return Expected.START
    first, last = before[0].upper, before[-1]
    if last.text == ".":
        return Expected.MEMBER
    if last.text == "::" or (last.upper == "AS" and _enclosing_function(before) in ("CAST", "TRY_CAST")):
        return Expected.TYPE
    if last.upper == "AS":
        return Expected.EXPRESSION if first in ("CREATE", "WITH", "PREPARE") else Expected.NOTHING
    if last.upper in _TABLES_FOLLOW:
        if last.upper == "TABLE" and first == "CREATE":
            return Expected.NOTHING
        is_clause = last.upper != "FROM" or _enclosing_function(before) not in _FROM_IS_NO_CLAUSE_IN
        is_comparison = len(before) > 1 and before[-2].upper == "DISTINCT"
        return Expected.RELATION if is_clause and not is_comparison else Expected.EXPRESSION
    if last.text == "," and _is_in_from_list(before):
        return Expected.RELATION
    if first in ("SET", "RESET", "PRAGMA"):
        is_name = len(before) == 1 or (len(before) == 2 and last.upper in ("GLOBAL", "SESSION", "LOCAL"))
        return Expected.SETTING if is_name else Expected.EXPRESSION
    return Expected.EXPRESSION


def _enclosing_function(before: Sequence[Lexeme]) -> str:
    """Return the upper-case name of the function whose argument list is still open, or ""."""
    opening = _opening(before)
    return before[opening - 1].upper if opening > 0 else ""


def _opening(before: Sequence[Lexeme]) -> int:
    """Return the index of the innermost unclosed parenthesis, or -1."""
    depth = 0
    for index in range(len(before) - 1, -1, -1):
        symbol = before[index].text if before[index].kind is Kind.SYMBOL else ""
        if symbol == ")":
            depth += 1
        elif symbol == "(":
            if depth == 0:
                return index
            depth -= 1
    return -1


def _is_in_from_list(before: Sequence[Lexeme]) -> bool:
    """Return whether a trailing comma separates tables, because no other clause has begun since FROM."""
    depth = 0
    for lexeme in reversed(before):
        symbol = lexeme.text if lexeme.kind is Kind.SYMBOL else ""
        depth += {")": 1, "(": -1}.get(symbol, 0)
        if depth < 0 or (depth == 0 and lexeme.upper in _TABLES_END):
            return False
        if depth == 0 and lexeme.upper in ("FROM", "JOIN"):
            return True
    return False


def _takes_a_file(before: Sequence[Lexeme]) -> bool:
    """Return whether a string after these lexemes is a file name."""
    if before and before[-1].upper in _FILES_FOLLOW:
        return True
    return _enclosing_function(before).startswith(_READS_FILES)


def _is_name(lexeme: Lexeme) -> bool:
    """Return whether a lexeme can be an identifier: a bare word or a quoted name."""
    return lexeme.kind in (Kind.WORD, Kind.QUOTED)
