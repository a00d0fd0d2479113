"""A Debezium event has the row `before` and `after` a change, but with PostgreSQL's defaults neither is complete.

`before` is null for an update, and has only the key for a deletion. Its other columns are then *fillers*: null, zero
or their default. `after` has a placeholder for each large value that has not changed. A change of the key is a
deletion and a creation, which headers link.
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from hashlib import md5
from itertools import chain
from typing import NamedTuple
from uuid import UUID

import msgspec
import pyarrow as pa

from ...adapter.arrow_types import compute
from ...errors import DataError, NotSupportedError
from ...parser.type_names import Type, parse_type
from ...types import INTEGER_TYPES
from ..ingest.formats import Faults, Fields, Record, json_record
from ..ingest.targets import Target
from ..ingest.values import map_scalars, type_names
from .schemas import PLACEHOLDER, Schema, convert_record
from .topic import Message

NEW_KEY, OLD_KEY = "__debezium.newkey", "__debezium.oldkey"
"""These headers mark the deletion and the creation of a change of the key."""

_TEXT = PLACEHOLDER.decode()
_UUID = str(UUID(bytes=md5(PLACEHOLDER, usedforsecurity=False).digest(), version=3))
_STRINGS = (_TEXT, b64encode(PLACEHOLDER).decode(), f"\\x{PLACEHOLDER.hex()}", PLACEHOLDER.hex())
_SCALARS = (*_STRINGS, f'{{"{_TEXT}":"{_TEXT}"}}', {_TEXT: _TEXT})
_PLACEHOLDERS = (*_SCALARS, *([text] for text in (*_STRINGS, _UUID)), list(PLACEHOLDER))
_TRACES = (
    *(text.encode() for text in (_TEXT, _STRINGS[1], _STRINGS[3], _UUID)),
    *(mark.join(b"%d" % byte for byte in PLACEHOLDER) for mark in (b",", b", ", b".0,", b".0, ")),
)
"""The JSON of each placeholder contains one of these."""
_MAX_PLACEHOLDER_BYTES = 256
_FILLER = re.compile(rb'null|false|\[\]|\{\}|"?(?:\\\\x|\{\}|AA==|(?:1970-01-01)?[-0:. TZ]*(?:E-\d+)?)"?')
_OTHER_CONNECTOR = re.compile(rb'"connector":\s*"(?!postgresql")')
_BASE64 = re.compile(rb'"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{4}|[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{2}==)"')
_ENCODED = frozenset({"BLOB", "BIT", "DECIMAL", "DOUBLE", "FLOAT", "BIGNUM", *INTEGER_TYPES})
"""Bytes, bits or decimals may be meant for a column of these types."""


class Event(NamedTuple):
    """An `Event` has the `row` that it writes or deletes, and for an update perhaps the row `before`."""

    operation: str
    row: Record
    before: Record | None


def event_of(envelope: Record, schema: Schema | None, row: Type) -> Event | None:
    """Return a change event, or None for a message that changes no row. Raises DataError or NotSupportedError."""
    operation = bytes(envelope.get("op", b"")).strip(b'"').decode()
    if operation == "m" or (not operation and _is_notice(envelope)):
        return None
    if operation == "t":
        raise NotSupportedError("a source does not apply TRUNCATE")
    side = "before" if operation == "d" else "after"
    if operation not in ("c", "r", "u", "d") or side not in envelope:
        raise DataError("the message is not a Debezium change event", sqlstate="22P04")
    has_before = operation == "u" and bytes(envelope.get("before", b"null")) != b"null"
    rows = [json_record(bytes(envelope[name])) for name in (side, *["before"] * has_before)]
    if schema is not None and "after" in schema.parts:
        for record in rows:
            convert_record(record, schema.parts["after"], row)
    return Event(operation, rows[0], rows[1] if has_before else None)


def unchanged_fields(records: Mapping[int, Record]) -> Iterator[tuple[int, str]]:
    """Yield the number of the record and the name of each field that is a placeholder."""
    if _has_trace(b"".join(chain.from_iterable(map(dict.values, records.values())))):
        for at, record in records.items():
            yield from [(at, name) for name, json in record.items() if is_placeholder(json)]


def is_placeholder(json: bytes) -> bool:
    """Return whether a value stands for an unchanged one."""
    if len(PLACEHOLDER) < len(json) < _MAX_PLACEHOLDER_BYTES and _has_trace(bytes(json)):
        with suppress(msgspec.DecodeError):
            return msgspec.json.decode(json) in _PLACEHOLDERS
    return False


def may_have_fillers(envelope: Record) -> bool:
    """Return whether an event is not known to come from another database than PostgreSQL."""
    return _OTHER_CONNECTOR.search(bytes(envelope.get("source", b""))) is None


def fillers_of(row: Record, defaults: Record) -> set[str]:
    """Return the fields of a deleted row whose values may be fillers."""
    return {
        name
        for name, json in row.items()
        if _FILLER.fullmatch(text := bytes(json)) or text == defaults.get(name)
    }


def has_header(message: Message, name: str) -> bool:
    """Return whether a message has a header."""
    return any(header == name for header, _ in message.headers() or ())


def ends_within_key_change(messages: Sequence[Message]) -> bool:
    """Return whether the last event is the first half of a change of the key. Its tombstone may follow it."""
    return any(has_header(message, NEW_KEY) for message in messages[-2:]) and (
        messages[-1].value() is None or has_header(messages[-1], NEW_KEY)
    )


def find_undecodable(fields: Fields, numbers: Collection[int], target: Target, faults: Faults) -> None:
    """Add those of some records without a schema to `faults` in which a number or bytes may be in base64."""
    for name in fields.json:
        column = target.columns[target.positions[name]]
        if _ENCODED.isdisjoint(type_names(kind := parse_type(column.type))):
            continue
        values = fields.columns[name]
        rows = compute.indices_nonzero(compute.match_substring(values, '"'))
        for row, json in zip(rows.to_pylist(), values.take(rows).cast(pa.binary()).to_pylist(), strict=True):
            if fields.numbers[row] in numbers and _has_base64(json, kind):
                message = (
                    f'column "{column.name}": the value may be in base64, which only a schema can tell;'
                    " set value.converter.schemas.enable = true"
                )
                faults.setdefault(fields.numbers[row], DataError(message, sqlstate="22P04"))


def _has_base64(json: bytes, kind: Type) -> bool:
    """Return whether a value has valid base64 in the place of a number or bytes."""

    def visit(scalar: msgspec.Raw, part: Type) -> object:
        found.append(part.name in _ENCODED and _BASE64.fullmatch(bytes(scalar)) is not None)
        return scalar

    found = list[bool]()
    with suppress(DataError, msgspec.DecodeError):
        map_scalars(msgspec.Raw(json), kind, visit)
    return any(found)


def _has_trace(json: bytes) -> bool:
    """Return whether JSON may contain a placeholder."""
    return any(trace in json for trace in _TRACES)


def _is_notice(envelope: Record) -> bool:
    """Return whether a message without an operation is a heartbeat, a schema change, or a bound of a transaction."""
    if envelope.keys() >= {"status", "id"}:
        return bytes(envelope["status"]) in (b'"BEGIN"', b'"END"')
    return envelope.keys() == {"ts_ms"} or envelope.keys() >= {"source", "ddl"}
