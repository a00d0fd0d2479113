"""Only slow DDL delays the next DDL, and only on its own tables."""

from types import SimpleNamespace

import pytest

from duckraft.engine import retry
from duckraft.engine.cluster.distributed.ddl import pacing
from duckraft.engine.gateway.services.coordinator import CoordinatorState


@pytest.mark.parametrize(
    ("took_s", "table", "pause_s"), [(0.5, "t", 0), (2, "t", 2), (60, "t", 3), (2, "u", 0)]
)
def test_the_pause_follows_the_duration_of_the_previous_ddl(monkeypatch, took_s, table, pause_s):
    slept, state = [], CoordinatorState()
    for module in (pacing, retry):
        monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: sum(slept), sleep=slept.append))
    with pacing.paced(state, [("main", "t")]):
        slept.append(took_s)
    with pacing.paced(state, [("main", table)]):
        assert sum(slept) == pytest.approx(took_s + pause_s, abs=0.2)
