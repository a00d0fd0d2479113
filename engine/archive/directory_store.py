"""A directory store holds each object of an archive as a file whose path is the object's key.

Files are written atomically and durably, and only their owner may read them. Only `create` makes the directory, and it
puts a marker file there. If the marker is missing, as on an unmounted disk, the store raises an error instead of
writing or reporting an object as absent. `objects.py` encodes the objects and validates the keys.
"""

from __future__ import annotations

import errno
import os
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from ..disk.directory import file_error, sync_directory, write_durably
from ..errors import OperationalError

MARKER_FILE = "duckraft-archive"
_INCOMING = ".incoming"
"""Files stay in this folder until they are complete."""
_ABANDONED_S = 3600
"""An incoming file that has not been modified for this long was left by a crash."""


class DirectoryStore:
    """This class implements `objects.Store` on a directory."""

    def __init__(self, root: Path) -> None:
        self.location = str(root)
        self._root = root
        self._folders_lock = threading.Lock()
        """This lock keeps a new folder from being pruned as empty before its file is moved in."""
        self._sweep_at = 0.0

    def create(self) -> None:
        """Durably create the archive's directory and its marker file."""
        with self._translate_errors("cannot create", ""):
            _make_folder(self._root, Path(self._root.anchor))
            write_durably(self._root / MARKER_FILE, b"", 0o600)
            sync_directory(self._root)

    def write(self, key: str, content: bytes) -> None:
        """Write an object atomically and durably, by renaming a complete temporary file into place."""
        path, new = self._root / key, self._root / _INCOMING / uuid.uuid4().hex
        with self._translate_errors("cannot write", key):
            self._check_marker()
            new.parent.mkdir(0o700, exist_ok=True)
            self._sweep()
            try:
                write_durably(new, content, 0o600)
                with self._folders_lock:
                    _make_folder(path.parent, self._root)
                    new.replace(path)
            except BaseException:
                with suppress(OSError):
                    new.unlink()
                raise
            sync_directory(path.parent)

    def read(self, key: str) -> bytes | None:
        """Return an object's content, or None if it is absent. A missing archive raises an error."""
        with self._translate_errors("cannot read", key):
            with suppress(FileNotFoundError, NotADirectoryError, IsADirectoryError):
                return (self._root / key).read_bytes()
            self._check_marker()
            return None

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:  # noqa: ARG002  (all are)
        """List the entries of `folder` that sort after `after`, unordered and without the marker file."""
        names: list[str] = []
        with self._translate_errors("cannot list", folder):
            with suppress(FileNotFoundError, NotADirectoryError), os.scandir(self._root / folder) as entries:
                names = [entry.name for entry in entries]
            if not names:
                self._check_marker()
        return [name for name in names if name > after and (folder or name != MARKER_FILE)]

    def delete(self, keys: Sequence[str]) -> None:
        """Durably delete objects and the folders that become empty, ignoring missing objects."""
        with self._translate_errors("cannot delete in", ""):
            self._check_marker()
        folders = set()
        for key in keys:
            path = self._root / key
            with (
                self._translate_errors("cannot delete", key),
                suppress(FileNotFoundError, NotADirectoryError),
            ):
                is_folder = path.is_dir()  # A crash may have left an empty folder.
                folders.add(path if is_folder else path.parent)
                if not is_folder:
                    path.unlink()
        with self._translate_errors("cannot delete in", ""), self._folders_lock:
            for folder in folders:
                sync_directory(self._prune(folder))

    def _prune(self, folder: Path) -> Path:
        """Remove a folder and its ancestors as long as they are empty. Return the first folder that remains."""
        while folder != self._root:
            try:
                folder.rmdir()
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENOTDIR):
                    break
            folder = folder.parent
        return folder

    def _sweep(self) -> None:
        """Delete the partly written temporary files that a crash has left, at most once per `_ABANDONED_S`."""
        if time.monotonic() < self._sweep_at:
            return
        self._sweep_at = time.monotonic() + _ABANDONED_S
        for path in (self._root / _INCOMING).iterdir():
            with suppress(FileNotFoundError):
                if path.stat().st_mtime < time.time() - _ABANDONED_S:
                    path.unlink()

    def _check_marker(self) -> None:
        """Raise OperationalError if the archive's marker file is missing, as on an unmounted disk."""
        if not (self._root / MARKER_FILE).exists():
            problem = (
                f'it has no file "{MARKER_FILE}"' if self._root.is_dir() else "the directory does not exist"
            )
            raise OperationalError(
                f'there is no archive in "{self._root}": {problem}',
                sqlstate="58030",
                hint="Check the path and that its disk is mounted. If the archive is lost, run SET GLOBAL archive "
                "again.",
            )

    @contextmanager
    def _translate_errors(self, what: str, key: str) -> Iterator[None]:
        """Convert an OSError in the block to a database error that names the action and the path."""
        try:
            yield
        except OSError as error:
            found = file_error(error, f'{what} the archive\'s "{self._root / key}"')
            if error.errno == errno.EROFS:
                found.hint = "Mount the disk read-write."
            raise found from None


def _make_folder(path: Path, within: Path) -> None:
    """Durably create `path` and its missing ancestors below `within`, which itself is never created."""
    if path != within and not path.is_dir():
        _make_folder(path.parent, within)
        path.mkdir(0o700, exist_ok=True)
        sync_directory(path.parent)
