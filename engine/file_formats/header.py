"""A CSV file's header is located, even below a title, and matched to a table's columns."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import nullcontext
from io import StringIO
from pathlib import Path

from ..lazy import dataclass
from ..types import quote_string
from .grid import NUMBER, numbered_rows, parse_csv_grid
from .sample import Sample, mapped

_ROWS_TO_SEARCH = 30
_NO_LETTERS = re.compile(r"[\W_]+")


@dataclass(frozen=True, slots=True)
class Header:
    """A `Header` describes the header row of a file.

    `skip` is the number of lines above it, and `names` are its fields. `columns` has the table column that each field
    names, or None. `padding` counts the trailing empty fields, which a spreadsheet may add to every line.
    """

    skip: int
    names: Sequence[str]
    columns: Sequence[str | None]
    padding: int

    def is_in_order(self, columns: Sequence[str]) -> bool:
        """Return whether loading by position gives each named column its own values."""
        return len(self.columns) == len(columns) and all(
            named in (None, column) for named, column in zip(self.columns, columns, strict=True)
        )


def find_header(sample: Sample, columns: Sequence[str], delimiter: str | None = None) -> Header | None:
    """Return the first row in which most fields name one of these columns, if only a title is above it."""
    by_name = {_normalize_name(column): column for column in columns} | {
        column.lower(): column for column in columns
    }
    fullest = 0
    for skip, names in _first_rows(sample, delimiter):
        width = len(names)
        while len(names) > len(columns) and not names[-1]:
            names.pop()
        named = [
            name if name in columns else by_name.get(name.lower(), by_name.get(_normalize_name(name)))
            for name in map(str.strip, names)
        ]
        count = _count_nonblank(names)
        if 2 * len(set(named) - {None}) > count > fullest:
            return Header(skip, names, named, width - len(names))
        fullest = max(fullest, count)
    return None


def manual_format_options(sample: Sample, delimiter: str | None = None) -> str:
    """Return the options of COPY for a file whose format DuckDB cannot detect, because its lines differ in width."""
    grid = parse_csv_grid(sample, delimiter)
    if grid is None or grid.delimiter in (",", delimiter):
        return "AUTO_DETECT false"
    return f"AUTO_DETECT false, DELIMITER {quote_string(grid.delimiter)}"


def spaced_delimiter(sample: Sample) -> str | None:
    """Return the delimiter and a space, if one follows every delimiter outside quotes. Raises OSError."""
    if (grid := parse_csv_grid(sample)) is None or grid.width == 1:
        return None
    mark = re.escape(grid.delimiter)
    pattern = rf'(?>[^"{mark}]++|{mark} |"[^"]*+"?)*+'.encode()
    with (
        nullcontext(next(sample.whole_lines())) if sample.is_compressed else mapped(Path(sample.path)) as data
    ):
        return f"{grid.delimiter} " if re.fullmatch(pattern, data) else None


def lines_above_header(sample: Sample) -> int:
    """Return how many lines of a title there are above the header of a file whose columns are not known."""
    rows = _first_rows(sample, None)
    at = max(range(len(rows)), key=lambda at: _count_nonblank(rows[at][1]), default=0)
    if not at:
        return 0
    above, (skip, names), below = [row for _, row in rows[:at]], rows[at], [row for _, row in rows[at + 1 :]]
    if any(map(NUMBER.fullmatch, names)) or any(
        2 * _count_nonblank(row) > _count_nonblank(names) for row in above
    ):
        return 0
    # A header with empty names looks like a title too, but then the next row is like the others.
    has_numbers = any(all(map(NUMBER.fullmatch, values)) for values in zip(*below, strict=False))
    return skip if has_numbers or all(len(row) < len(names) for row in above) else 0


def _count_nonblank(row: Sequence[str]) -> int:
    """Return the number of non-blank cells in a row."""
    return sum(bool(cell.strip()) for cell in row)


def _first_rows(sample: Sample, delimiter: str | None) -> list[tuple[int, list[str]]]:
    """Return the first non-empty rows as (number of preceding lines, row) pairs."""
    if (grid := parse_csv_grid(sample, delimiter)) is None:
        return []
    lines = StringIO(next(sample.whole_lines()).decode("utf-8-sig", "replace"), newline="")
    rows = zip(range(_ROWS_TO_SEARCH), numbered_rows(lines, grid.delimiter), strict=False)
    return [(line - 1, row) for _, (line, row) in rows if row is not None and _count_nonblank(row)]


def _normalize_name(name: str) -> str:
    """Return a name without its case and punctuation, so that `Order ID` matches `order_id`."""
    return _NO_LETTERS.sub("", name).lower() or name
