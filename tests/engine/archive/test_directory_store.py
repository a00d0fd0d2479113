"""A directory store handles permissions, unmounted or full disks, and files left by crashes."""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path

import pytest

from duckraft.engine.archive.objects import Objects
from duckraft.engine.errors import OperationalError


@pytest.fixture
def root(tmp_path: Path) -> Path:
    return tmp_path / "archive"


@pytest.fixture
def objects(root: Path) -> Objects:
    objects = Objects.open(str(root))
    objects.create()
    objects.put("1/a/b", b"first")
    return objects


@pytest.mark.usefixtures("objects")
def test_only_the_owner_may_read(root: Path) -> None:
    assert {path.stat().st_mode & 0o777 for path in (root, *root.rglob("*"))} == {0o600, 0o700}


def test_a_folder_is_removed_with_its_last_file(objects: Objects) -> None:
    objects.put("1/c", b"")
    objects.put("2/d/e", b"")
    objects.delete(["1/a/b", "2/d/e"])
    assert (objects.names(""), objects.names("1")) == (["1"], ["c"])


def test_a_relative_path_is_made_absolute(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert Objects.open("./archive/").location == str(tmp_path / "archive")


@pytest.mark.parametrize("is_mount_point", [False, True])
def test_an_unmounted_disk_is_not_treated_as_an_empty_archive(
    root: Path, objects: Objects, is_mount_point: bool
) -> None:
    shutil.rmtree(root)
    if is_mount_point:
        root.mkdir()
    again = Objects.open(str(root))
    for use in (lambda key: again.put(key, b""), again.get, again.names, lambda key: again.delete([key])):
        with pytest.raises(OperationalError, match=f'there is no archive in "{root}"') as caught:
            use("1/a")
        assert caught.value.sqlstate == "58030"
    assert list(root.parent.rglob("*")) == [root] * is_mount_point


def test_a_directory_removed_during_a_write_is_not_recreated(
    root: Path, objects: Objects, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "fsync", lambda descriptor: shutil.rmtree(root, ignore_errors=True))
    with pytest.raises(OperationalError, match="cannot write"):
        objects.put("1/c", b"")
    assert not root.exists()


def test_a_full_disk_leaves_the_store_unchanged(
    root: Path, objects: Objects, monkeypatch: pytest.MonkeyPatch
) -> None:
    def full(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    before = sorted(root.rglob("*"))
    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OperationalError, match=r"1/a/b.*No space") as caught:
        objects.put("1/a/b", b"second")
    assert caught.value.sqlstate == "53100"
    assert (sorted(root.rglob("*")), objects.get("1/a/b")) == (before, b"first")


@pytest.mark.usefixtures("objects")
def test_crash_leftovers_are_removed_but_writes_in_progress_are_kept(root: Path) -> None:
    old, new = root / ".incoming" / "old", root / ".incoming" / "new"
    old.touch()
    new.touch()
    os.utime(old, (0, 0))
    Objects.open(str(root)).put("1/c", b"")
    assert list(old.parent.iterdir()) == [new]


def test_a_file_is_rejected_as_an_archive_directory(root: Path) -> None:
    root.touch()
    with pytest.raises(OperationalError, match=f'cannot create the archive.*"{root}"'):
        Objects.open(str(root)).create()
