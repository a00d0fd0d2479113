"""Numbered fields and value encodings make up the message layouts in `layouts.py`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from duckraft.engine.lazy import dataclass

from .chunks import Chunk, ChunkReader, ReadChunk
from .messages import Kind, Message
from .serial import END, PRESENT, UNSET, Bytes, Reader, encode_list, field, pair, signed, text, unsigned
from .type_bytes import read_type, type_bytes


@dataclass(frozen=True, slots=True)
class ValueCodec:
    """A `ValueCodec` encodes and decodes one kind of value. `default` is the value of an omitted field.

    `write` returns pieces, so that rows are copied only once, when the message is assembled.
    """

    write: Callable[[Any], Sequence[Bytes]]
    read: Callable[[Reader], Any]
    default: Any


@dataclass(frozen=True, slots=True)
class Field:
    """A `Field` maps a field number to the attribute `name`. `is_always` writes it even with its default value."""

    number: int
    name: str
    form: ValueCodec
    is_always: bool = False


@dataclass(frozen=True, slots=True)
class Layout:
    """A `Layout` describes a message in one protocol version. `fields` are in ascending order of number."""

    kind: Kind
    message: type[Message]
    fields: tuple[Field, ...] = ()


def _read_index(reader: Reader) -> int | None:
    """Decode an optional index: an unsigned number, or None for DuckDB's unset marker."""
    value = reader.unsigned()
    return None if value == UNSET else value


def _wrapped(chunk: Chunk) -> list[Bytes]:
    """Return the byte strings that embed an encoded chunk in a message: a field header, it, and an end marker."""
    return [PRESENT + field(300), chunk.data, END]


def _read_wrapped(reader: Reader, chunks: ChunkReader) -> ReadChunk:
    """Decode one chunk from its wrapper object. Raises errors.Error if the chunk is absent."""
    if not reader.boolean():
        raise reader.error("a chunk is missing")
    reader.expect(300, "a chunk's wrapper")
    chunk = chunks.read()
    reader.end("a chunk's wrapper")
    return chunk


def _read_all_wrapped(reader: Reader) -> tuple[ReadChunk, ...]:
    """Decode a counted list of chunks, each in its wrapper object."""
    chunks = ChunkReader(reader)
    return reader.listed(lambda: _read_wrapped(reader, chunks))


TEXT = ValueCodec(lambda value: [text(value)], Reader.text, "")
NUMBER = ValueCodec(lambda value: [unsigned(value)], Reader.unsigned, 0)
BOOLEAN = ValueCodec(lambda value: [bytes([value])], Reader.boolean, False)
INDEX = ValueCodec(lambda value: [unsigned(UNSET if value is None else value)], _read_index, None)
HUGEINT = ValueCodec(
    lambda value: [signed(value >> 64), unsigned(value & (2**64 - 1))],
    lambda reader: reader.signed() << 64 | reader.unsigned(),
    0,
)
TEXTS = ValueCodec(
    lambda values: [encode_list(map(text, values))], lambda reader: reader.listed(reader.text), ()
)
PAIRS = ValueCodec(
    lambda values: [encode_list(pair(text(key), text(value)) for key, value in values)],
    lambda reader: reader.listed(lambda: reader.pair(reader.text)),
    (),
)
TYPES = ValueCodec(
    lambda values: [encode_list(map(type_bytes, values))],
    lambda reader: reader.listed(lambda: read_type(reader)),
    (),
)
CHUNK = ValueCodec(_wrapped, lambda reader: _read_wrapped(reader, ChunkReader(reader)), None)
CHUNKS = ValueCodec(
    lambda chunks: [unsigned(len(chunks)), *(piece for chunk in chunks for piece in _wrapped(chunk))],
    _read_all_wrapped,
    (),
)
TRAILING_CHUNKS = ValueCodec(lambda chunks: [unsigned(len(chunks))], Reader.unsigned, ())
"""This field holds only the number of chunks; the chunks themselves follow the body."""
