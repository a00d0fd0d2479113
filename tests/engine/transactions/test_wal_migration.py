"""Directories with per-shard logs, as commits 9e6dc85 and 89c60f1c left them after SIGKILL, are migrated.

`tests/released/logs.tar.xz` has the tables of `crash_child.py`. Transaction 1 is checkpointed, 2 on shard 1 only, and 3
nowhere. 4 is a load that was rolled back. 5 is a load whose two-phase commit reached the crash point in the directory's
name. `archived` crashed at `decision-synced`, and its archive lacks all five.
"""

from __future__ import annotations

import errno
import os
import shutil
import signal
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup.point_in_time import LATEST, choose_base_backup, restore
from duckraft.engine.catalog.store import CatalogStore
from duckraft.engine.database import Database
from duckraft.engine.errors import LogDamagedError
from duckraft.engine.wal.log import SegmentedLog
from tests.engine.damage import open_error
from tests.engine.transactions.crash_child import write_rows
from tests.engine.transactions.test_crashes import IN_MIGRATION, look, run
from tests.released.test_released import unpack

DECIDED = {1, 2, 3, 5}


@pytest.fixture
def path(tmp_path: Path) -> Path:
    unpack("logs", tmp_path)
    return tmp_path / "89c60f1c" / "decision-synced"


@pytest.mark.slow_except(2)
@pytest.mark.parametrize("release", ["9e6dc85", "89c60f1c"])
@pytest.mark.parametrize("point", ["decision-synced", "all-prepared", "outcome-appended"])
def test_a_commit_in_doubt_ends_as_its_deciding_shard_logged(
    tmp_path: Path, release: str, point: str
) -> None:
    unpack("logs", tmp_path)
    path, expected = tmp_path / release / point, DECIDED - {5} if point == "all-prepared" else DECIDED
    with Database.open(path, threads=1) as database:
        write_rows(database.session(), 6)
        crashed = shutil.copytree(path, tmp_path / "crashed")
    assert look(path).transactions == look(crashed).transactions == expected | {6}
    assert sorted(one.name for one in (path / "logs").iterdir()) == ["reference", "wal"]


@pytest.mark.slow
def test_kills_during_the_migration_lose_nothing(path: Path) -> None:
    for armed in (*IN_MIGRATION, "migration-deleting:4", "recovery-replayed:2"):
        assert run(path, armed)[0] == -signal.SIGKILL
    assert look(path).transactions == DECIDED


@pytest.mark.slow
def test_a_crash_before_any_file_operation_loses_nothing(path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    copies: list[Path] = []

    def copying(real: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any, **options: Any) -> Any:
            copies.append(shutil.copytree(path, path.with_name(str(len(copies)))))
            return real(*arguments, **options)

        return call

    with monkeypatch.context() as patch:
        for name in ("pwritev", "rename", "replace", "unlink", "rmdir"):
            patch.setattr(os, name, copying(getattr(os, name)))
        expected = look(path)
    assert len(copies) > 20
    for copy in copies:
        assert look(copy) == expected
        shutil.rmtree(copy)


def test_a_full_disk_leaves_the_directory_to_the_earlier_version(
    path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(SegmentedLog, "append", Mock(side_effect=OSError(errno.ENOSPC, "no space")))
        assert open_error(path).sqlstate == "53100"
    assert look(path).transactions == DECIDED


def test_a_missing_log_is_refused(path: Path) -> None:
    shutil.rmtree(path / "logs" / "0001")
    assert "logs/0001" in open_error(path).message


def test_a_backup_copied_over_a_migrated_directory_is_refused(path: Path) -> None:
    backup = shutil.copytree(path, path.with_name("backup"))
    look(path)
    shutil.copytree(backup, path, dirs_exist_ok=True)
    assert "different versions" in open_error(path).message


def test_a_reader_of_per_shard_logs_is_told_to_upgrade(tmp_path: Path) -> None:
    Database.open(tmp_path).close()
    with pytest.raises(LogDamagedError, match="has format 2"):
        SegmentedLog.open(tmp_path / "logs" / "reference", database_id="any", shard=-1)
    Database.open(tmp_path).close()


@pytest.mark.slow
def test_the_archive_continues_with_the_records_that_it_lacked(path: Path) -> None:
    folder = path.with_name("archived")
    store = CatalogStore(folder / "database")
    catalog = store.load()
    store.save(replace(catalog, archive=replace(catalog.archive, location=str(folder / "archive"))))
    (folder / "database" / "archive" / catalog.archive.timeline / "owner").unlink()  # Or it counts as a copy.
    objects = Objects.open(str(folder / "archive"))
    timeline, base = choose_base_backup(objects, LATEST)
    with Database.open(folder / "database", threads=1) as database:
        write_rows(database.session(), 6)
    restore(timeline, base, folder / "restored", threads=1)
    assert look(folder / "restored") == look(folder / "database")
    assert look(folder / "restored").transactions == DECIDED | {6}
