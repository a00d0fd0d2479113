"""Bootstrap rejects unsafe sources, and cleans up after an earlier attempt."""

from __future__ import annotations

from pathlib import Path

import pytest

from duckraft.engine.consensus.coordination.outline import OUTLINE_NAME, GroupOutline, Outline
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.proxy.node import bootstrap
from duckraft.proxy.node.directory import NodeDirectory
from duckraft.proxy.node.links.identity import NodeIdentity
from duckraft.proxy.node.options import MemberOptions


@pytest.fixture
def restored(tmp_path: Path) -> Path:
    path = tmp_path / "restored"
    (path / "groups").mkdir(parents=True)
    for part in ("home", "groups/e"):
        Database.open(path / part, threads=1).close()
    (path / OUTLINE_NAME).write_bytes(Outline({}, (GroupOutline("east", "e", 3),)).encoded())
    return path


def test_the_source_is_never_where_a_node_writes(restored: Path, tmp_path: Path) -> None:
    with pytest.raises(Error, match="is not part of a cluster"):
        NodeDirectory.open(restored, "n1")
    with pytest.raises(Error, match="stores its own files"):
        bootstrap.check(tmp_path, restored.rename(tmp_path / "database"))


def test_another_attempt_removes_the_copies_of_groups_and_nothing_else(
    restored: Path, tmp_path: Path
) -> None:
    data = tmp_path / "n1"
    (data / "groups" / "of somebody").mkdir(parents=True)
    bootstrap.make_files(data, NodeIdentity("c", 1, "n1", "a"), MemberOptions("n1", data, source=restored))
    assert sorted(map(bootstrap.has_files, data.glob("groups/*"))) == [False, True]
    bootstrap.remove_copied_groups(data)
    assert [one.name for one in data.glob("groups/*")] == ["of somebody"]
