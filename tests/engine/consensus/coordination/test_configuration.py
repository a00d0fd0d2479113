"""The cluster's configuration is versioned, and can be watched."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from duckraft.engine.consensus.coordination.configuration import ClusterConfiguration, Configuration
from duckraft.engine.consensus.coordination.local_store import LocalStore
from duckraft.engine.errors import SerializationError
from tests.support.waiting import TIMEOUT_S


@pytest.fixture
def cluster() -> Iterator[ClusterConfiguration]:
    """Provide a configuration without any settings."""
    with LocalStore() as store:
        yield ClusterConfiguration(store)


def test_each_change_makes_a_version(cluster: ClusterConfiguration) -> None:
    assert cluster.read() == Configuration(0, {})
    assert cluster.set("b", "1") == Configuration(1, {"b": "1"})
    assert cluster.set("a", "") == Configuration(2, {"a": "", "b": "1"})
    assert cluster.set("b", "2") == Configuration(3, {"a": "", "b": "2"})
    assert cluster.reset("a") == Configuration(4, {"b": "2"})
    assert cluster.read() == Configuration(4, {"b": "2"})


def test_a_change_that_is_based_on_an_old_version_is_refused(cluster: ClusterConfiguration) -> None:
    assert cluster.set("a", "1", based_on=0).version == 1
    with pytest.raises(SerializationError) as caught:
        cluster.set("a", "2", based_on=0)
    assert caught.value.retryable
    with pytest.raises(SerializationError):
        cluster.reset("a", based_on=0)
    assert cluster.read() == Configuration(1, {"a": "1"})
    assert cluster.reset("a", based_on=1).version == 2


def test_watchers_receive_every_version(cluster: ClusterConfiguration) -> None:
    cluster.set("a", "1")
    with cluster.follow() as following:
        seen = [following.value]
        cluster.set("a", "2")
        cluster.reset("a")
        while seen[-1].version < 3:
            assert following.poll(TIMEOUT_S)
            seen.append(following.value)
    assert seen == [Configuration(1, {"a": "1"}), Configuration(2, {"a": "2"}), Configuration(3, {})]
