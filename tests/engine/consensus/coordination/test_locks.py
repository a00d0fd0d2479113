"""Locks with a TTL work on every store."""

from __future__ import annotations

import time

import pytest

from duckraft.engine.consensus.coordination.locks import give_back, held_locks, holder, renew, take
from tests.engine.consensus.coordination.subjects import Subject
from tests.support.waiting import until

TTL_S = 60


@pytest.fixture
def name(prefix: bytes) -> str:
    """Return a lock name that no other test uses."""
    return prefix.decode()


def test_a_lock_has_one_owner_at_a_time_and_its_token_grows(subject: Subject, name: str) -> None:
    one, other = subject.store, subject.other
    first = take(one, name, "ada", TTL_S, 7.0)
    assert first is not None
    assert holder(other, name) == first
    assert take(other, name, "bob", TTL_S, 8.0) is None
    assert take(other, f"{name}/other", "bob", TTL_S, 8.0) is not None
    assert give_back(other, name, first.token)
    assert not give_back(one, name, first.token)
    second = take(one, name, "bob", TTL_S, 9.0)
    assert second is not None
    assert second.token > first.token
    assert not give_back(one, name, first.token)
    assert renew(one, name, first.token, TTL_S) is None
    until(lambda: second in held_locks(other))


@pytest.mark.slow
def test_a_lock_lives_for_its_ttl_after_renewal(subject: Subject, name: str) -> None:
    held = take(subject.store, name, "ada", subject.ttl_s, time.time())
    assert held is not None
    renewed = renew(subject.other, name, held.token, TTL_S)
    assert renewed is not None
    assert (renewed.token, renewed.owner, renewed.ttl_s) == (held.token, "ada", TTL_S)
    subject.store.revoke(held.lease)  # As if its first time were over.
    assert holder(subject.store, name) == renewed
    assert renew(subject.store, name, held.token, subject.ttl_s) is not None
    until(lambda: take(subject.store, name, "bob", TTL_S, 0.0) is not None)


def test_a_lock_that_is_renewed_during_its_release_is_released(
    subject: Subject, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    held = take(subject.store, name, "ada", TTL_S, 0.0)
    assert held is not None
    assert renew(subject.other, name, held.token, TTL_S) is not None
    # The release reads the lock as it was before the renewal.
    monkeypatch.setattr("duckraft.engine.consensus.coordination.locks.holder", lambda *_: held)
    assert give_back(subject.store, name, held.token)
    assert holder(subject.store, name) is None
