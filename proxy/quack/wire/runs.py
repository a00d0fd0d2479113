"""Two parts of vectors have varints per row: list-form strings and list entries.

NumPy and Arrow kernels encode and decode many rows at once. `vector_writer.py` and `vector_reader.py` handle the
enclosing fields.
"""

from __future__ import annotations

import numpy as np
import pyarrow as pa

from .arrays import Numbers, Valid, as_bytes, build_array, numbers, offsets_of
from .serial import END, Reader, field

_VARINT_BYTES = 5
"""This is enough for the length of a string, and for a list offset within one chunk."""
_TWO_VIEWS = np.dtype(
    {
        "names": ["size", "varint", "string", "length"],
        "formats": ["<u4", "<u8", "V16", "<u4"],
        "offsets": [0, 4, 16, 16],
    }
)
"""This pairs the Arrow view of a varint with the view of its string, which begins with the string's length."""
_NULL_VIEW = b"\1\0\0\0\x80".ljust(16, b"\0")
"""This is the Arrow view of the single byte that DuckDB writes for a NULL."""
_OFFSET, _LENGTH = field(100), field(101)
_ENTRY_BYTES_MAX = len(_OFFSET + _LENGTH + END) + 2 * 10
_LOW_BYTES = 6
"""This many bytes of an entry are below 0x80: those of its two field IDs, and the last of each varint."""


def _varints(values: Numbers) -> tuple[Numbers, Numbers]:
    """Encode numbers as ULEB128. Return each number's bytes packed into one integer, and their count."""
    words, sizes = values & 0x7F, np.ones(len(values), np.uint64)
    for at in range(1, -(-int(values.max(initial=0)).bit_length() // 7)):
        rest = values >> np.uint64(7 * at)
        continues = (rest > 0).astype(np.uint64)
        words |= continues << np.uint64(8 * at - 1) | (rest & 0x7F) << np.uint64(8 * at)
        sizes += continues
    return words, sizes


def encode_strings(array: pa.Array, valid: Valid) -> tuple[memoryview, Numbers]:
    """Encode length-prefixed strings. Return the bytes and the offset of each prefix.

    Arrow does the copying. Its view of a short string holds the length and bytes inline, so a synthetic view of each
    varint is placed before the view of its string. A cast then concatenates them all.
    """
    if not len(array):
        return memoryview(b""), np.zeros(1, np.int64)
    if not pa.types.is_string_view(array.type):
        array = array.cast(pa.binary_view())
    views = np.empty(len(array), _TWO_VIEWS)
    views["string"] = numbers(array, _TWO_VIEWS["string"])
    if valid is not None:
        views["string"][~valid] = _NULL_VIEW
    lengths = views["length"]
    views["varint"], views["size"] = (
        (lengths, 1) if lengths.max() < 0x80 else _varints(lengths.astype(np.uint64))
    )
    buffers = [None, pa.py_buffer(views.view(np.uint8)), *array.buffers()[2:]]
    joined = pa.Array.from_buffers(pa.binary_view(), 2 * len(array), buffers).cast(pa.large_binary())
    return memoryview(joined.buffers()[2]).cast("B"), numbers(joined, np.int64, 1)[::2]


def read_strings(reader: Reader, count: int) -> tuple[Numbers, Numbers]:
    """Decode `count` length-prefixed strings into their concatenated bytes and lengths. Raises errors.Error."""
    data, first = reader.data, reader.at
    # Each length gives the position of the next, so this cannot be vectorized. The loop does nothing else.
    at, starts = first, [0] * count
    longer: list[int] = []
    try:
        for row in range(count):
            starts[row] = at
            length = data[at]
            if length < 0x80:
                at += length + 1
            else:
                reader.at = at
                length = reader.unsigned()
                longer += range(at + 1, reader.at)
                at = reader.at + length
    except IndexError:
        at = len(data) + 1
    reader.at = first
    if at > len(data):
        raise reader.error("strings extend past the end of the data")
    written = np.frombuffer(reader.take(at - first), np.uint8)
    bounds = np.array([*starts, at], np.int64) - first
    more = np.array(longer, np.int64) - first
    is_value = np.ones(len(written), np.bool_)
    is_value[bounds[:-1]] = is_value[more] = False
    return written[is_value], np.diff(bounds - np.searchsorted(more, bounds)) - 1


def encode_entries(offsets: Numbers, lengths: Numbers) -> memoryview:
    """Encode list entries as consecutive objects {100: offset, 101: length}."""
    # An entry is two words, each with a field ID and a varint, followed by the end marker.
    words = np.empty((len(offsets), 2), np.uint64)
    sizes = np.empty_like(words)
    for at, (number, values) in enumerate(((100, offsets), (101, lengths))):
        varints, counts = _varints(values.astype(np.uint64))
        words[:, at], sizes[:, at] = varints << np.uint64(16) | np.uint64(number), counts + 2
    cells = np.full((len(offsets), 18), 0xFF, np.uint8)
    cells[:, :16] = words.view(np.uint8)
    is_used = np.ones(cells.shape, np.bool_)
    is_used[:, :16] = (np.arange(8, dtype=np.uint64) < sizes[:, :, None]).reshape(-1, 16)
    return as_bytes(cells[is_used])


def read_entries(reader: Reader, count: int) -> tuple[Numbers, Numbers]:
    """Decode `count` list entries into unsigned offsets and lengths. Raises errors.Error."""
    if not count:
        return np.zeros(0, np.uint64), np.zeros(0, np.uint64)
    window = np.frombuffer(reader.data, np.uint8, min(reader.left, count * _ENTRY_BYTES_MAX), reader.at)
    low = np.flatnonzero(window[: -len(END)] < 0x80)[: count * _LOW_BYTES]
    if len(low) == count * _LOW_BYTES:
        offset_last, length_last = low[2::_LOW_BYTES], low[5::_LOW_BYTES]
        bounds = np.concatenate(([0], length_last + 1 + len(END)))
        marks = ((bounds[:-1], _OFFSET), (offset_last + 1, _LENGTH), (length_last + 1, END))
        if all(_matches_at(window, places, mark) for places, mark in marks):
            offsets = _decode_varints(window, bounds[:-1] + 2, offset_last)
            lengths = _decode_varints(window, offset_last + 3, length_last)
            reader.take(int(bounds[-1]))
            return offsets, lengths
    raise reader.error(f"expected {count} list entries, each with the fields 100 and 101")


def _matches_at(window: Numbers, places: Numbers, mark: bytes) -> bool:
    """Return whether the bytes `mark` occur in `window` at every one of the offsets `places`."""
    return all((window.take(places + at, mode="clip") == byte).all() for at, byte in enumerate(mark))


def _decode_varints(window: Numbers, first: Numbers, last: Numbers) -> Numbers:
    """Decode the varints at `first` to `last`. One too long for a list offset becomes the largest uint64."""
    values = np.zeros(len(first), np.uint64)
    spans = last - first
    for at in range(min(int(spans.max()) + 1, _VARINT_BYTES)):
        digits = window[np.minimum(first + at, last)] & 0x7F
        values |= np.where(at <= spans, digits, 0).astype(np.uint64) << np.uint64(7 * at)
    values[spans >= _VARINT_BYTES] = 2**64 - 1
    return values


def without_nulls(data: Numbers, lengths: Numbers, valid: Valid) -> tuple[Numbers, Numbers]:
    """Remove the placeholder bytes of NULLs from concatenated strings, and zero their lengths."""
    if valid is None or not lengths[~valid].any():
        return data, lengths
    return data[np.repeat(valid, lengths)], np.where(valid, lengths, 0)


def strings(kind: pa.DataType, data: Numbers, lengths: Numbers, valid: Valid) -> pa.Array:
    """Build an Arrow string or binary array from concatenated bytes, their lengths and a validity mask."""
    return build_array(kind, len(lengths), valid, [offsets_of(lengths).astype(np.int32), data])
