"""An Avro message is a zero byte, the id of its schema in a Confluent registry, and a datum. It is decoded to JSON.

fastavro gets only the layout of the bytes. Defaults, names and logical types do not affect that, so no schema that a
registry has accepted is refused because of them, and `schemas.py` converts all values.
"""

from __future__ import annotations

import json
from base64 import b64encode
from http import HTTPStatus
from http.client import HTTPException
from io import BytesIO
from typing import Any
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

import msgspec

from ...cache import BoundedCache
from ...catalog.sources import KafkaSource
from ...errors import DataError, OperationalError
from ...parser.type_names import Type
from .schemas import Schema, converted
from .topic import TIMEOUT_S, import_extra

HEADER_BYTES = 5
"""All of Confluent's serializers begin a message with a zero byte and the id of its schema."""
_MAX_SCHEMAS = 256
_PRIMITIVES = frozenset({"null", "boolean", "int", "long", "float", "double", "bytes", "string"})
_CARRIERS = {
    **dict.fromkeys(("date", "time-millis"), ("int",)),
    **dict.fromkeys(("time-micros", "timestamp-millis", "timestamp-micros", "timestamp-nanos"), ("long",)),
    **dict.fromkeys((f"local-timestamp-{unit}" for unit in ("millis", "micros", "nanos")), ("long",)),
    "decimal": ("bytes", "fixed"),
    "big-decimal": ("bytes",),
    "uuid": ("string", "fixed"),
    "duration": ("fixed",),
}
"""A logical type on any other type is ignored, as the specification demands."""
_UNKNOWN_SCHEMA = 40403
"""Only this code of the registry blames the message. Any other 404 may come from a wrong URL."""


class AvroDecoder:
    """An `AvroDecoder` caches the schemas of one source, for one thread."""

    def __init__(self, source: KafkaSource) -> None:
        self._avro, self._source = import_extra("fastavro"), source
        self._schemas: BoundedCache[int, tuple[Schema, Any]] = BoundedCache(_MAX_SCHEMAS)

    def json_of(self, data: bytes, target: Type) -> bytes:
        """Decode a message for a type. Raises DataError if it is bad, and OperationalError if the registry fails."""
        stream = BytesIO(data[HEADER_BYTES:])
        try:
            schema, layout = self.schema_of(data)
            datum = self._avro.schemaless_reader(stream, layout)
            if stream.read(1):
                raise ValueError("bytes remain after the datum")
            return msgspec.json.encode(converted(datum, schema, target))
        except DataError, OperationalError:
            raise
        except Exception as error:  # fastavro raises almost any class for bad data.
            id_ = int.from_bytes(data[1:HEADER_BYTES])
            raise DataError(f"invalid Avro message of schema {id_}: {error}", sqlstate="22P03") from None

    def schema_of(self, data: bytes) -> tuple[Schema, Any]:
        """Return the schema of a message, and its layout for fastavro. For a bad one, this raises almost any class."""
        if len(data) < HEADER_BYTES or data[0]:
            raise DataError("the message does not begin with the id of an Avro schema", sqlstate="22P03")
        if (known := self._schemas.get(id_ := int.from_bytes(data[1:HEADER_BYTES]))) is None:
            schema = self._schema_at(f"schemas/ids/{id_}", {})
            known = self._schemas[id_] = schema, self._avro.parse_schema(_layout(schema, {}))
        return known

    def _schema_at(self, path: str, named: dict[str, Schema]) -> Schema:
        """Fetch and parse a schema, after those that it refers to."""
        entry = self._fetch(path)
        for reference in entry.get("references") or ():
            if reference["name"] not in named:
                self._schema_at(
                    f"subjects/{quote(reference['subject'], '')}/versions/{reference['version']}", named
                )
        return _parsed(json.loads(entry["schema"]), "", named)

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
                    if request.type == "https" and not response.url.startswith("https:"):
                        raise ValueError("it redirects to plain text")
                    entry = json.load(response)
                    return {"schema": entry["schema"], "references": entry.get("references")}
            except HTTPError as error:
                with error:
                    if error.code != HTTPStatus.NOT_FOUND or b"%d" % _UNKNOWN_SCHEMA not in error.read():
                        raise
        except (OSError, HTTPException, KeyError, TypeError, ValueError) as error:
            raise OperationalError(f"cannot read {request.full_url}: {error}", sqlstate="08001") from None
        raise LookupError("the registry does not have it")


def _parsed(described: Any, namespace: str, named: dict[str, Schema]) -> Schema:
    """Convert the JSON of a schema, and add its named types to `named`."""
    if isinstance(described, list):
        branches = {f"b{at}": _parsed(branch, namespace, named) for at, branch in enumerate(described)}
        return Schema("union", parts=branches)
    kind = described if isinstance(described, str) else described["type"]
    if not isinstance(kind, str):
        return _parsed(kind, namespace, named)
    if isinstance(described, str) and kind in _PRIMITIVES:
        return Schema(kind)
    if kind not in _PRIMITIVES and kind not in ("record", "error", "enum", "fixed", "array", "map"):
        if (found := named.get(f"{namespace}.{kind}") or named.get(kind)) is None:
            raise LookupError(f"the type {kind} is not defined")
        return found
    is_logical = kind in _CARRIERS.get(str(described.get("logicalType")), ())
    schema = Schema(
        "struct" if kind in ("record", "error") else kind,
        described["logicalType"] if is_logical else described.get("connect.name", ""),
        {"scale": 0, **described.get("connect.parameters", {}), **described},
    )
    if kind in ("record", "error", "enum", "fixed"):
        qualifier, _, name = described["name"].rpartition(".")
        namespace = qualifier or described.get("namespace", namespace) or ""
        named[f"{namespace}.{name}".removeprefix(".")] = schema
    parts = {field["name"]: field["type"] for field in described["fields"]} if schema.type == "struct" else {}
    parts |= {"items": described["items"]} if kind == "array" else {}
    parts |= {"keys": "string", "values": described["values"]} if kind == "map" else {}
    schema.parts = {name: _parsed(part, namespace, named) for name, part in parts.items()}
    return schema


def _layout(schema: Schema, names: dict[object, str]) -> Any:
    """Return the Avro schema that reads a datum in the form that `converted` takes.

    A branch of a union is read as a record with one field, which has the same bytes, and tells the branch.
    """
    if schema in names:
        return names[schema]
    if schema.type == "union":
        return [
            "null" if part.type == "null" else _layout(Schema("struct", parts={branch: part}), names)
            for branch, part in schema.parts.items()
        ]
    if schema.type in ("array", "map"):
        part = "items" if schema.type == "array" else "values"
        return {"type": schema.type, part: _layout(schema.parts[part], names)}
    if schema.type in _PRIMITIVES:
        return schema.type
    name = names[schema] = f"t{len(names)}"
    if schema.type == "struct":
        fields = [{"name": field, "type": _layout(part, names)} for field, part in schema.parts.items()]
        return {"type": "record", "name": name, "fields": fields}
    detail = "symbols" if schema.type == "enum" else "size"
    return {"type": schema.type, "name": name, detail: schema.parameters[detail]}
