"""PostgreSQL arrays are encoded in text and binary format, and parsed from the binary one.

Arrays round-trip with any values and dimensions. Input is validated before memory is allocated for it. The caller
encodes and decodes the elements.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from duckraft.engine.errors import DataError
from duckraft.engine.postgres.api import MAX_DIMENSIONS

_NULL = b"\xff\xff\xff\xff"
_length = struct.Struct("!i").pack
_PLAIN = re.compile(rb'[^\s{}",\\]+')
_SPECIAL = re.compile(rb'(["\\])')


def array_text(value: Sequence[Any], element: Callable[[Any], bytes], dimensions: int = 1) -> bytes:
    """Encode an array as text such as `{1,NULL,"a b"}`. `element` encodes each non-NULL value."""
    return _nested_text(value, element, dimensions) if shape(value, dimensions) else b"{}"


def array_binary(
    value: Sequence[Any], element: Callable[[Any], bytes], element_oid: int, dimensions: int = 1
) -> bytes:
    """Encode an array in binary format. `element` encodes each non-NULL value."""
    lengths = shape(value, dimensions)
    items = list(_flat(value, dimensions))
    parts = [
        struct.pack("!iiI", len(lengths), any(item is None for item in items), element_oid),
        *(struct.pack("!ii", length, 1) for length in lengths),
    ]
    for item in items:
        if item is None:
            parts.append(_NULL)
        else:
            data = element(item)
            parts += (_length(len(data)), data)
    return b"".join(parts)


def shape(value: Sequence[Any], dimensions: int) -> tuple[int, ...]:
    """Return an array's length in each dimension, or () if it is empty. Raises DataError unless it is rectangular."""
    lengths: list[int] = []
    rows: list[Any] = [value]
    for _ in range(dimensions):
        if any(row is None for row in rows):
            raise DataError(
                "a PostgreSQL array cannot contain a NULL subarray",
                sqlstate="2202E",
                hint="Select the value as JSON with to_json(…).",
            )
        if len(set(map(len, rows))) > 1:
            raise DataError(
                "the subarrays of a PostgreSQL array must have the same length",
                sqlstate="2202E",
                hint="Select the value as JSON with to_json(…).",
            )
        if not rows or not rows[0]:
            return ()
        lengths.append(len(rows[0]))
        rows = [item for row in rows for item in row]
    return tuple(lengths)


def parse_array_binary(data: bytes) -> tuple[int, list[Any]]:
    """Parse a binary array into its element OID and nested lists of values. Raises ValueError, struct.error."""
    count, has_nulls, element_oid = struct.unpack_from("!iiI", data)
    if not 0 <= count <= MAX_DIMENSIONS or has_nulls not in (0, 1):
        raise ValueError("invalid array header")
    lengths = [struct.unpack_from("!ii", data, 12 + 8 * at)[0] for at in range(count)]
    at, total = 12 + 8 * count, 1 if count else 0
    for length in lengths:
        total *= length
        if length < 0 or total * 4 > len(data):
            raise ValueError("invalid array dimensions")
    items: list[Any] = []
    for _ in range(total):
        (size,) = struct.unpack_from("!i", data, at)
        at += 4
        if size < -1 or at + max(size, 0) > len(data):
            raise ValueError("array element is truncated")
        items.append(None if size < 0 else data[at : at + size])
        at += max(size, 0)
    if at != len(data):
        raise ValueError("unexpected data after the array")
    for length in reversed(lengths[1:]):
        items = [items[start : start + length] for start in range(0, len(items), length)] if length else []
    return element_oid, items


def _nested_text(value: Sequence[Any], element: Callable[[Any], bytes], dimensions: int) -> bytes:
    """Encode nested lists as a PostgreSQL array literal, with one level of braces per dimension."""
    if dimensions > 1:
        return b"{%b}" % b",".join(_nested_text(row, element, dimensions - 1) for row in value)
    return b"{%b}" % b",".join(b"NULL" if item is None else _quoted(element(item)) for item in value)


def _quoted(text: bytes) -> bytes:
    """Return an array element's text, quoted and escaped if it is empty, "NULL" or has special characters."""
    if _PLAIN.fullmatch(text) and text.upper() != b"NULL":
        return text
    return b'"%b"' % _SPECIAL.sub(rb"\\\1", text)


def _flat(value: Sequence[Any], dimensions: int) -> Iterator[Any]:
    """Yield the elements of a multidimensional array in row-major order."""
    if dimensions == 1:
        yield from value
    else:
        for row in value:
            yield from _flat(row, dimensions - 1)
