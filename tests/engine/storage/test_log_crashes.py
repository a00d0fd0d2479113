"""A log whose process is killed at any call, and which loses power at any call after it was opened again."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from duckraft.engine.errors import LogFailedError
from duckraft.engine.storage import log as log_module
from duckraft.engine.storage.log import SegmentedLog
from tests.engine.crashing_disk import CrashingDisk, KilledError

from .logs import add_durably, open_log


class Work:
    """A log that gets entries and is truncated, by a process that is killed before its call of this number."""

    def __init__(self, path: Path, killed_at: int) -> None:
        self.path = path
        self.killed_at = killed_at
        self.calls = 0
        self.durable = 0
        """The last entry that was said to be durable."""
        self.needed = 1
        """The first entry that was not given up."""
        self.disk = CrashingDisk(path, Random(killed_at), self.look, share=0.04)

    def run(self) -> bool:
        """Whether the process was killed before it was done."""
        with self.disk.watched():
            self.disk.is_killed = self.is_killed
            with suppress(KilledError, LogFailedError):
                self.write()
            was_killed = self.calls >= self.killed_at
            self.disk.is_killed = lambda: False
            self.write()
        return was_killed

    def is_killed(self) -> bool:
        self.calls += 1
        return self.calls >= self.killed_at

    def opened(self, path: Path) -> SegmentedLog:
        return open_log(path, segment_bytes=1, sync=lambda descriptor: os.fdatasync(descriptor))

    def write(self) -> None:
        log = self.opened(self.path)
        try:
            for _ in range(3):
                add_durably(log, b"entry")
                self.durable = log.last_sequence
            self.needed = self.durable
            log.truncate(self.needed)
            add_durably(log, b"entry")
            self.durable = log.last_sequence
        finally:
            log.close()

    def look(self, copy: Path) -> None:
        """A crash: nothing that is needed is missing."""
        with self.opened(copy) as log:
            assert log.last_sequence >= self.durable
            assert log.first_sequence <= self.needed


def made(directory: Path) -> Path:
    """A new directory."""
    directory.mkdir()
    return directory


def test_what_a_killed_process_has_left_survives_a_power_cut(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_module, "_PREALLOCATED_BYTES", 100)
    killed_at = 1
    while Work(made(tmp_path / str(killed_at)) / "log", killed_at).run():
        killed_at += 2
    assert killed_at > 20
