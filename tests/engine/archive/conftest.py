"""SeaweedFS, started once in a process; and no test here sees the user's credentials."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.engine.archive.seaweed import Seaweed, seaweed, use_made_up_credentials


@pytest.fixture(autouse=True)
def _made_up_credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    use_made_up_credentials(monkeypatch)


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Seaweed]:
    """Each test takes a prefix of its own."""
    with seaweed(tmp_path_factory.mktemp("seaweed")) as store:
        yield store
