"""Rows that a client of version 3 sends for a statement, which names them `scan_data_from_quack_client('id', …)`.

The statement runs once all have come. So it holds no lock for as long as a client takes, and meanwhile the session can
give the client the rows that it makes them of.
Promises: batches may come in any order, and twice; they are read in the order of their numbers, all or none. Few are
in memory, the others in a file without a name; all as they were sent, which may be a thousandth of their values.
Leaves to others: running the statement (`running.py`).
"""

from __future__ import annotations

import tempfile
import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

import pyarrow as pa

from duckraft.engine.errors import OperationalError, ProgrammingError
from duckraft.engine.lazy import dataclass
from duckraft.engine.parser.lexer import matching_parenthesis, significant
from duckraft.engine.storage.directory import file_error

from . import wire
from .failures import result_closed
from .wire import LogicalType, ReadChunk

_FUNCTION = "SCAN_DATA_FROM_QUACK_CLIENT"
_IN_MEMORY_BYTES = 8 << 20
_MOST_CALLS = 8
_FAILED = "cannot store the uploaded rows"


@dataclass(frozen=True, slots=True)
class Call:
    """Where a statement reads a stream. start, end: of the call in its text. row: a STRUCT of the columns."""

    stream_id: str
    row: LogicalType
    start: int
    end: int


def find_calls(sql: str) -> list[Call]:
    """The streams that a text reads. Raises errors.Error for a call of another form."""
    if _FUNCTION not in sql.upper():
        return []
    lexemes = significant(sql)
    calls = []
    for at, lexeme in enumerate(lexemes[:-1]):
        if lexeme.upper != _FUNCTION or lexemes[at + 1].text != "(":
            continue
        closing = matching_parenthesis(lexemes, at + 1)
        head = [one.upper or one.text for one in lexemes[at + 3 : at + 8]]
        is_typed = head == [",", "NULL", "::", "STRUCT", "("]
        typed_to = matching_parenthesis(lexemes, at + 7) if is_typed else None
        if closing is None or typed_to is None or (stream_id := lexemes[at + 2].string) is None:
            raise ProgrammingError(
                f"{_FUNCTION.lower()} expects a stream id and NULL::STRUCT(its columns)",
                sqlstate="42601",
                position=lexeme.start + 1,
            )
        row = wire.logical_type("STRUCT" + sql[lexemes[at + 7].start : lexemes[typed_to].end])
        calls.append(Call(stream_id, row, lexeme.start, lexemes[closing].end))
        if len(calls) > _MOST_CALLS:
            raise OperationalError(f"a statement can read at most {_MOST_CALLS} streams", sqlstate="54000")
    return calls


class Stream:
    """The rows of one stream. Safe for threads; methods may block. directory: for the file."""

    def __init__(self, row: LogicalType, directory: Path) -> None:
        self.types = row.children
        self.names = row.names
        self.count = 0
        """How many rows have come."""
        self.nulls = [0] * len(self.types)
        """How many of them are NULL, in each column."""
        self._schema = wire.arrow_schema(self.types)
        self._file = tempfile.SpooledTemporaryFile(_IN_MEMORY_BYTES, dir=str(directory))  # noqa: SIM115  (until `close`)
        self._places: dict[int, tuple[int, int, int]] = {}
        """Where in the file each batch begins, how long it is, and how many chunks it has."""
        self._total: int | None = None
        self._lock = threading.Lock()

    @property
    def has_ended(self) -> bool:
        """Whether the client has said that it has sent everything."""
        return self._total is not None

    def add(self, index: int, chunks: Iterable[ReadChunk]) -> None:
        """Keep a batch, unless one of its number has come before. Raises errors.Error."""
        pieces, count, nulls = [], 0, [0] * len(self.types)
        for chunk in chunks:
            if self._file.closed:
                raise result_closed()
            if chunk.types != self.types:
                raise _violation(f"columns of batch {index} differ from those declared by its statement")
            pieces.append(chunk.data)
            count, nulls = count + chunk.rows, _added(nulls, nulls_in(chunk))
        with self._lock:
            if index in self._places:
                return
            if self._file.closed:
                raise result_closed()
            if index < 1 or self.has_ended:
                raise _violation(f"batch {index} does not belong to the stream")
            try:
                self._places[index] = (self._file.seek(0, 2), self._file.write(b"".join(pieces)), len(pieces))
            except OSError as error:
                raise file_error(error, _FAILED) from None
            self.count, self.nulls = self.count + count, _added(self.nulls, nulls)

    def end(self, total: int) -> None:
        """The client has sent so many batches. Raises OperationalError if others have come."""
        with self._lock:
            if len(self._places) != total or max(self._places, default=0) != total:
                raise _violation(f"received batches do not match the {total} batches declared for the stream")
            self._total = total

    def reader(self) -> pa.RecordBatchReader:
        """All rows, from the first."""
        return pa.RecordBatchReader.from_batches(self._schema, self._batches())

    def close(self) -> None:
        """Give the rows up. Closing twice is fine."""
        with self._lock, suppress(OSError):
            self._file.close()

    def _batches(self) -> Iterator[pa.RecordBatch]:
        for _, (start, size, count) in sorted(self._places.items()):
            with self._lock:
                try:
                    self._file.seek(start)
                    data = self._file.read(size)
                except OSError as error:
                    raise file_error(error, _FAILED) from None
            yield from (chunk.batch for chunk in wire.BareChunks(count, data))


def nulls_in(chunk: ReadChunk) -> list[int]:
    """How many values of each column are NULL."""
    return [column.null_count for column in chunk.batch.columns]


def _added(counts: Sequence[int], more: Sequence[int]) -> list[int]:
    return [was + now for was, now in zip(counts, more, strict=True)]


def _violation(message: str) -> OperationalError:
    return OperationalError(message, sqlstate="08P01")
