"""A node copies its data files from another node."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from duckraft.engine.cluster.replication import base_backup
from duckraft.engine.errors import OperationalError
from duckraft.proxy.node import data_replica


class Sending:
    """These fake links lead to nodes that all send their files."""

    me = SimpleNamespace(cluster="c", number=2)
    describe = str

    def ask(self, *_: object) -> Iterator[bytes]:
        yield b"files"


def test_a_file_copy_is_retried_after_a_full_disk(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    errors = [
        OperationalError("the disk fails", sqlstate="58030"),
        OperationalError("full", sqlstate="53100"),
    ]

    def fetch(*_: object) -> None:
        if errors:
            raise errors.pop()

    monkeypatch.setattr(base_backup, "fetch", fetch)
    monkeypatch.setattr(data_replica, "_DISK_FULL_RETRY_S", 0.0)
    with pytest.raises(OperationalError, match="fails"):
        data_replica.copy_files(tmp_path / "database", cast("Any", Sending()), [1], lambda: None)
    data_replica.copy_files(tmp_path / "database", cast("Any", Sending()), [1], lambda: None)


def test_set_aside_files_are_deleted_to_make_space_for_a_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    files, old = tmp_path / "database", tmp_path / "database.old"
    files.mkdir()
    base_backup.set_aside(files)

    def fetch(*_: object) -> None:
        if old.exists():
            raise OperationalError("full", sqlstate="53100")

    monkeypatch.setattr(base_backup, "fetch", fetch)
    monkeypatch.setattr(data_replica, "_DISK_FULL_RETRY_S", 1000.0)
    data_replica.copy_files(files, cast("Any", Sending()), [1], lambda: None)
    assert not old.exists()


def test_a_small_disk_keeps_less_of_the_log(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def kept(disk_bytes: int) -> int:
        monkeypatch.setattr(data_replica.shutil, "disk_usage", lambda _: SimpleNamespace(total=disk_bytes))
        return data_replica.settings_on(tmp_path).trailing_bytes_max

    assert kept(400 << 20) == (400 << 20) // 32
    assert kept(1 << 40) == data_replica.SETTINGS.trailing_bytes_max
