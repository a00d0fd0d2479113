"""A directory of which, before each call that changes it, copies are made as a crash at that moment could leave them.

A process that is killed leaves the files as they are. A power cut leaves of a file what its last fsync covered, and of
a directory the names that its last fsync covered; of what came later, any part: sector by sector, name by name.
"""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import Any

import pytest

_SECTOR_BYTES = 64
"""Less than those of real disks have, since the files are small, too."""
_SYNCS = ("fsync", "fdatasync")
_CHANGES = ("mkdir", "open", "rename", "replace", "unlink", "pwritev", "pwrite", "ftruncate", *_SYNCS)
_DIRECTORY = -1


class KilledError(BaseException):
    """The process was killed before this call."""


class CrashingDisk:
    """Everything below `root`, which is not there yet. One thread may use it, while it is `watched`.

    on_crash: told of each copy. It may change the copy, which is gone when it returns. share: of the moments at which
    there are copies. is_full: asked before each call that may need room. is_killed: asked before each call that changes
    something; from when it says so until it does no more, nothing does.
    """

    def __init__(self, root: Path, rng: Random, on_crash: Callable[[Path], None], share: float = 1.0) -> None:
        self.is_full: Callable[[], bool] = lambda: False
        self.is_killed: Callable[[], bool] = lambda: False
        self._root = root
        self._copy = root.with_name(f"{root.name} after a crash")
        self._rng = rng
        self._on_crash = on_crash
        self._share = share
        self._has_crashed = False
        self._numbers: dict[int, int] = {}
        """The files by inode. The system uses the inodes of deleted files again."""
        self._contents: list[bytes] = []
        """Of each file, what its last fsync covered."""
        self._names: dict[Path, dict[str, int]] = {root.parent: {}}
        """Of each directory, the names that its last fsync covered."""

    @contextmanager
    def watched(self) -> Iterator[None]:
        """While this is in force, nothing changes unseen."""
        with pytest.MonkeyPatch.context() as patch:
            for name in _CHANGES:
                patch.setattr(os, name, self._seen(name, getattr(os, name)))
            yield

    def _seen(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            if self._has_crashed:
                return None if name in _SYNCS else real(*arguments, **options)
            if name == "open":
                return self._open(real, *arguments)
            self._crash()
            if name in _SYNCS:
                return self._sync(arguments[0], covers_length=name == "fsync")
            if name == "pwritev":
                self._need_room()
            done = real(*arguments, **options)
            if name == "mkdir":
                self._names[Path(arguments[0])] = {}
            return done

        return call

    def _need_room(self) -> None:
        if self.is_full():
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _open(self, real: Callable[..., int], path: Path, flags: int, mode: int = 0o777) -> int:
        is_new = flags & os.O_CREAT and not path.exists()
        if flags & (os.O_CREAT | os.O_TRUNC):
            self._crash()
            self._need_room()
        descriptor = real(path, flags, mode)
        if is_new:
            self._numbers[os.fstat(descriptor).st_ino] = len(self._contents)
            self._contents.append(b"")
        return descriptor

    def _sync(self, descriptor: int, *, covers_length: bool) -> None:
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        if path.is_dir():
            self._names[path] = self._present(path)
            return
        number, content = self._number(path), path.read_bytes()
        # An fdatasync need not care about a length that shrinks.
        before = b"" if covers_length else self._contents[number]
        self._contents[number] = content + before[len(content) :]

    def _present(self, directory: Path) -> dict[str, int]:
        return {path.name: self._number(path) for path in directory.iterdir() if path != self._copy}

    def _number(self, path: Path) -> int:
        return _DIRECTORY if path.is_dir() else self._numbers[path.stat().st_ino]

    def _crash(self) -> None:
        """Have looked at what could be left now."""
        if self.is_killed():
            raise KilledError
        if self._rng.random() > self._share:
            return
        self._has_crashed = True
        try:
            if self._root.exists():
                shutil.copytree(self._root, self._copy)
                self._on_crash(self._copy)
                shutil.rmtree(self._copy)
            for part in (0.0, self._rng.random()):
                if self._choose(self._root.parent, part).get(self._root.name):
                    self._leave(self._root, self._copy, part)
                self._on_crash(self._copy)
                shutil.rmtree(self._copy, ignore_errors=True)
        finally:
            self._has_crashed = False

    def _choose(self, directory: Path, part: float) -> dict[str, int]:
        """The names that a power cut leaves. part: how much of what no fsync has covered is there all the same."""
        durable, present = self._names[directory], self._present(directory)
        chosen = {
            name: (present if self._rng.random() < part else durable).get(name)
            for name in sorted(durable.keys() | present.keys())
        }
        return {name: number for name, number in chosen.items() if number is not None}

    def _leave(self, directory: Path, copy: Path, part: float) -> None:
        copy.mkdir()
        present = {number: name for name, number in self._present(directory).items()}
        for name, number in self._choose(directory, part).items():
            if number == _DIRECTORY:
                self._leave(directory / name, copy / name, part)
            else:
                content = self._contents[number]
                if part and number in present:
                    content = self._mixed(content, (directory / present[number]).read_bytes(), part)
                (copy / name).write_bytes(content)

    def _mixed(self, durable: bytes, present: bytes, part: float) -> bytes:
        length = len(present if self._rng.random() < part else durable)
        sectors = [
            (present if self._rng.random() < part else durable)[at : at + _SECTOR_BYTES]
            for at in range(0, length, _SECTOR_BYTES)
        ]
        return b"".join(sector.ljust(_SECTOR_BYTES, b"\0") for sector in sectors)[:length]
