"""JSON bodies are cut into records. Those of NDJSON are numbered by their line, and any others by their position.

`application/json` is an array of objects, or any number of objects. It is scanned a block at a time, so that a large
array takes no more memory than its lines would.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import IO

import numpy as np

from duckraft.engine.api import LoadOptions, Target, formats
from duckraft.engine.errors import DataError

from .messages import MAX_RECORD_BYTES, RecordError, too_large_error
from .records import chunks, lines, rewound

_BLOCK_BYTES = 1 << 20
_BLANKS = b" \t\r\n"
_ESCAPE = re.compile(rb'\\[\\"]')


def json_fields(
    body: IO[bytes], target: Target, options: LoadOptions, faults: formats.Faults, *, has_lines: bool
) -> Iterator[formats.Fields]:
    """Yield the fields of each chunk of records. Raises errors.Error."""
    records = (line for line in lines(body) if not line[1].isspace()) if has_lines else _objects(body)
    for chunk in chunks(records):
        slices = (formats.json_records(some, faults) for some in formats.in_slices(chunk.items()))
        yield formats.json_fields(slices, target.positions, faults, is_strict=not options.ignores_unknown)


def _objects(body: IO[bytes]) -> Iterator[tuple[int, bytes]]:
    """Yield the numbered objects, and check what is between them. Raises RecordError."""
    body, rest, count, is_array = rewound(body), b"", 0, False
    while block := body.read(max(_BLOCK_BYTES, len(rest))):
        data, position = rest + block, 0
        for start, end in _spans(data):
            gap, count = data[position:start].strip(_BLANKS), count + 1
            is_array = is_array or (count == 1 and gap == b"[")
            if gap != (b"[" if count == 1 else b",") * is_array:
                raise _syntax_error(count)
            yield count, data[start:end]
            position = end
        if len(rest := data[position:].lstrip(_BLANKS)) > MAX_RECORD_BYTES:
            raise RecordError(count + 1, too_large_error("the record", MAX_RECORD_BYTES))
    if rest.translate(None, _BLANKS) not in ((b"]" * is_array,) if count else (b"", b"[]")):
        raise _syntax_error(count + 1)


def _spans(data: bytes) -> Iterator[tuple[int, int]]:
    """Return where the complete outermost objects start and end. The decoder checks their content."""
    codes = np.frombuffer(_ESCAPE.sub(b"__", data), np.uint8)
    quotes, braces = (
        np.flatnonzero(codes == ord('"')),
        np.flatnonzero((codes == ord("{")) | (codes == ord("}"))),
    )
    braces = braces[np.searchsorted(quotes, braces) % 2 == 0]
    opens = codes[braces] == ord("{")
    depths = np.cumsum(np.where(opens, 1, -1))
    starts, ends = braces[opens & (depths == 1)], braces[~opens & (depths == 0)] + 1
    return zip(starts.tolist(), ends.tolist(), strict=False)


def _syntax_error(number: int) -> RecordError:
    """Return the error for anything but an object in the place of one."""
    hint = "Send an object, several objects, or one array of objects."
    return RecordError(
        number, DataError("invalid JSON: expected a complete object", sqlstate="22P02", hint=hint)
    )
