"""One subject for all tests of a module: it starts once, and each test has a prefix of its own."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.store import Store
from tests.engine.consensus.coordination.subjects import SUBJECTS, Subject

_numbers = itertools.count(1)
_PARAMETERS = [pytest.param(name, marks=pytest.mark.slow) if name == "etcd" else name for name in SUBJECTS]


@pytest.fixture(scope="module", params=_PARAMETERS)
def subject(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Subject]:
    """Each store in turn."""
    with SUBJECTS[request.param](tmp_path_factory.mktemp(request.param)) as subject:
        yield subject


@pytest.fixture
def store(subject: Subject) -> Store:
    """The subject's store."""
    return subject.store


@pytest.fixture
def prefix() -> bytes:
    """What the keys of one test begin with."""
    return b"test-%d/" % next(_numbers)
