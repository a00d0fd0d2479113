"""The tour's cluster is shut down when the tour ends."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from pathlib import Path

import pytest

from duckraft.shell.cluster.processes import ProcessState, start_process
from duckraft.shell.tour.tour_cluster import TourCluster


def test_a_repeated_ctrl_c_leaves_no_process_behind(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    sleep = shutil.which("sleep")
    assert sleep is not None
    processes = [start_process([sleep, "60"], tmp_path / "log") for _ in range(2)]
    for number, process in enumerate(processes):
        (tmp_path / f"n{number}.toml").touch()
        (tmp_path / f"n{number}.pid").write_text(f"{process.id} {process.started}")

    def strike(_: TourCluster, __: Sequence[str]) -> str:
        raise KeyboardInterrupt

    monkeypatch.setattr(TourCluster, "command", strike)
    with pytest.raises(KeyboardInterrupt):
        TourCluster(tmp_path, keeps=True).close()
    assert [process.state for process in processes] == [ProcessState.STOPPED] * 2
