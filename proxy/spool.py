"""A spool buffers rows received from a socket until the statement that reads them runs."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from duckraft.engine.data_api import file_error

if TYPE_CHECKING:
    import pyarrow as pa

_IN_MEMORY_BYTES = 8 << 20
_FAILED = "cannot store the uploaded rows"


class Spool:
    """A `Spool` holds Arrow batches in memory, and spills them to a temporary file in the scratch directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._batches: list[pa.RecordBatch] = []
        self._bytes = 0
        self._file: tempfile._TemporaryFileWrapper[bytes] | None = None
        self._writer: pa.ipc.RecordBatchStreamWriter | None = None
        self.count = 0
        """This is the total number of rows."""

    @property
    def is_in_memory(self) -> bool:
        """Return whether the rows have not been spilled to a file."""
        return self._writer is None

    def add(self, batch: pa.RecordBatch) -> None:
        """Append a batch. Raises OperationalError if it cannot be written to disk."""
        self.count += batch.num_rows
        if self._writer is None:
            self._batches.append(batch)
            self._bytes += batch.nbytes
            if self._bytes > _IN_MEMORY_BYTES:
                self._move()
            return
        self._write(batch)

    def rows(self) -> pa.RecordBatch | pa.RecordBatchReader:
        """Return rows that are in memory as one batch, with which a statement can be retried, and else `reader()`."""
        import pyarrow as pa

        if not self.is_in_memory:
            return self.reader()
        return pa.concat_batches(self._batches) if self._batches[1:] else self._batches[0]

    def reader(self) -> pa.RecordBatchReader:
        """Return a reader over all rows. No rows may be added afterwards. Raises OperationalError."""
        import pyarrow as pa

        if self._writer is None or self._file is None:
            return pa.RecordBatchReader.from_batches(self._batches[0].schema, self._batches)
        try:
            self._writer.close()
            self._file.seek(0)
        except OSError as error:
            raise file_error(error, _FAILED) from None
        return pa.ipc.open_stream(self._file)

    def close(self) -> None:
        """Discard the rows and delete the file."""
        self._batches = []
        if self._file is not None:
            self._file.close()

    def _move(self) -> None:
        """Spill the batches in memory to a new temporary file, which also receives all later ones."""
        import pyarrow as pa

        try:
            self._file = tempfile.NamedTemporaryFile(dir=self._directory)  # noqa: SIM115  (it lives as long as this)
        except OSError as error:
            raise file_error(error, _FAILED) from None
        self._writer = pa.ipc.new_stream(self._file, self._batches[0].schema)
        batches, self._batches = self._batches, []
        for batch in batches:
            self._write(batch)

    def _write(self, batch: pa.RecordBatch) -> None:
        """Append a batch to the temporary file. Raises OperationalError."""
        try:
            if self._writer is not None:
                self._writer.write_batch(batch)
        except OSError as error:
            raise file_error(error, _FAILED) from None
