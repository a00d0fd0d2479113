"""Layouts list the fields of every message in version 1 (DuckDB 1.5) and version 3 (DuckDB 2.0).

A body does not state its version and readers reject unknown fields, so each client must be sent exactly these.
"""

from __future__ import annotations

from . import messages as m
from .fields import (
    BOOLEAN,
    CHUNK,
    CHUNKS,
    HUGEINT,
    INDEX,
    NUMBER,
    PAIRS,
    TEXT,
    TEXTS,
    TRAILING_CHUNKS,
    TYPES,
    Field,
    Layout,
)
from .messages import Kind

_HELLO = (
    Field(1, "token", TEXT),
    Field(2, "duckdb_version", TEXT),
    Field(3, "platform", TEXT),
    Field(4, "min_version", NUMBER),
    Field(5, "max_version", NUMBER),
)
_WELCOME = (Field(1, "duckdb_version", TEXT), Field(2, "platform", TEXT), Field(3, "version", NUMBER))
_QUERY = Field(1, "query_uuid", HUGEINT, is_always=True)

_IN_BOTH = (
    Layout(
        Kind.PREPARE_RESPONSE,
        m.PrepareResponse,
        (
            Field(1, "types", TYPES),
            Field(2, "names", TEXTS),
            Field(3, "needs_more_fetch", BOOLEAN),
            Field(4, "chunks", CHUNKS),
            Field(5, "query_uuid", HUGEINT, is_always=True),
        ),
    ),
    Layout(Kind.SUCCESS_RESPONSE, m.SuccessResponse),
    Layout(Kind.DISCONNECT_MESSAGE, m.Disconnect),
)

_VERSION_1 = (
    *_IN_BOTH,
    Layout(Kind.CONNECTION_REQUEST, m.ConnectionRequest, _HELLO),
    Layout(Kind.CONNECTION_RESPONSE, m.ConnectionResponse, _WELCOME),
    Layout(Kind.PREPARE_REQUEST, m.PrepareRequest, (Field(1, "sql", TEXT),)),
    Layout(Kind.FETCH_REQUEST, m.FetchRequest, (_QUERY,)),
    Layout(
        Kind.FETCH_RESPONSE,
        m.FetchResponse,
        (Field(1, "chunks", CHUNKS), Field(2, "batch_index", INDEX, is_always=True)),
    ),
    Layout(
        Kind.APPEND_REQUEST,
        m.AppendRequest,
        (Field(1, "schema", TEXT), Field(2, "table", TEXT), Field(3, "chunk", CHUNK, is_always=True)),
    ),
    Layout(Kind.ERROR_RESPONSE, m.ErrorResponse, (Field(1, "message", TEXT),)),
)

_VERSION_3 = (
    *_IN_BOTH,
    Layout(
        Kind.CONNECTION_REQUEST,
        m.ConnectionRequest,
        (*_HELLO, Field(6, "client_id", TEXT), Field(7, "lease_s", NUMBER)),
    ),
    Layout(Kind.CONNECTION_RESPONSE, m.ConnectionResponse, (*_WELCOME, Field(4, "lease_s", NUMBER))),
    Layout(
        Kind.PREPARE_REQUEST,
        m.PrepareRequest,
        (
            Field(1, "sql", TEXT),
            Field(2, "query_uuid", HUGEINT, is_always=True),
            Field(3, "inline_rows", INDEX),
        ),
    ),
    Layout(
        Kind.FETCH_REQUEST,
        m.FetchRequest,
        (_QUERY, Field(2, "batch_index", NUMBER), Field(3, "ack_index", NUMBER)),
    ),
    Layout(
        Kind.FETCH_RESPONSE,
        m.FetchResponse,
        (
            Field(1, "chunks", TRAILING_CHUNKS),
            Field(2, "total_batches", INDEX),
            Field(3, "batch_index", INDEX),
        ),
    ),
    Layout(
        Kind.SEND_DATA_REQUEST,
        m.SendDataRequest,
        (
            Field(1, "stream_id", TEXT),
            Field(2, "chunks", TRAILING_CHUNKS),
            Field(3, "total_batches", INDEX),
            Field(4, "batch_index", INDEX),
        ),
    ),
    Layout(Kind.SEND_DATA_RESPONSE, m.SendDataResponse, (Field(1, "accept_budget", INDEX, is_always=True),)),
    Layout(Kind.CANCEL_REQUEST, m.CancelRequest, (_QUERY,)),
    Layout(Kind.ACKNOWLEDGEMENT, m.Acknowledgement, (Field(1, "query_uuid", HUGEINT),)),
    Layout(Kind.HEARTBEAT_REQUEST, m.Heartbeat),
    Layout(
        Kind.ERROR_RESPONSE,
        m.ErrorResponse,
        (
            Field(1, "message", TEXT),
            Field(2, "exception_type", TEXT),
            Field(3, "extra_info", PAIRS),
            Field(4, "must_invalidate", BOOLEAN),
        ),
    ),
)

LAYOUTS = {1: _VERSION_1, 3: _VERSION_3}
VERSIONS = tuple(LAYOUTS)
