"""Debezium encodes times as integers, and decimals and bytes in base64. Only its schema says which field is what."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

import msgspec

from ...errors import DataError, NotSupportedError
from ..ingest.formats import Record, json_record

Convert = Callable[[Any], str]

_EPOCH = datetime(1970, 1, 1)
_UNAVAILABLE = b"__debezium_unavailable_value"
_UNAVAILABLE_FORMS = (_UNAVAILABLE, _UNAVAILABLE.hex().encode())


def change_of(event: Record) -> tuple[Record, bool]:
    """Return the row of a change event, and whether it was deleted. Raises DataError or NotSupportedError."""
    schema = b"null"
    if "op" not in event and "payload" in event:
        schema, event = bytes(event.get("schema", schema)), json_record(bytes(event["payload"]))
    if (operation := bytes(event.get("op", b""))) == b'"t"':
        raise NotSupportedError("a source does not apply TRUNCATE")
    side = "before" if operation == b'"d"' else "after"
    if operation not in (b'"c"', b'"r"', b'"u"', b'"d"') or side not in event:
        raise DataError("the message is not a Debezium change event", sqlstate="22P04")
    row = json_record(bytes(event[side]))
    try:
        for name, convert in _converters(schema).items():
            if name in row and (value := msgspec.json.decode(row[name])) is not None:
                row[name] = msgspec.json.encode(convert(value))
    except (
        ArithmeticError,
        AttributeError,
        LookupError,
        TypeError,
        ValueError,
        msgspec.DecodeError,
    ) as error:
        raise DataError(f"the event does not match its schema: {error}", sqlstate="22P04") from None
    if side == "after" and any(map(b"".join(row.values()).__contains__, _UNAVAILABLE_FORMS)):
        raise DataError(
            "the event lacks an unchanged large value; set REPLICA IDENTITY FULL", sqlstate="22P04"
        )
    return row, side == "before"


def bytes_text(data: bytes) -> str:
    """Return the text that COPY reads as these bytes."""
    return f"\\x{data.hex()}"


@lru_cache(64)
def _converters(schema: bytes) -> Mapping[str, Convert]:
    """Return the conversions of the row's fields, given the JSON of an event's schema."""
    parts = (msgspec.json.decode(schema) or {}).get("fields", ())
    fields = next((part["fields"] for part in parts if part["field"] == "after"), ())
    return {field["field"]: convert for field in fields if (convert := _converter(field))}


def _converter(field: Mapping[str, Any]) -> Callable[[Any], Any] | None:
    """Return the conversion of a value with a Kafka Connect schema, or None if it needs none."""
    if field.get("name") == "org.apache.kafka.connect.data.Decimal":
        scale = int(field["parameters"]["scale"])
        return lambda value: _decimal({"scale": scale, "value": value})
    if field["type"] == "array" and (convert := _converter(field["items"])):
        return lambda items: [item if item is None else convert(item) for item in items]
    if field["type"] == "bytes":
        return lambda value: bytes_text(b64decode(value, validate=True))
    return CONVERTERS.get(field.get("name", ""))


def _decimal(number: Mapping[str, Any]) -> str:
    """Return the text of a scale and the bytes of an unscaled value."""
    data = (
        number["value"] if isinstance(number["value"], bytes) else b64decode(number["value"], validate=True)
    )
    return str(Decimal(f"{int.from_bytes(data, signed=True)}e{-number['scale']}"))


def _timestamp(digits: int, count: int) -> str:
    """Return the text of so many fractions of a second since 1970."""
    seconds, fraction = divmod(count, 10**digits)
    return f"{_EPOCH + timedelta(seconds=seconds)}.{fraction:0{digits}}"


def _time(digits: int, count: int) -> str:
    """Return the text of a time of day or a duration."""
    seconds, fraction = divmod(abs(count), 10**digits)
    return f"{'-' * (count < 0)}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:0{digits}}"


CONVERTERS: dict[str, Convert] = {
    "io.debezium.data.VariableScaleDecimal": _decimal,
    "io.debezium.time.MicroDuration": partial(_time, 6),
    **{
        f"{package}.{name}": convert
        for package in ("io.debezium.time", "org.apache.kafka.connect.data")
        for unit, digits in (("", 3), ("Micro", 6), ("Nano", 9))
        for name, convert in (
            ("Date", lambda days: str(_EPOCH.date() + timedelta(days))),
            (f"{unit}Time", partial(_time, digits)),
            (f"{unit}Timestamp", partial(_timestamp, digits)),
        )
    },
}
"""These are the conversions by the name of a logical type."""
