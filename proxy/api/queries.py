"""POST /v1/query runs one statement, and streams its rows. Parameters and values have the line protocol's JSON form."""

from __future__ import annotations

import io
from collections.abc import Generator, Sequence
from contextlib import closing
from typing import IO, Any

import msgspec
import pyarrow as pa

from duckraft.engine.api import Result, Session, always, check_client_statement
from duckraft.engine.data_api import has_type, texts
from duckraft.engine.errors import Error, NotSupportedError, ProgrammingError
from duckraft.engine.parser.api import ROW_WRITES, Statement, StatementKind

from ..lines.rows import decode_tagged, row_encoder
from .messages import ARROW, CSV, JSON, Request, Response, encoded, error_fields

FORMATS = {"json": JSON, "csv": CSV, "arrow": ARROW}


class _Body(msgspec.Struct, forbid_unknown_fields=True):
    """This is the JSON of a request."""

    sql: str
    parameters: list[Any] | dict[str, Any] | None = None


class Query:
    """A `Query` is a decoded request. Raises errors.Error."""

    def __init__(self, request: Request, body: IO[bytes]) -> None:
        request.check_options("format")
        request.media_type(JSON)
        self._request, self._body, self._media_type = (
            request,
            body,
            FORMATS[request.choice("format", request.accepted(FORMATS))],
        )
        try:
            self._given = msgspec.json.decode(body.read(), type=_Body)
        except (ValueError, msgspec.DecodeError) as error:
            hint = 'Send {"sql": "SELECT $1", "parameters": [1]}.'
            raise ProgrammingError(f"invalid request: {error}", sqlstate="08P01", hint=hint) from None
        self._statement = Statement(self._given.sql)
        self.kind = self._statement.kind
        if self.kind is StatementKind.TRANSACTION:
            raise NotSupportedError("a transaction cannot span requests", hint="Use PostgreSQL's protocol.")

    @property
    def may_change_session(self) -> bool:
        """Return whether the statement may leave something in its session that the next request would notice."""
        is_plain = self.kind in ROW_WRITES or self._statement.verb in ("SELECT", "FROM", "WITH")
        return not is_plain or any(
            word in self._given.sql.lower() for word in ("set_config", "setseed", "advisory")
        )

    def run(self, session: Session) -> Response:
        """Start the statement. Raises errors.Error."""
        sql, given = self._given.sql, self._given.parameters or []
        check_client_statement(session, sql)
        parameters = (
            {name: decode_tagged(value) for name, value in given.items()}
            if isinstance(given, dict)
            else [*map(decode_tagged, given)] or None
        )
        if self._request.idempotency_key is not None:
            if self.kind not in ROW_WRITES or "RETURNING" in self._statement.keywords:
                raise NotSupportedError(
                    "an Idempotency-Key requires INSERT, UPDATE, DELETE or MERGE without RETURNING"
                )
            return self._request.write(session, self._body, lambda: session.execute(sql, parameters).rowcount)
        result = session.execute(sql, parameters, arrow=always if self._media_type == ARROW else texts)
        if not result.columns:
            return Response(encoded({"count": max(result.rowcount, 0)}))
        return Response(self._chunks(result), self._media_type)

    def _chunks(self, result: Result) -> Generator[bytes]:
        """Yield the body. Its first chunk has the first rows, so that an early error still gets its status."""
        with closing(result):
            yield from {JSON: _json, CSV: _csv, ARROW: _arrow}[self._media_type](result)


def _json(result: Result) -> Generator[bytes]:
    """Yield one object with the columns, the rows, and their count or a late error."""
    encoder, rows, count = row_encoder(result.columns), result.fetchmany(), 0
    columns = encoded([{"name": column.name, "type": column.type} for column in result.columns])
    yield b'{"columns": %b, "rows": [' % columns.strip()
    try:
        while rows:
            yield b"," * bool(count) + encoder.lines(rows).strip().replace(b"\n", b",")
            count, rows = count + len(rows), result.fetchmany()
    except Error as error:
        yield b'], "error": %b}\n' % encoded(error_fields(error)).strip()
        raise
    yield b'], "count": %d}\n' % count


def _csv(result: Result) -> Generator[bytes]:
    """Yield a header and rows that a load reads as the same values."""
    encoder, rows = row_encoder(result.columns), result.fetchmany()
    blobs = {at for at, column in enumerate(result.columns) if has_type(column.type, "BLOB")}
    yield _csv_line([column.name for column in result.columns])
    while rows:
        if blobs:
            rows = [
                tuple(_in_hex(value) if at in blobs else value for at, value in enumerate(row))
                for row in rows
            ]
        yield b"".join(map(_csv_line, msgspec.json.Decoder().decode_lines(encoder.lines(rows))))
        rows = result.fetchmany()


def _in_hex(value: Any) -> Any:
    """Replace the bytes in a value by the text that COPY reads as them."""
    if isinstance(value, bytes):
        return f"\\x{value.hex()}"
    if isinstance(value, dict):
        return {_in_hex(key): _in_hex(item) for key, item in value.items()}
    return type(value)(map(_in_hex, value)) if type(value) in (list, tuple) else value


def _csv_line(values: Sequence[Any]) -> bytes:
    """Encode JSON values, with quotes where they are needed, as for an empty string."""
    fields = []
    for value in values:
        text = value.encode() if isinstance(value, str) else msgspec.json.encode(value)
        is_bare = text and len(text.translate(None, b',"\r\n')) == len(text)
        fields.append(b"" if value is None else text if is_bare else b'"%b"' % text.replace(b'"', b'""'))
    return b",".join(fields) + b"\n"


def _arrow(result: Result) -> Generator[bytes]:
    """Yield an Arrow stream."""
    sink = io.BytesIO()
    with pa.ipc.new_stream(sink, result.fetch_record_batch().schema) as writer:
        for batch in result.batches():
            writer.write_batch(batch)
            yield sink.getvalue()
            sink.truncate(sink.seek(0))
    yield sink.getvalue()
