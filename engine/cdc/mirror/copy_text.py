"""The text format of PostgreSQL's COPY is parsed into Arrow string columns."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import pyarrow as pa
import pyarrow.compute as pc
from pyarrow import csv

_PARSING = csv.ParseOptions(delimiter="\t", quote_char=False, ignore_empty_lines=False)
# PostgreSQL's text cannot contain NUL, so that can stand for a backslash meanwhile.
_ESCAPES = (
    ("\\\\", "\0"),
    *((f"\\{letter}", meant) for letter, meant in zip("bfnrtv", "\b\f\n\r\t\v", strict=True)),
    ("\0", "\\"),
)


def chunks(lines: Iterable[list[bytes]], chunk_bytes: int) -> Iterator[bytearray]:
    """Group whole lines into chunks of about `chunk_bytes`, as input for `columns`."""
    chunk = bytearray(b"\n")  # Arrow would drop a byte order mark at the start of the first value.
    for some in lines:
        chunk += b"".join(some)
        if len(chunk) >= chunk_bytes:
            yield chunk
            chunk = bytearray(b"\n")
    if len(chunk) > 1:
        yield chunk


def columns(chunk: bytearray, count: int) -> list[pa.ChunkedArray]:
    """Parse a chunk of COPY text into `count` unescaped Arrow string columns."""
    names = list(map(str, range(count)))
    reading = csv.ReadOptions(column_names=names, skip_rows=1, block_size=len(chunk), use_threads=False)
    converting = csv.ConvertOptions(
        column_types=dict.fromkeys(names, pa.string()), null_values=["\\N"], strings_can_be_null=True
    )
    return list(map(_unescaped, csv.read_csv(pa.py_buffer(chunk), reading, _PARSING, converting).columns))


def _unescaped(column: pa.ChunkedArray) -> pa.ChunkedArray:
    """Replace COPY's backslash escapes in a string column with the characters that they stand for."""
    if any(b"\\" in piece.buffers()[2].to_pybytes() for piece in column.chunks):
        for escape, character in _ESCAPES:
            column = pc.replace_substring(column, escape, character)
    return column
