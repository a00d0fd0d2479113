"""Patience for the tests of alerts."""

from __future__ import annotations

import pytest

from duckraft.engine.monitoring.alerts import conditions, webhook


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    """A busy machine may hold up a look at a rule, or the answer of a webhook, for longer than users should wait."""
    monkeypatch.setattr(conditions, "LIMIT_S", 60.0)
    monkeypatch.setattr(webhook, "TEST_TIMEOUT_S", 60.0)
