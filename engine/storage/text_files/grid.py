"""The first rows of a CSV or JSON file as texts, before anybody has guessed what they mean."""

from __future__ import annotations

import csv
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ...lazy import dataclass
from .sample import Sample

_DELIMITERS = ",;\t|"
_ROWS_TO_JUDGE = 20
_DATE = re.compile(r"\d\d?-\d\d?-\d\d")
"""How dates begin that DuckDB finds in JSON, where it is open what the numbers mean."""
NUMBER = re.compile(r"\s*[+-]?\d[\d.,/:-]*\s*")
"""Matches numbers, dates and times, which are no column names."""
_LINE_END = re.compile(r"\r\n|\n|\r")

NumberedRow = tuple[int, list[str] | None]


@dataclass(frozen=True, slots=True)
class Grid:
    """Rows of equal width. above: the lines that stand above the first of them. later: rows from further behind.

    odd: the first line that has another width, if there is one.
    """

    delimiter: str
    above: tuple[str, ...]
    rows: list[list[str]]
    later: list[list[str]]
    odd: str | None = None

    @property
    def width(self) -> int:
        """How many columns there are."""
        return len(self.rows[0])


def take_grid(sample: Sample, delimiter: str | None = None) -> Grid | None:
    """That of a file whose text is UTF-8; None if no rows can be made out. delimiter: if it is known."""
    texts = [piece.decode("utf-8-sig", "replace") for piece in sample.whole_lines()]
    lines = _LINE_END.split(texts[0])
    if not lines:
        return None
    best: tuple[int, int, str] = (0, 1, ",")
    for candidate in delimiter or _DELIMITERS:
        widths = Counter(map(len, _rows(lines[:_ROWS_TO_JUDGE], candidate)))
        width, count = max(widths.items(), key=lambda found: (found[0] > 1, found[1]), default=(1, 0))
        if width > 1 and (count, width) > best[:2]:
            best = (count, width, candidate)
    _, width, found = best
    start = _line_of_row(lines, found, width)
    some = _rows(lines[start:], found)
    rows = [row for row in some if len(row) == width]
    if not rows:
        return None
    later = [row for text in texts[1:] for row in _rows(_LINE_END.split(text), found) if len(row) == width]
    odd = next((found.join(row) for row in some if len(row) != width), None)
    return Grid(found, tuple(lines[:start]), rows, later, lines[0] if start else odd)


def take_json_grid(sample: Sample) -> Grid | None:
    """That of a JSON file: its first row has the keys of the first object. None if objects cannot be made out."""
    texts = [piece.decode("utf-8-sig", "replace") for piece in sample.whole_lines()]
    first, *others = [[*_objects(text)] for text in texts]
    if not first:
        return None
    keys = list(first[0])
    rows, later = (
        [[_text(one[key]) for key in keys] for one in objects if one.keys() == first[0].keys()]
        for objects in (first, [one for some in others for one in some])
    )
    return Grid(",", (), [keys, *rows], later)


def _objects(text: str) -> Iterator[dict[str, Any]]:
    """The objects that begin a line, or stand in an array. Numbers are texts, so that none loses a digit."""
    decoder = json.JSONDecoder(parse_int=_Number, parse_float=_Number)
    position = text.find("{")
    while position >= 0:
        try:
            found, end = decoder.raw_decode(text, position)
        except (ValueError, RecursionError):
            return
        yield found
        position = text.find("{", end)


class _Number(str):
    """The digits of a number."""

    __slots__ = ()


def _text(value: Any) -> str:
    """What stands for a value in a grid: a number's digits, or a text that DuckDB may take for a date."""
    is_read = isinstance(value, _Number) or (isinstance(value, str) and _DATE.match(value) is not None)
    return str(value) if is_read else ""


def numbered_rows(lines: Iterable[str], delimiter: str, quote: str = '"') -> Iterator[NumberedRow]:
    """Yield each row with the line in which it begins. A row whose quotes are wrong is None."""
    reader = csv.reader(lines, delimiter=delimiter, quotechar=quote, strict=True)
    while True:
        line = reader.line_num + 1
        try:
            yield line, next(reader)
        except StopIteration:
            return
        except csv.Error:
            yield line, None


def _line_of_row(lines: Sequence[str], delimiter: str, width: int) -> int:
    """The line in which the first row of this width begins; a row may have line breaks in quotes."""
    reader = csv.reader(lines, delimiter=delimiter)
    start = 0
    try:
        for row in reader:
            if len(row) == width:
                return start
            start = reader.line_num
    except csv.Error:
        pass
    return 0


def _rows(lines: Sequence[str], delimiter: str) -> list[list[str]]:
    """The rows of these lines, without blank ones."""
    try:
        return [row for row in csv.reader(lines, delimiter=delimiter) if row]
    except csv.Error:
        return []
