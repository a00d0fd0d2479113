"""A database's spill directory is used by DuckDB and by open results.

It is inside the data directory or, for an in-memory database, the system's temporary directory. Only its owner can read
it. It is removed on close. Leftovers of a crash are removed when the same database, or any in-memory one, is next
opened. DuckDB's `max_temp_directory_size` limits its size.
"""

from __future__ import annotations

import fcntl
import os
import shutil
from contextlib import suppress
from pathlib import Path

from ..forking import guard_against_fork
from .directory import DataDirectory, file_error

_PREFIX = "duckraft-scratch-"


class Scratch:
    """This object owns the directory `path` until `close`. The descriptor `lock`, if needed, marks it as in use."""

    def __init__(self, path: Path, lock: int | None) -> None:
        self.path = path
        self._lock = lock
        guard_against_fork(self, Scratch._unlock)

    @classmethod
    def open(cls, directory: DataDirectory | None) -> Scratch:
        """Create the spill directory of a data directory, or of an in-memory database. Raises OperationalError."""
        try:
            if directory is None:
                return cls._in_system()
            shutil.rmtree(directory.scratch_path, ignore_errors=True)
            directory.scratch_path.mkdir(mode=0o700, exist_ok=True)
            return cls(directory.scratch_path, None)
        except OSError as error:
            raise file_error(error, "could not create the directory for temporary files") from None

    @classmethod
    def _in_system(cls) -> Scratch:
        """Create and lock a spill directory in the system's temporary directory, after removing stale ones."""
        import tempfile

        _sweep(Path(tempfile.gettempdir()))
        while True:
            path = Path(tempfile.mkdtemp(prefix=_PREFIX))
            # Until the directory is locked, another process may sweep it away as a leftover.
            with suppress(FileNotFoundError):
                lock = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
                fcntl.flock(lock, fcntl.LOCK_EX)
                if path.exists():
                    return cls(path, lock)
                os.close(lock)

    def close(self) -> None:
        """Remove the directory. Closing twice is harmless."""
        shutil.rmtree(self.path, ignore_errors=True)
        self._unlock()

    def _unlock(self) -> None:
        """Close this process's lock on the spill directory, if it has one, without removing the directory."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None


def _sweep(parent: Path) -> None:
    """Delete the spill directories in `parent` that belong to this user and that no live process has locked."""
    for path in parent.glob(f"{_PREFIX}*"):
        with suppress(OSError):
            descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            try:
                if os.fstat(descriptor).st_uid == os.getuid():
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(path, ignore_errors=True)
            finally:
                os.close(descriptor)
