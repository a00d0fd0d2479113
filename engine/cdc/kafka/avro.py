"""An Avro message is a zero byte, the id of its schema in a Confluent registry, and a datum. It is decoded to JSON."""

from __future__ import annotations

import json
from base64 import b64encode
from http import HTTPStatus
from http.client import HTTPException
from io import BytesIO
from math import isfinite
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

import msgspec

from ...cache import BoundedCache
from ...catalog.sources import KafkaSource
from ...errors import DataError, OperationalError
from .debezium import CONVERTERS, bytes_text
from .topic import TIMEOUT_S, import_extra

_HEADER_BYTES, _MAX_SCHEMAS = 5, 256
_UNKNOWN_SCHEMA = 40403
"""Only this code of the registry blames the message. Any other 404 may come from a wrong URL."""


class AvroDecoder:
    """An `AvroDecoder` caches the schemas of one source, for one thread."""

    def __init__(self, source: KafkaSource) -> None:
        self._avro, self._source = import_extra("fastavro"), source
        self._schemas: BoundedCache[int, Any] = BoundedCache(_MAX_SCHEMAS)
        for name, convert in CONVERTERS.items():
            for kind in ("int", "long", "record"):
                self._avro.read.LOGICAL_READERS[f"{kind}-{name}"] = lambda datum, *_, convert=convert: (
                    convert(datum)
                )

    def json_of(self, data: bytes) -> bytes:
        """Decode a message. Raises DataError if it is bad, and OperationalError if the registry fails."""
        if len(data) < _HEADER_BYTES or data[0]:
            raise DataError("the message does not begin with the id of an Avro schema", sqlstate="22P03")
        id_, stream = int.from_bytes(data[1:_HEADER_BYTES]), BytesIO(data[_HEADER_BYTES:])
        try:
            if (schema := self._schemas.get(id_)) is None:
                schema = self._schemas[id_] = self._schema_at(f"schemas/ids/{id_}", {})
            datum = self._avro.schemaless_reader(stream, schema)
            if stream.read(1):
                raise ValueError("bytes remain after the datum")
            return msgspec.json.encode(_encodable(datum))
        except OperationalError:
            raise
        except Exception as error:  # fastavro raises almost any class for bad data.
            raise DataError(f"invalid Avro message of schema {id_}: {error}", sqlstate="22P03") from None

    def _schema_at(self, path: str, named: dict[str, Any]) -> Any:
        """Fetch and parse a schema, after those that it refers to."""
        entry = self._fetch(path)
        for reference in entry.get("references") or ():
            if reference["name"] not in named:
                self._schema_at(
                    f"subjects/{quote(reference['subject'], '')}/versions/{reference['version']}", named
                )
        return self._avro.parse_schema(json.loads(entry["schema"], object_hook=_with_logical_type), named)

    def _fetch(self, path: str) -> dict[str, Any]:
        """Return an entry of the registry. Raises LookupError if it has none, or OperationalError."""
        option = self._source.option
        request = Request(f"{option('schema_registry').rstrip('/')}/{path}")
        if user := option("schema_registry_username"):
            credentials = b64encode(f"{user}:{option('schema_registry_password')}".encode()).decode()
            request.add_unredirected_header("Authorization", f"Basic {credentials}")
        try:
            try:
                with urlopen(request, timeout=TIMEOUT_S) as response:
                    entry = json.load(response)
                    return {"schema": entry["schema"], "references": entry.get("references")}
            except HTTPError as error:
                with error:
                    if error.code != HTTPStatus.NOT_FOUND or b"%d" % _UNKNOWN_SCHEMA not in error.read():
                        raise
        except (OSError, HTTPException, KeyError, TypeError, ValueError) as error:
            raise OperationalError(f"cannot read {request.full_url}: {error}", sqlstate="08001") from None
        raise LookupError("the registry does not have it")


def _with_logical_type(schema: dict[str, Any]) -> dict[str, Any]:
    """Give a type of Kafka Connect the logical type under which its conversion is registered."""
    return (
        {"logicalType": schema["connect.name"]} | schema
        if schema.get("connect.name") in CONVERTERS
        else schema
    )


def _encodable(datum: Any) -> Any:
    """Replace the values that JSON would lose by their text."""
    if isinstance(datum, dict):
        return {name: _encodable(value) for name, value in datum.items()}
    if isinstance(datum, list):
        return [*map(_encodable, datum)]
    if isinstance(datum, bytes):
        return bytes_text(datum)
    return str(datum) if isinstance(datum, float) and not isfinite(datum) else datum
