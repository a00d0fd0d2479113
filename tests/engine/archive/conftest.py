"""This fixture hides the user's AWS credentials from the archive tests."""

from __future__ import annotations

import pytest

from tests.engine.archive.seaweed import use_fake_credentials


@pytest.fixture(autouse=True)
def _made_up_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    use_fake_credentials(monkeypatch)
