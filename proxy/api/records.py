"""A body of text is read as numbered lines, and its records are decoded in chunks of bounded size."""

from __future__ import annotations

import codecs
from collections.abc import Iterator
from io import BytesIO
from itertools import chain
from typing import IO

from .messages import MAX_RECORD_BYTES, RecordError, too_large_error

_BLOCK_BYTES, _CHUNK_BYTES, _CHUNK_RECORDS = 64 << 10, 4 << 20, 16_384


def rewound(body: IO[bytes]) -> IO[bytes]:
    """Return a body at its beginning, after any byte order mark of UTF-8."""
    body.seek(0)
    if body.read(len(codecs.BOM_UTF8)) != codecs.BOM_UTF8:
        body.seek(0)
    return body


def lines(body: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    """Return the numbered lines. One that is too long is cut beyond the limit."""
    rewound(body)
    blocks = iter(lambda: body.read(_BLOCK_BYTES) + body.readline(MAX_RECORD_BYTES + 1), b"")
    return enumerate(chain.from_iterable(map(BytesIO, blocks)), 1)


def chunks(records: Iterator[tuple[int, bytes]]) -> Iterator[dict[int, bytes]]:
    """Yield records in groups of bounded size. Raises RecordError."""
    chunk, size = dict[int, bytes](), 0
    for number, record in records:
        chunk[number] = record
        size += len(record)
        if size >= _CHUNK_BYTES or len(chunk) == _CHUNK_RECORDS:
            if len(record) > MAX_RECORD_BYTES:
                raise RecordError(number, too_large_error("the record", MAX_RECORD_BYTES))
            yield chunk
            chunk, size = {}, 0
    if chunk:
        yield chunk
