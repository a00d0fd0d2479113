"""GET /v1/openapi.json describes the API, from the constants that its routes use."""

from __future__ import annotations

from typing import Any

from duckraft.engine.api import LOAD_CHOICES
from duckraft.engine.version import __version__

from .bodies import ENCODINGS
from .loads import ACTIONS, MEDIA_TYPES
from .messages import ARROW, CSV, JSON, MAX_KEY_CHARS, MAX_RECORD_BYTES
from .queries import FORMATS

_TEXT, _INTEGER = {"type": "string"}, {"type": "integer"}
_BYTES = {"schema": {"type": "string", "format": "binary"}}
_MEANINGS = {
    "epoch_unit": "The unit of dates and timestamps that are numbers since 1970.",
    "date_order": "The order of day, month and year in dates such as 04.03.2026.",
    "unknown_fields": "What becomes of a field that no column has.",
}
_ERRORS = {
    "400": "The request, its statement or one of its records is invalid.",
    "401": "The login has failed.",
    "403": "The user lacks a privilege, the connection lacks TLS, or the request comes from a web page.",
    "404": "The table or database does not exist.",
    "409": "A key is violated, or the Idempotency-Key was used for another request.",
    "413": "The body or a record is too large.",
    "415": "The Content-Type or Content-Encoding is not supported.",
    "421": "A server without users was addressed by another name.",
    "429": "Too many logins have failed.",
    "503": "The request may have taken effect. Repeat it with the same Idempotency-Key.",
}


def description(limit_bytes: int) -> dict[str, Any]:
    """Return the OpenAPI document of a server with this limit on bodies."""
    error = _object(
        ["sqlstate", "message"],
        **dict.fromkeys(("sqlstate", "message", "detail", "hint"), _TEXT),
        position=_INTEGER,
        line=_INTEGER,
    )
    load = _operation(
        "load",
        f"Load rows atomically. The decompressed body may have {limit_bytes} bytes.",
        dict.fromkeys(MEDIA_TYPES, _BYTES),
        {JSON: {"schema": _object(["count"], count=_INTEGER)}},
        _parameter("name", "path", "The table, in SQL syntax.", examples=["events"]) | {"required": True},
        _parameter("on_conflict", "query", "What becomes of a row whose key exists.", enum=list(ACTIONS)),
        _parameter(
            "delimiter", "query", "The delimiter of CSV, which is else detected.", minLength=1, maxLength=1
        ),
        _parameter(
            "version_column", "query", "A record has no effect if its row has a higher value in this column."
        ),
        *(
            _parameter(name, "query", _MEANINGS[name], enum=list(choices))
            for name, choices in LOAD_CHOICES.items()
        ),
    )
    statement = _object(["sql"], sql=_TEXT, parameters={"type": ["array", "object", "null"]})
    rows = _object(
        [],
        columns={"type": "array", "items": _object(["name", "type"], name=_TEXT, type=_TEXT)},
        rows={"type": "array", "items": {"type": "array"}},
        count=_INTEGER,
        error=error,
    )
    query = _operation(
        "query",
        f"Run one statement. The decompressed body may have {min(limit_bytes, MAX_RECORD_BYTES)} bytes.",
        {JSON: {"schema": statement, "example": {"sql": "SELECT $1 AS answer", "parameters": [42]}}},
        {JSON: {"schema": rows}, CSV: _BYTES, ARROW: _BYTES},
        _parameter(
            "format", "query", "The format of the rows. The default follows Accept.", enum=list(FORMATS)
        ),
    )
    return {
        "openapi": "3.1.0",
        "info": {"title": "duckraft", "version": __version__},
        "paths": {"/v1/tables/{name}": {"post": load}, "/v1/query": {"post": query}},
        "security": [{"basic": []}, {}],
        "components": {
            "schemas": {"Failure": _object(["error"], error=error)},
            "securitySchemes": {"basic": {"type": "http", "scheme": "basic"}},
        },
    }


def _operation(name: str, summary: str, body: object, answer: object, *parameters: object) -> dict[str, Any]:
    """Describe a route, with the parameters and errors that all have."""
    failure = {JSON: {"schema": {"$ref": "#/components/schemas/Failure"}}}
    once = "A write with this key takes effect once within 24 hours."
    return {
        "operationId": name,
        "summary": summary,
        "parameters": [
            *parameters,
            _parameter("database", "query", "Another database than the server's main one."),
            _parameter("Idempotency-Key", "header", once, minLength=1, maxLength=MAX_KEY_CHARS),
            _parameter("Content-Encoding", "header", "The compression of the body.", enum=list(ENCODINGS)),
        ],
        "requestBody": {"required": True, "content": body},
        "responses": {
            "200": {"description": "The request has succeeded.", "content": answer},
            **{status: {"description": text, "content": failure} for status, text in _ERRORS.items()},
        },
    }


def _parameter(name: str, place: str, meaning: str, **schema: object) -> dict[str, Any]:
    """Describe a parameter that is a string."""
    return {"name": name, "in": place, "description": meaning, "schema": _TEXT | schema}


def _object(required: list[str], **properties: object) -> dict[str, Any]:
    """Describe an object with exactly these properties."""
    return {"type": "object", "required": required, "properties": properties, "additionalProperties": False}
