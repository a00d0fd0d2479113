"""A base backup copies one node's files to another."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from duckraft.engine.cluster.replication import base_backup
from duckraft.engine.consensus.raft.membership import Membership
from duckraft.engine.errors import OperationalError


def test_files_larger_than_the_disk_are_rejected_before_the_transfer(tmp_path: Path) -> None:
    head = {
        "index": 1,
        "term": 1,
        "membership": Membership(frozenset({1})).encoded().hex(),
        "files": [["catalog.json", 1 << 60]],
    }
    with pytest.raises(OperationalError, match="not enough disk space") as caught:
        base_backup.fetch(tmp_path / "database", "c", 2, [json.dumps(head).encode() + b"\n"])
    assert caught.value.sqlstate == "53100"
    assert list(tmp_path.iterdir()) == []
