"""These fixtures start each coordination store once per test module, and give each test its own key prefix."""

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
    """Start each coordination store implementation in turn: in-memory, etcd and Raft."""
    with SUBJECTS[request.param](tmp_path_factory.mktemp(request.param)) as subject:
        yield subject


@pytest.fixture
def store(subject: Subject) -> Store:
    """Return the coordination store under test."""
    return subject.store


@pytest.fixture
def prefix() -> bytes:
    """Return a key prefix that no other test uses."""
    return b"test-%d/" % next(_numbers)
