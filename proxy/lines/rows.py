"""Rows are encoded and decoded as JSON, according to their column types.

`RowDecoder` turns the output of `RowEncoder` into values equal to those of the embedded database. The encoding depends
only on the type, except for integers and floats that JSON numbers cannot represent. `replies.py` encodes the lines
around the rows.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from datetime import date
from decimal import Context, Decimal
from functools import cached_property, lru_cache, partial
from math import isfinite
from operator import itemgetter
from types import GenericAlias
from typing import Any
from uuid import UUID

from duckraft.engine.data_api import duck
from duckraft.engine.errors import DataError, ProgrammingError
from duckraft.engine.parser.api import Type, parse_type
from duckraft.engine.types import Column, Row

from . import values

Convert = Callable[[Any], Any]
"""A converter maps one non-NULL value to another representation."""

_NANOSECONDS = re.compile(r"\.\d{7}")
_MAX_CACHE_KEY_LENGTH = 10_000
_LONG_LINE_BYTES = 32 << 10
"""From this line length on, it pays to import msgspec, which decodes rows in a third of the time."""
_PLAIN_SCALE = 6
"""At a greater scale, Python may format a decimal with an exponent."""

_SMALL = frozenset({"TINYINT", "SMALLINT", "INTEGER", "UTINYINT", "USMALLINT", "UINTEGER"})
_WIDE = frozenset({"BIGINT", "UBIGINT", "HUGEINT", "UHUGEINT"})
_FLOATING = frozenset({"FLOAT", "DOUBLE"})
_JSON_NATIVE = frozenset({"BOOLEAN", "VARCHAR", "JSON", "ENUM", "BIT", "BIGNUM", "NULL"}) | _SMALL
_DATES = frozenset({"DATE"})
_TIMES = frozenset({"TIME", "TIME_NS", "TIME WITH TIME ZONE"})
_TIMESTAMPS = frozenset(
    {
        "TIMESTAMP", "TIMESTAMP_S", "TIMESTAMP_MS", "TIMESTAMP_NS", "TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ_NS",
    }
)  # fmt: skip
_ZONED = frozenset({"TIME WITH TIME ZONE", "TIMESTAMP WITH TIME ZONE", "TIMESTAMPTZ_NS"})
_BINARY = frozenset({"BLOB", "GEOMETRY"})
_NATIVELY_ENCODED = (_JSON_NATIVE | _DATES | _TIMES | _TIMESTAMPS | _BINARY | {"UUID"}) - _ZONED
"""msgspec encodes these types as the protocol requires. For zoned types, it would write offset 0 as `Z`."""
_NESTED = frozenset({"LIST", "ARRAY", "STRUCT", "TUPLE", "MAP", "VARIANT"})
"""A MAP with keys of these types is a dict of two lists in Python, because such keys are not hashable."""

_READ_AS: dict[str, type] = {
    **dict.fromkeys(_WIDE, int),
    **dict.fromkeys(_FLOATING, float),
    **dict.fromkeys(_BINARY, bytes),
    "DECIMAL": Decimal,
    "DATE": date,
    "UUID": UUID,
}
"""msgspec decodes these types exactly like `_reader`, or fails. It would round the nanoseconds of times."""

_SCALARS = (
    _JSON_NATIVE
    | _WIDE
    | _FLOATING
    | _DATES
    | _TIMES
    | _TIMESTAMPS
    | _BINARY
    | {"DECIMAL", "UUID", "INTERVAL"}
)


class RowEncoder:
    """A `RowEncoder` encodes rows with the given columns as JSON."""

    def __init__(self, columns: Sequence[Column]) -> None:
        from msgspec.json import Encoder  # Imported lazily: clients do not need it.

        types = [parse_type(column.type) for column in columns]
        self._json = Encoder()
        self._convert = [
            (index, convert)
            for index, kind in enumerate(types)
            if kind.name not in _WIDE | _FLOATING and (convert := _writer(kind)) is not None
        ]
        self._wide = [index for index, kind in enumerate(types) if kind.name in _WIDE]
        self._floating = [index for index, kind in enumerate(types) if kind.name in _FLOATING]

    def lines(self, rows: Sequence[Row], rows_per_line: int = 1) -> bytes:
        """Encode rows as JSON lines, each with one row or an array of up to `rows_per_line` rows."""
        converts = [
            *self._convert,
            *((index, values.integer) for index in self._wide if not _are_safe(rows, index)),
            *((index, values.double) for index in self._floating if not _are_finite(rows, index)),
        ]
        written = _convert_columns(rows, converts) if converts else rows
        if rows_per_line == 1:
            return self._json.encode_lines(written)
        starts = range(0, len(written), rows_per_line)
        return self._json.encode_lines([written[start : start + rows_per_line] for start in starts])


class RowDecoder:
    """A `RowDecoder` decodes JSON rows with the given columns."""

    def __init__(self, columns: Sequence[Column]) -> None:
        self._types = [parse_type(column.type) for column in columns]
        readers = enumerate(map(_reader, self._types))
        self._convert = [(index, reader) for index, reader in readers if reader is not None]

    def line(self, line: bytes) -> list[Row]:
        """Decode a line that holds an array of rows. Raises ValueError if it does not."""
        if len(line) >= _LONG_LINE_BYTES:
            from msgspec import DecodeError

            # This fails for a number sent as a string, or a date outside Python's range.
            with suppress(DecodeError):
                rows = self._typed(line)
                rest = [entry for entry in self._convert if self._types[entry[0]].name not in _READ_AS]
                return _convert_columns(rows, rest) if rest else rows
        return self.rows(json.loads(line))

    @cached_property
    def _typed(self) -> Callable[[bytes], list[Row]]:
        """Return a fast msgspec function that decodes a line of rows, converting the types of `_READ_AS`."""
        from msgspec.json import Decoder

        row = tuple(_READ_AS[kind.name] | None if kind.name in _READ_AS else Any for kind in self._types)
        return Decoder(GenericAlias(list, GenericAlias(tuple, row))).decode

    def rows(self, lines: Iterable[list[Any]]) -> list[Row]:
        """Convert parsed JSON arrays to tuples of Python values, according to the column types."""
        return _convert_columns(lines, self._convert) if self._convert else list(map(tuple, lines))


def _convert_columns(rows: Iterable[Sequence[Any]], converts: Iterable[tuple[int, Convert]]) -> list[Row]:
    """Return the rows with a converter applied to the non-NULL values of some columns."""
    columns: list[Iterable[Any]] = list(zip(*rows, strict=True))
    if columns:
        for index, convert in converts:
            columns[index] = [None if value is None else convert(value) for value in columns[index]]
    return list(zip(*columns, strict=True))


def _are_safe(rows: Sequence[Row], index: int) -> bool:
    """Return whether all integers of a column are exact as JSON numbers."""
    return max(map(abs, filter(None, map(itemgetter(index), rows))), default=0) <= values.SAFE_INTEGER


def _are_finite(rows: Sequence[Row], index: int) -> bool:
    """Return whether all floats of a column are finite, since JSON has no NaN or infinity."""
    return all(map(isfinite, filter(None, map(itemgetter(index), rows))))


def row_encoder(columns: tuple[Column, ...]) -> RowEncoder:
    """Return an encoder for these columns, from a cache if possible."""
    return _cached_encoder(columns) if are_cacheable(columns) else RowEncoder(columns)


def row_decoder(columns: tuple[Column, ...]) -> RowDecoder:
    """Return a decoder for these columns, from a cache if possible."""
    return _cached_decoder(columns) if are_cacheable(columns) else RowDecoder(columns)


def are_cacheable(columns: tuple[Column, ...]) -> bool:
    """Return whether the columns are small enough to be a cache key. Names and types can take megabytes."""
    return sum(len(column.name) + len(column.type) for column in columns) <= _MAX_CACHE_KEY_LENGTH


@lru_cache(maxsize=512)
def _cached_encoder(columns: tuple[Column, ...]) -> RowEncoder:
    """Return a JSON row encoder for these columns from an LRU cache."""
    return RowEncoder(columns)


@lru_cache(maxsize=512)
def _cached_decoder(columns: tuple[Column, ...]) -> RowDecoder:
    """Return a JSON row decoder for these columns from an LRU cache."""
    return RowDecoder(columns)


def _writer(kind: Type) -> Convert | None:
    """Return the converter from a type's Python values to JSON, or None if none is needed."""
    name, parts = kind.name, kind.parts
    if name in _NATIVELY_ENCODED or (
        name == "DECIMAL" and kind.numbers[1:] and kind.numbers[1] <= _PLAIN_SCALE
    ):
        return None
    if name in _WIDE:
        return values.integer
    if name in _FLOATING:
        return values.double
    if name in _ZONED:
        return values.temporal
    simple: dict[str, Convert] = {"DECIMAL": values.decimal, "INTERVAL": values.interval}
    if name in simple:
        return simple[name]
    inner = [_writer(part) for part in parts]
    match name:
        case "LIST" | "ARRAY":
            return partial(_write_list, inner[0])
        case "TUPLE":
            return partial(_convert_members, inner)
        case "STRUCT":
            return partial(_convert_struct, dict(zip(kind.names, inner, strict=True)))
        case "MAP" if len(parts) == 2:
            return partial(_write_map, inner[0], inner[1], parts[0].name in _NESTED)
    return values.encode_tagged


def _convert_value(convert: Convert | None, value: Any) -> Any:
    """Apply a converter to a value, or return the value unchanged if either is None."""
    return value if value is None or convert is None else convert(value)


def _write_list(convert: Convert | None, value: Sequence[Any]) -> Any:
    """Convert the non-NULL elements of a list to their JSON form."""
    return value if convert is None else [None if element is None else convert(element) for element in value]


def _convert_members(converts: list[Convert | None], value: Sequence[Any]) -> Any:
    """Convert each member of a tuple with its own converter, to or from JSON, and return a list."""
    return [_convert_value(convert, member) for convert, member in zip(converts, value, strict=True)]


def _convert_struct(converts: dict[str, Convert | None], value: dict[str, Any]) -> Any:
    """Convert each field of a struct with its own converter, to or from JSON."""
    return {name: _convert_value(converts[name], member) for name, member in value.items()}


def _write_map(key: Convert | None, item: Convert | None, is_nested: bool, value: dict[Any, Any]) -> Any:
    """Convert a MAP value to a JSON list of [key, value] pairs."""
    pairs = zip(value["key"], value["value"], strict=True) if is_nested else value.items()
    return [[_convert_value(key, map_key), _convert_value(item, other)] for map_key, other in pairs]


def _reader(kind: Type) -> Convert | None:
    """Return the converter from JSON to a type's Python values, or None if none is needed."""
    name, parts = kind.name, kind.parts
    if name in _JSON_NATIVE:
        return None
    if name in _WIDE:
        return int
    if name in _FLOATING:
        return float
    moments = ((_DATES, values.read_date), (_TIMES, values.read_time), (_TIMESTAMPS, values.read_timestamp))
    for names, read in moments:
        if name in names:
            return partial(_read_temporal, read)
    if name in _BINARY:
        return values.read_blob
    simple: dict[str, Convert] = {
        "DECIMAL": Decimal,
        "UUID": UUID,
        "INTERVAL": partial(_read_temporal, values.read_interval),
    }
    if name in simple:
        return simple[name]
    inner = [_reader(part) for part in parts]
    match name:
        case "LIST":
            return partial(_read_list, inner[0])
        case "ARRAY":
            return lambda value: tuple(_read_list(inner[0], value))
        case "TUPLE":
            return lambda value: tuple(_convert_members(inner, value))
        case "STRUCT":
            return partial(_convert_struct, dict(zip(kind.names, inner, strict=True)))
        case "MAP" if len(parts) == 2:
            return partial(_read_map, inner[0], inner[1], parts[0].name in _NESTED)
    return decode_tagged


def _read_temporal(read: Callable[[str], Any], text: str) -> Any:
    """Parse a temporal value, or return its text if Python cannot represent it (year 10000, nanoseconds)."""
    if _NANOSECONDS.search(text):
        return text
    try:
        return read(text)
    except ValueError:
        return text


def _read_list(convert: Convert | None, value: list[Any]) -> list[Any]:
    """Convert the non-null elements of a JSON array to Python values."""
    return value if convert is None else [None if element is None else convert(element) for element in value]


def _read_map(key: Convert | None, item: Convert | None, is_nested: bool, value: list[Any]) -> dict[Any, Any]:
    """Convert JSON [key, value] pairs to a dict, or for nested keys to a dict of key and value lists."""
    keys = [_convert_value(key, map_key) for map_key, _ in value]
    items = [_convert_value(item, other) for _, other in value]
    return {"key": keys, "value": items} if is_nested else dict(zip(keys, items, strict=True))


def decode_tagged(value: Any) -> Any:
    """Decode a self-describing JSON value. Raises DataError or ProgrammingError if it is invalid.

    `type` is any DuckDB type name, and the value is encoded as in a row. `STRUCT`, `TUPLE`, `LIST` and `MAP` may omit
    their element types, in which case the elements are self-describing.
    """
    if isinstance(value, list):
        return [decode_tagged(element) for element in value]
    if not isinstance(value, dict):
        return value
    if "text" in value and values.CAST_FROM_TEXT.fullmatch(str(value.get("type"))):
        return duck.typed_value(decode_tagged(value["text"]), value["type"])
    if "type" not in value or "value" not in value or not isinstance(value["type"], str):
        raise DataError(
            'a JSON object is not a valid value without "type" and "value"',
            sqlstate="22P02",
            hint='Give {"type": "…", "value": …}.',
        )
    kind, inner = parse_type(value["type"]), value["value"]
    if inner is None:
        return None
    try:
        return (
            _read_untyped_container(kind, inner)
            if not kind.parts and kind.name in _CONTAINERS
            else _read_strictly(kind, inner)
        )
    except (ValueError, TypeError, KeyError, AttributeError, ArithmeticError) as error:
        raise DataError(f"invalid value for type {value['type']}: {error}", sqlstate="22P02") from None


_DECIMAL_CONTEXT = Context(prec=80)

_CONTAINERS = frozenset({"STRUCT", "TUPLE", "LIST", "MAP"})


def _read_untyped_container(kind: Type, value: Any) -> Any:
    """Decode a STRUCT, TUPLE, LIST or MAP whose elements are self-describing. Raises ValueError."""
    match kind.name, value:
        case "STRUCT", dict():
            return {name: decode_tagged(member) for name, member in value.items()}
        case "TUPLE", list():
            return tuple(decode_tagged(element) for element in value)
        case "LIST", list():
            return [decode_tagged(element) for element in value]
        case "MAP", list():
            return {decode_tagged(key): decode_tagged(item) for key, item in value}
    raise ValueError("wrong format")


def _read_strictly(kind: Type, value: Any) -> Any:
    """Decode an untrusted value, checking its format and range. Raises the errors of Python's conversions."""
    name, parts = kind.name, kind.parts
    if value is None:
        return None
    if name in values.INTEGER_BITS:
        return _read_integer(name, value)
    if name in _FLOATING:
        _require(value, int, float, str)
        return float(value)
    if name == "BOOLEAN":
        return _require(value, bool)
    if name == "DECIMAL":
        return _read_decimal(kind, value)
    if name in _TIMESTAMPS | _TIMES:
        read = values.read_timestamp(value) if name in _TIMESTAMPS else values.read_time(value)
        if (read.tzinfo is None) == ("ZONE" in name or "TZ" in name):
            raise ValueError(
                "a time zone offset is required"
                if read.tzinfo is None
                else "a time zone offset is not allowed"
            )
        return read
    if name in _DATES:
        return values.read_date(value)
    if name == "INTERVAL":
        return values.read_interval(_require(value, str))
    if name in ("LIST", "ARRAY"):
        return [_read_strictly(parts[0], element) for element in _require(value, list)]
    if name == "TUPLE":
        return tuple(_read_strictly(part, member) for part, member in zip(parts, value, strict=True))
    if name == "STRUCT":
        if set(_require(value, dict)) != set(kind.names):
            raise ValueError(f"expected the fields {', '.join(kind.names)}")
        return {
            field: _read_strictly(part, value[field]) for field, part in zip(kind.names, parts, strict=True)
        }
    if name == "MAP":
        keys = [_read_strictly(parts[0], key) for key, _ in value]
        return {"key": keys, "value": [_read_strictly(parts[1], item) for _, item in value]}
    if name in _SCALARS:
        reader = _reader(kind)
        _require(value, str)
        return value if reader is None else reader(value)
    if name in ("UNION", "VARIANT"):
        return decode_tagged(value)
    raise ProgrammingError(f"type {name} does not exist", sqlstate="42704")


def _require(value: Any, *kinds: type) -> Any:
    """Return a value if it has one of these types, and otherwise raise ValueError. A bool is not an int."""
    if not isinstance(value, kinds) or (isinstance(value, bool) and bool not in kinds):
        raise ValueError("wrong format")
    return value


def _read_integer(name: str, value: Any) -> int:
    """Parse a JSON number or string as an integer. Raises DataError if it is out of range for the type."""
    _require(value, int, str)
    read = int(value)
    bits, signed = values.INTEGER_BITS[name]
    if not (-1 << bits - 1 if signed else 0) <= read < 1 << bits - signed:
        raise DataError(f"{value} is out of range for {name}", sqlstate="22003")
    return read


def _read_decimal(kind: Type, value: Any) -> Decimal:
    """Parse a decimal at its type's scale. Raises DataError instead of rounding or overflowing."""
    _require(value, int, str)
    read = Decimal(value)
    if not kind.numbers:
        return read
    precision, scale = kind.numbers[0], kind.numbers[1] if len(kind.numbers) > 1 else 0
    if not read.is_finite() or read.copy_abs() >= Decimal(10) ** (precision - scale):
        raise DataError(f"{value} is out of range for DECIMAL({precision},{scale})", sqlstate="22003")
    if -read.as_tuple().exponent > scale:  # type: ignore[operator]  # finite, so it is a number
        raise DataError(f"{value} has more than {scale} digits after the decimal point", sqlstate="22003")
    return read.quantize(Decimal(1).scaleb(-scale), context=_DECIMAL_CONTEXT)
