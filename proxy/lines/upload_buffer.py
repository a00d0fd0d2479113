"""The upload buffer holds the rows that a client sends ahead of the statement that reads them.

A few megabytes stay in memory, and more go to an unnamed file. The statement gets either all rows or an error.
"""

from __future__ import annotations

import binascii
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pyarrow as pa

from duckraft.engine.api import Context, referenced_rows
from duckraft.engine.data_api import deserialize_batches, file_error
from duckraft.engine.errors import DataError, Error

from .framing import Frame

_IN_MEMORY_BYTES = 8 << 20
_LENGTH_BYTES = 4
_FAILED = "cannot store the uploaded rows"


class UploadBuffer:
    """This buffer spills to `directory`, and lasts until `close`.

    `trusted` is the context of another node's session. Its uploads are not validated, and may name staged files.
    """

    def __init__(self, directory: Path, *, trusted: Context | None) -> None:
        self._trusted = trusted
        self._file = tempfile.SpooledTemporaryFile(_IN_MEMORY_BYTES, dir=str(directory))  # noqa: SIM115  (it lives as long as this)
        self._schema: pa.Schema | None = None
        self._failure: Error | None = None

    def add(self, data: bytes | Frame) -> None:
        """Append an Arrow stream, given as a frame's body or base64. Errors are deferred until `reader`."""
        if self._failure is not None:
            return
        try:
            self._append(data if isinstance(data, Frame) else binascii.a2b_base64(data, strict_mode=True))
        except binascii.Error as error:
            self.fail(DataError(f"uploaded rows are not valid base64: {error}", sqlstate="22P03"))
        except OSError as error:
            self.fail(file_error(error, _FAILED))
        except Error as error:
            self.fail(error)

    def fail(self, error: Error) -> None:
        """Mark the upload as incomplete, so that `reader` raises this error."""
        self._failure = self._failure or error
        self.close()

    def reader(self) -> pa.RecordBatchReader:
        """Return a reader over all rows. Both this call and reading may raise errors.Error."""
        if self._failure is not None:
            raise self._failure
        rows = pa.RecordBatchReader.from_batches(self._schema, self._batches())
        return rows if self._trusted is None else referenced_rows(self._trusted, rows)

    def close(self) -> None:
        """Discard the rows. This is idempotent."""
        self._file.close()

    def _append(self, stream: bytes | Frame) -> None:
        """Buffer an uploaded Arrow stream, validating it if untrusted. Raises if its schema differs from the first."""
        if self._trusted is not None:
            schema = _schema_of(stream)
        else:
            from .arrow_validation import (
                checked_schema,
            )  # Imported lazily: Arrow's compute functions take 0.2 s.

            schema = checked_schema(stream)
        if self._schema is None:
            self._schema = schema
        elif not schema.equals(self._schema):
            raise DataError("uploaded rows do not all have the same columns", sqlstate="42804")
        self._file.write(len(stream).to_bytes(_LENGTH_BYTES))
        self._file.write(stream)

    def _batches(self) -> Iterator[pa.RecordBatch]:
        """Read the buffered Arrow streams from the start, and yield their batches."""
        try:
            self._file.seek(0)
            while length := self._file.read(_LENGTH_BYTES):
                yield from deserialize_batches(self._file.read(int.from_bytes(length)))
        except OSError as error:
            raise file_error(error, _FAILED) from None


def _schema_of(stream: bytes | Frame) -> pa.Schema:
    """Return the schema of another node's stream, without validating its values. Raises DataError (22P03)."""
    try:
        return pa.ipc.open_stream(pa.py_buffer(stream)).schema
    except (pa.ArrowException, OSError) as error:
        raise DataError(f"invalid Arrow data: {error}", sqlstate="22P03") from None
