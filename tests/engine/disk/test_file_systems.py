"""A data directory on a network file system causes a warning."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from duckraft.engine.database import Database
from duckraft.engine.disk import file_systems


@pytest.mark.parametrize(("kind", "warnings"), [("nfs4", 1), ("ext4", 0)])
def test_only_a_network_file_system_causes_a_warning(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    kind: str,
    warnings: int,
) -> None:
    device = tmp_path.stat().st_dev
    mounts = tmp_path / "mountinfo"
    mounts.write_text(
        "26 32 0:0 / /proc rw - proc proc rw\n"
        f"40 32 {os.major(device)}:{os.minor(device)} / /data rw shared:1 - {kind} pond:/data rw\n"
    )
    monkeypatch.setattr(file_systems, "_MOUNTS", mounts)
    with Database.open(tmp_path / "d"):
        pass
    assert [f"({kind})" in record.message for record in caplog.records] == [True] * warnings
