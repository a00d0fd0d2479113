"""A log survives a kill at any system call, followed by a power failure at any call after reopening."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from random import Random

import pytest

from duckraft.engine.errors import LogFailedError
from duckraft.engine.wal import log as log_module
from duckraft.engine.wal.log import SegmentedLog
from tests.engine.crashing_disk import CrashingDisk, KilledError

from .logs import add_durably, open_log


class Work:
    """This workload appends to and truncates a log, and is killed before a given system call."""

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
        """Return whether the process was killed before it finished."""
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
        """Check that a crash image has all required entries."""
        with self.opened(copy) as log:
            assert log.last_sequence >= self.durable
            assert log.first_sequence <= self.needed


def made(directory: Path) -> Path:
    """Create and return a directory."""
    directory.mkdir()
    return directory


def test_a_log_recovered_after_a_kill_survives_a_power_failure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(log_module, "_PREALLOCATED_BYTES", 100)
    killed_at = 1
    while Work(made(tmp_path / str(killed_at)) / "log", killed_at).run():
        killed_at += 2
    assert killed_at > 20
