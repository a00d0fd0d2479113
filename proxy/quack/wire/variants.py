"""VARIANT values are converted between DuckDB's internal members and Parquet's encoding, which Arrow uses.

For each row, DuckDB stores a list of nodes with their types and byte offsets, a list of the children of all objects and
arrays, and a list of keys. Parquet stores one tree of bytes and a separate list of keys.

Values are preserved, but Parquet has fewer types: an unsigned integer becomes signed, a decimal's precision may change,
and an object's keys may be reordered. Other types are rejected, as in DuckDB's Arrow export.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from typing import Any

import pyarrow as pa

from duckraft.engine.errors import NotSupportedError

from .arrays import Valid
from .serial import Reader, malformed, unsigned
from .types import VARIANT
from .upload_types import arrow_type

_MAX_NESTING = 200
_NODE_BYTES = 256
"""This is Python's approximate overhead per node."""

# These are DuckDB's node types and Parquet's primitive types.
_DECIMAL, _VARCHAR, _BLOB, _UUID, _OBJECT, _ARRAY = 15, 16, 17, 18, 29, 30
_P_INT64, _P_DECIMAL16, _P_BINARY, _P_STRING, _P_UUID = 6, 10, 15, 16, 20
_P_DECIMAL_BYTES = {8: 4, 9: 8, _P_DECIMAL16: 16}
_SAME_BYTES = (
    (0, 0, 0),  # NULL
    (1, 1, 0),  # true
    (2, 2, 0),  # false
    (3, 3, 1),  # TINYINT
    (4, 4, 2),  # SMALLINT
    (5, 5, 4),  # INTEGER
    (6, _P_INT64, 8),  # BIGINT
    (13, 14, 4),  # FLOAT
    (14, 7, 8),  # DOUBLE
    (19, 11, 4),  # DATE
    (20, 17, 8),  # TIME
    (24, 13, 8),  # TIMESTAMP
    (25, 19, 8),  # TIMESTAMP_NS
    (27, 12, 8),  # TIMESTAMPTZ
)
"""Each entry has DuckDB's type, Parquet's type, and the size of a value that both encode identically."""
_FROM_PARQUET = {theirs: (ours, size) for ours, theirs, size in _SAME_BYTES}
_TO_PARQUET = {ours: (theirs, size) for ours, theirs, size in _SAME_BYTES}
_OTHER_INTEGERS = {
    7: (16, True),
    8: (1, False),
    9: (2, False),
    10: (4, False),
    11: (8, False),
    12: (16, False),
}
"""This maps each of DuckDB's other integer types to its size and whether it is signed."""

_MEMBERS = pa.struct([(name, arrow_type(part)) for name, part in VARIANT.members])


def _number(data: bytes | memoryview, at: int = 0, size: int = 16, *, signed: bool = False) -> int:
    """Read a little-endian integer of up to `size` bytes at offset `at`."""
    return int.from_bytes(data[at : at + size], "little", signed=signed)


def _decimal_bytes(digits: int) -> int:
    """Return how many bytes DuckDB uses to store a decimal of this precision."""
    return 2 if digits <= 4 else 4 if digits <= 9 else 8 if digits <= 18 else 16


def as_members(array: pa.Array, valid: Valid) -> pa.Array:
    """Convert an Arrow array of Parquet-encoded VARIANTs to DuckDB's struct of keys, children, values and data."""
    rows = zip(array.field(0).to_pylist(), array.field(1).to_pylist(), strict=True)
    return pa.array(
        [
            _ParquetDecoder(*row).members if valid is None or valid[at] else None
            for at, row in enumerate(rows)
        ],
        _MEMBERS,
    )


class _ParquetDecoder:
    """`_ParquetDecoder` converts one Parquet-encoded value, written by DuckDB, to DuckDB's internal members."""

    def __init__(self, metadata: bytes, value: bytes) -> None:
        size = (metadata[0] >> 6) + 1
        count = _number(metadata, 1, size)
        start = 1 + size * (count + 2)
        bounds = [start + _number(metadata, 1 + size * at, size) for at in range(1, count + 2)]
        self._value = value
        self._children: list[tuple[int | None, int]] = []
        self._nodes: list[tuple[int, int]] = []
        self._data = bytearray()
        self._add(0)
        keys = [metadata[bounds[at] : bounds[at + 1]].decode() for at in range(count)]
        self.members = (keys, self._children, self._nodes, bytes(self._data))

    def _node(self, kind: int, data: bytes) -> None:
        """Append a node of the DuckDB type `kind`, and its payload, to the flattened value."""
        self._nodes.append((kind, len(self._data)))
        self._data += data

    def _add(self, at: int) -> None:
        """Convert the Parquet value at offset `at`, with any children, and append it as DuckDB nodes."""
        value = self._value
        basic, head, at = value[at] & 3, value[at] >> 2, at + 1
        if basic > 1:
            self._add_nested(at, head, is_object=basic == 2)
        elif basic == 1:
            self._node(_VARCHAR, unsigned(head) + value[at : at + head])
        elif head in (_P_BINARY, _P_STRING):
            size = _number(value, at, 4)
            self._node(
                _BLOB if head == _P_BINARY else _VARCHAR, unsigned(size) + value[at + 4 : at + 4 + size]
            )
        elif head in _P_DECIMAL_BYTES:
            scale, number = value[at], _number(value, at + 1, _P_DECIMAL_BYTES[head], signed=True)
            digits = max(len(str(abs(number))), scale)
            self._node(
                _DECIMAL,
                bytes([digits, scale]) + number.to_bytes(_decimal_bytes(digits), "little", signed=True),
            )
        elif head == _P_UUID:
            self._node(_UUID, (int.from_bytes(value[at : at + 16]) ^ 1 << 127).to_bytes(16, "little"))
        else:
            kind, size = _FROM_PARQUET[head]
            self._node(kind, value[at : at + size])

    def _add_nested(self, at: int, head: int, *, is_object: bool) -> None:
        """Append the node of a Parquet object or array, and then convert each of its children."""
        value = self._value
        count_size = 4 if head >> (4 if is_object else 2) & 1 else 1
        key_size, offset_size = (head >> 2 & 3) + 1 if is_object else 0, (head & 3) + 1
        count = _number(value, at, count_size)
        keys = at + count_size
        offsets = keys + count * key_size
        values = offsets + (count + 1) * offset_size
        first = len(self._children)
        self._node(_OBJECT if is_object else _ARRAY, unsigned(count) + (unsigned(first) if count else b""))
        self._children += [(None, 0)] * count
        for child in range(count):
            key = _number(value, keys + child * key_size, key_size) if is_object else None
            self._children[first + child] = (key, len(self._nodes))
            self._add(values + _number(value, offsets + child * offset_size, offset_size))


def as_parquet(reader: Reader, members: Sequence[pa.Array], valid: Valid) -> pa.Array:
    """Convert uploaded VARIANTs from DuckDB's internal layout to an Arrow array in Parquet's variant encoding.

    Raises errors.Error.
    """
    reader.charge(
        sum(len(member.values) for member in members[:3]) * _NODE_BYTES + len(members[0]) * _NODE_BYTES
    )
    rows = zip(*(member.to_pylist() for member in members), strict=True)
    try:
        trees = [
            _ParquetEncoder(reader, *row).encoded() if valid is None or valid[at] else None
            for at, row in enumerate(rows)
        ]
    except IndexError, TypeError, AttributeError:  # An index is out of range or points to a NULL.
        raise reader.error("the parts of a VARIANT are inconsistent") from None
    return pa.array(trees, arrow_type(VARIANT))


class _ParquetEncoder:
    """A `_ParquetEncoder` converts one untrusted value from DuckDB's internal members to Parquet's encoding."""

    def __init__(
        self, message: Reader, keys: list[str], children: list[Any], nodes: list[Any], data: bytes
    ) -> None:
        self._message = message
        self._keys = [key.encode() for key in keys]
        self._children = children
        self._nodes = nodes
        self._data = data

    def encoded(self) -> tuple[bytes, bytes]:
        """Return the VARIANT's metadata and value bytes in Parquet's encoding, with four-byte sizes."""
        head = b"\xc1" + _pack_uint32s([len(self._keys), *accumulate(map(len, self._keys), initial=0)])
        return head + b"".join(self._keys), self._node(0, 0)

    def _node(self, index: int, depth: int) -> bytes:
        """Encode the node at `index` and its descendants for Parquet, enforcing the depth and size limits."""
        if depth > _MAX_NESTING:
            raise malformed(f"VARIANT is nested more than {_MAX_NESTING} levels deep")
        kind, data = self._nodes[index]["type_id"], Reader(self._data)
        data.take(self._nodes[index]["byte_offset"])
        # Nodes may be shared or cyclic, so each is charged every time it is written.
        self._message.charge(_NODE_BYTES)
        written = self._nested(kind, data, depth) if kind in (_OBJECT, _ARRAY) else _primitive(kind, data)
        self._message.charge(len(written))
        return written

    def _nested(self, kind: int, data: Reader, depth: int) -> bytes:
        """Encode an object, sorted by key, or an array for Parquet. Raises errors.Error for a duplicate key."""
        count = data.unsigned()
        first = data.unsigned() if count else 0
        children = [self._children[at] for at in range(first, first + count)]
        if kind == _OBJECT:
            named = {self._keys[child["keys_index"]]: child for child in children}
            self._message.charge(sum(len(self._keys[child["keys_index"]]) for child in children))
            if len(named) != count:
                raise malformed("an object in a VARIANT has a duplicate key")
            children = [named[key] for key in sorted(named)]
        values = [self._node(child["values_index"], depth + 1) for child in children]
        keys = [child["keys_index"] for child in children] if kind == _OBJECT else []
        sizes = _pack_uint32s([count, *keys, *accumulate(map(len, values), initial=0)])
        return (b"\x7e" if kind == _OBJECT else b"\x1f") + sizes + b"".join(values)


def _pack_uint32s(numbers: Sequence[int]) -> bytes:
    """Encode numbers as consecutive 4-byte little-endian integers."""
    return b"".join(number.to_bytes(4, "little") for number in numbers)


def _primitive(kind: int, data: Reader) -> bytes:
    """Read one scalar of a DuckDB VARIANT and encode it for Parquet. Raises errors.Error if that is impossible."""
    if kind in _TO_PARQUET:
        parquet_type, size = _TO_PARQUET[kind]
        return bytes([parquet_type << 2]) + data.take(size)
    if kind in (_VARCHAR, _BLOB):
        value = data.text().encode() if kind == _VARCHAR else bytes(data.take(data.unsigned()))
        return (
            bytes([(_P_STRING if kind == _VARCHAR else _P_BINARY) << 2]) + _pack_uint32s([len(value)]) + value
        )
    if kind == _UUID:
        return bytes([_P_UUID << 2]) + (_number(data.take(16)) ^ 1 << 127).to_bytes(16)
    if kind == _DECIMAL:
        digits, scale = data.unsigned(), data.unsigned()
        number = _number(data.take(_decimal_bytes(digits)), signed=True)
        if not scale <= digits <= 38 or abs(number) >= 10**digits:
            raise malformed("a decimal in a VARIANT has too many digits")
        parquet_type = next(code for code, size in _P_DECIMAL_BYTES.items() if size >= _decimal_bytes(digits))
        return bytes([parquet_type << 2, scale]) + number.to_bytes(
            _P_DECIMAL_BYTES[parquet_type], "little", signed=True
        )
    if kind in _OTHER_INTEGERS:
        size, is_signed = _OTHER_INTEGERS[kind]
        number = _number(data.take(size), signed=is_signed)
        if not -(2**63) <= number < 2**63:
            raise _unsupported_error("of more than 64 bits")
        return bytes([_P_INT64 << 2]) + number.to_bytes(8, "little", signed=True)
    raise _unsupported_error(f"of DuckDB kind {kind} (such as INTERVAL or BIT)")


def _unsupported_error(what: str) -> NotSupportedError:
    """Return the NotSupportedError for a value in a VARIANT that Parquet's encoding cannot hold."""
    return NotSupportedError(
        f"cannot receive a value {what} inside a VARIANT over Quack",
        hint="Cast it to VARCHAR, or write it as a literal in the INSERT statement.",
    )
