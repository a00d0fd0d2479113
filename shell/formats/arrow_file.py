"""Arrow files are written in the IPC format, also known as Feather."""

from __future__ import annotations

import io
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO

from .binary import WriteFile

if TYPE_CHECKING:
    import pyarrow as pa


class _CountingWriter(io.RawIOBase):
    """This wrapper counts written bytes to provide `tell`, which a pipe lacks."""

    def __init__(self, file: BinaryIO) -> None:
        self._file = file
        self._bytes = 0

    def writable(self) -> bool:
        """Return True, so that Arrow accepts this stream for writing."""
        return True

    def write(self, data: Any) -> int:
        """Write all of `data` and return its length."""
        self._bytes += self._file.write(data)
        return len(data)

    def tell(self) -> int:
        """Return the number of bytes written."""
        return self._bytes


def write(schema: pa.Schema, batches: Iterator[pa.RecordBatch], path: str) -> None:
    """Write the batches to `path` as an Arrow IPC file."""
    import pyarrow as pa

    with Path(path).open("wb") as file, pa.ipc.new_file(_CountingWriter(file), schema) as writer:
        for batch in batches:
            writer.write_batch(batch)


FORMAT: WriteFile = write
