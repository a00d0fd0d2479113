"""This fixture provides a source database and a standby with short polling intervals."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from duckraft.engine.backup.standby import standby
from tests.engine.backup.standby.pair import Pair


@pytest.fixture
def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pair]:
    monkeypatch.setattr(standby, "POLL_S", 0.01)
    monkeypatch.setattr(standby, "RETRY_S", 0.02)
    monkeypatch.setattr(standby, "TIMELINES_S", 0.05)
    with closing(Pair(tmp_path)) as made:
        yield made
