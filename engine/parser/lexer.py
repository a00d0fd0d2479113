"""The lexer splits DuckDB SQL into lexemes with their offsets.

It never fails and is lossless: the lexemes and the whitespace between them reproduce the text. It understands quotes,
dollar quotes, escape strings and nested comments, and so ignores semicolons and keywords inside them. At about half a
microsecond per lexeme, it can run before the plan cache.

sqlglot and DuckDB check the grammar; modules such as `classify.py` and `clauses.py` interpret the lexemes.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from enum import IntEnum
from functools import lru_cache
from itertools import islice

from ..errors import Error
from ..lazy import dataclass, regex
from .escapes import escape_string_value


class Kind(IntEnum):
    """These are the kinds of lexeme. UNFINISHED is an unterminated quote or comment."""

    WORD = 1
    QUOTED = 2
    STRING = 3
    NUMBER = 4
    PARAMETER = 5
    SYMBOL = 6
    COMMENT = 7
    UNFINISHED = 8


@dataclass(frozen=True, slots=True)
class Lexeme:
    """A `Lexeme` is one token with its kind, text and 0-based character offset."""

    kind: Kind
    text: str
    start: int

    @property
    def end(self) -> int:
        """Return the offset just after the lexeme."""
        return self.start + len(self.text)

    @property
    def upper(self) -> str:
        """Return a bare word in uppercase, or an empty string for other kinds, for comparison with keywords."""
        return self.text.upper() if self.kind is Kind.WORD else ""

    @property
    def identifier(self) -> str:
        """Return the text with any identifier quotes removed."""
        if self.kind is not Kind.QUOTED:
            return self.text
        quote = self.text[0]
        return self.text[1:-1].replace(quote + quote, quote)

    @property
    def value(self) -> str:
        """Return the unquoted text of a string, name or number."""
        return self.identifier if (string := self.string) is None else string

    @property
    def string(self) -> str | None:
        """Return a string literal's value, or None for other lexemes, bit and `U&` strings, and invalid escapes."""
        if self.kind is not Kind.STRING:
            return None
        if self.text[0] == "'":
            return self.text[1:-1].replace("''", "'")
        if self.text[0] == "$":
            return self.text[self.text.index("$", 1) + 1 : self.text.rindex("$", 0, -1)]
        if self.text[0] in "eE":
            with suppress(Error):
                return escape_string_value(self.text[2:-1])
        return None


# As in DuckDB, non-ASCII and most control characters are letters, except for this whitespace. Any difference from
# DuckDB's tokenizer would let an attacker hide a statement from the checks that precede it.
_BLANKS = r"\t-\r \xa0\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff"
_LETTER = rf"[^{_BLANKS}!-@\[-^`{{-~]"
_NAME = rf"[^{_BLANKS}!-#%-/:-@\[-^`{{-~]"
"""This matches letters, digits and `$`. Negated character classes compile a hundred times faster."""
_TAG = rf"[^{_BLANKS}!-/:-@\[-^`{{-~]"
_DIGITS = "[0-9]+(?:_[0-9]+)*"

# `_GROUP_KINDS` maps a match's `lastindex` to its kind. Prefixed strings take precedence over words. A sign after `=`
# belongs to the value, as in DuckDB.
PATTERN = re.compile(
    rf"""
      ((?!(?:[eExX]|[uU]&)'){_LETTER}{_NAME}*)
    | ("[^"]*(?:""[^"]*)*"|`[^`]*(?:``[^`]*)*`)
    | ((?:[uU]&|[xX])?'[^']*(?:''[^']*)*' | [eE]'[^'\\]*(?:(?:''|\\.)[^'\\]*)*'
        | \$(?P<tag>(?:{_LETTER}{_TAG}*)?)\$.*?\$(?P=tag)\$)
    | ({_DIGITS}(?:\.(?!\.)(?:{_DIGITS})?)?(?:[eE][+-]?{_DIGITS})?|\.{_DIGITS}(?:[eE][+-]?{_DIGITS})?)
    | (\$(?:[0-9]+|{_LETTER}{_TAG}*)|\?[0-9]*)
    | (--[^\n\r]*)
    | (/\*)
    | ((?:[eExX]|[uU]&)?'|["`]|\$(?:{_LETTER}{_TAG}*)?\$)
    | (=(?=[-+]) | [-+*/<>=~!@\#%^&|:]+?(?=--|/\*|[^-+*/<>=~!@\#%^&|:]|$)|.)
    """,
    re.VERBOSE | re.DOTALL,
)
_GROUP_KINDS = {
    1: Kind.WORD,
    2: Kind.QUOTED,
    3: Kind.STRING,
    5: Kind.NUMBER,
    6: Kind.PARAMETER,
    7: Kind.COMMENT,
    10: Kind.SYMBOL,
}
_COMMENT_MARK = regex(r"/\*|\*/")
_PLAIN_START = re.compile(r"[ \n]*([A-Za-z]+)(?:[ \n;]|\Z)")
_BLANK = re.compile(rf"[{_BLANKS}]*")
_PLAIN_LEXEMES = r"""
      [0-9(),.\ ]{0,64}[(),](?>\ ?'[^']*+')?+
    | [(),=*+<>%!|&~^@\#\[\]{}.]++
    | (?>[0-9][0-9A-Za-z_.]*+|[A-Za-z_][0-9A-Za-z_]*+)(?![$'\x80-\U0010ffff])
    | '[^']*+' | "[^"]*+" | :: | -(?!-) | /(?!\*) | [$?][0-9]++ | \?
"""
"""This excludes a word or number before a quote or a dollar sign, since it may end with the prefix of a string.

The first alternative only saves time: it takes several cells of a list at once.
"""
_PLAIN = regex(rf"(?>[ \t\r\n]*+(?>{_PLAIN_LEXEMES}))*+", re.VERBOSE)


SHORT_TEXT_LENGTH = 1024
"""A shorter statement is best tokenized whole, since all its readers share the lexemes."""
_CACHED_TEXTS = 32
_CACHED_LONG_TEXTS = 2
_LONG_TEXT_LENGTH = 16_384


def scan(text: str) -> list[Lexeme]:
    """Return all lexemes of `text` in order, including comments but not whitespace."""
    return list(_scan_cached(text) if len(text) <= _LONG_TEXT_LENGTH else _scan_long_cached(text))


@lru_cache(maxsize=_CACHED_TEXTS)
def _scan_cached(text: str) -> tuple[Lexeme, ...]:
    """Lex a text with caching, because several parts of the planner scan the same statement."""
    return tuple(read_lexemes(text))


@lru_cache(maxsize=_CACHED_LONG_TEXTS)
def _scan_long_cached(text: str) -> tuple[Lexeme, ...]:
    """Lex a long text with a smaller cache, because lexemes take more memory than their text."""
    return tuple(read_lexemes(text))


def read_lexemes(text: str, position: int = 0) -> Iterator[Lexeme]:
    """Yield the lexemes from `position` onward, lazily and without caching."""
    length = len(text)
    while True:
        blank = _BLANK.match(text, position)
        position = blank.end() if blank else position
        if position >= length:
            return
        found = PATTERN.match(text, position)
        group = found.lastindex if found else None
        if found is None or group is None:
            end, kind = position + 1, Kind.SYMBOL
        elif group == 8:
            end, kind = _end_of_comment(text, position)
        elif group == 9:
            end, kind = length, Kind.UNFINISHED
        else:
            end, kind = found.end(), _GROUP_KINDS.get(group, Kind.STRING)
        yield Lexeme(kind, text[position:end], position)
        position = end


def skip_plain(text: str, position: int) -> int:
    """Return the end of some lexemes after `position` that are no semicolon, backslash, single colon or comment.

    Both positions are between lexemes. This skips a long list of values many times faster than the lexer reads it.
    """
    found = _PLAIN.match(text, position)
    return position if found is None else found.end()


def first_word(text: str) -> str:
    """Return the word that a statement begins with, in upper case, or an empty string. The rest is not tokenized."""
    if plain := _PLAIN_START.match(text):
        return plain[1].upper()
    return "".join(lexeme.upper for lexeme in leading(text, 1))


def leading(text: str, count: int) -> list[Lexeme]:
    """Return the first lexemes of a statement, after comments of any length. The rest is not tokenized."""
    return list(
        islice(
            (
                lexeme
                for lexeme in read_lexemes(text)
                if lexeme.kind is not Kind.COMMENT and lexeme.text != ";"
            ),
            count,
        )
    )


def significant(text: str) -> list[Lexeme]:
    """Return the lexemes of `text` without comments."""
    return [lexeme for lexeme in scan(text) if lexeme.kind is not Kind.COMMENT]


def _end_of_comment(text: str, start: int) -> tuple[int, Kind]:
    """Return the end and kind of the block comment at `start`. Comments nest, as in DuckDB and PostgreSQL."""
    depth = 0
    for mark in _COMMENT_MARK.finditer(text, start):
        depth += 1 if mark.group() == "/*" else -1
        if depth == 0:
            return mark.end(), Kind.COMMENT
    return len(text), Kind.UNFINISHED


def matching_parenthesis(lexemes: list[Lexeme], opening: int) -> int | None:
    """Return the index of the parenthesis that closes the one at `opening`, or None."""
    depth = 0
    for index in range(opening, len(lexemes)):
        symbol = lexemes[index].text if lexemes[index].kind is Kind.SYMBOL else ""
        if symbol == "(":
            depth += 1
        elif symbol == ")":
            depth -= 1
            if depth == 0:
                return index
    return None
