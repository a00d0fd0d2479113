"""NDJSON and CSV bodies are cut into records, which are numbered by their first line. Blank lines are skipped."""

from __future__ import annotations

import codecs
import csv
from collections.abc import Iterator, KeysView, Mapping
from io import BytesIO
from itertools import chain
from typing import IO

from duckraft.engine.api import Target, formats
from duckraft.engine.errors import DataError, Error

from .messages import MAX_RECORD_BYTES, RecordError, too_large_error

_BLOCK_BYTES, _CHUNK_BYTES, _CHUNK_RECORDS = 64 << 10, 4 << 20, 16_384


def ndjson_fields(
    body: IO[bytes], target: Target, faults: formats.Faults, *, is_uniform: bool
) -> Iterator[formats.Fields]:
    """Yield the fields of each chunk of lines, which must all have the same if `is_uniform`. Raises errors.Error."""
    names: KeysView[str] | None = None

    def decoded(lines: Mapping[int, bytes]) -> dict[int, formats.Record]:
        nonlocal names
        records = formats.json_records(lines, faults)
        for number, record in records.items() if is_uniform else ():
            if record.keys() != (names := names or record.keys()):
                faults[number] = DataError(
                    "on_conflict=update requires the fields of the first line", sqlstate="22P04"
                )
        return records

    for chunk in _chunks(line for line in _lines(body) if not line[1].isspace()):
        slices = map(decoded, formats.in_slices(chunk.items()))
        yield formats.json_fields(slices, target.positions, faults, is_strict=True)


def csv_fields(
    body: IO[bytes], target: Target, delimiter: str, faults: formats.Faults
) -> Iterator[formats.Fields]:
    """Yield the fields of each chunk of rows after the header. Raises errors.Error."""
    rows = _csv_rows(body)
    if (header := next(rows, None)) is None:
        return
    try:
        names = formats.distinct_names(next(csv.reader([header[1].decode()], delimiter=delimiter)) or [""])
        target.check_names(names)
    except (Error, ValueError, csv.Error) as cause:
        error = cause if isinstance(cause, Error) else DataError("invalid header", sqlstate="22P04")
        error.hint = (
            f'The first line must have the names of the columns, in UTF-8 and separated by "{delimiter}".'
        )
        raise RecordError(1, error) from None
    # With one column, a blank line is a NULL.
    for chunk in _chunks(row for row in rows if row[1].strip(b"\r\n") or len(names) == 1):
        yield formats.csv_fields(chunk, names, delimiter, faults)


def _lines(body: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    """Return the numbered lines. One that is too long is cut beyond the limit."""
    body.seek(0)
    if body.read(len(codecs.BOM_UTF8)) != codecs.BOM_UTF8:
        body.seek(0)
    blocks = iter(lambda: body.read(_BLOCK_BYTES) + body.readline(MAX_RECORD_BYTES + 1), b"")
    return enumerate(chain.from_iterable(map(BytesIO, blocks)), 1)


def _csv_rows(body: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    """Yield lines, joined while a quote is open."""
    lines = _lines(body)
    for number, line in lines:
        if line.count(b'"') % 2 == 0:
            yield number, line
            continue
        row = bytearray(line)
        for _, more in lines:
            row += more
            if more.count(b'"') % 2 or len(row) > MAX_RECORD_BYTES:
                break
        yield number, bytes(row)


def _chunks(records: Iterator[tuple[int, bytes]]) -> Iterator[dict[int, bytes]]:
    """Yield records in groups of bounded size. Raises RecordError."""
    chunk, size = dict[int, bytes](), 0
    for number, record in records:
        chunk[number] = record
        size += len(record)
        if size >= _CHUNK_BYTES or len(chunk) == _CHUNK_RECORDS:
            if len(record) > MAX_RECORD_BYTES:
                raise RecordError(number, too_large_error("the record", MAX_RECORD_BYTES))
            yield chunk
            chunk, size = {}, 0
    if chunk:
        yield chunk
