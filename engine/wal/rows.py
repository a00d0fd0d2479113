"""Serializes the input rows of logged statements for the WAL.

Rows are stored as Arrow, or as a small DuckDB file if Arrow would alter their types. Arrow streams are compressed with
LZ4 unless they are small.

Every value of every type round-trips. Rows are split into chunks of about `CHUNK_BYTES`, so that neither writing nor
replaying a large write needs all its rows in memory. A file is read back before it is returned, because some rows are
logged without being used first. `storage/operations.py` uses the rows.
"""

from __future__ import annotations

import tempfile
import zlib
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import lru_cache, partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Literal
from uuid import uuid4

from ..adapter import duck, hidden_databases
from ..disk.directory import file_error
from ..errors import Error, LogDamagedError, NotSupportedError, OperationalError, ProgrammingError, invariant
from ..lazy import dataclass, regex

if TYPE_CHECKING:
    import pyarrow as pa

type Piece = bytes | memoryview | pa.Buffer
"""A piece is all or part of an Arrow stream."""

INPUT_ROWS = "rows handed in"
"""A statement reads the rows passed with it under this name, which no table will have by accident."""

ROWS_NAME = "__duckraft_source"
"""This relation holds an operation's rows while its statement runs."""

CHUNK_BYTES = 8 << 20
"""One operation carries about this many bytes of rows, before compression."""

_COMPRESSED_FROM_BYTES = 4096
_END_OF_STREAM = b"\xff\xff\xff\xff\0\0\0\0"
_BATCH_ROWS = 16_384
_ROW_GROUP_ROWS, _NARROW_COLUMNS = 122_880, 8
"""Narrow rows come in batches of whole row groups, which DuckDB inserts a third faster."""
_FIXED_WIDTH = regex(r"\w*INT|U?INTEGER|DECIMAL\(\d+,\d+\)|DOUBLE|FLOAT|BOOLEAN|UUID|DATE|TIME[A-Z_ ]*")
_NEW_FILE = ("BLOCK_SIZE 16384", hidden_databases.STORAGE_VERSION)
_UNFINISHED_FILE = regex("not a valid DuckDB database file|Could not read enough bytes|Corrupt database file")
"""DuckDB reports these like failures of the disk or of itself."""
_QUOTED = regex(r""""(?:[^"]|"")*"|'(?:[^']|'')*'""")
_ENUM_COLUMN = regex(r"""ENUM\((?:'(?:[^']|'')*'(?:, )?)*\)""")
_CHANGED_BY_ARROW = regex(r"\b(?:ENUM|TUPLE|UNION)\(|\b(?:AGGREGATE_STATE|VARIANT)\b")


@dataclass(frozen=True, slots=True)
class Rows:
    """These are serialized rows: an Arrow IPC stream, or a zlib-compressed DuckDB file with the table `r`."""

    format: Literal["arrow", "duckdb"]
    data: bytes


class MissingRowsError(OperationalError):
    """A file of rows is empty or torn. Unlike a LogDamagedError, a base backup can fix this on a replica."""

    sqlstate = "XX001"


def round_trips_in_arrow(types: Iterable[str]) -> bool:
    """Return whether all these types round-trip through Arrow. A plain ENUM column does, as VARCHAR."""
    return not any(
        _CHANGED_BY_ARROW.search(_QUOTED.sub("", kind)) and not _ENUM_COLUMN.fullmatch(kind) for kind in types
    )


def rows_of(
    connection: duck.Connection, query: str, types: Sequence[str], *, whole: bool = False
) -> Iterator[Rows]:
    """Yield the rows of a query as serialized chunks, in order, or with `whole` as a single chunk.

    `connection` must have no open result, and `types` are the query's column types. An empty result yields nothing.
    Raises errors.Error, or NotSupportedError if a type needs a file and the query reads objects that only the open
    transaction sees.
    """
    if round_trips_in_arrow(types):
        yield from map(arrow_rows, chunked(arrow_batches(connection, query, types), whole=whole))
        return
    side_cursor = connection.cursor()
    try:
        yield from _files_of(side_cursor, query, whole)
    finally:
        side_cursor.close()


def arrow_batches(connection: duck.Connection, query: str, types: Sequence[str]) -> Iterator[pa.RecordBatch]:
    """Run a query and stream its rows as Arrow batches, which are larger if it has few, fixed-width columns."""
    is_narrow = 0 < len(types) <= _NARROW_COLUMNS and all(map(_FIXED_WIDTH.fullmatch, types))
    return duck.arrow_stream(connection, query, None, _ROW_GROUP_ROWS if is_narrow else _BATCH_ROWS)


def chunked(batches: Iterable[pa.RecordBatch], *, whole: bool = False) -> Iterator[list[pa.RecordBatch]]:
    """Yield lists of Arrow batches of about 8 MiB each, slicing large ones, or with `whole` a single list."""
    gathered: list[pa.RecordBatch] = []
    size = 0
    for batch in batches:
        for part in slice_batch(compact(batch)) if batch.num_rows else ():
            if gathered and not whole and size + part.nbytes > CHUNK_BYTES:
                yield gathered
                gathered, size = [], 0
            gathered.append(part)
            size += part.nbytes
    if gathered:
        yield gathered


def arrow_rows(batches: Sequence[pa.RecordBatch], *, compresses: bool = True) -> Rows:
    """Serialize batches of one schema as an Arrow stream, LZ4-compressed from 4 KiB on if `compresses` is set."""
    compresses = compresses and sum(batch.nbytes for batch in batches) >= _COMPRESSED_FROM_BYTES
    if not compresses and len(batches) == 1:
        # A stream writer would take five times as long for a small batch.
        head = batches[0].schema.serialize().to_pybytes()
        if not _has_dictionaries(head):
            return Rows("arrow", b"".join((head, batches[0].serialize(), _END_OF_STREAM)))
    return Rows("arrow", b"".join(stream_pieces(batches, compresses=compresses)))


@lru_cache(256)
def _has_dictionaries(head: bytes) -> bool:
    """Return whether the batches of a serialized schema need dictionaries, which only a stream writer adds."""
    import pyarrow as pa

    return any("dictionary" in str(kind) for kind in pa.ipc.read_schema(pa.py_buffer(head)).types)


def stream_pieces(batches: Sequence[pa.RecordBatch], *, compresses: bool = False) -> list[Piece]:
    """Return one or more batches as the pieces of an Arrow stream. Uncompressed buffers are not copied."""
    import pyarrow as pa

    options = pa.ipc.IpcWriteOptions(compression="lz4" if compresses else None)
    sink = _BufferSink()
    with pa.ipc.new_stream(sink, batches[0].schema, options=options) as writer:
        for batch in batches:
            writer.write_batch(batch)
    return sink


class _BufferSink(list[Piece]):
    """This file-like sink retains its buffers. Arrow's own would copy them, and again whenever it grows."""

    closed = False
    write = list.append


def empty_batch(schema: pa.Schema) -> pa.RecordBatch:
    """Return a batch without rows. `from_pylist` cannot create one with a nested extension type."""
    import pyarrow as pa

    return pa.RecordBatch.from_arrays([pa.nulls(0, field.type) for field in schema], schema=schema)


def compact(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Convert view columns to plain ones, because a sliced view retains the buffers of all original rows."""
    import pyarrow as pa
    import pyarrow.types as kinds

    columns = [
        column.cast(pa.string())
        if kinds.is_string_view(column.type)
        else column.cast(pa.binary())
        if kinds.is_binary_view(column.type)
        else column
        for column in batch.columns
    ]
    return pa.RecordBatch.from_arrays(columns, names=batch.schema.names)


def without_views(batch: pa.RecordBatch) -> pa.RecordBatch:
    """Convert string and binary view columns to plain ones, preserving types that exist only in field metadata."""
    import pyarrow as pa

    if not any(kind in (pa.string_view(), pa.binary_view()) for kind in batch.schema.types):
        return batch
    columns = compact(batch).columns
    fields = [field.with_type(column.type) for field, column in zip(batch.schema, columns, strict=True)]
    return pa.RecordBatch.from_arrays(columns, schema=pa.schema(fields))


def serialize_batch(batch: pa.RecordBatch) -> bytes:
    """Serialize a batch, with its schema and enum dictionaries, as an uncompressed Arrow stream."""
    return b"".join(stream_pieces([batch]))


def deserialize_batches(stream: Piece, only: int | None = None) -> Iterator[pa.RecordBatch]:
    """Yield the record batches of a serialized Arrow IPC stream, or `only` their column at one position."""
    import pyarrow as pa

    options = None if only is None else pa.ipc.IpcReadOptions(included_fields=[only])
    with pa.ipc.open_stream(pa.py_buffer(stream), options=options) as reader:
        yield from reader


def coalesced(batches: Iterable[pa.RecordBatch], max_rows: int, max_bytes: int) -> Iterator[pa.RecordBatch]:
    """Merge batches of one schema up to about `max_rows` or `max_bytes`. No empty batch is yielded."""
    waiting: list[pa.RecordBatch] = []
    rows = size_bytes = 0
    for batch in batches:
        more_bytes = batch.get_total_buffer_size()
        if rows and size_bytes + more_bytes > max_bytes:
            yield _joined(waiting)
            rows = size_bytes = 0
        waiting.append(batch)
        rows += batch.num_rows
        size_bytes += more_bytes
        if rows >= max_rows:
            yield _joined(waiting)
            rows = size_bytes = 0
    if rows:
        yield _joined(waiting)


def _joined(waiting: list[pa.RecordBatch]) -> pa.RecordBatch:
    """Concatenate the batches and clear the list, so that their memory is freed while the result is in use."""
    import pyarrow as pa

    whole = pa.concat_batches(waiting) if len(waiting) > 1 else waiting[0]
    waiting.clear()
    return whole


def slice_batch(batch: pa.RecordBatch, max_bytes: int = 0) -> Iterator[pa.RecordBatch]:
    """Yield slices of a batch of about `max_bytes`, which defaults to the chunk size."""
    count = min(batch.num_rows, -(-batch.nbytes // (max_bytes or CHUNK_BYTES)))
    if count <= 1:
        yield batch
        return
    step = -(-batch.num_rows // count)
    for start in range(0, batch.num_rows, step):
        yield batch.slice(start, step)


def split_stream(batches: Iterable[pa.RecordBatch], max_bytes: int) -> Iterator[Iterator[pa.RecordBatch]]:
    """Split a stream of Arrow batches into streams of about `max_bytes`. Exhaust each before requesting the next."""
    rest = (part for batch in batches for part in slice_batch(batch, max_bytes))

    def portion(first: pa.RecordBatch) -> Iterator[pa.RecordBatch]:
        size_bytes = 0
        for batch in chain([first], rest):
            yield batch
            if (size_bytes := size_bytes + batch.nbytes) >= max_bytes:
                return

    return map(portion, rest)


def _files_of(connection: duck.Connection, query: str, whole: bool) -> Iterator[Rows]:
    """Yield a query's rows as DuckDB files of `_BATCH_ROWS` each, or with `whole` as one file.

    The caller closes `connection` afterwards, which drops its temporary table.
    """
    numbered = "__duckraft_numbered"
    try:
        # Pack each row into one column, so that no user column can shadow `rowid`.
        packed = "system.main.struct_pack(*COLUMNS(*)) AS one"  # `SELECT t FROM t` would call a macro of this name.
        duck.execute(connection, f"CREATE TEMP TABLE {numbered} AS SELECT {packed} FROM ({query})")
    except ProgrammingError as error:
        if error.sqlstate not in ("42704", "42P01"):
            raise
        raise NotSupportedError(
            "rows with aggregate states cannot be modified this way in a transaction that has already "
            "written or holds a snapshot",
            hint="Modify them outside the transaction, or as the first write of a READ COMMITTED transaction.",
        ) from None
    count: int = duck.rows(connection, f"SELECT count(*) FROM {numbered}")[0][0]
    step = max(count, 1) if whole else _BATCH_ROWS
    for start in range(0, count, step):
        end = min(start + step, count)
        rows = (
            f"SELECT unnest(one) FROM {numbered} WHERE rowid >= {start} AND rowid < {end} ORDER BY rowid ASC"
        )
        data = _file_of(connection, rows)
        with _table_in(connection, data) as table:
            found = duck.rows(connection, f"SELECT count(*) FROM {table}")
        invariant(found == [(end - start,)], "a file of rows has all that were written to it")
        yield Rows("duckdb", zlib.compress(data, 1))


def _file_of(connection: duck.Connection, query: str) -> bytes:
    """Return the content of a DuckDB file whose table `r` has the rows of a query."""
    with _scratch_file(connection) as path:
        with hidden_databases.new_file(connection, path, *_NEW_FILE) as name:
            duck.execute(connection, f"CREATE TABLE {name}.r AS {query}")
        return path.read_bytes()


def schema_of(rows: Rows) -> pa.Schema:
    """Return the schema of rows that are serialized as Arrow. Raises LogDamagedError."""
    import pyarrow as pa

    try:
        return pa.ipc.open_stream(rows.data).schema
    except (OSError, pa.ArrowException) as error:
        raise LogDamagedError(f"rows of an operation cannot be read: {error}") from None


class _Rereadable:
    """Each statement reads this Arrow stream from its start, decompressing it incrementally."""

    def __init__(self, rows: Rows) -> None:
        import pyarrow as pa

        self._open = partial(pa.ipc.open_stream, rows.data)
        self.schema = schema_of(rows)

    def __arrow_c_schema__(self) -> object:
        return self.schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        return self._open().__arrow_c_stream__(requested_schema)


@contextmanager
def bound(connection: duck.Connection, rows: Rows) -> Iterator[None]:
    """Make serialized rows readable as the table `__duckraft_source` inside the block.

    Raises LogDamagedError or MissingRowsError.
    """
    if rows.format == "arrow":
        duck.register(connection, ROWS_NAME, _Rereadable(rows))
        yield
        # If the statement fails, the rollback removes the registration.
        duck.guarded(lambda: connection.unregister(ROWS_NAME))
        return
    try:
        data = zlib.decompress(rows.data)
    except zlib.error as error:
        raise LogDamagedError(f"rows of an operation cannot be read: {error}") from None
    # A file attached by another connection is visible in the transaction, which holds it until it ends.
    with closing(duck.cursor(connection)) as side_cursor, _table_in(side_cursor, data) as table:
        duck.execute(connection, f"CREATE OR REPLACE TEMP VIEW {ROWS_NAME} AS FROM {table}")
        yield
        duck.execute(connection, f"DROP VIEW temp.{ROWS_NAME}")


@contextmanager
def _table_in(connection: duck.Connection, data: bytes) -> Iterator[str]:
    """Attach the content of a file of rows during the block, and yield its table's name. Raises MissingRowsError."""
    with _scratch_file(connection) as path, ExitStack() as stack:
        path.write_bytes(data)
        try:
            name = stack.enter_context(hidden_databases.attached(connection, path, "READ_ONLY"))
            duck.rows(connection, f"SELECT 1 FROM {name}.r LIMIT 0")
        except Error as error:
            if error.sqlstate != "42P01" and not _UNFINISHED_FILE.search(error.message):
                raise
            raise MissingRowsError("the rows of a statement are missing from its WAL record") from error
        yield f"{name}.r"


@contextmanager
def _scratch_file(connection: duck.Connection) -> Iterator[Path]:
    """Yield a temporary path that DuckDB may write to, and remove the file afterwards."""
    scratch = Path(duck.rows(connection, "SELECT system.main.current_setting('temp_directory')")[0][0] or "")
    parent = scratch if scratch.name and scratch.is_dir() else Path(tempfile.gettempdir())
    path = parent / f"duckraft-rows-{uuid4().hex}.duckdb"
    try:
        yield path
    except OSError as error:
        raise file_error(error, f'cannot use the temporary file "{path}"') from None
    finally:
        path.unlink(missing_ok=True)
        path.with_name(path.name + ".wal").unlink(missing_ok=True)
