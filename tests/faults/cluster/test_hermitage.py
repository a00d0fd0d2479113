"""The Hermitage runner detects anomalies, and reports those that the isolation level forbids."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.faults.isolation.history import Level
from tests.faults.isolation.script import Step

from . import hermitage
from .hermitage import HermitageRunner, may_wait
from .processes import Cluster, alone


@pytest.mark.parametrize(
    ("other", "own", "expected"),
    [
        ("BEGIN", "UPDATE item", False),
        ("SELECT 1", "SELECT 1", False),
        ("UPDATE item", "COMMIT", False),
        ("SELECT 1", "DELETE FROM item", True),
        ("INSERT INTO item", "SELECT 1", True),
    ],
)
def test_a_step_may_block_only_if_it_or_another_session_writes(other: str, own: str, expected: bool) -> None:
    assert may_wait([Step("T1", other), Step("T2", own)]) is expected
    assert not may_wait([Step("T2", other), Step("T2", own)])


def test_an_anomaly_is_a_violation_if_the_isolation_level_forbids_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Cluster(tmp_path, 1, alone) as server:
        server["n1"].ask(hermitage.TABLE)
        plays = HermitageRunner([server["n1"].place.url], 0)
        for level in Level:
            plays.play("p4", level)
        assert plays.wrong == []
        assert "2 showed an anomaly that their level allows" in str(plays)
        monkeypatch.setitem(hermitage.PREVENTED_FROM, "p4", Level.READ_COMMITTED)
        plays.play("p4", Level.READ_COMMITTED)
        assert [text.partition(":")[0] for text in plays.wrong] == ["p4 has happened at read committed"]
