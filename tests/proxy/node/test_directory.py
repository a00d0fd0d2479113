"""A node directory belongs to one node and one process, and is readable after a crash."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.errors import DirectoryInUseError, OperationalError
from duckraft.proxy.node.directory import FILE_NAME, NodeDirectory


def test_a_new_node_persists_its_id_and_state(tmp_path: Path) -> None:
    with NodeDirectory.open(tmp_path / "n1", "n1") as new:
        assert not new.is_member
        assert len(new.identity.id) == 32
    with NodeDirectory.open(tmp_path / "n1", "n1") as again:
        assert again.identity == new.identity
        again.join("c", 7, {7: "127.0.0.1:1"})
    with NodeDirectory.open(tmp_path / "n1", "n1") as member:
        assert (member.is_member, member.identity.cluster, member.identity.number) == (True, "c", 7)
        assert member.identity.id == new.identity.id
        assert member.addresses == {7: "127.0.0.1:1"}
    assert (tmp_path / "n1").stat().st_mode & 0o777 == 0o700


def test_a_directory_belongs_to_one_process_and_one_node(tmp_path: Path) -> None:
    with NodeDirectory.open(tmp_path, "n1"), pytest.raises(DirectoryInUseError):
        NodeDirectory.open(tmp_path, "n1")
    with pytest.raises(OperationalError, match='belongs to the node "n1"') as caught:
        NodeDirectory.open(tmp_path, "n2")
    assert caught.value.sqlstate == "42710"
    NodeDirectory.open(tmp_path, "n1").close()


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"format": 1}', '{"format": 1, "addresses": []}'])
def test_a_damaged_file_is_refused_and_left_as_it_is(text: str, tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_text(text)
    with pytest.raises(OperationalError, match="is corrupt"):
        NodeDirectory.open(tmp_path, "n1")
    assert (tmp_path / FILE_NAME).read_text() == text


def test_a_newer_format_is_reported(tmp_path: Path) -> None:
    (tmp_path / FILE_NAME).write_text('{"format": 2}')
    with pytest.raises(OperationalError, match="has format 2"):
        NodeDirectory.open(tmp_path, "n1")


def test_an_invalid_directory_path_is_reported(tmp_path: Path) -> None:
    with pytest.raises(OperationalError, match="cannot create the directory"):
        NodeDirectory.open(tmp_path / "a" / "b", "n1")
