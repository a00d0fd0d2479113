"""This module reads the rows of `INSERT … VALUES` by patterns, for all who batch or skip them.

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
from .insert import InsertParts, parse_insert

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


def _insert_of(value: str, resolution: str = "") -> re.Pattern[str]:
    """An INSERT up to the end of its rows of such values. Groups: what stands before them, and the first of them."""
    name = rf"{_NAME}(?:\.{_NAME}){{0,2}}+"
    columns = rf"(?>\({_BLANK}{_NAME}(?>{_BLANK},{_BLANK}{_NAME})*+{_BLANK}\){_BLANK})?+"
    row = rf"\({_BLANK}{value}(?>{_BLANK},{_BLANK}{value})*+{_BLANK}\)"
    return regex(
        rf"({_BLANK}(?i:INSERT{resolution}[ \t\r\n]++INTO)[ \t\r\n]++{name}{_BLANK}{columns}(?i:VALUES){_BLANK})"
        rf"({row})(?>{_BLANK},{_BLANK}{row})*+"
    )


_OF_LITERALS = _insert_of(rf"(?:{_TEXT}|-?[0-9]++(?>\.[0-9]++)?+|{_WORD})")
_OF_CONSTANTS = _insert_of(
    rf"(?:{_TEXT}|[-+]?[\d.]++(?>[eE][-+]?\d++)?+|{_WORD}|(?i:default)|\$\d++|\?)",
    "(?: OR (?:REPLACE|IGNORE))?",
)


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


def insert_head(text: str) -> tuple[str, InsertParts] | None:
    """Return a plain `INSERT INTO … VALUES` up to its first row, and its parts. The rows are not tokenized."""
    if (found := _VALUES.search(text, 0, _LONGEST_HEAD)) is None:
        return None
    head = text[: found.end()]
    parts = parse_insert(f"{head}(NULL)")
    if parts is None or parts.verb != "INSERT INTO" or parts.query != f"{found[0]}(NULL)":
        return None
    return None if parts.alias or parts.by_name or parts.tail else (head, parts)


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


_CELL = regex(
    rf"{_BLANK}('[^']*+(?>''[^']*+)*+'|E'(?>[^'\\]++|''|\\\\)*+'|\$[1-9][0-9]{{0,4}}+|-?[0-9][0-9.]*+(?>e[-+]?[0-9]++)?+"
    rf"|\?|null|true|false|now\(\)|current_timestamp)"
    rf"(?>::([a-z0-9 ]++))?+{_BLANK}(,|\){_BLANK}(?:,{_BLANK}\(|;?{_BLANK}\Z))",
    re.IGNORECASE,
)
"""A value, the type to which it is cast, and what parts it from the next one."""


_CLOCKS = ("now()", "current_timestamp")


@dataclass(frozen=True, slots=True)
class Rows:
    """head: the statement up to its rows. values, casts: by column, as they are written; a cast in small letters.

    clocks: the columns that have `now()` in every row. Their values are given as NULL.
    """

    head: str
    parts: InsertParts
    values: list[list[str]]
    casts: list[frozenset[str]]
    clocks: frozenset[int]

    @property
    def into(self) -> str:
        """The statement up to VALUES."""
        return self.head.rstrip()[: -len("VALUES")]

    @property
    def are_parameters(self) -> bool:
        """Whether there is one row, which consists of the parameters in their order."""
        width = len(self.values)
        return self.values in ([["?"]] * width, [[f"${number + 1}"] for number in range(width)])


def rows_in(sql: str) -> Rows | None:
    """Read an INSERT of constants and parameters, each with an optional cast. Any other text gives None."""
    if (head := insert_head(sql)) is None:
        return None
    cells: list[tuple[str, str | None, str]] = []
    position = len(head[0]) + 1
    while (cell := _CELL.match(sql, position)) is not None:
        cells.append((cell[1], cell[2], cell[3]))
        position = cell.end()
    ends = [index for index, (_, _, behind) in enumerate(cells, 1) if behind != ","]
    if position < len(sql) or not ends or cells[-1][2][-1] == "(":
        return None
    width = ends[0]
    if ends != list(range(width, len(cells) + 1, width)):
        return None
    columns = [cells[at::width] for at in range(width)]
    clocks = frozenset(
        at for at, column in enumerate(columns) if any(one[0].lower() in _CLOCKS for one in column)
    )
    if not all(value.lower() in _CLOCKS for at in clocks for value, _, _ in columns[at]):
        return None
    return Rows(
        *head,
        [["NULL" if at in clocks else value for value, _, _ in column] for at, column in enumerate(columns)],
        [frozenset(cast.strip().lower() for _, cast, _ in column if cast) for column in columns],
        clocks,
    )


def before_constants(text: str) -> str:
    """Return an INSERT up to its rows if only constants and parameters follow, and any other text whole."""
    found = _OF_CONSTANTS.match(text)
    return text if found is None or text[found.end() :].strip(" \t\r\n;") else found[1]
