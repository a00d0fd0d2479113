"""The head of an `INSERT … VALUES` is parsed without its rows, and the rows of a short one are described.

`value_lists.py` scans long lists.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ..lazy import dataclass, regex
from ..types import fold
from .insert import InsertParts, parse_insert
from .parameter_sources import value_rows
from .value_lists import before_constants

_VALUES = regex(r"\bVALUES[ \t\r\n]*+(?=\()", re.IGNORECASE)
_MAX_HEAD_LENGTH = 65_536
_CONSTANT = regex(
    r"('[^']*+(?>''[^']*+)*+'|[-+]?[0-9.]++(?>e[-+]?[0-9]++)?+|\$[1-9][0-9]*+|\?|null|true|false)(?>::([a-z0-9 ]++))?+",
    re.IGNORECASE,
)
"""This captures a literal or parameter, and its optional cast."""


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


@dataclass(frozen=True, slots=True)
class Rows:
    """`Rows` holds an INSERT's `head`, which is the text before its rows, and its cells by column.

    `values` are as written, and `casts` are in lowercase.
    """

    head: str
    parts: InsertParts
    values: list[list[str]]
    casts: list[frozenset[str]]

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
    """Parse an INSERT that ends with its VALUES of literals and parameters. Any other text gives None."""
    if (head := insert_head(sql)) is None or not (rows := _final_rows(sql)) or len({*map(len, rows)}) > 1:
        return None
    columns = [
        [*filter(None, (_CONSTANT.fullmatch(cell or "") for cell in cells))]
        for cells in zip(*rows, strict=True)
    ]
    if not columns or any(len(column) < len(rows) for column in columns):
        return None
    values = [[cell[1] for cell in column] for column in columns]
    return Rows(
        *head, values, [frozenset(fold(cell[2].strip()) for cell in column if cell[2]) for column in columns]
    )


def inserts_constants(sql: str) -> bool:
    """Return whether an INSERT ends with VALUES that has only DEFAULT, literals and parameters, and no cast."""
    if (head := before_constants(sql)) is not sql:
        return len(_final_rows(f"{head}(NULL)")) == 1
    found = [_CONSTANT.fullmatch(cell or "null") for row in _final_rows(sql) for cell in row]
    return bool(found) and all(cell is not None and not cell[2] for cell in found)


def _final_rows(sql: str) -> Sequence[Sequence[str | None]]:
    """Return the rows of an INSERT that ends with its VALUES, and none for other statements."""
    parts = parse_insert(sql)
    return () if parts is None or parts.tail.strip() else value_rows(parts)
