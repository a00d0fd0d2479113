"""Rows that come ahead of the statement that reads them.

Promises: a few megabytes are in memory, the rest in a file without a name. The statement gets all rows or an error,
never a part.
"""

from __future__ import annotations

import binascii
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pyarrow as pa

from duckraft.engine.errors import DataError, Error
from duckraft.engine.storage.directory import file_error
from duckraft.engine.storage.rows import unpacked

from .framing import Frame

_IN_MEMORY_BYTES = 8 << 20
_LENGTH_BYTES = 4
_FAILED = "cannot store the uploaded rows"


class SentRows:
    """Until `close`. directory: for the file. is_trusted: whether another node sends them, not a client."""

    def __init__(self, directory: Path, *, is_trusted: bool) -> None:
        self._is_trusted = is_trusted
        self._file = tempfile.SpooledTemporaryFile(_IN_MEMORY_BYTES, dir=str(directory))  # noqa: SIM115  (it lives as long as this)
        self._schema: pa.Schema | None = None
        self._failure: Error | None = None

    def add(self, data: bytes | Frame) -> None:
        """Keep an Arrow stream: the body of a frame, or base64. What is wrong with it is raised by `reader`."""
        if self._failure is not None:
            return
        try:
            self._keep(data if isinstance(data, Frame) else binascii.a2b_base64(data, strict_mode=True))
        except binascii.Error as error:
            self.fail(DataError(f"uploaded rows are not valid base64: {error}", sqlstate="22P03"))
        except OSError as error:
            self.fail(file_error(error, _FAILED))
        except Error as error:
            self.fail(error)

    def fail(self, error: Error) -> None:
        """Some rows are missing, for this reason."""
        self._failure = self._failure or error
        self.close()

    def reader(self) -> pa.RecordBatchReader:
        """All rows, from the first. Raises errors.Error, and so does reading."""
        if self._failure is not None:
            raise self._failure
        return pa.RecordBatchReader.from_batches(self._schema, self._batches())

    def close(self) -> None:
        """Give them up. Closing twice is fine."""
        self._file.close()

    def _keep(self, stream: bytes | Frame) -> None:
        if self._is_trusted:
            schema = _schema_of(stream)
        else:
            from .checking import checked_schema  # Late: Arrow's compute functions take 0.2 s to import.

            schema = checked_schema(stream)
        if self._schema is None:
            self._schema = schema
        elif not schema.equals(self._schema):
            raise DataError("uploaded rows do not all have the same columns", sqlstate="42804")
        self._file.write(len(stream).to_bytes(_LENGTH_BYTES))
        self._file.write(stream)

    def _batches(self) -> Iterator[pa.RecordBatch]:
        try:
            self._file.seek(0)
            while length := self._file.read(_LENGTH_BYTES):
                yield from unpacked(self._file.read(int.from_bytes(length)))
        except OSError as error:
            raise file_error(error, _FAILED) from None


def _schema_of(stream: bytes | Frame) -> pa.Schema:
    """The schema of a stream from another node, whose values need no check. Raises DataError (22P03)."""
    try:
        return pa.ipc.open_stream(pa.py_buffer(stream)).schema
    except (pa.ArrowException, OSError) as error:
        raise DataError(f"invalid Arrow data: {error}", sqlstate="22P03") from None
