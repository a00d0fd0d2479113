"""What only a directory has: permissions, disks that go away or fill, leftovers of crashes."""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path

import pytest

from duckraft.engine.errors import OperationalError
from duckraft.engine.storage.archive.objects import Objects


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


def test_folders_go_with_their_last_file(objects: Objects) -> None:
    objects.put("1/c", b"")
    objects.put("2/d/e", b"")
    objects.delete(["1/a/b", "2/d/e"])
    assert (objects.names(""), objects.names("1")) == (["1"], ["c"])


def test_a_relative_path_is_made_absolute(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    assert Objects.open("./archive/").location == str(tmp_path / "archive")


@pytest.mark.parametrize("is_mount_point", [False, True])
def test_a_disk_that_is_not_mounted_is_no_empty_archive(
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


def test_a_directory_that_goes_during_a_write_is_not_made_again(
    root: Path, objects: Objects, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "fsync", lambda descriptor: shutil.rmtree(root, ignore_errors=True))
    with pytest.raises(OperationalError, match="cannot write"):
        objects.put("1/c", b"")
    assert not root.exists()


def test_a_full_disk_leaves_what_was_there_and_nothing_else(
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
def test_what_a_crash_has_left_goes_but_not_what_another_node_is_writing(root: Path) -> None:
    old, new = root / ".incoming" / "old", root / ".incoming" / "new"
    old.touch()
    new.touch()
    os.utime(old, (0, 0))
    Objects.open(str(root)).put("1/c", b"")
    assert list(old.parent.iterdir()) == [new]


def test_a_file_is_no_directory_for_an_archive(root: Path) -> None:
    root.touch()
    with pytest.raises(OperationalError, match=f'cannot create the archive.*"{root}"'):
        Objects.open(str(root)).create()
