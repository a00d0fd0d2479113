"""What DuckDB guesses about a CSV or JSON file without a word, where the file can be read in another way.

Promises: nothing is told of a file that is plain, and looking at one asks DuckDB nothing. Only where the texts leave
something open, the first rows are compared with what DuckDB makes of them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from decimal import Decimal
from functools import partial
from pathlib import Path

from ...errors import Error, Notice
from ...lazy import dataclass
from ...types import INTEGER_TYPES, Column, Row
from .grid import NUMBER, Grid, take_grid, take_json_grid
from .sample import Sample

_ROWS_TO_COMPARE = 50
_TITLE_CHARACTERS = 60
_SAYS_NOTHING = re.compile(r'#|"?sep=.?"?$', re.IGNORECASE)
"""Comments, and what tells spreadsheets the delimiter."""
_DATE = re.compile(r"\s*(\d{1,2})([/.-])(\d{1,2})\2(\d{4}|\d\d)(?:[ T].*)?\s*")
_ORDERS = {"day": "dmy", "month": "mdy", "year": "ymd"}
"""In which order the parts of a date can be, by the first of them."""
_THREE_DIGITS = re.compile(r"\s*[+-]?[1-9]\d{0,2}\.\d{3}\s*")
_DECIMAL_POINT = re.compile(r"\s*[+-]?\d*\.\d+\s*")
_DECIMAL_COMMA = re.compile(r"\s*[+-]?[\d.]*\d,\d+\s*")
_FRACTION = re.compile(r"\s*[+-]?\d*\.\d*[1-9]\d*\s*")
_WHOLE = re.compile(r"\s*[+-]?\d+\s*")
_FOUR_DIGITS = re.compile(r"\s*[+-]?\d{4,}\s*")
_LONG = re.compile(r"\s*[+-]?\d{16,}\s*")
_LEADING_ZERO = re.compile(r"\s*0\d+\s*")
_INTEGERS = tuple(INTEGER_TYPES)
_NUMBERS = ("FLOAT", "DOUBLE", "DECIMAL", *_INTEGERS)
_FORMATS = frozenset({"dateformat", "date_format", "timestampformat", "timestamp_format"})

_Judge = Callable[[Sequence[Column], Sequence[Row]], Notice | None]
"""Says what there is to tell, given the columns and the first rows as DuckDB reads them."""


@dataclass(frozen=True, slots=True)
class Reading:
    """How a statement reads a file.

    read: the columns, and up to so many rows. options: the names of those that it gives. delimiter: if that is one.
    filled: the columns of a table that it fills one after the other, if it does. has_types: the values get their types
    from those, not from the file.
    """

    read: Callable[[int], tuple[Sequence[Column], Sequence[Row]]]
    options: frozenset[str] = frozenset()
    delimiter: str | None = None
    filled: Sequence[Column] = ()
    has_types: bool = False
    is_json: bool = False


def notices(sample: Sample, reading: Reading) -> list[Notice]:
    """What the user should know about how a file is read."""
    grid = take_json_grid(sample) if reading.is_json else take_grid(sample, reading.delimiter)
    if grid is None:
        return []
    file = Path(sample.path).name
    doubts = list(_doubts(grid, file, reading))
    if not doubts and grid.odd is None:
        return []
    try:
        columns, rows = reading.read(_ROWS_TO_COMPARE)
    except Error:
        return []  # The statement itself will say it.
    if reading.is_json:
        places = {column.name: at for at, column in enumerate(columns)}
        if not places.keys() >= set(grid.rows[0]):
            return []
        order = [places[name] for name in grid.rows[0]]
        columns, rows = [columns[at] for at in order], [tuple(row[at] for at in order) for row in rows]
    if len(columns) == 1 < grid.width and reading.delimiter is None:
        return [_one_column(file, grid)]
    if len(columns) != grid.width:
        return []
    return [notice for judge in doubts if (notice := judge(columns, rows)) is not None]


def _doubts(grid: Grid, file: str, reading: Reading) -> Iterator[_Judge]:
    options = reading.options
    if not options & {"skip", "header"}:
        if any(line.strip() and not _SAYS_NOTHING.match(line) for line in grid.above):
            yield partial(_title_passed_over, file, grid.above)
        elif _has_title_for_header(grid):
            yield partial(_title_for_header, file, grid)
    filled = [column.name for column in reading.filled]
    if is_other_order(grid.rows[0], filled):
        hint = "Use COPY … (BY NAME) or INSERT … BY NAME to match columns by name."
        yield lambda _, __: other_order(file, grid.rows[0], filled, hint)
    types = [column.type for column in reading.filled] if reading.has_types else []
    if (
        types
        and set(types) == {"VARCHAR"}
        and not options & {"header"}
        and not _is_named(grid.rows[0], reading.filled)
    ):
        yield partial(_first_row_lost, file, grid.rows[0])
    # What stays a text is not guessed about.
    values = [[] if types[at : at + 1] == ["VARCHAR"] else _values(grid, at) for at in range(grid.width)]
    if not options & _FORMATS:
        for at, texts in enumerate(values):
            if _common_readings(texts):
                yield partial(_day_or_month, at, texts)
    pointed = [] if options & {"decimal_separator", "thousands"} else _with_three_digits(grid, values)
    for at in pointed:
        yield partial(_point, at, next(filter(_THREE_DIGITS.fullmatch, values[at])))
    for at, texts in enumerate(values):
        if not reading.has_types and (long := next(filter(_loses_digits, texts), None)) is not None:
            yield partial(_rounded, at, long.strip())
        for pattern in () if at in pointed else _losses(grid, at, texts, reading):
            lost = next(filter(pattern.fullmatch, texts), None)
            if lost is not None:
                yield partial(_lost, at, lost.strip())


def _losses(grid: Grid, at: int, texts: Sequence[str], reading: Reading) -> tuple[re.Pattern[str], ...]:
    """What would be lost of a column's texts in an integer, if that is what the column is or seems to be."""
    if reading.has_types:
        is_integer = at < len(reading.filled) and reading.filled[at].type in _INTEGERS
        return (_FRACTION,) if is_integer else ()
    # DuckDB has seen the first rows, and knows better.
    seems_integer = bool(grid.later) and all(map(_WHOLE.fullmatch, texts[:_ROWS_TO_COMPARE]))
    return (_FRACTION, _LEADING_ZERO) if seems_integer else ()


def _values(grid: Grid, at: int) -> list[str]:
    """The texts of a column that are not empty, without its name."""
    cells = [row[at] for row in grid.rows]
    if not any(pattern.fullmatch(cells[0]) for pattern in (_WHOLE, _DECIMAL_POINT, _DATE)):
        del cells[0]
    return [cell for cell in (*cells, *(row[at] for row in grid.later)) if cell and not cell.isspace()]


# A line above the header.


def _title_passed_over(file: str, above: Sequence[str], _: Sequence[Column], __: Sequence[Row]) -> Notice:
    many = f"the first {len(above)} lines are" if len(above) > 1 else "the first line is"
    return Notice(
        f'{file}: {many} skipped ("{above[0].strip()[:_TITLE_CHARACTERS]}") because the header appears to be '
        "further down",
        hint=f"Specify skip = {len(above)} to confirm this.",
    )


def _has_title_for_header(grid: Grid) -> bool:
    """Whether the first line leaves names out, and the next that is not empty has them all, above other values."""
    first, *others = grid.rows
    names, *values = [row for row in others if any(row)] or [[]]
    if not first[0] or not names or not all(names) or first.count("") < min(2, grid.width - 1):
        return False
    is_number = [
        [bool(NUMBER.fullmatch(cell)) for cell in row] for row in (names, *values[:_ROWS_TO_COMPARE])
    ]
    return not any(is_number[0]) and any(
        all(column[1:]) and column[1:] for column in zip(*is_number, strict=True)
    )


def _title_for_header(file: str, grid: Grid, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    title = grid.rows[0][0]
    if columns[0].name != title:
        return None
    skipped = 1 + next(at for at, row in enumerate(grid.rows[1:]) if any(row))
    return Notice(
        f'{file}: the first line is read as the header, giving a column named "{title}", but the second line '
        "looks like the header and is read as a row",
        hint=f"Specify skip = {skipped} to start at the second line.",
        severity="WARNING",
    )


def _one_column(file: str, grid: Grid) -> Notice:
    return Notice(
        f"{file}: each line is read as one value, although most have {grid.width} fields separated by "
        f'''{grid.delimiter!r}; this line does not: "{(grid.odd or "").strip()[:_TITLE_CHARACTERS]}"''',
        hint=f"Remove that line, or specify delim = '{grid.delimiter}' and null_padding = true.",
        severity="WARNING",
    )


# A first row that may be no header.


def _is_named(header: Sequence[str], columns: Sequence[Column]) -> bool:
    """Whether any name of the header is that of a column."""
    return not {name.strip().lower() for name in header}.isdisjoint(column.name.lower() for column in columns)


def _first_row_lost(
    file: str, first: Sequence[str], _: Sequence[Column], rows: Sequence[Row]
) -> Notice | None:
    if rows and list(rows[0]) == first:
        return None
    return Notice(
        f"{file}: the first line ({', '.join(first)[:_TITLE_CHARACTERS]}) is read as a header, although it "
        "names no column of the table",
        hint="Specify header = true to confirm this, or header = false to read it as a row.",
    )


# Columns in another order.


def is_other_order(header: Sequence[str], filled: Sequence[str]) -> bool:
    """Whether a name of the header is that of a column which gets the values of another one."""
    places = {name.lower(): at for at, name in enumerate(filled)}
    return any(places.get(name.strip().lower(), at) != at for at, name in enumerate(header))


def other_order(what: str, header: Sequence[str], filled: Sequence[str], hint: str) -> Notice:
    """That the columns of a table get the values of others. what: has the header."""
    return Notice(
        f"{what}: the column order in the header ({', '.join(header)}) differs from the target columns "
        f"({', '.join(filled)})",
        hint=hint,
        severity="WARNING",
    )


# Day or month first.


def _readings(text: str) -> dict[str, tuple[int, int, int]]:
    """Year, month and day of a text by what comes first in it, for each way in which it can be a date."""
    found = _DATE.fullmatch(text)
    if found is None:
        return {}
    parts = int(found[1]), int(found[3]), int(found[4])
    readings = {}
    for first, order in _ORDERS.items():
        # Nobody writes a point behind a month that comes first.
        if (first == "year" and len(found[4]) == 4) or (first == "month" and found[2] == "."):
            continue
        year, month, day = (parts[order.index(part)] for part in "ymd")
        if 1 <= month <= 12 and 1 <= day <= 31:
            readings[first] = (year, month, day)
    return readings


def _common_readings(texts: Sequence[str]) -> list[str]:
    """What can come first in all of these dates; nothing if it makes no difference."""
    readings = [_readings(text) for text in texts]
    common = [first for first in _ORDERS if readings and all(first in one for one in readings)]
    matters = any(len({one[first] for first in common}) > 1 for one in readings)
    return common if matters else []


def _day_or_month(
    at: int, texts: Sequence[str], columns: Sequence[Column], rows: Sequence[Row]
) -> Notice | None:
    common = _common_readings(texts)
    values = [value for row in rows if isinstance(value := row[at], date)]
    for text, value in zip(texts, values, strict=False):
        found, readings = _DATE.fullmatch(text), _readings(text)
        if found is None or len({readings[first] for first in common}) == 1:
            continue
        read = (value.year % 100, value.month, value.day)
        taken = next((one for one in common if (readings[one][0] % 100, *readings[one][1:]) == read), None)
        if taken is None:
            return None
        others = [one for one in common if readings[one] != readings[taken]]
        option = "dateformat" if columns[at].type == "DATE" else "timestampformat"
        taken_format, *formats = (f"'{_format(found, one)}'" for one in (taken, *others))
        return Notice(
            f'column "{columns[at].name}": {text.strip()} is read with the {taken} first, as {value.isoformat()[:10]};'
            f" all its dates could have the {' or the '.join(others)} first",
            hint=f"Specify {option} = {taken_format} to confirm this, or {' or '.join(formats)} to read it the "
            "other way.",
        )
    return None


def _format(found: re.Match[str], first: str) -> str:
    """That of a date, as DuckDB's options have it."""
    parts = {"d": "%d", "m": "%m", "y": "%Y" if len(found[4]) == 4 else "%y"}
    time = ("", " %H:%M", " %H:%M:%S")[min(found[0].count(":"), 2)]
    return found[2].join(parts[part] for part in _ORDERS[first]) + time


# A point that may part thousands.


def _with_three_digits(grid: Grid, values: Sequence[Sequence[str]]) -> list[int]:
    """The columns in whose numbers a point may part thousands: where a comma would be the decimal separator."""
    if grid.delimiter == ",":
        return []
    found = []
    has_comma = grid.delimiter == ";"
    for at, texts in enumerate(values):
        pointed = [text for text in texts if _DECIMAL_POINT.fullmatch(text)]
        has_comma |= any(map(_DECIMAL_COMMA.fullmatch, texts))
        if not pointed:
            continue
        if not all(map(_THREE_DIGITS.fullmatch, pointed)):
            return []  # This one shows what a point means in the file.
        if not any(map(_FOUR_DIGITS.fullmatch, texts)):
            found.append(at)
    return found if has_comma else []


def _point(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    if not columns[at].type.startswith(_NUMBERS):
        return None
    text = text.strip()
    return Notice(
        f'column "{columns[at].name}": the point in {text} is read as the decimal separator, not as a '
        "thousands separator",
        hint="Specify decimal_separator = '.' to confirm this, or decimal_separator = ',' and thousands = '.' to "
        f"read {text.replace('.', '')}.",
    )


# What a number loses.


def _loses_digits(text: str) -> bool:
    """Whether a DOUBLE does not have all digits of an integer."""
    return _LONG.fullmatch(text) is not None and Decimal(float(text)) != Decimal(text)


def _rounded(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    column = columns[at]
    if column.type not in ("DOUBLE", "FLOAT"):
        return None
    return Notice(
        f'column "{column.name}" is read as {column.type}, which cannot hold all digits of {text}',
        hint="Specify another type in the table, or with the columns option of read_json or the types option of "
        "read_csv.",
        severity="WARNING",
    )


def _lost(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    column = columns[at]
    if not column.type.startswith(_INTEGERS):
        return None
    what = "loses its zeros" if _LEADING_ZERO.fullmatch(text) else "is rounded"
    return Notice(
        f'column "{column.name}" is read as {column.type}, in which {text} {what}',
        hint="Specify another type in the table, or with the types option of read_csv.",
        severity="WARNING",
    )
