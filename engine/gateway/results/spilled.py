"""Spills an open result to a file, to free its connection without holding all rows in memory.

Values are preserved exactly. The file is anonymous, and disappears with the object or the process, even on a crash.
"""

from __future__ import annotations

import pickle
import tempfile
from pathlib import Path

from ... import interruption
from ...disk.directory import file_error
from ...types import Row
from .row_source import BATCH_ROWS, RowSource

_SPILL_FAILED = "could not buffer the rows of an open result"


class SpilledRows:
    """`SpilledRows` is a `RowSource` backed by a temporary file in `directory`."""

    def __init__(self, source: RowSource, directory: Path) -> None:
        self._left: list[Row] = []
        self._next = 0
        try:
            self._file = tempfile.TemporaryFile(dir=directory)  # noqa: SIM115  (it lives as long as this object)
        except OSError as error:
            raise file_error(error, _SPILL_FAILED) from None
        try:
            self._write(source)
        except BaseException:
            self._file.close()
            raise

    def fetchmany(self, size: int) -> list[Row]:
        """Return up to `size` more rows, or an empty list at the end."""
        if self._next >= len(self._left):
            self._left, self._next = self._load(), 0
        rows = self._left[self._next : self._next + size]
        self._next += len(rows)
        return rows

    def fetchall(self) -> list[Row]:
        """Return all remaining rows."""
        rows, self._left = self._left[self._next :], []
        while more := self._load():
            rows += more
        return rows

    def close(self) -> None:
        """Discard the unread rows."""
        self._file.close()

    def _write(self, source: RowSource) -> None:
        """Pickle all remaining rows of the source into the spill file, and rewind the file for reading."""
        try:
            while rows := source.fetchmany(BATCH_ROWS):
                interruption.check()
                pickle.dump(rows, self._file, pickle.HIGHEST_PROTOCOL)
            pickle.dump([], self._file)
            self._file.seek(0)
        except OSError as error:
            raise file_error(error, _SPILL_FAILED) from None

    def _load(self) -> list[Row]:
        """Read the next batch. An empty batch marks the end, and `Result` never reads past it."""
        rows: list[Row] = pickle.load(self._file)  # This object wrote the anonymous file itself.
        return rows
