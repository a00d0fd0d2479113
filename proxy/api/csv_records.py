"""A CSV body is read as the shell's `.import` reads a file. Rows are numbered by their first line.

The header is found below any title, and decides the separator. Its names match columns regardless of case and
punctuation. Lines may end in CR, and a charset or byte order mark names the encoding.
"""

from __future__ import annotations

import codecs
import csv
import re
from collections.abc import Iterator
from functools import partial
from io import TextIOWrapper
from itertools import chain, islice
from typing import IO

from duckraft.engine.api import LoadOptions, Target, formats
from duckraft.engine.data_api import (
    HEAD_BYTES,
    Sample,
    codec_of,
    detect_encoding,
    find_header,
    not_utf8_error,
)
from duckraft.engine.errors import DataError, Error
from duckraft.engine.types import fold

from .messages import MAX_RECORD_BYTES, RecordError
from .records import chunks, lines

_Lines = Iterator[tuple[int, bytes]]

_DELIMITERS = ",;\t|"
_UTF_8 = "utf-8"
_BYTE_ORDER_MARKS = (codecs.BOM_UTF8, codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE)
_ENDS_IN_CR = re.compile(rb'(?>[^"\r\n]++|"[^"]*")*+\r(?!\n)')
_HEADER_HINT = (
    "A line at the top must have the names of the columns. Name an unusual separator with delimiter=, or skip other"
    " names with unknown_fields=ignore."
)


def csv_fields(
    body: IO[bytes],
    target: Target,
    options: LoadOptions,
    faults: formats.Faults,
    *,
    delimiter: str,
    charset: str,
) -> Iterator[formats.Fields]:
    """Yield the fields of each chunk of rows. An empty `delimiter` is detected. Raises errors.Error."""
    numbered, head, size = _decoded_lines(body, charset), list[tuple[int, bytes]](), 0
    while size < HEAD_BYTES and (line := next(numbered, None)):
        head.append(line)
        size += len(line[1])
    if not head:
        return
    skip, delimiter, names = _header([line for _, line in head], target, delimiter)
    rows = _rows(islice(chain(head, numbered), skip, None))
    number, header = next(rows)
    try:
        unknown = [name for name in names if name not in target.positions]
        named = formats.distinct_names(name for name in names if name in target.positions)
        target.check_names([name for name in unknown if not named or (name and not options.ignores_unknown)])
    except Error as error:
        error.hint = _HEADER_HINT
        raise RecordError(number, error) from None
    if 0 < header.count(delimiter.encode()) == header.count(f"{delimiter} ".encode()):
        spaced = re.compile(rb'("[^"]*")|(%b) ' % re.escape(delimiter.encode()))
        rows = ((number, spaced.sub(rb"\1\2", row)) for number, row in rows)
    # With one column, a blank line is a NULL.
    for chunk in chunks(row for row in rows if row[1].strip(b"\r\n") or len(names) == 1):
        fields = formats.csv_fields(chunk, [*map(str, range(len(names)))], delimiter, faults)
        columns = {}
        for name, column in zip(names, fields.columns.values(), strict=False):
            if name in target.positions:
                columns[name] = column
            elif not options.ignores_unknown and column.null_count < len(column):
                at = fields.numbers[column.is_valid().index(True).as_py()]
                faults.setdefault(at, DataError("a value is in a column without a name", sqlstate="22P04"))
        yield formats.Fields(fields.numbers, columns)


def _header(head: list[bytes], target: Target, delimiter: str) -> tuple[int, str, list[str]]:
    """Return the number of lines above the header, its separator, and its names, as those of columns if they match."""
    data = b"".join(line.rstrip(b"\r\n") + b"\n" for line in head)
    first = next(_rows(enumerate(head)))[1].decode(errors="replace")
    choices = list[tuple[int, str, list[str]]]()
    for mark in delimiter or _DELIMITERS:
        names = [
            name if name in target.positions else name.strip() for name in map(fold, _split(first, mark))
        ]
        if target.positions.keys() >= set(names):
            return 0, mark, names
        choices.append((0, mark, names))
    for mark in delimiter or _DELIMITERS:
        if found := find_header(Sample("", len(data), data), list(target.positions), mark):
            names = [
                column or fold(name.strip()) for column, name in zip(found.columns, found.names, strict=True)
            ]
            choices.append((found.skip, mark, names + [""] * found.padding))
    return max(
        choices, key=lambda choice: (len(target.positions.keys() & choice[2]), len(choice[2]) - choice[0])
    )


def _split(line: str, delimiter: str) -> list[str]:
    """Return the fields of a row, or the whole row as one if it is invalid."""
    try:
        return next(csv.reader([line], delimiter=delimiter, skipinitialspace=delimiter != " ")) or [""]
    except csv.Error:
        return [line]


def _decoded_lines(body: IO[bytes], charset: str) -> _Lines:
    """Yield the numbered lines in UTF-8. Raises errors.Error."""
    body.seek(0)
    detected = detect_encoding(head := body.read(HEAD_BYTES))
    encoding = detected if head.startswith(_BYTE_ORDER_MARKS) else codec_of(charset or _UTF_8)
    # Some clients name one charset, whatever they send.
    if encoding != _UTF_8 and detected == _UTF_8 and _is_utf8(body):
        encoding = _UTF_8
    if encoding == _UTF_8 and detected != _UTF_8:
        raise not_utf8_error("the body", detected, f"Send Content-Type: text/csv; charset={detected}.")
    if encoding == _UTF_8 and not _ENDS_IN_CR.match(head):
        yield from lines(body)
        return
    body.seek(0)
    text = TextIOWrapper(body, "utf-8-sig" if encoding == _UTF_8 else encoding, newline="")
    try:
        yield from enumerate(map(str.encode, iter(partial(text.readline, MAX_RECORD_BYTES + 1), "")), 1)
    except UnicodeError as error:
        raise DataError(f"the body is not valid {encoding}: {error}", sqlstate="22021") from None
    finally:
        if not body.closed:
            text.detach()


def _is_utf8(body: IO[bytes]) -> bool:
    """Return whether a whole body is valid UTF-8."""
    body.seek(0)
    try:
        for _ in codecs.iterdecode(iter(partial(body.read, HEAD_BYTES), b""), _UTF_8):
            pass
    except UnicodeError:
        return False
    return True


def _rows(numbered: _Lines) -> _Lines:
    """Yield lines, joined while a quote is open."""
    for number, line in numbered:
        if line.count(b'"') % 2 == 0:
            yield number, line
            continue
        row = bytearray(line)
        for _, more in numbered:
            row += more
            if more.count(b'"') % 2 or len(row) > MAX_RECORD_BYTES:
                break
        yield number, bytes(row)
