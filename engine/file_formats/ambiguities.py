"""Notices report what DuckDB silently guesses about a CSV or JSON file that could be read another way.

An unambiguous file produces no notice, and checking it runs no DuckDB query. Only if the raw text is ambiguous are its
first rows compared with DuckDB's interpretation.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from datetime import date
from decimal import Decimal
from functools import partial
from pathlib import Path

from ..errors import Error, Notice
from ..lazy import dataclass
from ..types import INTEGER_TYPES, Column, Row
from .grid import NUMBER, Grid, parse_csv_grid, parse_json_grid
from .sample import Sample

_ROWS_TO_COMPARE = 50
_TITLE_CHARACTERS = 60
_IGNORABLE_LINE = re.compile(r'#|"?sep=.?"?$', re.IGNORECASE)
"""This matches comments, and the `sep=` line that gives spreadsheets the delimiter."""
_DATE = re.compile(r"\s*(\d{1,2})([/.-])(\d{1,2})\2(\d{4}|\d\d)(?:[ T].*)?\s*")
_ORDERS = {"day": "dmy", "month": "mdy", "year": "ymd"}
"""These are the possible orders of a date's fields, keyed by the first field."""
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

_Check = Callable[[Sequence[Column], Sequence[Row]], Notice | None]
"""A check receives the columns and first rows as DuckDB reads them, and returns a notice or None."""


@dataclass(frozen=True, slots=True)
class FileRead:
    """A `FileRead` describes how a statement reads a file.

    `read` returns the columns and up to the given number of rows. `options` names the options that the statement
    specifies, and `delimiter` is the specified delimiter, if any. `filled` lists the table columns that the statement
    fills by position. With `has_types`, the values take their types from these columns instead of from the file.
    """

    read: Callable[[int], tuple[Sequence[Column], Sequence[Row]]]
    options: frozenset[str] = frozenset()
    delimiter: str | None = None
    filled: Sequence[Column] = ()
    has_types: bool = False
    is_json: bool = False


def notices(sample: Sample, reading: FileRead) -> list[Notice]:
    """Return notices about the ambiguous choices that DuckDB makes in reading a file."""
    grid = parse_json_grid(sample) if reading.is_json else parse_csv_grid(sample, reading.delimiter)
    if grid is None:
        return []
    file = Path(sample.path).name
    checks = list(_ambiguity_checks(grid, file, reading))
    if not checks and grid.odd is None:
        return []
    try:
        columns, rows = reading.read(_ROWS_TO_COMPARE)
    except Error:
        return []  # The statement itself will report the error.
    if reading.is_json:
        positions = {column.name: at for at, column in enumerate(columns)}
        if not positions.keys() >= set(grid.rows[0]):
            return []
        order = [positions[name] for name in grid.rows[0]]
        columns, rows = [columns[at] for at in order], [tuple(row[at] for at in order) for row in rows]
    if len(columns) == 1 < grid.width and reading.delimiter is None:
        return [_single_column_notice(file, grid)]
    if len(columns) != grid.width:
        return []
    return [notice for check in checks if (notice := check(columns, rows)) is not None]


def _ambiguity_checks(grid: Grid, file: str, reading: FileRead) -> Iterator[_Check]:
    """Yield a function for each ambiguity in a file sample, such as a title line or the order of a date.

    Each takes the columns and rows as DuckDB reads them, and returns a notice or None.
    """
    options = reading.options
    if not options & {"skip", "header"}:
        if any(line.strip() and not _IGNORABLE_LINE.match(line) for line in grid.above):
            yield partial(_skipped_title_notice, file, grid.above)
        elif _has_title_for_header(grid):
            yield partial(_title_as_header_notice, file, grid)
    filled = [column.name for column in reading.filled]
    if column_order_differs(grid.rows[0], filled):
        hint = "Use COPY … (BY NAME) or INSERT … BY NAME to match columns by name."
        yield lambda _, __: column_order_notice(file, grid.rows[0], filled, hint)
    types = [column.type for column in reading.filled] if reading.has_types else []
    if (
        types
        and set(types) == {"VARCHAR"}
        and not options & {"header"}
        and not _names_any_column(grid.rows[0], reading.filled)
    ):
        yield partial(_row_as_header_notice, file, grid.rows[0])
    # DuckDB infers nothing for VARCHAR columns.
    values = [[] if types[at : at + 1] == ["VARCHAR"] else _values(grid, at) for at in range(grid.width)]
    if not options & _FORMATS:
        for at, texts in enumerate(values):
            if _ambiguous_date_orders(texts):
                yield partial(_date_order_notice, at, texts)
    pointed = [] if options & {"decimal_separator", "thousands"} else _ambiguous_point_columns(grid, values)
    for at in pointed:
        yield partial(_decimal_point_notice, at, next(filter(_THREE_DIGITS.fullmatch, values[at])))
    for at, texts in enumerate(values):
        if not reading.has_types and (long := next(filter(_loses_digits, texts), None)) is not None:
            yield partial(_lossy_float_notice, at, long.strip())
        for pattern in () if at in pointed else _lossy_value_patterns(grid, at, texts, reading):
            lost = next(filter(pattern.fullmatch, texts), None)
            if lost is not None:
                yield partial(_lossy_integer_notice, at, lost.strip())


def _lossy_value_patterns(
    grid: Grid, at: int, texts: Sequence[str], reading: FileRead
) -> tuple[re.Pattern[str], ...]:
    """Return regexes for values that an integer column would alter, such as fractions; () for other columns."""
    if reading.has_types:
        is_integer = at < len(reading.filled) and reading.filled[at].type in _INTEGERS
        return (_FRACTION,) if is_integer else ()
    # DuckDB infers the type from the first rows, so only later rows are at risk.
    seems_integer = bool(grid.later) and all(map(_WHOLE.fullmatch, texts[:_ROWS_TO_COMPARE]))
    return (_FRACTION, _LEADING_ZERO) if seems_integer else ()


def _values(grid: Grid, at: int) -> list[str]:
    """Return the non-blank cells of a column, without its header."""
    cells = [row[at] for row in grid.rows]
    if not any(pattern.fullmatch(cells[0]) for pattern in (_WHOLE, _DECIMAL_POINT, _DATE)):
        del cells[0]
    return [cell for cell in (*cells, *(row[at] for row in grid.later)) if cell and not cell.isspace()]


# A line above the header.


def _skipped_title_notice(file: str, above: Sequence[str], _: Sequence[Column], __: Sequence[Row]) -> Notice:
    """Return the notice that the lines above a file's header are skipped."""
    many = f"the first {len(above)} lines are" if len(above) > 1 else "the first line is"
    return Notice(
        f'{file}: {many} skipped ("{above[0].strip()[:_TITLE_CHARACTERS]}") because the header appears to be '
        "further down",
        hint=f"Specify skip = {len(above)} to confirm this.",
    )


def _has_title_for_header(grid: Grid) -> bool:
    """Return whether the first line lacks some names, while the next non-empty line looks like a full header."""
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


def _title_as_header_notice(
    file: str, grid: Grid, columns: Sequence[Column], _: Sequence[Row]
) -> Notice | None:
    """Return a warning if DuckDB read the file's title line as its header, or else None."""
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


def _single_column_notice(file: str, grid: Grid) -> Notice:
    """Return the warning that one irregular line makes DuckDB read the file as a single column."""
    return Notice(
        f"{file}: each line is read as one value, although most have {grid.width} fields separated by "
        f'''{grid.delimiter!r}; this line does not: "{(grid.odd or "").strip()[:_TITLE_CHARACTERS]}"''',
        hint=f"Remove that line, or specify delim = '{grid.delimiter}' and null_padding = true.",
        severity="WARNING",
    )


# A first row that may not be a header.


def _names_any_column(header: Sequence[str], columns: Sequence[Column]) -> bool:
    """Return whether any header field names one of the columns."""
    return not {name.strip().lower() for name in header}.isdisjoint(column.name.lower() for column in columns)


def _row_as_header_notice(
    file: str, first: Sequence[str], _: Sequence[Column], rows: Sequence[Row]
) -> Notice | None:
    """Return a notice if DuckDB took a first line that names no column for a header, or else None."""
    if rows and list(rows[0]) == first:
        return None
    return Notice(
        f"{file}: the first line ({', '.join(first)[:_TITLE_CHARACTERS]}) is read as a header, although it "
        "names no column of the table",
        hint="Specify header = true to confirm this, or header = false to read it as a row.",
    )


# Columns in another order.


def column_order_differs(header: Sequence[str], filled: Sequence[str]) -> bool:
    """Return whether the header names a column at a different position than the load fills it from."""
    positions = {name.lower(): at for at, name in enumerate(filled)}
    return any(positions.get(name.strip().lower(), at) != at for at, name in enumerate(header))


def column_order_notice(what: str, header: Sequence[str], filled: Sequence[str], hint: str) -> Notice:
    """Return the warning that the header of the source `what` lists the target columns in another order."""
    return Notice(
        f"{what}: the column order in the header ({', '.join(header)}) differs from the target columns "
        f"({', '.join(filled)})",
        hint=hint,
        severity="WARNING",
    )


# Day or month first.


def _date_interpretations(text: str) -> dict[str, tuple[int, int, int]]:
    """Return each valid (year, month, day) interpretation of a text, keyed by the field that comes first."""
    found = _DATE.fullmatch(text)
    if found is None:
        return {}
    parts = int(found[1]), int(found[3]), int(found[4])
    readings = {}
    for first, order in _ORDERS.items():
        # Month-first dates are not written with dots.
        if (first == "year" and len(found[4]) == 4) or (first == "month" and found[2] == "."):
            continue
        year, month, day = (parts[order.index(part)] for part in "ymd")
        if 1 <= month <= 12 and 1 <= day <= 31:
            readings[first] = (year, month, day)
    return readings


def _ambiguous_date_orders(texts: Sequence[str]) -> list[str]:
    """Return which of "day", "month" and "year" could come first in all these dates, or [] if unambiguous."""
    readings = [_date_interpretations(text) for text in texts]
    common = [first for first in _ORDERS if readings and all(first in reading for reading in readings)]
    matters = any(len({reading[first] for first in common}) > 1 for reading in readings)
    return common if matters else []


def _date_order_notice(
    at: int, texts: Sequence[str], columns: Sequence[Column], rows: Sequence[Row]
) -> Notice | None:
    """Return a notice of the field order that DuckDB chose for a column's ambiguous dates, or None."""
    common = _ambiguous_date_orders(texts)
    values = [value for row in rows if isinstance(value := row[at], date)]
    for text, value in zip(texts, values, strict=False):
        found, readings = _DATE.fullmatch(text), _date_interpretations(text)
        if found is None or len({readings[first] for first in common}) == 1:
            continue
        read = (value.year % 100, value.month, value.day)
        taken = next(
            (order for order in common if (readings[order][0] % 100, *readings[order][1:]) == read), None
        )
        if taken is None:
            return None
        others = [order for order in common if readings[order] != readings[taken]]
        option = "dateformat" if columns[at].type == "DATE" else "timestampformat"
        taken_format, *formats = (f"'{_format(found, order)}'" for order in (taken, *others))
        return Notice(
            f'column "{columns[at].name}": {text.strip()} is read with the {taken} first, as {value.isoformat()[:10]};'
            f" all its dates could have the {' or the '.join(others)} first",
            hint=f"Specify {option} = {taken_format} to confirm this, or {' or '.join(formats)} to read it the "
            "other way.",
        )
    return None


def _format(found: re.Match[str], first: str) -> str:
    """Return the format string of a matched date, for DuckDB's date and timestamp format options."""
    parts = {"d": "%d", "m": "%m", "y": "%Y" if len(found[4]) == 4 else "%y"}
    time = ("", " %H:%M", " %H:%M:%S")[min(found[0].count(":"), 2)]
    return found[2].join(parts[part] for part in _ORDERS[first]) + time


# A point that may be a thousands separator.


def _ambiguous_point_columns(grid: Grid, values: Sequence[Sequence[str]]) -> list[int]:
    """Return the columns whose points may be thousands separators, if the file seems to use decimal commas."""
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
            return []  # This column shows that the file uses decimal points.
        if not any(map(_FOUR_DIGITS.fullmatch, texts)):
            found.append(at)
    return found if has_comma else []


def _decimal_point_notice(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    """Return a notice that a point as in 1.234 is read as decimal; None if the column is not numeric."""
    if not columns[at].type.startswith(_NUMBERS):
        return None
    text = text.strip()
    return Notice(
        f'column "{columns[at].name}": the point in {text} is read as the decimal separator, not as a '
        "thousands separator",
        hint="Specify decimal_separator = '.' to confirm this, or decimal_separator = ',' and thousands = '.' to "
        f"read {text.replace('.', '')}.",
    )


# Loss of precision.


def _loses_digits(text: str) -> bool:
    """Return whether the text is an integer that a DOUBLE cannot represent exactly."""
    return _LONG.fullmatch(text) is not None and Decimal(float(text)) != Decimal(text)


def _lossy_float_notice(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    """Return a warning that a long integer loses digits; None unless its column is FLOAT or DOUBLE."""
    column = columns[at]
    if column.type not in ("DOUBLE", "FLOAT"):
        return None
    return Notice(
        f'column "{column.name}" is read as {column.type}, which cannot hold all digits of {text}',
        hint="Specify another type in the table, or with the columns option of read_json or the types option of "
        "read_csv.",
        severity="WARNING",
    )


def _lossy_integer_notice(at: int, text: str, columns: Sequence[Column], _: Sequence[Row]) -> Notice | None:
    """Return a warning that a value is rounded or loses leading zeros; None for a non-integer column."""
    column = columns[at]
    if not column.type.startswith(_INTEGERS):
        return None
    what = "loses its zeros" if _LEADING_ZERO.fullmatch(text) else "is rounded"
    return Notice(
        f'column "{column.name}" is read as {column.type}, in which {text} {what}',
        hint="Specify another type in the table, or with the types option of read_csv.",
        severity="WARNING",
    )
