"""Shard versions count all writes, including undeclared ones."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from duckraft.engine.gateway.shards.write_counters import ShardVersions, WriteLock


def test_a_shard_has_no_version_during_a_write_and_a_new_one_after() -> None:
    versions = ShardVersions()
    before = versions.changes(1)
    assert before is not None
    with versions.changing([1, 2]):
        assert versions.changes(1) is None
        assert not versions.unchanged([(1, before)])
        assert versions.changes(3) == before
    assert versions.changes(1) not in (None, before)
    assert not versions.unchanged([(1, before)])
    assert versions.unchanged([(3, before)])


def test_a_failed_write_increments_the_version() -> None:
    versions = ShardVersions()
    with pytest.raises(ZeroDivisionError), versions.changing([1]):
        raise ZeroDivisionError
    assert versions.changes(1) == 1


def test_two_writers_of_a_shard_must_both_have_ended() -> None:
    versions = ShardVersions()
    with versions.changing([1]):
        with versions.changing([1]):
            pass
        assert versions.changes(1) is None
    assert versions.changes(1) == 2


def test_an_undeclared_write_under_the_write_lock_changes_every_shard() -> None:
    versions = ShardVersions()
    lock = WriteLock(versions)
    before = versions.changes(7)
    with lock, lock:
        pass
    assert versions.changes(7) != before


def test_a_concurrent_commit_does_not_declare_shards_for_the_lock_holder() -> None:
    versions = ShardVersions()

    def commit() -> None:
        with versions.changing([3]):
            pass

    with WriteLock(versions), ThreadPoolExecutor(1) as other:
        other.submit(commit).result()
    assert versions.changes(7) == 1


def test_a_declared_write_changes_only_its_shards() -> None:
    versions = ShardVersions()
    lock = WriteLock(versions)
    before = versions.changes(7)
    with lock, lock, versions.changing([3]):
        pass
    assert versions.changes(7) == before
    assert versions.changes(3) != before
