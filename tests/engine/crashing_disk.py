"""Crashes are simulated by copying what could survive before each system call that changes a directory.

A killed process leaves the files as they are. A power failure preserves the file contents and directory entries that
were fsynced, and any subset of the sectors and entries that were written later.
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
"""Sectors are smaller than on real disks, because the test files are small too."""
_SYNCS = ("fsync", "fdatasync")
_CHANGES = ("mkdir", "open", "rename", "replace", "unlink", "pwritev", "pwrite", "ftruncate", *_SYNCS)
_DIRECTORY = -1


class KilledError(BaseException):
    """This exception simulates that the process was killed before the current system call."""


class CrashingDisk:
    """This simulates crashes of the files under `root`, which must not exist yet. One thread may use it in `watched`.

    - `on_crash` receives each crash image, a copy that it may modify and that is deleted when it returns.
    - `share` is the fraction of system calls at which crash images are made.
    - `is_full` is checked before each call that may need disk space, and makes it fail with ENOSPC.
    - `is_killed` is checked before each modifying call. While it returns true, those calls raise `KilledError`.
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
        """This maps inodes to unique file numbers, because the system reuses the inodes of deleted files."""
        self._contents: list[bytes] = []
        """These are the contents of each file as of its last fsync."""
        self._names: dict[Path, dict[str, int]] = {root.parent: {}}
        """These are the entries of each directory as of its last fsync."""

    @contextmanager
    def watched(self) -> Iterator[None]:
        """Intercept the `os` calls that modify or fsync files, for the duration of the block."""
        with pytest.MonkeyPatch.context() as patch:
            for name in _CHANGES:
                patch.setattr(os, name, self._intercept(name, getattr(os, name)))
            yield

    def _intercept(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            if self._has_crashed:
                return None if name in _SYNCS else real(*arguments, **options)
            if name == "open":
                return self._open(real, *arguments)
            self._crash()
            if name in _SYNCS:
                return self._sync(arguments[0], covers_length=name == "fsync")
            if name == "pwritev":
                self._check_disk_space()
            done = real(*arguments, **options)
            if name == "mkdir":
                self._names[Path(arguments[0])] = {}
            return done

        return call

    def _check_disk_space(self) -> None:
        if self.is_full():
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def _open(self, real: Callable[..., int], path: Path, flags: int, mode: int = 0o777) -> int:
        is_new = flags & os.O_CREAT and not path.exists()
        if flags & (os.O_CREAT | os.O_TRUNC):
            self._crash()
            self._check_disk_space()
        descriptor = real(path, flags, mode)
        if is_new:
            self._numbers[os.fstat(descriptor).st_ino] = len(self._contents)
            self._contents.append(b"")
        return descriptor

    def _sync(self, descriptor: int, *, covers_length: bool) -> None:
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        if path.is_dir():
            self._names[path] = self._current_entries(path)
            return
        number, content = self._number(path), path.read_bytes()
        # An fdatasync need not persist a truncation.
        before = b"" if covers_length else self._contents[number]
        self._contents[number] = content + before[len(content) :]

    def _current_entries(self, directory: Path) -> dict[str, int]:
        return {path.name: self._number(path) for path in directory.iterdir() if path != self._copy}

    def _number(self, path: Path) -> int:
        return _DIRECTORY if path.is_dir() else self._numbers[path.stat().st_ino]

    def _crash(self) -> None:
        """Pass `on_crash` the files as a kill or a power failure could leave them now, if this call is sampled.

        Raises KilledError instead if `is_killed` returns true.
        """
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
            for survival_rate in (0.0, self._rng.random()):
                if self._surviving_entries(self._root.parent, survival_rate).get(self._root.name):
                    self._write_crash_image(self._root, self._copy, survival_rate)
                self._on_crash(self._copy)
                shutil.rmtree(self._copy, ignore_errors=True)
        finally:
            self._has_crashed = False

    def _surviving_entries(self, directory: Path, survival_rate: float) -> dict[str, int]:
        """Return the directory entries that survive a power failure.

        An unsynced change survives with probability `survival_rate`.
        """
        durable, present = self._names[directory], self._current_entries(directory)
        chosen = {
            name: (present if self._rng.random() < survival_rate else durable).get(name)
            for name in sorted(durable.keys() | present.keys())
        }
        return {name: number for name, number in chosen.items() if number is not None}

    def _write_crash_image(self, directory: Path, copy: Path, survival_rate: float) -> None:
        copy.mkdir()
        present = {number: name for name, number in self._current_entries(directory).items()}
        for name, number in self._surviving_entries(directory, survival_rate).items():
            if number == _DIRECTORY:
                self._write_crash_image(directory / name, copy / name, survival_rate)
            else:
                content = self._contents[number]
                if survival_rate and number in present:
                    content = self._torn_content(
                        content, (directory / present[number]).read_bytes(), survival_rate
                    )
                (copy / name).write_bytes(content)

    def _torn_content(self, durable: bytes, present: bytes, survival_rate: float) -> bytes:
        length = len(present if self._rng.random() < survival_rate else durable)
        sectors = [
            (present if self._rng.random() < survival_rate else durable)[at : at + _SECTOR_BYTES]
            for at in range(0, length, _SECTOR_BYTES)
        ]
        return b"".join(sector.ljust(_SECTOR_BYTES, b"\0") for sector in sectors)[:length]
