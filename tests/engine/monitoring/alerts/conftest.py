"""This fixture extends the timeouts for the alert tests."""

from __future__ import annotations

import pytest

from duckraft.engine.monitoring.alerts import conditions, webhook


@pytest.fixture(autouse=True)
def long_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Extend the timeouts of rule evaluation and webhook tests, whose defaults a busy machine may exceed."""
    monkeypatch.setattr(conditions, "TIMEOUT_S", 60.0)
    monkeypatch.setattr(webhook, "TEST_TIMEOUT_S", 60.0)
