"""A result delivers its rows as Arrow with the types that DuckDB's own client exports.

Rows that are pending in DuckDB are exported batch by batch, and never become Python values. Rows that already are
Python values, because duckraft produced them, or they were partly read or buffered for another statement, are
converted. An INTERVAL then has no months and a TIMESTAMP_NS no nanoseconds, because the Python values have none.

Only one batch is in memory at a time, apart from what the reader keeps. `result.py` handles cancellation and cleanup,
and `connections/transport.py` the types that must survive a round trip.
"""

from __future__ import annotations

import datetime
import re
import tempfile
import uuid
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.types as kinds

from ... import interruption
from ...adapter import duck
from ...adapter.conversion import exported_schema
from ...disk.directory import file_error
from ...errors import NotSupportedError
from ...types import Column, Row
from .row_source import ARROW_BATCH_ROWS

_INFINITE = {"infinity": 1, "-infinity": -1}
_UNIT = re.compile(r"(-?\d+) (year|month|day)")
_CLOCK = re.compile(r"(-?)(\d+):(\d\d):(\d\d)(?:\.(\d{1,6}))?")
_SPILL_FAILED = "could not buffer the rows of an open result"


class ArrowRows:
    """This is a stream of Arrow batches with read-ahead.

    `close` is a cleanup callback. `connection` is the connection on which the rows are pending, if any. `waits` means
    that they are still to arrive from elsewhere, such as a server.
    """

    def __init__(
        self,
        schema: pa.Schema,
        batches: Iterator[pa.RecordBatch],
        close: Callable[[], None] = lambda: None,
        connection: duck.Connection | None = None,
        *,
        waits: bool = False,
    ) -> None:
        self.schema = schema
        self.connection = connection
        self.waits = waits or connection is not None
        self._batches = batches
        self._close = close
        self._ahead: deque[pa.RecordBatch] = deque()

    @property
    def rows_ahead(self) -> int:
        """Return the number of rows that have been read ahead but not yet returned."""
        return sum(batch.num_rows for batch in self._ahead)

    def pass_through(
        self, wrapper: Callable[[pa.Schema, Iterator[pa.RecordBatch]], Iterator[pa.RecordBatch]]
    ) -> None:
        """Route all batches through a wrapper. This must be called before any batch is read."""
        self._batches = wrapper(self.schema, self._batches)

    def read(self, count: int) -> pa.RecordBatch | None:
        """Return between one and `count` more rows, or None at the end. Raises errors.Error."""
        if not self._ahead and self.keep(1):
            return None
        batch = self._ahead.popleft()
        if batch.num_rows > count:
            self._ahead.appendleft(batch.slice(count))
            return batch.slice(0, count)
        return batch

    def keep(self, count: int) -> bool:
        """Read at least `count` rows ahead, and return whether the stream ended first. Raises errors.Error."""
        rows = self.rows_ahead
        while rows < count:
            batch = next(self._batches, None)
            if batch is None:
                return True
            if batch.num_rows:
                self._ahead.append(batch)
                rows += batch.num_rows
        return False

    def close(self) -> None:
        """Free the connection, and discard the rows that were not read ahead. This is idempotent."""
        self._batches = iter(())
        close, self._close = self._close, lambda: None
        close()


def open_rows(
    connection: duck.Connection,
    relation: duck.Relation,
    columns: Sequence[Column],
    sql: str,
    failure: Callable[[], Exception | None],
    *,
    is_exact: bool = False,
) -> ArrowRows:
    """Run a DuckDB relation, and return its rows as an Arrow stream with the names of `columns`. Raises errors.Error.

    `sql` is its text, for error positions. `failure` returns the root cause of an error on the connection, if there is
    one. `is_exact` selects DuckDB's lossless Arrow format instead of the portable one.
    """
    reader = duck.open_export(connection, relation, ARROW_BATCH_ROWS, sql, is_exact=is_exact)
    return _wrap_reader(reader, connection, columns, sql, failure)


def open_plain_rows(
    connection: duck.Connection, sql: str, failure: Callable[[], Exception | None]
) -> tuple[tuple[Column, ...], ArrowRows]:
    """Run a query whose types need no checks, and return its columns and a lossless Arrow stream.

    Raises errors.Error.
    """
    columns, reader = duck.open_plain_export(connection, sql, ARROW_BATCH_ROWS)
    return columns, _wrap_reader(reader, connection, columns, sql, failure)


def export_pending_rows(connection: duck.Connection, columns: Sequence[Column], sql: str) -> ArrowRows:
    """Read the unfetched rows of a connection's query into memory, and return them as an Arrow stream.

    The connection must be prepared for Arrow export (`duck.uses_client_arrow_format`). Raises errors.Error.
    """
    reader = duck.export_pending_result(connection, ARROW_BATCH_ROWS, sql)
    return _wrap_reader(reader, connection, columns, sql, lambda: None)


def _wrap_reader(
    reader: pa.RecordBatchReader,
    connection: duck.Connection,
    columns: Sequence[Column],
    sql: str,
    failure: Callable[[], Exception | None],
) -> ArrowRows:
    """Wrap DuckDB's Arrow reader as `ArrowRows` with the names of `columns`, translating its errors."""
    names = [column.name for column in columns]
    schema = reader.schema
    is_renamed = schema.names != names
    if is_renamed:
        schema = pa.schema([field.with_name(name) for field, name in zip(schema, names, strict=True)])

    def batches() -> Iterator[pa.RecordBatch]:
        while True:
            try:
                batch = duck.guarded(reader.read_next_batch, sql)
            except StopIteration:
                return
            except Exception as error:
                raise failure() or error from None
            yield pa.RecordBatch.from_arrays(batch.columns, schema=schema) if is_renamed else batch

    return ArrowRows(schema, batches(), reader.close, connection)


def spilled_rows(rows: ArrowRows, directory: Path) -> ArrowRows:
    """Spill an Arrow stream to a temporary file, and return a stream that reads it back. Raises errors.Error."""
    try:
        file = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115  (it lives as long as the rows)
        try:
            with pa.ipc.new_stream(file, rows.schema) as writer:
                while (batch := rows.read(ARROW_BATCH_ROWS)) is not None:
                    interruption.check()
                    writer.write_batch(batch)
            file.seek(0)
        except BaseException:
            file.close()
            raise
        return ArrowRows(rows.schema, iter(pa.ipc.open_stream(file)), file.close)
    except OSError as error:
        raise file_error(error, _SPILL_FAILED) from None


def rows_of_values(
    columns: Sequence[Column], fetch: Callable[[int], list[Row]], size: int, zone: str = ""
) -> ArrowRows:
    """Convert rows of Python values to Arrow. Raises errors.Error.

    `fetch` returns up to the given number of further rows. `exported_schema` describes `zone`.
    """
    schema = exported_schema(tuple(columns), zone)

    def batches() -> Iterator[pa.RecordBatch]:
        while rows := fetch(size):
            arrays = [
                array_of([row[at] for row in rows], field.type, columns[at])
                for at, field in enumerate(schema)
            ]
            yield pa.RecordBatch.from_arrays(arrays, schema=schema)

    return ArrowRows(schema, batches())


def array_of(values: list[Any], kind: pa.DataType, column: Column) -> pa.Array:
    """Convert Python values from DuckDB's client to an Arrow array. Raises NotSupportedError."""
    try:
        if kinds.is_dictionary(kind):
            return pa.array(values, kind.value_type).dictionary_encode().cast(kind)
        return pa.array(_converted(values, _converter(kind)), kind)
    except (pa.ArrowException, TypeError, ValueError, OverflowError) as error:
        raise NotSupportedError(
            f"cannot convert column {column.name} of type {column.type} to Arrow after its values were "
            f"fetched: {error}",
            hint="Request Arrow before fetching rows and before running the next statement in this session.",
        ) from None


_Converter = Callable[[Any], Any] | None
"""A converter turns a non-NULL value into one that pyarrow accepts. None means that no conversion is needed."""


def _converted(values: Iterable[Any], convert: _Converter) -> Iterable[Any]:
    """Apply a converter to every non-NULL value, or return the values as they are if there is none."""
    return values if convert is None else [None if value is None else convert(value) for value in values]


def _converter(kind: pa.DataType) -> _Converter:
    """Return a function that adapts Python values to an Arrow type, or None if pyarrow accepts them as they are."""
    if kinds.is_struct(kind):
        names = [field.name for field in kind]
        parts = [_converter(field.type) for field in kind]
        return lambda value: _convert_struct(value, names, parts)
    if kinds.is_map(kind):
        key, item = _converter(kind.key_type), _converter(kind.item_type)
        return lambda value: list(
            zip(_converted(value.keys(), key), _converted(value.values(), item), strict=True)
        )
    if kinds.is_list(kind) or kinds.is_fixed_size_list(kind):
        item = _converter(kind.value_type)
        return None if item is None else lambda value: _converted(value, item)
    return next((convert for fits, convert in _SCALARS if fits(kind)), None)


def _convert_struct(value: Any, names: Sequence[str], parts: Sequence[_Converter]) -> dict[str, Any]:
    """Convert a STRUCT value, given as a dict or tuple, to a dict of field values that pyarrow accepts."""
    items = value.values() if isinstance(value, dict) else value
    return {
        name: item if item is None or convert is None else convert(item)
        for name, item, convert in zip(names, items, parts, strict=True)
    }


def _uuid_to_text(value: Any) -> Any:
    """Convert a UUID to a string, and return any other value unchanged."""
    return str(value) if isinstance(value, uuid.UUID) else value


def _strip_time_zone(value: datetime.time) -> datetime.time:
    """Strip the time zone from a time of day, since Arrow's time type has none."""
    return value.replace(tzinfo=None)


def _convert_date(value: datetime.date | str) -> Any:
    """Convert `infinity` and `-infinity` to DuckDB's day numbers, and return other dates unchanged."""
    return _INFINITE[value] * (2**31 - 1) if isinstance(value, str) and value in _INFINITE else value


def _convert_timestamp(value: datetime.datetime | str) -> Any:
    """Convert an infinite or nanosecond timestamp from text (`adapter/returning.Texts`) to an integer for Arrow.

    A datetime is returned unchanged.
    """
    if not isinstance(value, str):
        return value
    if value in _INFINITE:
        return _INFINITE[value] * (2**63 - 1)
    return pa.scalar(value).cast(pa.timestamp("ns")).value


def _convert_interval(value: datetime.timedelta | str) -> Any:
    """Convert a timedelta, or DuckDB's interval text, to Arrow's months, days and nanoseconds."""
    if isinstance(value, str):
        return _parse_interval(value)
    return pa.MonthDayNano([0, value.days, (value.seconds * 1_000_000 + value.microseconds) * 1000])


def _parse_interval(text: str) -> Any:
    """Parse an interval in DuckDB's format: `1 year 2 months 3 days 04:05:06.789`."""
    found = {unit: int(count) for count, unit in _UNIT.findall(text)}
    micros = 0
    if (clock := _CLOCK.search(text)) is not None:
        seconds = (int(clock[2]) * 60 + int(clock[3])) * 60 + int(clock[4])
        micros = seconds * 1_000_000 + int((clock[5] or "").ljust(6, "0"))
        micros = -micros if clock[1] else micros
    return pa.MonthDayNano(
        [found.get("year", 0) * 12 + found.get("month", 0), found.get("day", 0), micros * 1000]
    )


def _encode_binary(value: bytes | str) -> bytes:
    """Return a BLOB unchanged. Encode a BIT string as its padding length, and then its bits left-padded with ones."""
    if isinstance(value, bytes):
        return value
    padding = -len(value) % 8
    digits = "1" * padding + value
    return bytes([padding, *int(digits, 2).to_bytes(len(digits) // 8, "big")])


def _encode_bignum(value: Any) -> bytes:
    """Encode a BIGNUM as DuckDB does: three bytes of sign and length, then the magnitude, all inverted if negative."""
    size = abs(int(value))
    data = size.to_bytes(max((size.bit_length() + 7) // 8, 1), "big")
    encoded = (0x800000 | len(data)).to_bytes(3, "big") + data
    return bytes(255 - byte for byte in encoded) if int(value) < 0 else encoded


def _is_bignum(kind: pa.DataType) -> bool:
    """Return whether an Arrow type is the opaque extension type of DuckDB's BIGNUM."""
    return isinstance(kind, pa.OpaqueType) and kind.type_name == "bignum"


_SCALARS: tuple[tuple[Callable[[pa.DataType], bool], Callable[[Any], Any]], ...] = (
    (kinds.is_string, _uuid_to_text),
    (kinds.is_binary, _encode_binary),
    (kinds.is_interval, _convert_interval),
    (kinds.is_date, _convert_date),
    (kinds.is_timestamp, _convert_timestamp),
    (kinds.is_time, _strip_time_zone),
    (_is_bignum, _encode_bignum),
)
"""These Arrow types need a converter, because pyarrow does not accept the values of DuckDB's client."""
