"""A directory as the store of an archive: an object is a file, and its key the file's path.

Promises: a file is there whole and durable, or not at all; only its owner may read it. Nothing but `create` makes the
directory, and it leaves a mark there: where the mark is missing, as when a disk is not mounted, nothing is written, and
nothing is said to be absent.
Leaves to others: what is in the objects, and that keys are well formed (`objects.py`).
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

from ...errors import OperationalError
from ..directory import file_error, sync_directory, write_durably

MARK = "duckraft-archive"
_INCOMING = ".incoming"
"""Where files are until they are whole."""
_ABANDONED_S = 3600
"""A file in there that nobody has written to for so long was left by a crash."""


class DirectoryStore:
    """See `objects.Store`."""

    def __init__(self, root: Path) -> None:
        self.location = str(root)
        self._root = root
        self._folders = threading.Lock()
        """Keeps a folder that was made for a file from being removed as empty."""
        self._sweep_at = 0.0

    def create(self) -> None:
        with self._failing("cannot create", ""):
            _make_folder(self._root, Path(self._root.anchor))
            write_durably(self._root / MARK, b"", 0o600)
            sync_directory(self._root)

    def write(self, key: str, content: bytes) -> None:
        path, new = self._root / key, self._root / _INCOMING / uuid.uuid4().hex
        with self._failing("cannot write", key):
            self._check_is_there()
            new.parent.mkdir(0o700, exist_ok=True)
            self._sweep()
            try:
                write_durably(new, content, 0o600)
                with self._folders:
                    _make_folder(path.parent, self._root)
                    new.replace(path)
            except BaseException:
                with suppress(OSError):
                    new.unlink()
                raise
            sync_directory(path.parent)

    def read(self, key: str) -> bytes | None:
        with self._failing("cannot read", key):
            with suppress(FileNotFoundError, NotADirectoryError, IsADirectoryError):
                return (self._root / key).read_bytes()
            self._check_is_there()
            return None

    def names(self, folder: str, after: str, *, readable: bool = False) -> list[str]:  # noqa: ARG002  (all are)
        names: list[str] = []
        with self._failing("cannot list", folder):
            with suppress(FileNotFoundError, NotADirectoryError), os.scandir(self._root / folder) as entries:
                names = [entry.name for entry in entries]
            if not names:
                self._check_is_there()
        return [name for name in names if name > after and (folder or name != MARK)]

    def delete(self, keys: Sequence[str]) -> None:
        with self._failing("cannot delete in", ""):
            self._check_is_there()
        folders = set()
        for key in keys:
            path = self._root / key
            with self._failing("cannot delete", key), suppress(FileNotFoundError, NotADirectoryError):
                is_folder = path.is_dir()  # A crash may have left an empty one.
                folders.add(path if is_folder else path.parent)
                if not is_folder:
                    path.unlink()
        with self._failing("cannot delete in", ""), self._folders:
            for folder in folders:
                sync_directory(self._prune(folder))

    def _prune(self, folder: Path) -> Path:
        """Remove a folder if it is empty, and so those above it. Returns the first that stays."""
        while folder != self._root:
            try:
                folder.rmdir()
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENOTDIR):
                    break
            folder = folder.parent
        return folder

    def _sweep(self) -> None:
        if time.monotonic() < self._sweep_at:
            return
        self._sweep_at = time.monotonic() + _ABANDONED_S
        for path in (self._root / _INCOMING).iterdir():
            with suppress(FileNotFoundError):
                if path.stat().st_mtime < time.time() - _ABANDONED_S:
                    path.unlink()

    def _check_is_there(self) -> None:
        if not (self._root / MARK).exists():
            problem = f'it has no file "{MARK}"' if self._root.is_dir() else "the directory does not exist"
            raise OperationalError(
                f'there is no archive in "{self._root}": {problem}',
                sqlstate="58030",
                hint="Check the path and that its disk is mounted. If the archive is lost, run SET GLOBAL archive "
                "again.",
            )

    @contextmanager
    def _failing(self, what: str, key: str) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            found = file_error(error, f'{what} the archive\'s "{self._root / key}"')
            if error.errno == errno.EROFS:
                found.hint = "Mount the disk read-write."
            raise found from None


def _make_folder(path: Path, within: Path) -> None:
    """Durably, with those between it and another one, which is never made."""
    if path != within and not path.is_dir():
        _make_folder(path.parent, within)
        path.mkdir(0o700, exist_ok=True)
        sync_directory(path.parent)
