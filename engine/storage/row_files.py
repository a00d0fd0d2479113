"""Spools rows to Arrow files, which several threads and processes may add and read concurrently.

A file is complete once its name is returned. Nothing is fsynced, because the files are useless after a crash. The
caller creates and removes the directory.

Pickled partitions and sinks name this module, so it cannot move.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterable, Iterator
from pathlib import Path

import pyarrow as pa

from .. import interruption
from ..disk.directory import file_error
from ..errors import OperationalError
from ..lazy import dataclass

_NAME = re.compile(r"[0-9a-f]{32}")


@dataclass(frozen=True, slots=True)
class RowFiles:
    """This class manages the row files in one directory."""

    directory: Path

    def add(self, schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> tuple[str, int]:
        """Spool Arrow batches to a new file, and return its random name and its row count.

        Raises errors.Error, and whatever `batches` raises.
        """
        name, count = secrets.token_hex(16), 0
        path = self.directory / name
        try:
            with _Writer(path, schema) as writer:
                for batch in batches:
                    interruption.check()
                    writer.write(batch)
                    count += batch.num_rows
        except BaseException:
            path.unlink(missing_ok=True)
            raise
        return name, count

    def schema(self, name: str) -> pa.Schema:
        """Return the schema of a file. Raises OperationalError."""
        with self._open(name) as file:
            return pa.ipc.open_stream(file).schema

    def batches(self, name: str) -> Iterator[pa.RecordBatch]:
        """Yield the batches of a file, which is opened lazily. Raises OperationalError."""
        with self._open(name) as file:
            try:
                yield from pa.ipc.open_stream(file)
            except OSError as error:
                raise file_error(error, "could not read buffered rows") from None

    def _open(self, name: str) -> pa.NativeFile:
        """Open a spooled row file for reading. Raises OperationalError (55000 for an invalid or unknown name)."""
        if not _NAME.fullmatch(name):
            raise spool_closed_error()
        try:
            return pa.OSFile(str(self.directory / name))
        except FileNotFoundError:
            raise spool_closed_error() from None
        except OSError as error:
            raise file_error(error, "could not read buffered rows") from None


class _Writer:
    """This writer translates the file's errors, to distinguish them from an OSError of the row source."""

    def __init__(self, path: Path, schema: pa.Schema) -> None:
        try:
            self._file = pa.OSFile(str(path), "wb")
            self._stream = pa.ipc.new_stream(self._file, schema)
        except FileNotFoundError:
            raise spool_closed_error() from None
        except OSError as error:
            raise file_error(error, "could not buffer rows") from None

    def write(self, batch: pa.RecordBatch) -> None:
        """Append a batch to the file's Arrow stream. Raises OperationalError if the write fails."""
        try:
            self._stream.write_batch(batch)
        except OSError as error:
            raise file_error(error, "could not buffer rows") from None

    def __enter__(self) -> _Writer:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            with self._file:
                self._stream.close()
        except OSError as error:
            if kind is None:
                raise file_error(error, "could not buffer rows") from None


def spool_closed_error() -> OperationalError:
    """Return the error (55000) for spooled result partitions or a load sink that were closed or never existed."""
    return OperationalError(
        "the requested partitions or sink do not exist for this user on this node",
        sqlstate="55000",
        hint="They are dropped when they are closed or the connection that created them ends. Start over.",
    )
