"""The COPY writer uses Arrow to encode the rows of COPY TO STDOUT in PostgreSQL's text, CSV and binary formats.

Values are encoded as in any other result (`values`). The writer adds delimiters, quotes and escapes.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute

from duckraft.engine.errors import DataError, ProgrammingError
from duckraft.engine.types import Column, Row, fold

from ..values.columns import Texts, column_binary, column_text, fixed_width
from ..values.rows import encoder, kind_of
from ..writer import copy_data
from .copy_binary import SIGNATURE, TRAILER
from .copy_syntax import ALL_COLUMNS, CopyOptions

pc: Any = pyarrow.compute
"""The functions of this module are generated on import, so type checkers cannot see them."""

_NOTHING = pa.scalar(b"", pa.large_binary())
_HEAD = np.dtype([("kind", "S1"), ("length", ">i4")])
_ESCAPES = (
    (b"\\", b"\\\\"),
    (b"\b", b"\\b"),
    (b"\f", b"\\f"),
    (b"\n", b"\\n"),
    (b"\r", b"\\r"),
    (b"\t", b"\\t"),
    (b"\v", b"\\v"),
)


class RowWriter:
    """`RowWriter` is the base of the three formats. It writes one CopyData per row, which some clients rely on.

    `signature` precedes the first row in that row's message. `codec` is the text encoding.
    """

    signature = b""
    tail = b""
    _code = 0

    def __init__(self, columns: Sequence[Column], codec: str = "utf-8") -> None:
        self._kinds = [kind_of(column) for column in columns]
        self._encoders = [encoder(kind_of(column), self._code, column.declared) for column in columns]
        self._codec = codec
        self._pending_signature = self.signature

    def start(self) -> bytes:
        """Return the CopyData message with the column names. This default has no header, and returns no bytes."""
        return b""

    def rows(self, rows: Sequence[Row]) -> bytes:
        """Encode rows of Python values as one CopyData message each. Raises errors.Error."""
        columns = zip(*rows, strict=True)
        return self._messages(
            [
                pa.array([None if value is None else encode(value) for value in column], pa.large_binary())
                for column, encode in zip(columns, self._encoders, strict=True)
            ]
        )

    def batch(self, batch: pa.RecordBatch) -> bytes:
        """Encode an Arrow batch as one CopyData message per row. Raises errors.Error."""
        make = column_binary if self._code else column_text
        described = zip(batch.columns, self._kinds, self._encoders, strict=True)
        return self._messages([make(array, kind, encode) for array, kind, encode in described])

    def end(self) -> bytes:
        """Return the trailer message, or no bytes if the format has none."""
        last, self._pending_signature = self._pending_signature + self.tail, b""
        return copy_data(last) if last else b""

    def joined(self, columns: list[Texts]) -> Texts:
        """Join columns of encoded values into rows."""
        raise NotImplementedError

    def _messages(self, columns: list[Texts]) -> bytes:
        """Join encoded columns into one CopyData message per row, with any signature before the first row."""
        rows = self.joined(columns)
        if self._codec != "utf-8":
            rows = _transcode(rows, self._codec)
        if self._pending_signature and len(rows):
            before, self._pending_signature = copy_data(self._pending_signature + rows[0].as_py()), b""
            return before + _framed(rows[1:])
        return _framed(rows)


class BinaryWriter(RowWriter):
    """A `BinaryWriter` writes each row as a column count followed by length-prefixed values."""

    signature, tail = SIGNATURE, TRAILER
    _code = 1

    def joined(self, columns: list[Texts]) -> Texts:
        """Join columns of encoded values into binary tuples."""
        parts: list[Any] = [pa.scalar(struct.pack("!h", len(columns)), pa.large_binary())]
        for column in columns:
            lengths = pc.binary_length(column).fill_null(-1).to_numpy(zero_copy_only=False)
            parts += (fixed_width(lengths.astype(np.dtype(">i4"))), column.fill_null(b""))
        return pc.binary_join_element_wise(*parts, _NOTHING)


class TextWriter(RowWriter):
    """A `TextWriter` writes delimited fields, and escapes special characters with backslashes."""

    def __init__(self, options: CopyOptions, columns: Sequence[Column]) -> None:
        super().__init__(columns, options.encoding)
        self._options = options
        self._names = [column.name for column in columns]
        self._delimiter = options.delimiter.encode()
        self._special = "[\\\\\b\f\n\r\t\v" + re.escape(options.delimiter) + "]"

    def start(self) -> bytes:
        """Return the CopyData message with the column names, or no bytes without the HEADER option."""
        if not self._options.header:
            return b""
        return self._messages([pa.array([name.encode()], pa.large_binary()) for name in self._names])

    def joined(self, columns: list[Texts]) -> Texts:
        """Join columns of encoded values into delimited lines."""
        null = self._options.null.encode()
        fields = [self.field(column, index).fill_null(null) for index, column in enumerate(columns)]
        delimiter = pa.scalar(self._delimiter, pa.large_binary())
        parts = [part for field in fields for part in (field, delimiter)]
        parts[-1] = pa.scalar(b"\n", pa.large_binary())
        return pc.binary_join_element_wise(*parts, _NOTHING)

    def field(self, column: Texts, index: int) -> Texts:  # noqa: ARG002  (each column is written in the same way)
        """Escape a column's values, leaving NULLs as they are."""
        if not pc.any(pc.match_substring_regex(column, self._special)).as_py():
            return column
        for character, escaped in (*_ESCAPES, (self._delimiter, b"\\" + self._delimiter)):
            column = pc.replace_substring(column, character, escaped)
        return column


class CsvWriter(TextWriter):
    """A `CsvWriter` writes delimited fields, and quotes those with special characters."""

    def __init__(self, options: CopyOptions, columns: Sequence[Column]) -> None:
        forced = {fold(name) for name in options.force_quote}
        unknown = forced - {fold(column.name) for column in columns} - {ALL_COLUMNS}
        if unknown:
            raise ProgrammingError(
                f'FORCE_QUOTE column "{unknown.pop()}" not referenced by COPY', sqlstate="42703"
            )
        self._quoted = "[" + re.escape(options.delimiter + options.quote) + "\\r\\n]"
        self._is_single = len(columns) == 1
        super().__init__(options, columns)
        self._forced = [ALL_COLUMNS in forced or fold(column.name) in forced for column in columns]

    def start(self) -> bytes:
        """Return the CopyData message with the column names, or no bytes without HEADER. FORCE_QUOTE is ignored."""
        forced, self._forced = self._forced, [False] * len(self._forced)
        names = super().start()
        self._forced = forced
        return names

    def field(self, column: Texts, index: int) -> Texts:
        """Quote a column's values where they would be ambiguous, or where FORCE_QUOTE applies."""
        options = self._options
        null = pa.scalar(options.null.encode(), pa.large_binary())
        needs = pc.or_(pc.match_substring_regex(column, self._quoted), pc.equal(column, null))
        if self._is_single:
            needs = pc.or_(needs, pc.equal(column, pa.scalar(b"\\.", pa.large_binary())))
        if self._forced[index]:
            needs = pc.is_valid(column)
        elif not pc.any(needs).as_py():
            return column
        quote, escape = options.quote.encode(), options.escape.encode()
        marked = column
        if escape != quote:
            marked = pc.replace_substring(marked, escape, escape * 2)
        marked = pc.replace_substring(marked, quote, escape + quote)
        around = pa.scalar(quote, pa.large_binary())
        return pc.if_else(needs, pc.binary_join_element_wise(around, marked, around, _NOTHING), column)


def writer_for(options: CopyOptions, columns: Sequence[Column]) -> RowWriter:
    """Return the text, CSV or binary encoder of COPY TO. Raises ProgrammingError for a bad FORCE_QUOTE column."""
    if options.format == "binary":
        return BinaryWriter(columns)
    return CsvWriter(options, columns) if options.format == "csv" else TextWriter(options, columns)


def _transcode(rows: Texts, codec: str) -> Texts:
    """Transcode rows from UTF-8 to `codec`. Raises DataError for a character that it lacks."""
    try:
        return pa.array([row.decode().encode(codec) for row in rows.to_pylist()], pa.large_binary())
    except UnicodeEncodeError as error:
        wrong = error.object[error.start]
        raise DataError(
            f'character "{wrong}" has no equivalent in encoding "{codec}"', sqlstate="22P05"
        ) from None


def _framed(rows: Texts) -> bytes:
    """Wrap each row in a CopyData message."""
    head = np.empty(len(rows), _HEAD)
    head["kind"], head["length"] = b"d", pc.binary_length(rows).to_numpy(zero_copy_only=False) + 4
    return _bytes_of(pc.binary_join_element_wise(fixed_width(head), rows, _NOTHING))


def _bytes_of(values: Texts) -> bytes:
    """Return all values of an Arrow binary array concatenated into one byte string."""
    if not len(values):
        return b""
    first, last = values.offset, values.offset + len(values)
    offsets = np.frombuffer(values.buffers()[1], np.int64)
    return memoryview(values.buffers()[2])[int(offsets[first]) : int(offsets[last])].tobytes()
