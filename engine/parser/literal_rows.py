"""The rows of a long `INSERT … VALUES` whose values are all literals, read without a parser.

DuckDB takes many times as long to parse such a list, and memory of more than a hundred times the text. Promises: a list
is read only if each literal means the same as its text cast to the column's type, and no number is out of range. So the
types are few, and what is not certain is left to DuckDB.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import islice

from ..lazy import dataclass, regex

_NULL = "[nN][uU][lL][lL]"
_BLANK = r"[ \t\r\n]*+"
_VALUES = regex(rf"\bVALUES{_BLANK}(?=\()", re.IGNORECASE)
_LONGEST_HEAD = 65_536
LONG = 8_192
"""Characters. Below it a parser is as fast."""
_STRING = r"'([^']*+(?>''[^']*+)*+)'"
_LITERALS = {
    "TINYINT": r"(-?(?:1[01][0-9]|[0-9]{1,2}))",
    "SMALLINT": r"(-?[0-2]?[0-9]{1,4})",
    "INTEGER": r"(-?(?:20[0-9]{8}|[01]?[0-9]{1,9}))",
    "BIGINT": r"(-?[0-9]{1,18})",
    # Up to 15 digits there is one way to round. A negative zero is none as a number, and would be one as a text.
    "DOUBLE": r"((?:-(?=[0-9.]*[1-9]))?(?=[0-9.]{1,16}+(?![0-9.]))[0-9]++(?:\.[0-9]++)?)",
    "BOOLEAN": r"((?i:true|false))",
}
_TEXTS = frozenset({"VARCHAR", "DATE", "TIME", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE", "UUID"})
_DECIMAL = regex(r"DECIMAL\(([0-9]+),([0-9]+)\)")

_NAME = r'(?:[^\W\d]\w*+|"[^"]++")'
_TEXT = r"'[^'\\]*+(?>''[^'\\]*+)*+'"
"""Without a backslash, which could be that of bytes."""
_WORD = r"(?i:null|true|false)"


def _insert_of(value: str) -> re.Pattern[str]:
    """An INSERT up to the end of its rows of such values. Groups: what stands before them, and the first of them."""
    name = rf"{_NAME}(?:\.{_NAME}){{0,2}}+"
    columns = rf"(?>\({_BLANK}{_NAME}(?>{_BLANK},{_BLANK}{_NAME})*+{_BLANK}\){_BLANK})?+"
    row = rf"\({_BLANK}{value}(?>{_BLANK},{_BLANK}{value})*+{_BLANK}\)"
    return regex(
        rf"({_BLANK}(?i:INSERT[ \t\r\n]++INTO)[ \t\r\n]++{name}{_BLANK}{columns}(?i:VALUES){_BLANK})"
        rf"({row})(?>{_BLANK},{_BLANK}{row})*+"
    )


_OF_LITERALS = _insert_of(rf"(?:{_TEXT}|-?[0-9]++(?>\.[0-9]++)?+|{_WORD})")
_OF_CONSTANTS = _insert_of(rf"(?:{_TEXT}|[-+]?[\d.]++(?>[eE][-+]?\d++)?+|{_WORD}|(?i:default)|\$\d++|\?)")


@dataclass(frozen=True, slots=True)
class Listed:
    """A list of rows. begin: the offset of the first. types: of its columns, as DuckDB names them."""

    text: str
    begin: int
    types: tuple[str, ...]

    @property
    def has_quotes(self) -> bool:
        """Whether there are texts with doubled quotes, which `rows` leaves doubled."""
        return "''" in self.text

    def is_certain(self) -> bool:
        """Whether nothing but rows of certain literals stands there."""
        patterns = _patterns(self.types)
        return patterns is not None and patterns[1].fullmatch(self.text, self.begin) is not None

    def rows(self, count: int) -> Iterator[Sequence[tuple[str | None, ...]]]:
        """The literals' texts, None for NULL, in pieces of so many rows. For a list that `is_certain`."""
        patterns = _patterns(self.types)
        found = iter(()) if patterns is None else patterns[0].finditer(self.text, self.begin)
        while some := [row.groups() for row in islice(found, count)]:
            yield some


def first_row(text: str) -> int | None:
    """The offset of the first row of a VALUES list; None if the text does not come to one soon."""
    found = _VALUES.search(text, 0, _LONGEST_HEAD)
    return None if found is None else found.end()


def with_first_row(text: str) -> str | None:
    """A long INSERT of plain literals with the first of its rows alone; None for any other text.

    Whatever does not depend on the values can be found out by it. Texts that could be arrays or bytes are not plain.
    """
    if len(text) < LONG or "\\" in text or "{" in text:
        return None
    found = _OF_LITERALS.match(text)
    if found is None or text[found.end() :].strip(" \t\r\n") not in ("", ";"):
        return None
    return found[1] + found[2]


def without_rows(text: str) -> str:
    """An INSERT with NULL in the place of its rows, if they are constants and parameters; else the text as it is."""
    found = _OF_CONSTANTS.match(text)
    return text if found is None else f"{found[1]}(NULL){text[found.end() :]}"


@lru_cache(maxsize=64)
def _patterns(types: tuple[str, ...]) -> tuple[re.Pattern[str], re.Pattern[str]] | None:
    """One row, and a whole list; None if there is a type whose literals are not certain."""
    literals = [_literal(type_) for type_ in types]
    if None in literals:
        return None
    values = f"{_BLANK},{_BLANK}".join(f"(?:{literal}|{_NULL})" for literal in literals)
    row = rf"\({_BLANK}{values}{_BLANK}\)"
    whole = re.sub(r"(?<!\\)\((?!\?)", "(?:", row)
    return re.compile(row), re.compile(rf"{whole}(?>{_BLANK},{_BLANK}{whole})*+{_BLANK};?{_BLANK}")


def _literal(type_: str) -> str | None:
    """The pattern of the literals of a column, whose text is its one group."""
    if type_ in _TEXTS:
        return _STRING
    decimal = _DECIMAL.fullmatch(type_)
    if decimal is None:
        return _LITERALS.get(type_)
    scale = int(decimal[2])
    whole = min(int(decimal[1]) - scale, 18)
    fraction = rf"(?:\.[0-9]{{1,{scale}}})?" if scale else ""
    return rf"(-?[0-9]{{1,{whole}}}{fraction})" if whole else None
