"""Reading a log's mark returns the value that was written, or nothing."""

from __future__ import annotations

import errno
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from duckraft.engine.wal.log_mark import Mark, MarkFile
from duckraft.engine.wal.log_segment import Identity

from .logs import IDENTITY, flip_bit


@pytest.fixture
def mark(tmp_path: Path) -> Iterator[MarkFile]:
    file = MarkFile(tmp_path / "mark", IDENTITY)
    yield file
    file.close()


def test_a_new_mark_is_empty(mark: MarkFile) -> None:
    assert mark.read() is None


def test_a_mark_returns_the_last_value_written(mark: MarkFile, tmp_path: Path) -> None:
    synced: list[int] = []
    mark.note(Mark(1, 2**64 - 1))
    mark.save(Mark(3, 5), synced.append)
    assert len(synced) == 1
    other = MarkFile(tmp_path / "mark", IDENTITY)
    assert mark.read() == other.read() == Mark(3, 5)
    other.close()


def test_a_mark_with_any_flipped_byte_is_ignored(mark: MarkFile, tmp_path: Path) -> None:
    mark.note(Mark(3, 5))
    for offset in range((tmp_path / "mark").stat().st_size):
        flip_bit(tmp_path / "mark", offset)
        assert mark.read() is None
        flip_bit(tmp_path / "mark", offset)
    assert mark.read() == Mark(3, 5)


@pytest.mark.parametrize("identity", [Identity(IDENTITY.database_id, 4), Identity("another", IDENTITY.shard)])
def test_the_mark_of_another_shard_is_ignored(mark: MarkFile, tmp_path: Path, identity: Identity) -> None:
    mark.note(Mark(3, 5))
    other = MarkFile(tmp_path / "mark", identity)
    assert other.read() is None
    other.close()


def test_a_failed_write_leaves_the_mark_unchanged_and_only_save_reports_it(
    mark: MarkFile, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*_: object) -> int:
        raise OSError(errno.EIO, "Input/output error")

    mark.note(Mark(1, 2))
    with monkeypatch.context() as patch:
        patch.setattr(os, "pwrite", fail)
        mark.note(Mark(1, 3))
        with pytest.raises(OSError, match="Input/output"):
            mark.save(Mark(1, 4), os.fdatasync)
    assert mark.read() == Mark(1, 2)
