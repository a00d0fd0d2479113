"""The rows of `INSERT … VALUES` are read with regular expressions, for callers that batch or skip them.

DuckDB parses such a list many times more slowly, using memory of over a hundred times the text's size. A list is
accepted only if each literal equals its text cast to the column's type, and no number is out of range. Few types
qualify, and all uncertain cases are left to DuckDB.
"""

from __future__ import annotations

import re

from ..lazy import dataclass, regex
from ..types import fold
from .insert import InsertParts, parse_insert

_BLANK = r"[ \t\r\n]*+"
_VALUES = regex(rf"\bVALUES{_BLANK}(?=\()", re.IGNORECASE)
_MAX_HEAD_LENGTH = 65_536
LONG_INSERT_LENGTH = 8_192
"""Below this many characters, a real parser is just as fast."""

_NAME = r'(?:[^\W\d]\w*+|"[^"]++")'
_TEXT = r"'[^'\\]*+(?>''[^'\\]*+)*+'"
"""This matches a string without backslashes, which could be byte escapes."""
_WORD = r"(?i:null|true|false)"


def _insert_pattern(value: str, resolution: str = "") -> re.Pattern[str]:
    """Build a pattern for an INSERT whose cells match `value`. It captures the head and the first row."""
    name = rf"{_NAME}(?:\.{_NAME}){{0,2}}+"
    columns = rf"(?>\({_BLANK}{_NAME}(?>{_BLANK},{_BLANK}{_NAME})*+{_BLANK}\){_BLANK})?+"
    row = rf"\({_BLANK}{value}(?>{_BLANK},{_BLANK}{value})*+{_BLANK}\)"
    return regex(
        rf"({_BLANK}(?i:INSERT{resolution}[ \t\r\n]++INTO)[ \t\r\n]++{name}{_BLANK}{columns}(?i:VALUES){_BLANK})"
        rf"({row})(?>{_BLANK},{_BLANK}{row})*+"
    )


_CONSTANT_INSERT = _insert_pattern(
    rf"(?:{_TEXT}|[-+]?[\d.]++(?>[eE][-+]?\d++)?+|{_WORD}|(?i:default)|\$\d++|\?)",
    "(?: OR (?:REPLACE|IGNORE))?",
)


def insert_head(text: str) -> tuple[str, InsertParts] | None:
    """Return the text of an `INSERT INTO … VALUES` before its first row, and its parsed parts; None for other forms.

    The rows are not tokenized.
    """
    if (found := _VALUES.search(text, 0, _MAX_HEAD_LENGTH)) is None:
        return None
    head = text[: found.end()]
    parts = parse_insert(f"{head}(NULL)")
    if parts is None or parts.verb != "INSERT INTO" or parts.query != f"{found[0]}(NULL)":
        return None
    return None if parts.alias or parts.by_name or parts.tail else (head, parts)


def without_rows(text: str) -> str:
    """Replace an INSERT's rows with `(NULL)` if they are constants and parameters. Other SQL is unchanged."""
    found = _CONSTANT_INSERT.match(text)
    return text if found is None else f"{found[1]}(NULL){text[found.end() :]}"


_CELL = regex(
    rf"{_BLANK}('[^']*+(?>''[^']*+)*+'|E'(?>[^'\\]++|''|\\\\)*+'|\$[1-9][0-9]{{0,4}}+|-?[0-9][0-9.]*+(?>e[-+]?[0-9]++)?+"
    rf"|\?|null|true|false|now\(\)|current_timestamp)"
    rf"(?>::([a-z0-9 ]++))?+{_BLANK}(,|\){_BLANK}(?:,{_BLANK}\(|;?{_BLANK}\Z))",
    re.IGNORECASE,
)
"""This captures a value, its optional cast, and the following separator."""


_CLOCKS = ("now()", "current_timestamp")


@dataclass(frozen=True, slots=True)
class Rows:
    """`Rows` holds an INSERT's `head`, which is the text before its rows, and its cells by column.

    `values` are as written, and `casts` are in lowercase. `clocks` are the columns with `now()` in every row, whose
    values are given as NULL.
    """

    head: str
    parts: InsertParts
    values: list[list[str]]
    casts: list[frozenset[str]]
    clocks: frozenset[int]

    @property
    def into(self) -> str:
        """Return the statement's text before VALUES."""
        return self.head.rstrip()[: -len("VALUES")]

    @property
    def are_parameters(self) -> bool:
        """Return whether there is a single row that consists of the parameters in order."""
        width = len(self.values)
        return self.values in ([["?"]] * width, [[f"${number + 1}"] for number in range(width)])


def parse_value_rows(sql: str) -> Rows | None:
    """Parse an INSERT … VALUES of constants and parameters into its head and each column's value texts and casts.

    Any other text gives None.
    """
    if (head := insert_head(sql)) is None:
        return None
    cells: list[tuple[str, str | None, str]] = []
    position = len(head[0]) + 1
    while (cell := _CELL.match(sql, position)) is not None:
        cells.append((cell[1], cell[2], cell[3]))
        position = cell.end()
    ends = [index for index, (_, _, separator) in enumerate(cells, 1) if separator != ","]
    if position < len(sql) or not ends or cells[-1][2][-1] == "(":
        return None
    width = ends[0]
    if ends != list(range(width, len(cells) + 1, width)):
        return None
    columns = [cells[at::width] for at in range(width)]
    clocks = frozenset(
        at for at, column in enumerate(columns) if any(fold(cell[0]) in _CLOCKS for cell in column)
    )
    if not all(fold(value) in _CLOCKS for at in clocks for value, _, _ in columns[at]):
        return None
    return Rows(
        *head,
        [["NULL" if at in clocks else value for value, _, _ in column] for at, column in enumerate(columns)],
        [frozenset(fold(cast.strip()) for _, cast, _ in column if cast) for column in columns],
        clocks,
    )


def before_constants(text: str) -> str:
    """Return an INSERT up to its rows if only constants and parameters follow, and any other text whole."""
    found = _CONSTANT_INSERT.match(text)
    return text if found is None or text[found.end() :].strip(" \t\r\n;") else found[1]
