"""A CSV load's error is rewritten as one line with the line number, the cause and a remedy.

DuckDB lists every dialect that it has tried, and often reports a consequence: a title or a header in another order
shows as a value that cannot be converted. The file is read again only after the load has failed.
"""

from __future__ import annotations

import gzip
import re
from collections.abc import Generator, Iterator, Mapping, Sequence
from contextlib import closing
from itertools import islice
from pathlib import Path

from ..errors import DataError, Error
from ..lazy import dataclass
from ..types import Column, quote_string
from .blank_lines import OPTION
from .grid import NumberedRow, numbered_rows, parse_csv_grid
from .header import find_header, manual_format_options
from .sample import Sample, take_sample

_BAD_FORMAT = "22P04"
_ROWS_TO_READ = 1_000_000
_SHOWN_CHARACTERS = 60
_IGNORE = "correct the line, or specify IGNORE_ERRORS to skip such lines"

_CSV_ERROR = re.compile(r"CSV Error on Line: (\d+)|Error when sniffing file|The CSV Parser state machine")
_FILE = re.compile(r'^\s*file = (.*)$|sniffing file "(.*)"\.$', re.MULTILINE)
_CONVERSION = re.compile(
    r"""Error when converting column "(.*?)"\. Could not convert string "(.*)" to '(.*?)'""", re.DOTALL
)
_COUNT = re.compile(r"Expected Number of Columns: \d+ Found: (\d+)")
_LONG_LINE = re.compile(r"Maximum line size of (\d+) bytes exceeded.*?max_line_size=(\d+)", re.DOTALL)
_NO_VALUE = re.compile(r"#?n/?a|null|none|nil|-+|\\N|#[A-Z/0]+[!?]", re.IGNORECASE)
_NUMBER_FORMATS = (
    (re.compile(r"[+-]?\d{1,3}(?:,\d{3})+\.\d+|[+-]?\d{1,3}(?:,\d{3}){2,}"), "THOUSANDS ','"),
    (re.compile(r"[+-]?\d{1,3}(?:\.\d{3})+,\d+"), "DECIMAL_SEPARATOR ',', THOUSANDS '.'"),
    (re.compile(r"[+-]?[1-9]\d{0,2},\d{3}"), "THOUSANDS ',' or DECIMAL_SEPARATOR ','"),
    (re.compile(r"[+-]?\d*,\d+"), "DECIMAL_SEPARATOR ','"),
)
_NUMBERS = re.compile(r"DECIMAL|DOUBLE|FLOAT|\w*INT(?:EGER)?$")


@dataclass(frozen=True, slots=True)
class Load:
    """A `Load` describes a COPY from CSV: its target columns, its delimiter if specified, and its options as SQL."""

    columns: Sequence[Column]
    delimiter: str | None
    options: Mapping[str, str]


@dataclass(frozen=True, slots=True)
class Fault:
    """A `Fault` gives the cause and remedy for a bad line. An empty `sqlstate` keeps the original error's code."""

    line: int
    cause: str
    remedy: str
    sqlstate: str = _BAD_FORMAT


def explain_load_error(error: Error, files: Mapping[str, str], load: Load) -> Error:
    """Rewrite a CSV load's error as one line with the file, line number, cause and remedy, and return it.

    An error that the file did not cause is returned unchanged. `files` maps the paths that DuckDB read to the names
    that the user knows.
    """
    about_csv, named = _CSV_ERROR.search(error.message), _FILE.search(error.message)
    path = next(iter(files)) if len(files) == 1 else "" if named is None else named[1] or named[2]
    if path not in files or not (about_csv or error.sqlstate == "23502"):
        return error
    if (sample := take_sample(Path(path))) is None:
        return error
    grid = parse_csv_grid(sample, load.delimiter)
    fault = header_fault(sample, [column.name for column in load.columns], load.delimiter, load.options)
    with closing(_rows(sample, load, "," if grid is None else grid.delimiter)) as rows:
        if about_csv is None:
            fault = _row_of_nulls(rows)
        elif not sample.head.strip():
            fault = Fault(1, "the file is empty", "check the program that wrote it")
        elif fault is None and about_csv[1]:
            fault = _diagnose_record(error, int(about_csv[1]), rows, sample, load)
        elif fault is None:
            fault = _irregular_row(rows, sample, load, 0 if grid is None else len(grid.above))
    if fault is None:
        return error
    message = f"{files[path]}, line {fault.line}: {fault.cause}; {fault.remedy}"
    if about_csv is None:
        error.message = f"{message} ({error.message})"
        return error
    return DataError(message, sqlstate=fault.sqlstate or error.sqlstate)


def header_fault(
    sample: Sample,
    columns: Sequence[str],
    delimiter: str | None,
    options: Mapping[str, str],
    *,
    is_file: bool = True,
) -> Fault | None:
    """Return the line, cause and remedy if a CSV header is misplaced or does not fit the table, or None.

    `is_file` is false for COPY FROM STDIN, which has neither BY NAME nor format detection.
    """
    if (header := find_header(sample, columns, delimiter)) is None:
        return None
    line, is_ordered = header.skip + 1, header.is_in_order(columns)
    listed = ", ".join(header.names)[: 2 * _SHOWN_CHARACTERS]
    if (
        header.skip
        and options.get("skip", "").strip("'") != str(header.skip)
        and (not is_file or _has_title(sample, header.skip))
    ):
        return Fault(1, f"the header is in line {line}, below a title", f"specify SKIP {header.skip}, HEADER")
    if not is_ordered and all(header.columns):
        cause = f"the header ({listed}) does not list the columns as ({', '.join(columns)})"
        return Fault(
            line, cause, "specify BY NAME" if is_file else f"list the columns after the table as ({listed})"
        )
    if len(header.names) > len(columns) and None in header.columns:
        unknown = header.names[header.columns.index(None)]
        remedy = "add it to the table, or load the other columns with INSERT and read_csv"
        return Fault(line, f'the header has a column "{unknown}" that the table lacks', remedy)
    if options.get("header", "").strip("'").lower() in ("false", "off", "0"):
        return Fault(line, f"the header ({listed}) is read as a row", "specify HEADER")
    return None


def _has_title(sample: Sample, lines: int) -> bool:
    """Return whether title lines would be read as rows. DuckDB itself skips those with too few fields."""
    grid = parse_csv_grid(sample)
    return grid is None or len(grid.above) < lines


def _rows(sample: Sample, load: Load, delimiter: str) -> Generator[NumberedRow]:
    """Read the CSV file again, and yield up to `_ROWS_TO_READ` rows with their line numbers."""
    quote = load.options.get("quote", "")[1:2] or '"'
    with (gzip.open if sample.is_compressed else open)(
        sample.path, "rt", encoding="utf-8-sig", errors="replace", newline=""
    ) as lines:
        yield from islice(numbered_rows(lines, delimiter, quote), _ROWS_TO_READ)


def _row_of_nulls(rows: Iterator[NumberedRow]) -> Fault | None:
    """Return the line number and remedy for the first CSV row that has only separators, or None."""
    line = next((line for line, row in rows if row and not any(map(str.strip, row))), None)
    return (
        None
        if line is None
        else Fault(line, "the row has only separators", f"specify {OPTION.upper()} to skip it")
    )


def _irregular_row(rows: Iterator[NumberedRow], sample: Sample, load: Load, title_lines: int) -> Fault:
    """Find the CSV line that defeated DuckDB's format detection, and return its number, cause and remedy."""
    skip = load.options.get("skip", "").strip("'")
    for line, row in rows:
        if line <= (int(skip) if skip.isdigit() else title_lines) or row == []:
            continue
        if row is None:
            return _bad_quotes(line)
        if len(row) != len(load.columns):
            return _wrong_field_count(line, row, len(row), sample, load)
    if title_lines and not skip:
        return Fault(1, "the line is a title, not a row", f"specify SKIP {title_lines}")
    return Fault(1, "the format could not be detected", "specify DELIMITER, QUOTE and ESCAPE")


def _diagnose_record(
    error: Error, record: int, rows: Iterator[NumberedRow], sample: Sample, load: Load
) -> Fault:
    """Translate DuckDB's error about a CSV record into a line number, a cause and a remedy.

    Record and line numbers differ if values have line breaks.
    """
    line, row = (
        next(islice(rows, record - 1, None), (record, None)) if record <= _ROWS_TO_READ else (record, None)
    )
    if found := _CONVERSION.search(error.message):
        column, value, kind = found.groups()
        shown = " ".join(value[:_SHOWN_CHARACTERS].splitlines())
        return Fault(line, f'"{shown}" is not a valid {kind} for column "{column}"', _remedy(value, kind), "")
    if found := _COUNT.search(error.message):
        return _wrong_field_count(line, row or [], int(found[1]) if row is None else len(row), sample, load)
    if found := _LONG_LINE.search(error.message):
        return Fault(line, f"the line is longer than {found[1]} bytes", f"specify MAX_LINE_SIZE {found[2]}")
    if "quote" in error.message.partition("Possible fixes")[0].lower():
        return _bad_quotes(line)
    message_lines = error.message.partition("\nPossible")[0].strip().splitlines()
    return Fault(line, message_lines[-1].rstrip("."), _IGNORE, "")


def _wrong_field_count(line: int, row: Sequence[str], count: int, sample: Sample, load: Load) -> Fault:
    """Describe a CSV line with too few or too many fields, and suggest the options that would load it."""
    expected = len(load.columns)
    if row and not any(map(str.strip, row)):
        return Fault(line, "the line is blank", f"specify {OPTION.upper()} to skip it, or IGNORE_ERRORS")
    cause = f"found {count} field{'s' * (count != 1)}, expected {expected}"
    if count == 1 and line == 1:
        return Fault(line, cause, "specify DELIMITER, or SKIP 1 if this line is a title")
    header = find_header(sample, [column.name for column in load.columns], load.delimiter)
    options = manual_format_options(sample, load.delimiter) + ("" if header is None else ", HEADER")
    if count < expected:
        return Fault(
            line, cause, f"specify {options}, NULL_PADDING to fill in NULLs, or IGNORE_ERRORS to skip it"
        )
    if row and not any(row[expected:]):
        return Fault(line, cause, f"specify {options} to ignore the empty fields at the end")
    return Fault(
        line, cause, "quote the values that contain the delimiter, or specify IGNORE_ERRORS to skip the line"
    )


def _bad_quotes(line: int) -> Fault:
    """Return the cause and remedy to report for a CSV line whose quoted value is not closed correctly."""
    remedy = "correct the line, or specify QUOTE or ESCAPE if the file uses other characters"
    return Fault(line, "a quoted value is not closed correctly", remedy)


def _remedy(value: str, kind: str) -> str:
    """Return advice on how to load a value that could not be converted to the type `kind`."""
    text = value.strip()
    if not text or _NO_VALUE.fullmatch(text):
        return f"specify NULL {quote_string(value)} if it means no value"
    if kind.startswith("DATE"):
        return "specify the format of the dates, as in DATEFORMAT '%d.%m.%Y'"
    if kind.startswith("TIMESTAMP"):
        return "specify the format of the timestamps, as in TIMESTAMPFORMAT '%d.%m.%Y %H:%M'"
    options = (
        option for pattern, option in _NUMBER_FORMATS if _NUMBERS.match(kind) and pattern.fullmatch(text)
    )
    return f"specify {option}" if (option := next(options, None)) else _IGNORE
