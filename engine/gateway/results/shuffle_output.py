"""Rows of a query that wait, in parts, for those who fetch them.

Promises: a few megabytes are in memory, the rest in a file without a name. Any number of threads may read a part at the
same time, each at its own pace.
Leaves to others: who fetches which part (`cluster/distributed/queries/moved_rows.py`), and how
(`duckraft.proxy.node.exchange`).
"""

from __future__ import annotations

import os
import tempfile
import threading
from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import IO

import pyarrow as pa

from ...errors import OperationalError
from ...storage.directory import file_error
from ...storage.rows import empty_batch, packed, parts, unpacked, without_views

_IN_MEMORY_BYTES = 8 << 20
_FAILED = "could not buffer rows for a join on other nodes"


class OfferedRows:
    """Until `close`. directory: for the file. rows, bytes: how much it keeps."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._empty = b""
        self._pieces: defaultdict[int, list[bytes | tuple[int, int]]] = defaultdict(list)
        """Of each part: an Arrow stream, or where it begins in the file and how long it is."""
        self.rows = self.bytes = 0
        self._file: IO[bytes] | None = None
        self._lock = threading.Lock()
        self._is_closed = False

    def fill(self, schema: pa.Schema, batches: Iterable[tuple[int, pa.RecordBatch]]) -> None:
        """Keep these rows, which are `without_views`, each batch in the part of its number. Raises errors.Error."""
        self._empty = packed(without_views(empty_batch(schema)))
        for part, batch in batches:
            for rows in parts(batch):
                piece = packed(rows)
                self.rows += rows.num_rows
                self.bytes += len(piece)
                self._pieces[part].append(piece if self.bytes <= _IN_MEMORY_BYTES else self._write(piece))

    def pieces(self, part: int) -> Iterator[bytes]:
        """The rows of a part as Arrow streams, the first without rows. Raises OperationalError."""
        yield self._empty
        for piece in self._pieces.get(part, ()):
            yield piece if isinstance(piece, bytes) else self._read(*piece)

    def close(self) -> None:
        """Nobody gets what is in the file any more. Closing twice is fine."""
        with self._lock:
            self._is_closed = True
            if self._file is not None:
                self._file.close()

    def _write(self, piece: bytes) -> tuple[int, int]:
        try:
            if self._file is None:
                self._file = tempfile.TemporaryFile(dir=self._directory)  # noqa: SIM115  (it lives as long as this)
            start = self._file.tell()
            self._file.write(piece)
            self._file.flush()
        except OSError as error:
            raise file_error(error, _FAILED) from None
        return start, len(piece)

    def _read(self, start: int, length: int) -> bytes:
        with self._lock:  # The number of a file that was closed may be another one's.
            if self._is_closed or self._file is None:
                raise gone()
            try:
                return os.pread(self._file.fileno(), length, start)
            except OSError as error:
                raise file_error(error, _FAILED) from None


def fetched(offers: Iterable[Iterable[bytes]]) -> pa.RecordBatchReader:
    """The rows in the pieces of some offers, one at least, as they are asked for. Raises errors.Error."""
    batches = (batch for pieces in offers for piece in pieces for batch in unpacked(piece))
    first = next(batches)
    return pa.RecordBatchReader.from_batches(first.schema, chain([first], batches))


def gone() -> OperationalError:
    """That rows are asked for whose session has gone on, or ended."""
    return OperationalError(
        "the rows that another node buffered for this query are no longer available", sqlstate="08006"
    )
