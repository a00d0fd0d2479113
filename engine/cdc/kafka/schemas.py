"""Kafka Connect, Debezium and Avro encode times as integers, and decimals as bytes. Only a schema says which is what.

A `Schema` describes a value of either format, and `converted` turns the value into JSON whose text `COPY` reads. Where
a type has several natural forms, as bits and geometries do, the type of its column chooses one.
"""

from __future__ import annotations

import re
import struct
from base64 import b64decode
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from decimal import Decimal
from functools import lru_cache, partial
from math import isfinite
from typing import Any
from uuid import UUID

import msgspec

from ...errors import DataError
from ...parser.type_names import Type
from ...postgres.values import temporal
from ...types import INTEGER_TYPES, fold
from ..ingest.formats import Record
from ..ingest.values import timestamp_text

PLACEHOLDER = b"__debezium_unavailable_value"
"""Debezium sends this, in a form that suits the type, for a large value that an update has not changed."""
ANY = Type("")
"""This is the type of a value without a column."""

_CONNECT, _DATA, _TIME = "org.apache.kafka.connect.data", "io.debezium.data", "io.debezium.time"
_INFINITIES = {9_223_372_036_825_200_000: "infinity", -9_223_372_036_832_400_000: "-infinity"}
"""PostgreSQL's JDBC driver has these numbers for infinite timestamps. Debezium takes them as microseconds, or as is."""
_INFINITE_DAYS = {
    **dict.fromkeys((2_146_033_979, -2_147_472_692, -622_191_233, -622_191_234), "infinity"),
    **dict.fromkeys((-2_147_472_691, -625_821_272), "-infinity"),
}
"""Infinite dates overflow Debezium's 32 bits, differently in snapshots, in the stream and between its releases."""
_FIRST_DAY = temporal.civil_days(-4713, 11, 24)
_DEFAULT = "connect.default"
_ISO_YEAR = re.compile(r"([-+]?\d{4,})(-.*)")
_MISMATCHES = ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError
_decode = msgspec.json.Decoder(float_hook=msgspec.Raw).decode


@dataclass(slots=True, eq=False)
class Schema:
    """A `Schema` has a `type` of Connect or Avro, and the `name` of its logical type, with `parameters`.

    `parts` are the fields of a `struct`, the `items` of an `array`, the `keys` and `values` of a `map`, or the branches
    of a `union`. A union's value is None, or has the name of its branch as its only key. Schemas can be recursive.
    """

    type: str
    name: str = ""
    parameters: Mapping[str, Any] = field(default_factory=dict)
    parts: dict[str, Schema] = field(default_factory=dict)


@lru_cache(64)
def connect_schema(json: bytes) -> Schema | None:
    """Parse the schema that Connect's JSON converter sends, which may be null. Raises DataError."""
    try:
        return None if (described := msgspec.json.decode(json)) is None else _connect_schema(described)
    except (*_MISMATCHES, msgspec.DecodeError) as error:
        raise DataError(f"invalid Kafka Connect schema: {error!r}", sqlstate="22P04") from None


def convert_record(record: Record, schema: Schema, row: Type) -> None:
    """Convert those fields of a JSON object that need it, for a row of this type. Raises DataError."""
    for name, part, target in _encoded_fields(schema, row):
        if name in record:
            record[name] = converted_json(record[name], part, target)


@lru_cache(64)
def defaults_of(schema: Schema, name: str, row: Type) -> Record:
    """Return the converted defaults of the fields of a member of a struct."""
    defaults, inner = {}, _without_null(schema.parts.get(name, Schema("null")))
    for member, part in inner.parts.items():
        with suppress(*_MISMATCHES, msgspec.DecodeError):
            default = _without_null(part).parameters[_DEFAULT]
            defaults[member] = msgspec.json.encode(
                converted(default, _without_null(part), _member(row, member))
            )
    return defaults


def converted_json(json: bytes, schema: Schema, target: Type) -> bytes:
    """Convert a value of Connect's JSON converter. Raises DataError."""
    try:
        return msgspec.json.encode(converted(_decode(json), schema, target))
    except (*_MISMATCHES, msgspec.DecodeError) as error:
        raise DataError(f"a value does not match its schema: {error}", sqlstate="22P04") from None


def converted(value: Any, schema: Schema, target: Type) -> Any:
    """Return a value that can be encoded as JSON, for a column of a type. Raises almost anything on a mismatch."""
    if value is None:
        return None
    if convert := _LOGICAL_TYPES.get(schema.name) or _CONTAINERS.get(schema.type):
        return convert(value, schema, target)
    return str(value) if isinstance(value, float) and not isfinite(value) else value


def _connect_schema(described: Mapping[str, Any]) -> Schema:
    """Convert the JSON of a schema."""
    parts = {part["field"]: part for part in described.get("fields") or ()}
    parts |= {name: described[name] for name in ("items", "keys", "values") if name in described}
    return Schema(
        described.get("type", "struct"),
        described.get("name") or "",
        {_DEFAULT: described.get("default"), **(described.get("parameters") or {})},
        {name: _connect_schema(part) for name, part in parts.items()},
    )


@lru_cache(256)
def _encoded_fields(schema: Schema, row: Type) -> list[tuple[str, Schema, Type]]:
    """Return the fields whose JSON may change, with the types of their columns."""
    return [
        (name, part, _member(row, name))
        for name, part in schema.parts.items()
        if part.name in _LOGICAL_TYPES or part.type in _CONTAINERS
    ]


def _without_null(schema: Schema) -> Schema:
    """Return the schema of an optional value, which Avro has in a union."""
    branches = schema.parts.values() if schema.type == "union" else ()
    return next((branch for branch in branches if branch.type != "null"), schema)


def _member(target: Type, name: str) -> Type:
    """Return the type of a struct's member."""
    for candidate in (name, fold(name)):
        if candidate in target.names:
            return target.parts[target.names.index(candidate)]
    return ANY


def _struct(value: Mapping[str, Any], schema: Schema, target: Type) -> dict[str, Any]:
    """Convert the fields of a struct."""
    parts = schema.parts
    return {
        name: converted(item, parts[name], _member(target, name)) if name in parts else item
        for name, item in value.items()
    }


def _union(value: Mapping[str, Any], schema: Schema, target: Type) -> Any:
    """Convert the value of a union by its branch."""
    ((branch, inner),) = value.items()
    return converted(inner, schema.parts[branch], target)


def _array(value: Any, schema: Schema, target: Type) -> Any:
    """Convert the items of an array. Connect's Avro converter also sends a map as an array of entries."""
    if not isinstance(value, list):  # Early releases of Debezium send the bare placeholder.
        return value
    part = schema.parts["items"]
    if target.name == "MAP" and part.parts.keys() == {"key", "value"}:
        entries = Schema("map", parts={"keys": part.parts["key"], "values": part.parts["value"]})
        return _map([(entry["key"], entry["value"]) for entry in value], entries, target)
    items = [converted(item, part, target.parts[0] if target.parts else ANY) for item in value]
    if len(value) == len(PLACEHOLDER) and all(map(_is_number, value, items, PLACEHOLDER, strict=False)):
        return [PLACEHOLDER.decode()]
    return items


def _is_number(encoded: Any, item: Any, number: int) -> bool:
    """Return whether an item of an array is an integer, before or after its conversion."""
    if isinstance(encoded, dict) and len(encoded) == 1:  # It is the branch of a union.
        (encoded,) = encoded.values()
    return encoded == number or (isinstance(item, str) and bool(re.fullmatch(rf"{number}(\.0*)?", item)))


def _map(value: Any, schema: Schema, target: Type) -> dict[str, Any]:
    """Convert a map, which is a list of pairs unless its keys are strings."""
    key_type, value_type = target.parts if target.name == "MAP" else (ANY, ANY)
    found = {}
    for key, item in value.items() if isinstance(value, dict) else value:
        name = converted(key, schema.parts["keys"], key_type)
        name = name if isinstance(name, str) else msgspec.json.encode(name).decode()
        found[name] = converted(item, schema.parts["values"], value_type)
    return found


def _bytes_of(value: bytes | str) -> bytes:
    """Return the bytes of Avro, or decode those of JSON."""
    return value if isinstance(value, bytes) else b64decode(value, validate=True)


def _bytes(value: bytes | str, *_: object) -> str:
    """Return the text that COPY reads as some bytes."""
    return f"\\x{_bytes_of(value).hex()}"


def _scaled(unscaled: bytes | str, scale: int) -> str:
    """Return the text of a decimal."""
    return str(Decimal(f"{int.from_bytes(_bytes_of(unscaled), signed=True)}e{-scale}"))


def _decimal(value: Any, schema: Schema, _: Type) -> Any:
    """Convert a decimal with a fixed scale, unless the converter's `decimal.format` has made it a number."""
    return _scaled(value, int(schema.parameters["scale"])) if isinstance(value, bytes | str) else value


def _big_decimal(data: bytes, *_: object) -> str:
    """Convert Avro's decimal with a scale of its own: the length of the unscaled value, that value, and the scale."""

    def integer_at(start: int) -> tuple[int, int]:
        end = next(at for at in range(start, start + 5) if data[at] < 0x80) + 1
        zigzag = sum((byte & 0x7F) << 7 * at for at, byte in enumerate(data[start:end]))
        return (zigzag >> 1) ^ -(zigzag & 1), end

    length, start = integer_at(0)
    return _scaled(data[start : start + length], integer_at(start + length)[0])


def _bits(value: bytes | str, schema: Schema, target: Type) -> object:
    """Convert bits, whose lowest byte comes first. Digits would be misread by any but a column of bits or text."""
    number, length = int.from_bytes(_bytes_of(value), "little"), int(schema.parameters.get("length", 0))
    if _bytes_of(value) == PLACEHOLDER or target.name not in ("BIT", "VARCHAR", "BOOLEAN", *INTEGER_TYPES):
        return _bytes(value)
    if target.name not in ("BIT", "VARCHAR"):
        return number
    # An unbounded `bit varying` has the largest integer as its length, and has lost its leading zeros.
    return f"{number:0{length if length < 1 << 24 else 1}b}"


def _geometry(value: Mapping[str, Any], schema: Schema, target: Type) -> Any:
    """Convert a geometry to its well-known binary, or to the members of its column."""
    if target.name in ("GEOMETRY", "BLOB"):
        return _struct(value, schema, ANY)["wkb"]
    if target.name == "STRUCT":
        return {name: item for name, item in _struct(value, schema, target).items() if name in target.names}
    return _struct(value, schema, ANY) if _is_avro(value) else value


def _is_avro(geometry: Mapping[str, Any]) -> bool:
    """Return whether a geometry has bytes or unions, which JSON lacks."""
    return any(isinstance(item, bytes | dict) for item in geometry.values())


def _json(text: str, _: Schema, target: Type) -> object:
    """Return the value that a string has as JSON, unless its column reads text."""
    if target.name not in ("JSON", "VARIANT") or text == PLACEHOLDER.decode():
        return text
    return msgspec.json.decode(text, type=msgspec.Raw)


def _set(text: str, _: Schema, target: Type) -> object:
    """Convert MySQL's SET."""
    return [*filter(None, text.split(","))] if target.name == "LIST" else text


def _date(days: int, *_: object) -> str:
    """Convert days since 1970."""
    if days < _FIRST_DAY and days not in _INFINITE_DAYS:
        raise ValueError(f"the date {days} is out of range")
    return _INFINITE_DAYS.get(days) or temporal.date_text(days)


def _timestamp(digits: int, count: int, *_: object) -> str:
    """Convert so many fractions of a second since 1970."""
    infinity = _INFINITIES.get(count) or _INFINITIES.get(count * 10 ** max(6 - digits, 0))
    return infinity or timestamp_text(count, digits)


def _time(digits: int, count: int, *_: object) -> str:
    """Convert a time of day or a duration."""
    seconds, fraction = divmod(abs(count), 10**digits)
    return f"{'-' * (count < 0)}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:0{digits}}"


def _iso_timestamp(text: str, *_: object) -> str:
    """Convert ISO 8601, in which a year beyond 9999 has a sign, and 0000 is 1 BC."""
    if (found := _ISO_YEAR.fullmatch(text)) is None:
        return text
    year = int(found[1])
    return f"{year:04}{found[2]}" if year > 0 else f"{1 - year:04}{found[2]} BC"


def _avro_time(digits: int, count: int, *_: object) -> str:
    """Convert a time of day to RFC 3339."""
    return _time(max(digits, 6), count * 10 ** max(6 - digits, 0)).removesuffix(".000000")


def _avro_timestamp(digits: int, zone: str, count: int, *_: object) -> str:
    """Convert a timestamp to RFC 3339."""
    text = timestamp_text(count * 10 ** max(6 - digits, 0), max(digits, 6), zone)
    return re.sub(r"\.0+(?!\d)", "", text).replace(" ", "T", 1)


_Convert = Callable[[Any, Schema, Type], Any]
_CONTAINERS: dict[str, _Convert] = {
    "struct": _struct,
    "union": _union,
    "array": _array,
    "map": _map,
    "bytes": _bytes,
    "fixed": _bytes,
}
_UNITS = (("", "millis", 3), ("Micro", "micros", 6), ("Nano", "nanos", 9))
_LOGICAL_TYPES: dict[str, _Convert] = {
    **dict.fromkeys((f"{_CONNECT}.Decimal", "decimal"), _decimal),
    **dict.fromkeys((f"{_CONNECT}.Date", f"{_TIME}.Date", "date"), _date),
    **dict.fromkeys((f"{_DATA}.geometry.{name}" for name in ("Geometry", "Geography", "Point")), _geometry),
    **dict.fromkeys(
        (f"{_TIME}.{name}" for name in ("ZonedTimestamp", "IsoTimestamp", "IsoDate")), _iso_timestamp
    ),
    f"{_CONNECT}.Time": partial(_time, 3),
    f"{_CONNECT}.Timestamp": partial(_timestamp, 3),
    f"{_DATA}.VariableScaleDecimal": lambda value, *_: _scaled(value["value"], value["scale"]),
    f"{_DATA}.Bits": _bits,
    f"{_DATA}.Json": _json,
    f"{_DATA}.EnumSet": _set,
    "big-decimal": _big_decimal,
    "uuid": lambda value, *_: str(UUID(bytes=value)) if isinstance(value, bytes) else value,
    "duration": lambda value, *_: "{} months {} days {} milliseconds".format(*struct.unpack("<3I", value)),
    **{
        name: convert
        for prefix, unit, digits in _UNITS
        for name, convert in (
            (f"{_TIME}.{prefix}Time", partial(_time, digits)),
            (f"{_TIME}.{prefix}Duration", partial(_time, digits)),
            (f"{_TIME}.{prefix}Timestamp", partial(_timestamp, digits)),
            (f"time-{unit}", partial(_avro_time, digits)),
            (f"timestamp-{unit}", partial(_avro_timestamp, digits, "Z")),
            (f"local-timestamp-{unit}", partial(_avro_timestamp, digits, "")),
        )
    },
}
"""These are the conversions by the name of a logical type. Any other is read as the type that carries it."""
