"""A stream buffers the rows that a version 3 client uploads for `scan_data_from_quack_client('id', …)`.

`runner.py` runs the statement only once all rows have arrived. It therefore holds no lock while the client uploads,
and meanwhile the session can serve the rows from which the client computes the upload.

Batches may arrive in any order, and twice. They are read in numeric order, and all or none. A few stay in memory, and
the rest go to an anonymous file. They are stored as sent, which may be a thousandth of their decoded size.
"""

from __future__ import annotations

import tempfile
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pyarrow as pa

from duckraft.engine.data_api import file_error
from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.api import matching_parenthesis, significant
from duckraft.engine.types import fold

from . import wire
from .failures import result_closed
from .wire import LogicalType, ReadChunk

_FUNCTION = "SCAN_DATA_FROM_QUACK_CLIENT"
_IN_MEMORY_BYTES = 8 << 20
_MAX_STREAMS = 8
_FAILED = "cannot store the uploaded rows"


@dataclass(frozen=True, slots=True)
class Call:
    """A `Call` is a statement's reference to a stream, at `start` to `end`. `row` is a STRUCT of its columns."""

    stream_id: str
    row: LogicalType
    start: int
    end: int


def find_calls(sql: str) -> list[Call]:
    """Return the stream ID, row type and text span of each `scan_data_from_quack_client(…)` call in `sql`.

    Such a call reads rows that the client uploads. Raises errors.Error for a malformed call.
    """
    if _FUNCTION not in sql.upper():
        return []
    lexemes = significant(sql)
    calls = []
    for at, lexeme in enumerate(lexemes[:-1]):
        if lexeme.upper != _FUNCTION or lexemes[at + 1].text != "(":
            continue
        closing = matching_parenthesis(lexemes, at + 1)
        head = [lexeme.upper or lexeme.text for lexeme in lexemes[at + 3 : at + 8]]
        is_typed = head == [",", "NULL", "::", "STRUCT", "("]
        typed_to = matching_parenthesis(lexemes, at + 7) if is_typed else None
        if closing is None or typed_to is None or (stream_id := lexemes[at + 2].string) is None:
            raise ProgrammingError(
                f"{fold(_FUNCTION)} expects a stream id and NULL::STRUCT(its columns)",
                sqlstate="42601",
                position=lexeme.start + 1,
            )
        row = wire.logical_type("STRUCT" + sql[lexemes[at + 7].start : lexemes[typed_to].end])
        calls.append(Call(stream_id, row, lexeme.start, lexemes[closing].end))
        if len(calls) > _MAX_STREAMS:
            raise OperationalError(f"a statement can read at most {_MAX_STREAMS} streams", sqlstate="54000")
    return calls


class Stream:
    """A `Stream` buffers one upload, spilling to `directory`. It is thread-safe, and its methods may block."""

    def __init__(self, row: LogicalType, directory: Path) -> None:
        self.types = row.children
        self.names = row.names
        self.count = 0
        """This counts the rows received."""
        self.nulls = [0] * len(self.types)
        """This counts the NULLs received in each column."""
        self._schema = wire.arrow_schema(self.types)
        self._file = tempfile.SpooledTemporaryFile(_IN_MEMORY_BYTES, dir=str(directory))  # noqa: SIM115  (until `close`)
        self._extents: dict[int, tuple[int, int, int]] = {}
        """This maps each batch number to its file offset, byte length and chunk count."""
        self._total: int | None = None
        self._lock = threading.Lock()

    @property
    def has_ended(self) -> bool:
        """Return whether the client has declared the stream complete."""
        return self._total is not None

    def add(self, index: int, chunks: Iterable[ReadChunk]) -> None:
        """Buffer a numbered batch of uploaded rows and count its rows and NULLs, ignoring a duplicate batch.

        Raises errors.Error.
        """
        pieces, count, nulls = [], 0, [0] * len(self.types)
        for chunk in chunks:
            if self._file.closed:
                raise result_closed()
            if chunk.types != self.types:
                raise _violation(f"columns of batch {index} differ from those declared by its statement")
            pieces.append(chunk.data)
            count, nulls = count + chunk.rows, _added(nulls, nulls_in(chunk))
        with self._lock:
            if index in self._extents:
                return
            if self._file.closed:
                raise result_closed()
            if index < 1 or self.has_ended:
                raise _violation(f"batch {index} does not belong to the stream")
            try:
                self._extents[index] = (
                    self._file.seek(0, 2),
                    self._file.write(b"".join(pieces)),
                    len(pieces),
                )
            except OSError as error:
                raise file_error(error, _FAILED) from None
            self.count, self.nulls = self.count + count, _added(self.nulls, nulls)

    def end(self, total: int) -> None:
        """Mark the stream complete. Raises OperationalError unless exactly batches 1 to `total` have arrived."""
        with self._lock:
            if len(self._extents) != total or max(self._extents, default=0) != total:
                raise _violation(f"received batches do not match the {total} batches declared for the stream")
            self._total = total

    def reader(self) -> pa.RecordBatchReader:
        """Return a new Arrow reader of all uploaded rows, in the order of their batch numbers."""
        return pa.RecordBatchReader.from_batches(self._schema, self._batches())

    def close(self) -> None:
        """Discard the buffered rows of the upload, including any spill file. This is idempotent."""
        with self._lock, suppress(OSError):
            self._file.close()

    def _batches(self) -> Iterator[pa.RecordBatch]:
        """Read the stored batches back in numeric order, and yield each chunk as an Arrow batch."""
        for _, (start, size, count) in sorted(self._extents.items()):
            with self._lock:
                try:
                    self._file.seek(start)
                    data = self._file.read(size)
                except OSError as error:
                    raise file_error(error, _FAILED) from None
            yield from (chunk.batch for chunk in wire.BareChunks(count, data))


def nulls_in(chunk: ReadChunk) -> list[int]:
    """Return the number of NULLs in each column."""
    return [column.null_count for column in chunk.batch.columns]


def _added(counts: Sequence[int], more: Sequence[int]) -> list[int]:
    """Return the element-wise sum of two lists of counts."""
    return [was + now for was, now in zip(counts, more, strict=True)]


def _violation(message: str) -> OperationalError:
    """Return a protocol violation error (08P01) with this message."""
    return OperationalError(message, sqlstate="08P01")
