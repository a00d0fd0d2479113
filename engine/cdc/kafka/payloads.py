"""A `PayloadReader` turns the bytes of keys and values into records, by a source's format.

It removes Confluent's framing and Kafka Connect's wrapper, and converts values by the schemas that these carry.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress

import msgspec

from ...catalog.sources import KafkaSource
from ...errors import DataError
from ...parser.type_names import Type
from ...types import fold
from ..ingest.formats import Faults, Record, csv_fields, json_record, json_records
from .avro import HEADER_BYTES, AvroDecoder
from .options import csv_names
from .schemas import ANY, Schema, connect_schema, converted_json
from .topic import Message, StopError

_WRAPPER = frozenset({"schema", "payload"})
_INTEGER_BYTES = (2, 4, 8)
_NUMBER = re.compile(rb'[\s"+-]*\d[\da-fA-FxX.+-]*[\s"]*')
"""Any text that an integer column accepts matches this."""


class PayloadReader:
    """One thread uses a `PayloadReader`. Its methods raise OperationalError if the schema registry fails."""

    def __init__(self, source: KafkaSource) -> None:
        self._source = source
        self._avro = AvroDecoder(source) if source.format == "AVRO" else None
        self._has_integer_keys = source.option("key_format") == "integer"

    def records(self, values: Mapping[int, bytes], target: Type, faults: Faults) -> dict[int, Record]:
        """Decode the values that are valid in the source's format. Avro is converted for the type `target`."""
        if self._source.format == "CSV":
            return self._csv_records(values, csv_names(self._source), faults)
        if self._avro is None:
            if values and min(values.values())[:1] in (b"", b"\0"):
                values = {at: _unframed(value) for at, value in values.items()}
            return json_records(values, faults)
        records = {}
        for at, value in values.items():
            try:
                records[at] = json_record(self._avro.json_of(value, target))
            except DataError as error:
                faults[at] = error
        return records

    def avro_schema(self, message: Message) -> Schema | None:
        """Return the schema of a value that was decoded, if it is Avro."""
        return None if self._avro is None else self._avro.schema_of(message.value() or b"")[0]

    def key_text(self, message: Message) -> str | None:
        """Return a message's key as text, an Avro key as JSON, and None for any other."""
        if (key := message.key()) is None:
            return None
        if self._has_integer_keys:
            return str(int.from_bytes(key, signed=True)) if len(key) in _INTEGER_BYTES else None
        with suppress(DataError, UnicodeDecodeError):
            if self._avro is not None and key[:1] == b"\0":
                return self._avro.json_of(key, ANY).decode()
            # A small binary integer begins with zeros too, and its last bytes may be digits.
            is_framed = len(key) not in _INTEGER_BYTES or key[HEADER_BYTES:][:1] == b'"'
            return (_unframed(key) if is_framed else key).decode()
        return None

    def key_fields(self, message: Message) -> Collection[str]:
        """Return the names of the fields of a key that is a record."""
        with suppress(DataError):
            record = json_record((self.key_text(message) or "").encode())
            return json_record(bytes(record["payload"])) if record.keys() == _WRAPPER else record
        return ()

    def key_record(self, message: Message, names: Sequence[str]) -> Record:
        """Decode a key that is a record, or the bare value of the only one of `names`. Any other has no fields."""
        if (key := self.key_text(message)) is None:
            return {}
        if key.startswith("{"):
            with suppress(DataError, RecursionError):
                if (record := json_record(key.encode())).keys() != _WRAPPER or _WRAPPER.issubset(names):
                    return record
                json, schema = bytes(record["payload"]), connect_schema(bytes(record["schema"]))
                key = (json if schema is None else converted_json(json, schema, ANY)).decode()
                if key.startswith("{") or key == "null":
                    return {} if key == "null" else json_record(key.encode())
        if self._source.format == "CSV" and (rows := self._csv_records({0: key.encode()}, names, {})):
            return rows[0]
        with suppress(msgspec.DecodeError):
            key = msgspec.json.decode(key, type=str)
        return {names[0]: msgspec.json.encode(key)} if len(names) == 1 else {}

    def check_keys_are_text(
        self, messages: Mapping[int, Message], records: Mapping[int, Record], name: str
    ) -> None:
        """Raise StopError if a key is the field `name` as a binary integer, but would be read as another number.

        The tombstone of that key would delete the wrong row. Alone, it looks like any other.
        """
        for at, record in () if self._has_integer_keys else records.items():
            key = messages[at].key()
            if not (key and len(key) in _INTEGER_BYTES and _NUMBER.fullmatch(key)):
                continue
            json = record.get(name) or next(
                (json for field, json in record.items() if fold(field) == name), b""
            )
            if bytes(json).strip(b'"') == b"%d" % int.from_bytes(key):
                raise StopError(
                    f"the key at offset {messages[at].offset()} of partition {messages[at].partition()} is a binary"
                    f" integer; run ALTER SOURCE {self._source.name} SET (key_format = 'integer'), and resume it"
                )

    def _csv_records(
        self, values: Mapping[int, bytes], names: Sequence[str], faults: Faults
    ) -> dict[int, Record]:
        """Decode CSV rows into records of strings."""
        fields = csv_fields(values, names, self._source.option("delimiter", ","), faults)
        columns = (map(msgspec.json.encode, column.to_pylist()) for column in fields.columns.values())
        return {
            at: dict(zip(names, row, strict=True)) for at, *row in zip(fields.numbers, *columns, strict=True)
        }


def is_wrapped(record: Record) -> bool:
    """Return whether a record is the wrapper of Kafka Connect's JSON converter."""
    if record.keys() != _WRAPPER:
        return False
    schema = bytes(record["schema"])
    return schema == b"null" or (schema.startswith(b"{") and b'"fields"' in schema)


def unwrapped(wrapper: Record) -> tuple[Record | None, Schema | None]:
    """Return the payload of a wrapper, which is None for a tombstone, and its schema. Raises DataError."""
    payload = bytes(wrapper["payload"])
    schema = connect_schema(bytes(wrapper.get("schema", b"null")))
    return None if payload == b"null" else json_record(payload), schema


def _unframed(data: bytes) -> bytes:
    """Return JSON without the header of Confluent's JSON Schema serializer. No JSON begins with a zero byte."""
    return data[HEADER_BYTES:] if data[:1] == b"\0" and len(data) > HEADER_BYTES else data
