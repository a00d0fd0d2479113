"""Requests between nodes (`engine/node_requests.py`) are encoded for a line of the line protocol.

    {"requests": [["Begin", "read committed"], ["Execute", "DELETE FROM t WHERE id = $1", [7], 0]], "id": 1}

The requests of a line run in order until one fails. The reply is that error, or the result of the last request. A
short result is a single "end" line, which also has its "columns" and "values", or its "encoded" rows in base64.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, get_args

import msgspec

from duckraft.engine.api import EncodedResult, Result
from duckraft.engine.errors import Error
from duckraft.engine.node_requests import Execute, Hint, Request, Snapshot, StageBatch, Ticket
from duckraft.engine.types import Parameters, Row

from ..lines import requests
from ..lines.rows import decode_tagged
from ..lines.values import encode_parameters, encode_tagged

START = b'{"requests": '
_PLAIN = frozenset({type(None), bool, int, str})
_KINDS = {kind.__name__: kind for kind in get_args(Request)}


def encode(batch: Sequence[Request]) -> dict[str, Any]:
    """Encode a batch of requests as a line's "requests" field. Raises ProgrammingError for a bad parameter."""
    fields: dict[str, Any] = {"requests": [*map(_encode, batch)]}
    if type(last := batch[-1]) is Execute and (last.ticket or last.encoding):
        fields |= {"ticket": last.ticket, "encoding": last.encoding}
    if type(last) is Execute and last.checked:
        fields["checked"] = last.checked
    return fields


def _encode(request: Request) -> list[Any]:
    """Encode one request between nodes as a JSON array of its class name and its fields."""
    if type(request) is Execute:
        references = map(encode_tagged, request.references)
        return [
            "Execute",
            request.sql,
            encode_parameters(request.parameters),
            int(request.hints),
            *references,
        ]
    if type(request) is StageBatch:
        write = Execute(request.sql, request.parameters, request.hints, request.references)
        return ["StageBatch", request.checked, request.name, request.decides, *_encode(write)[1:]]
    return [
        type(request).__name__,
        *(encode_tagged(getattr(request, name)) for name in request.__match_args__),
    ]


def decode(line: bytes) -> requests.Request | None:
    """Parse a line of another node's requests into one `Statements` batch, or `Malformed` if invalid."""
    try:
        fields = msgspec.json.decode(line)
    except msgspec.DecodeError:  # A text has an unpaired surrogate, which the line protocol reports.
        return requests.read_line(line)
    try:
        batch = [_decode(*request) for request in fields["requests"]]
    except Error as error:
        return requests.Malformed(error, fields["id"])
    if "ticket" in fields and type(last := batch[-1]) is Execute:
        last.ticket, last.encoding = fields["ticket"] and Ticket(*fields["ticket"]), fields["encoding"]
    if "checked" in fields and type(last := batch[-1]) is Execute:
        last.checked = fields["checked"]
    arrow = fields.get("arrow", "")
    return requests.Statements(
        fields["id"],
        batch[-1].sql,
        rows_per_line=requests.MAX_ROWS_PER_LINE,
        exact="exact" in fields,
        arrow=requests.LOSSLESS if arrow is True else arrow,
        exchange=fields.get("exchange"),
        casts="casts" in fields,
        types=tuple(fields.get("types", ())),
        frames=True,
        batch=batch,
    )


def short_reply(
    identifier: requests.Id, result: Result, rows: Sequence[Row], transaction: str
) -> bytes | None:
    """Return a whole result as one line, or None if JSON has no type for one of its values."""
    end: dict[str, Any] = {"tag": result.tag, "rows": result.rowcount, "transaction": transaction}
    if isinstance(result, EncodedResult):
        end["encoded"] = result.data
    elif result.columns:
        if not {type(value) for row in rows for value in row} <= _PLAIN:
            return None
        end["columns"], end["values"] = [(column.name, column.type) for column in result.columns], rows
    return msgspec.json.encode({"id": identifier, "end": end}) + b"\n"


def _statement_fields(
    sql: str, parameters: Any, hints: int, *references: Any
) -> tuple[str, Parameters, Hint, tuple[bytes, ...]]:
    """Decode the fields that `Execute` and `StageBatch` have in common."""
    return sql, requests.read_parameters(parameters), Hint(hints), tuple(map(decode_tagged, references))


def _decode(name: str, *values: Any) -> Request:
    """Rebuild one request between nodes from its class name and its JSON fields."""
    if name == "Execute":
        return Execute(*_statement_fields(*values))
    if name == "StageBatch":
        sql, parameters, hints, references = _statement_fields(*values[3:])
        return StageBatch(sql, parameters, values[0], references, values[1], values[2], hints)
    if name == "Snapshot":
        return Snapshot(values[0], Hint(values[1]))
    request: Request = _KINDS[name](*map(decode_tagged, values))
    return request
