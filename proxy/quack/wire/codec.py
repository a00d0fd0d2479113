"""The codec encodes and decodes whole messages: a header, a body and, for some, trailing chunks.

Any input yields a message or an `errors.Error`: 08P01 if it is malformed, 54000 if it is too large, and 0A000 for an
unknown type. The chunks of a SEND_DATA_REQUEST raise these when they are iterated. The caller tracks each session's
version and the order of its messages.
"""

from __future__ import annotations

from typing import Any, cast, get_args

from duckraft.engine.errors import OperationalError

from .chunks import BareChunks
from .fields import INDEX, TRAILING_CHUNKS, Layout
from .layouts import LAYOUTS, VERSIONS
from .messages import Header, Kind, Message, Request, Response, SendDataRequest
from .serial import END, Bytes, Reader, field, text, unsigned

_BY_CLASS = {(version, layout.message): layout for version, layouts in LAYOUTS.items() for layout in layouts}
_REQUESTS = {
    (version, layout.kind): layout
    for (version, kind), layout in _BY_CLASS.items()
    if kind in get_args(Request)
}
_RESPONSES = {
    (version, layout.kind): layout
    for (version, kind), layout in _BY_CLASS.items()
    if kind in get_args(Response)
}


def encode(
    message: Message, version: int, connection_id: str = "", client_query_id: int | None = None
) -> bytes:
    """Serialize a Quack message with its header to bytes, omitting the fields that protocol `version` lacks."""
    return b"".join(pieces_of(message, version, connection_id, client_query_id))


def pieces_of(
    message: Message, version: int, connection_id: str = "", client_query_id: int | None = None
) -> list[Bytes]:
    """Encode a message as a list of byte strings. Chunks are included as they are, to be sent uncopied."""
    layout = _BY_CLASS[version, type(message)]
    pieces: list[Bytes] = [field(1), unsigned(layout.kind)]
    if connection_id:
        pieces += field(2), text(connection_id)
    pieces += field(3), *INDEX.write(client_query_id), END
    trailing = []
    for spec in layout.fields:
        value = getattr(message, spec.name)
        # An index of 0 differs from an unset index.
        if spec.is_always or (value is not None if spec.form is INDEX else value):
            pieces += field(spec.number), *spec.form.write(value)
            if spec.form is TRAILING_CHUNKS:
                trailing = [chunk.data for chunk in value]
    return [*pieces, END, *trailing]


def read_header(body: bytes) -> Header:
    """Decode a message's header, which identifies its session and thus its version. Raises errors.Error."""
    return _read_header(Reader(body))


def decode_request(body: bytes, version: int) -> Request:
    """Decode a client's request. A connection request is decoded regardless of `version`. Raises errors.Error."""
    reader = Reader(body)
    kind = _read_header(reader).kind
    layout = _REQUESTS.get((max(VERSIONS) if kind is Kind.CONNECTION_REQUEST else version, kind))
    if layout is None:
        raise _unsupported(f"for server: {kind.name} in version {version}")
    return cast("Request", _read_body(reader, layout))


def decode_response(body: bytes, version: int) -> Response:
    """Decode a server's response. Raises errors.Error."""
    reader = Reader(body)
    kind = _read_header(reader).kind
    layout = _RESPONSES.get((version, kind))
    if layout is None:
        raise _unsupported(f"for client: {kind.name} in version {version}")
    return cast("Response", _read_body(reader, layout))


def _unsupported(what: str) -> OperationalError:
    """Return the error (08P01) for a message type that this side or protocol version does not accept."""
    return OperationalError(f"Unsupported message type {what}", sqlstate="08P01")


def _read_header(reader: Reader) -> Header:
    """Decode a message's type, session ID and client query ID, leaving the reader at its body."""
    number = reader.expect(1, "the header").unsigned()
    try:
        kind = Kind(number)
    except ValueError:
        raise _unsupported(f"for server: {number}") from None
    connection_id = reader.text() if reader.has(2) else ""
    header = Header(kind, connection_id, INDEX.read(reader.expect(3, "the header")))
    reader.end("the header")
    return header


def _read_body(reader: Reader, layout: Layout) -> Message:
    """Decode a message's fields and trailing chunks by its layout. Raises errors.Error if bytes remain."""
    of = layout.message.__name__
    values: dict[str, Any] = {}
    trailing = None
    for spec in layout.fields:
        if spec.is_always:
            reader.expect(spec.number, of)
        elif not reader.has(spec.number):
            values[spec.name] = spec.form.default
            continue
        values[spec.name] = spec.form.read(reader)
        if spec.form is TRAILING_CHUNKS:
            trailing = spec.name
    reader.end(of)
    if trailing is not None:
        if values[trailing] > reader.left:
            raise reader.error(f"expected {values[trailing]} chunks, but {reader.left} bytes are left")
        chunks = BareChunks(values[trailing], bytes(reader.take(reader.left)))
        values[trailing] = chunks if layout.message is SendDataRequest else tuple(chunks)
    if reader.left:
        raise reader.error(f"{reader.left} bytes follow the end of {of}")
    return layout.message(**values)
