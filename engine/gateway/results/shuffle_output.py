"""Buffers the partitioned output of a shuffle until its destinations fetch it.

A few megabytes stay in memory, and the rest spills to an anonymous file. Any number of threads may read a partition
independently. `cluster/distributed/queries/exchanges.py` assigns the partitions, and `duckraft.proxy.node.exchange`
transfers them.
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

from ...disk.directory import file_error
from ...errors import OperationalError
from ...wal.rows import deserialize_batches, empty_batch, serialize_batch, slice_batch, without_views

_IN_MEMORY_BYTES = 8 << 20
_FAILED = "could not buffer rows for a join on other nodes"


class ShuffleOutput:
    """`ShuffleOutput` buffers partitioned rows until `close`, spilling to `directory`.

    `rows` and `bytes` are its size.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._empty = b""
        self._pieces: defaultdict[int, list[bytes | tuple[int, int]]] = defaultdict(list)
        """Each piece of a partition is an Arrow stream, or that stream's offset and length in the file."""
        self.rows = self.bytes = 0
        self._file: IO[bytes] | None = None
        self._lock = threading.Lock()
        self._is_closed = False

    def fill(self, schema: pa.Schema, batches: Iterable[tuple[int, pa.RecordBatch]]) -> None:
        """Buffer (partition, Arrow batch) pairs, in memory at first and then in a spill file. Raises errors.Error.

        The batches must have passed through `without_views`.
        """
        self._empty = serialize_batch(without_views(empty_batch(schema)))
        for part, batch in batches:
            for rows in slice_batch(batch):
                piece = serialize_batch(rows)
                self.rows += rows.num_rows
                self.bytes += len(piece)
                self._pieces[part].append(piece if self.bytes <= _IN_MEMORY_BYTES else self._write(piece))

    def pieces(self, part: int) -> Iterator[bytes]:
        """Yield a partition as Arrow streams, the first of which has no rows. Raises OperationalError."""
        yield self._empty
        for piece in self._pieces.get(part, ()):
            yield piece if isinstance(piece, bytes) else self._read(*piece)

    def close(self) -> None:
        """Discard the spill file. This is idempotent."""
        with self._lock:
            self._is_closed = True
            if self._file is not None:
                self._file.close()

    def _write(self, piece: bytes) -> tuple[int, int]:
        """Append a piece to the spill file, which is created on first use, and return its offset and length."""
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
        """Read a piece back from the spill file. Raises OperationalError if the output was closed."""
        with self._lock:  # A closed file's descriptor may have been reused.
            if self._is_closed or self._file is None:
                raise rows_unavailable_error()
            try:
                return os.pread(self._file.fileno(), length, start)
            except OSError as error:
                raise file_error(error, _FAILED) from None


def read_pieces(outputs: Iterable[Iterable[bytes]]) -> pa.RecordBatchReader:
    """Return one lazy Arrow reader over the serialized batches of one or more shuffle outputs. Raises errors.Error."""
    batches = (batch for pieces in outputs for piece in pieces for batch in deserialize_batches(piece))
    first = next(batches)
    return pa.RecordBatchReader.from_batches(first.schema, chain([first], batches))


def rows_unavailable_error() -> OperationalError:
    """Return the error (08006) for fetching shuffle rows that the producing node has already discarded."""
    return OperationalError(
        "the rows that another node buffered for this query are no longer available", sqlstate="08006"
    )
