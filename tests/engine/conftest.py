"""An object store that speaks S3."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.engine.archive.seaweed import Seaweed, seaweed


@pytest.fixture(scope="session")
def s3(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Seaweed]:
    """One for all tests of a process, as it takes long to start. Each takes a prefix of its own."""
    with seaweed(tmp_path_factory.mktemp("seaweed")) as store:
        yield store
