"""A short run of the failover benchmark loses no acknowledged write."""

from __future__ import annotations

import pytest

from tests.faults.cluster.nemesis import Fault

from . import failover


@pytest.mark.slow
def test_nothing_acknowledged_is_lost_when_the_primary_is_killed(capsys: pytest.CaptureFixture[str]) -> None:
    is_right = failover.run(2, Fault.KILL, clients=1, mode="semi sync (1)")
    printed = capsys.readouterr().out
    assert is_right, printed
    assert "; lost 0" in printed
