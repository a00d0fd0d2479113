"""A sample of a CSV or JSON file is parsed into rows of raw text, without inferring types."""

from __future__ import annotations

import csv
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ..lazy import dataclass
from .sample import Sample

_DELIMITERS = ",;\t|"
_ROWS_TO_SNIFF = 20
_DATE = re.compile(r"\d\d?-\d\d?-\d\d")
"""This matches the start of JSON strings that DuckDB reads as dates although their field order is ambiguous."""
NUMBER = re.compile(r"\s*[+-]?\d[\d.,/:-]*\s*")
"""This matches numbers, dates and times, which are not column names."""
_LINE_END = re.compile(r"\r\n|\n|\r")

NumberedRow = tuple[int, list[str] | None]


@dataclass(frozen=True, slots=True)
class Grid:
    """A `Grid` holds sampled rows of equal width.

    `above` has the lines before the first row, and `later` has rows from further into the file. `odd` is the first line
    of a different width, if any.
    """

    delimiter: str
    above: tuple[str, ...]
    rows: list[list[str]]
    later: list[list[str]]
    odd: str | None = None

    @property
    def width(self) -> int:
        """Return the number of columns."""
        return len(self.rows[0])


def parse_csv_grid(sample: Sample, delimiter: str | None = None) -> Grid | None:
    """Parse a sample of UTF-8 CSV, guessing the delimiter if none is given. Return None if it has no rows."""
    texts = [piece.decode("utf-8-sig", "replace") for piece in sample.whole_lines()]
    lines = _LINE_END.split(texts[0])
    if not lines:
        return None
    best: tuple[int, int, str] = (0, 1, ",")
    for candidate in delimiter or _DELIMITERS:
        widths = Counter(map(len, _rows(lines[:_ROWS_TO_SNIFF], candidate)))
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


def parse_json_grid(sample: Sample) -> Grid | None:
    """Parse a JSON sample into a grid headed by the first object's keys. Return None if it has no objects."""
    texts = [piece.decode("utf-8-sig", "replace") for piece in sample.whole_lines()]
    first, *others = [[*_objects(text)] for text in texts]
    if not first:
        return None
    keys = list(first[0])
    rows, later = (
        [[_text(record[key]) for key in keys] for record in objects if record.keys() == first[0].keys()]
        for objects in (first, [item for some in others for item in some])
    )
    return Grid(",", (), [keys, *rows], later)


def _objects(text: str) -> Iterator[dict[str, Any]]:
    """Yield the objects of JSON lines or a JSON array. Numbers stay strings, so that they lose no digits."""
    decoder = json.JSONDecoder(parse_int=_Number, parse_float=_Number)
    position = text.find("{")
    while position >= 0:
        try:
            found, end = decoder.raw_decode(text, position)
        except ValueError, RecursionError:
            return
        yield found
        position = text.find("{", end)


class _Number(str):
    """This type marks a string as the text of a JSON number."""

    __slots__ = ()


def _text(value: Any) -> str:
    """Return the grid cell for a JSON value: the text of a number or possible date, and "" otherwise."""
    is_read = isinstance(value, _Number) or (isinstance(value, str) and _DATE.match(value) is not None)
    return str(value) if is_read else ""


def numbered_rows(lines: Iterable[str], delimiter: str, quote: str = '"') -> Iterator[NumberedRow]:
    """Parse CSV lines, and yield (first line number, fields) per row, with None for badly quoted fields."""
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
    """Return the index of the line where the first row of this width begins. Quoted values may span lines."""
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
    """Parse lines into rows, skipping blank ones."""
    try:
        return [row for row in csv.reader(lines, delimiter=delimiter) if row]
    except csv.Error:
        return []
