"""A chunk of rows has the wire format {100: row count, 101: types, 102: one vector per type}.

An outgoing chunk is never empty and never exceeds `CHUNK_ROWS` rows, which would crash a client. An incoming chunk may
be larger, as the ADBC driver's are, if its message has at least one byte per row. `vector_writer.py` and
`vector_reader.py` handle the vectors, and the caller checks that the types are the expected ones.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import field as attribute

import pyarrow as pa

from duckraft.engine.errors import invariant
from duckraft.engine.lazy import dataclass
from duckraft.engine.types import Row

from .serial import END, Bytes, Reader, encode_list, field, unsigned
from .type_bytes import read_type, type_bytes
from .types import LogicalType
from .upload_types import arrow_schema
from .values import array_of
from .vector_reader import read_vector
from .vector_writer import vector

CHUNK_ROWS = 2048

_CONSTANT = field(90) + unsigned(2)


@dataclass(frozen=True, slots=True)
class Chunk:
    """A `Chunk` holds the encoded form of `rows` rows."""

    rows: int
    data: Bytes = attribute(repr=False)


@dataclass(frozen=True, slots=True)
class ReadChunk(Chunk):
    """A `ReadChunk` is a received chunk. `batch` holds its values in the `arrow_schema` of its types."""

    types: tuple[LogicalType, ...]
    batch: pa.RecordBatch = attribute(repr=False, compare=False)


def chunks_of(batch: pa.RecordBatch, types: Sequence[LogicalType], version: int) -> list[Chunk]:
    """Serialize an Arrow batch as DuckDB data chunks of the client's column `types`. Raises errors.Error."""
    return _encode_chunks(batch.columns, types, version)


def chunks_of_rows(rows: Sequence[Row], types: Sequence[LogicalType], version: int) -> list[Chunk]:
    """Encode rows of Python values as Quack chunks of the client's `types`. Raises errors.Error."""
    return _encode_chunks(
        [array_of([row[at] for row in rows], kind) for at, kind in enumerate(types)], types, version
    )


def null_chunks(kind: LogicalType, count: int) -> list[Chunk]:
    """Encode `count` rows of one NULL column. Each chunk takes only a few bytes, in every version."""
    head, null = _chunk_header([kind]), vector(array_of([None], kind), kind, 1)(0, 1)
    whole, rest = divmod(count, CHUNK_ROWS)
    full, last = (_chunk(rows, [head, _CONSTANT, *null]) for rows in (CHUNK_ROWS, rest))
    return [full] * whole + [last] * (rest > 0)


def _encode_chunks(arrays: Sequence[pa.Array], types: Sequence[LogicalType], version: int) -> list[Chunk]:
    """Encode Arrow columns as chunks of at most `CHUNK_ROWS` rows each."""
    invariant(types, "a chunk has a column")
    vectors = [vector(array, kind, version) for array, kind in zip(arrays, types, strict=True)]
    head, count = _chunk_header(types), len(arrays[0])
    chunks = []
    for start in range(0, count, CHUNK_ROWS):
        stop = min(start + CHUNK_ROWS, count)
        chunks.append(
            _chunk(stop - start, [head, *(piece for vector in vectors for piece in vector(start, stop))])
        )
    return chunks


def _chunk_header(types: Sequence[LogicalType]) -> bytes:
    """Encode the part of a chunk that precedes its vectors: the column types and the vector count."""
    return field(101) + encode_list(map(type_bytes, types)) + field(102) + unsigned(len(types))


def _chunk(rows: int, pieces: Sequence[Bytes]) -> Chunk:
    """Assemble a chunk from its row count and its encoded types and vectors."""
    return Chunk(rows, b"".join([field(100) + unsigned(rows), *pieces, END]))


class ChunkReader:
    """A `ChunkReader` decodes a message's chunks. Each repeats its types, which are parsed only if they change."""

    def __init__(self, reader: Reader) -> None:
        self._reader = reader
        self._encoded_types = b""
        self._types: tuple[LogicalType, ...] = ()
        self._schema = pa.schema([])

    def read(self) -> ReadChunk:
        """Decode the next DuckDB data chunk into its column types and an Arrow batch. Raises errors.Error."""
        reader = self._reader
        start = reader.at
        rows = reader.expect(100, "a chunk").unsigned()
        if not 0 < rows <= max(CHUNK_ROWS, reader.left):
            raise reader.error(f"a chunk has {rows} rows in {reader.left} bytes")
        reader.expect(101, "a chunk")
        if not (self._encoded_types and reader.consume_if(self._encoded_types)):
            self._read_types()
        count = reader.expect(102, "a chunk").unsigned()
        if not count or count != len(self._types):
            raise reader.error(f"a chunk has {len(self._types)} types and {count} vectors")
        arrays = [read_vector(reader, kind, rows) for kind in self._types]
        reader.end("a chunk")
        batch = pa.RecordBatch.from_arrays(arrays, schema=self._schema)
        return ReadChunk(rows, memoryview(reader.data)[start : reader.at], self._types, batch)

    def _read_types(self) -> None:
        """Parse a chunk's column types, and cache them with their bytes and Arrow schema for later chunks."""
        reader = self._reader
        start = reader.at
        self._types = reader.listed(lambda: read_type(reader))
        self._encoded_types, self._schema = reader.data[start : reader.at], arrow_schema(self._types)


@dataclass(frozen=True, slots=True)
class BareChunks:
    """`BareChunks` holds consecutive chunks, and decodes them lazily on each iteration. That raises errors.Error.

    A client sizes its batches in bytes, so constant and sequence vectors may expand to a billion rows. The size limit
    therefore applies to each chunk rather than to their total.
    """

    count: int
    data: bytes = attribute(repr=False)

    def __len__(self) -> int:
        return self.count

    def __iter__(self) -> Iterator[ReadChunk]:
        reader = Reader(self.data)
        chunks = ChunkReader(reader)
        for _ in range(self.count):
            reader.reset_budget()
            yield chunks.read()
        if reader.left:
            raise reader.error(f"{reader.left} bytes follow the last chunk")
