"""PostgreSQL's binary COPY format is parsed into rows.

Most values become text for DuckDB to cast, as in the other formats. `bytea` and fixed-width numbers stay binary.
"""

from __future__ import annotations

import json
import struct
from collections.abc import Iterator, Sequence
from datetime import date, datetime, time
from decimal import Decimal
from typing import TYPE_CHECKING, Any

from duckraft.engine.data_api import Value
from duckraft.engine.errors import DataError, Error
from duckraft.engine.postgres.api import (
    FLOAT4,
    FLOAT8,
    INT2,
    INT4,
    INT8,
    NUMERIC,
    TEXT,
    VARCHAR,
    InputOptions,
    blob_text,
    pg_type_and_modifier,
)
from duckraft.engine.types import Column

from ..values.decoding import decode
from ..values.numbers import parse_numeric_binary
from .copy_rows import LINE, bad_line, column_name

if TYPE_CHECKING:
    import pyarrow as pa

SIGNATURE = b"PGCOPY\n\xff\r\n\0" + b"\0" * 8
"""This is the file header, including zero flags and an empty extension."""
TRAILER = b"\xff\xff"
_MAGIC = SIGNATURE[:11]
_BLOCK_BYTES = 1 << 20
_MAX_TUPLE_BYTES = 1 << 28
_FIXED = {INT2: (">i2", 2), INT4: (">i4", 4), INT8: (">i8", 8), FLOAT4: (">f4", 4), FLOAT8: (">f8", 8)}
"""This maps the OID of each fixed-width type to its NumPy type and its width in bytes."""
_HEADER = struct.Struct("!Ii")
_COUNT = struct.Struct("!h")
_LENGTH = struct.Struct("!i")


class BinaryReader:
    """A `BinaryReader` parses binary COPY data for `columns`. `table` is the name used in error messages."""

    def __init__(self, table: str, columns: Sequence[Column], options: InputOptions) -> None:
        self._table = table
        self._options = options
        self._columns = tuple(column.name for column in columns)
        self._types = tuple(column.type for column in columns)
        self._oids = [pg_type_and_modifier(column.declared or column.type)[0].oid for column in columns]
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._wanted_bytes = 0
        self._has_begun = False
        self._ended = False
        self._row = 0
        self._first_row = 1

    def read(self, data: bytes, *, last: bool) -> Iterator[pa.RecordBatch]:
        """Buffer a chunk of binary COPY data, and yield the complete rows as Arrow batches. Raises DataError."""
        self._waiting.append(data)
        self._waiting_bytes += len(data)
        if self._waiting_bytes < self._wanted_bytes and not last:
            return
        block = b"".join(self._waiting)
        position = 0 if self._has_begun else self._parse_header(block)
        rows: list[list[bytes | None]] = []
        if self._has_begun and not self._ended:
            position = self._parse_rows(block, position, rows)
        if last and not self._ended and (position < len(block) or not self._has_begun):
            raise self._format_error("unexpected EOF in COPY data")
        if self._ended and position < len(block):
            raise self._format_error("received copy data after EOF marker")
        self._waiting = [block[position:]]
        self._waiting_bytes = len(block) - position
        if self._waiting_bytes > _MAX_TUPLE_BYTES:
            raise self._format_error("the row is too long", sqlstate="54000")
        self._wanted_bytes = max(_BLOCK_BYTES, 2 * self._waiting_bytes)
        if rows:
            yield self._batch(rows)

    def _parse_header(self, block: bytes) -> int:
        """Parse the file header and return the offset after it, or 0 if it is incomplete."""
        if block[: len(_MAGIC)] != _MAGIC[: len(block)]:
            raise self._format_error("COPY file signature not recognized")
        if len(block) < len(SIGNATURE):
            return 0
        flags, extension = _HEADER.unpack_from(block, len(_MAGIC))
        if flags & 0xFFFF0000:
            raise self._format_error("unrecognized critical flags in COPY file header")
        if extension < 0 or extension > _MAX_TUPLE_BYTES:
            raise self._format_error("invalid COPY file header (wrong length)")
        if len(block) < len(SIGNATURE) + extension:
            return 0
        self._has_begun = True
        return len(SIGNATURE) + int(extension)

    def _parse_rows(self, block: bytes, position: int, rows: list[list[bytes | None]]) -> int:
        """Append the rows from `position` on to `rows`, and return the offset after the last complete one."""
        size, columns = len(block), range(len(self._oids))
        count_of, length_of = _COUNT.unpack_from, _LENGTH.unpack_from
        end = position
        while position + 2 <= size:
            (count,) = count_of(block, position)
            position += 2
            if count != len(columns):
                if count == -1:
                    self._ended = True
                    return position
                self._row += 1
                raise self._format_error(f"row field count is {count}, expected {len(columns)}")
            row: list[bytes | None] = []
            for _ in columns:
                if position + 4 > size:
                    return end
                (length,) = length_of(block, position)
                position += 4
                if length >= 0:
                    row.append(block[position : position + length])
                    position += length
                elif length == -1:
                    row.append(None)
                else:
                    raise self._format_error("invalid field size")
            if position > size:
                return end
            rows.append(row)
            self._row += 1
            end = position
        return end

    def _column(self, raw: Sequence[bytes | None], index: int) -> pa.Array:
        """Convert one column's binary COPY values to an Arrow array of numbers, bytes or text. Raises DataError."""
        import pyarrow as pa

        oid = self._oids[index]
        if oid in _FIXED:
            return self._numbers(raw, index, *_FIXED[oid])
        if self._types[index] == "BLOB":
            return pa.array(raw, pa.binary())
        if oid in (TEXT, VARCHAR) and not any(value is not None and b"\0" in value for value in raw):
            try:
                return pa.array(raw, pa.binary()).cast(pa.string())
            except pa.ArrowInvalid:
                pass  # Decode the values one by one to find the invalid one.
        return pa.array([self._text(value, row, index) for row, value in enumerate(raw)], pa.string())

    def _numbers(self, raw: Sequence[bytes | None], index: int, kind: str, width: int) -> pa.Array:
        """Convert a column of big-endian numbers to an Arrow array. Raises DataError for a wrong width."""
        import numpy as np
        import pyarrow as pa

        nothing = b"\0" * width
        for row, value in enumerate(raw):
            if value is not None and len(value) != width:
                raise self._value_error("incorrect binary data format", row, index, "22P03")
        data = np.frombuffer(b"".join([nothing if value is None else value for value in raw]), kind)
        missing = np.fromiter((value is None for value in raw), bool, len(raw))
        return pa.array(data.astype(data.dtype.newbyteorder("=")), mask=missing)

    def _text(self, raw: bytes | None, row: int, index: int) -> str | None:
        """Convert one binary value to text that DuckDB can cast, or None for NULL. Raises DataError."""
        if raw is None:
            return None
        try:
            return text_of(_decoded(raw, self._oids[index], self._options))
        except Error as error:
            state = error.sqlstate if error.sqlstate != "08P01" else "22P03"
            raise self._value_error(error.message, row, index, state) from None

    def _value_error(self, message: str, row: int, index: int, state: str) -> DataError:
        """Return the error for an invalid value. `row` is its zero-based index in the batch."""
        return bad_line(
            self._table, self._first_row + row, message, column=self._columns[index], sqlstate=state
        )

    def _format_error(self, message: str, *, column: str | None = None, sqlstate: str = "22P04") -> DataError:
        """Return the error for malformed binary COPY data, naming the table and the current row."""
        return bad_line(self._table, self._row, message, column=column, sqlstate=sqlstate)

    def _batch(self, rows: list[list[bytes | None]]) -> pa.RecordBatch:
        """Convert rows of raw binary values to an Arrow batch, with an extra column of row numbers."""
        import pyarrow as pa

        self._first_row = self._row - len(rows) + 1
        arrays = [self._column(raw, index) for index, raw in enumerate(zip(*rows, strict=True))]
        lines = pa.array(range(self._first_row, self._row + 1), pa.int64())
        names = [*map(column_name, range(len(arrays))), LINE]
        return pa.RecordBatch.from_arrays([*arrays, lines], names=names)


def _decoded(raw: bytes, oid: int, options: InputOptions) -> Any:
    """Decode a binary COPY value of the PostgreSQL type `oid` to a Python value. Raises errors.Error."""
    if oid != NUMERIC:
        return decode(raw, oid, 1, options)
    try:
        # HUGEINT has more digits than a parameter of type numeric may.
        return parse_numeric_binary(raw)
    except ValueError, struct.error:
        raise DataError(
            "incorrect binary data format for a value of type numeric", sqlstate="22P03"
        ) from None


def text_of(value: Any) -> str:
    """Return text that DuckDB casts back to exactly this decoded value."""
    match value:
        case str():
            return value
        case bool():
            return "true" if value else "false"
        case bytes():
            return blob_text(value)  # Bytes occur only inside arrays.
        case Decimal():
            return f"{value:f}"
        case datetime():
            return value.isoformat(" ")
        case date() | time():
            return value.isoformat()
        case list() | tuple() | dict():
            return json.dumps(value, default=text_of)
        case Value():
            return text_of(value.object)  # This wraps a value that Python cannot represent.
        case _:
            return str(value)
