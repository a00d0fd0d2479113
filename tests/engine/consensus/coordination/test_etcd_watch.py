"""Watches put little load on an etcd that is shared, or that rejects them."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any

import pytest

from duckraft.engine.consensus.coordination import etcd_watch
from duckraft.engine.consensus.coordination.etcd import EtcdStore
from duckraft.engine.consensus.coordination.etcd_gateway import Gateway
from duckraft.engine.consensus.coordination.etcd_responses import Stream
from duckraft.engine.consensus.coordination.etcd_watch import Watches
from tests.engine.consensus.coordination.etcd_members import EtcdMember, etcd_cluster
from tests.engine.consensus.coordination.subjects import next_change
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[EtcdMember]:
    """Provide an etcd that sends progress notifications every 50 ms instead of every ten minutes."""
    with pytest.MonkeyPatch.context() as patched:
        for name in (
            "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL",
            "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL",
        ):
            patched.setenv(name, "50ms")
        with etcd_cluster(tmp_path_factory.mktemp("etcd"), 1) as (member,):
            yield member


@pytest.fixture
def start_revisions(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """Record the start revision of each requested stream."""
    revisions, stream = list[int](), Gateway.stream

    def noted(gateway: Gateway, path: str, body: Mapping[str, Any], begin_s: float) -> Stream:
        revisions.append(body["create_request"]["start_revision"])
        return stream(gateway, path, body, begin_s)

    monkeypatch.setattr(Gateway, "stream", noted)
    return revisions


def test_an_idle_watch_keeps_its_stream_and_never_reads_unrelated_changes(
    member: EtcdMember, start_revisions: list[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(etcd_watch, "PROBE_AFTER_S", 0.01)
    looks, answers = list[str](), Gateway.answers
    monkeypatch.setattr(Gateway, "answers", lambda self, url: looks.append(url) or answers(self, url))
    with (
        EtcdStore([member.url], namespace=b"one/") as store,
        EtcdStore([member.url], namespace=b"two/") as other,
        store.watch(b"", first := store.list(b"").revision + 1) as watch,
    ):
        assert isinstance(watch, etcd_watch.EtcdWatch)
        revisions = [other.put(b"k", b"") for _ in range(10)]
        until(lambda: watch._next > revisions[-1] and len(looks) >= 3)
        assert start_revisions == [first]
        assert watch.stream is not None
        watch.stream.close()  # As a network may.
        until(lambda: len(start_revisions) == 2)
        assert start_revisions[1] > revisions[-1]
        revision = store.put(b"k", b"")
        assert next_change(watch).revision == revision


def test_a_rejected_watch_reports_the_reason_and_backs_off(
    member: EtcdMember, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    pauses = list[float]()

    def record(_, pause_s=None):
        if (
            pause_s is not None
        ):  # Without a length, a stream could not be opened in time, as on a busy machine.
            pauses.append(pause_s)

    monkeypatch.setattr(etcd_watch.EtcdWatch, "_pause", record)
    with (
        closing(Gateway([member.url])) as gateway,
        closing(Watches(gateway)) as watches,
        caplog.at_level(logging.WARNING, "duckraft.coordination"),
    ):
        watches.begin(b"", {"key": "Yg==", "range_end": "YQ=="}, 1)
        until(lambda: len(pauses) > 6)
    assert pauses[:7] == [1.0, 2.0, 4.0, 8.0, 16.0, 30.0, 30.0]
    (told,) = caplog.messages
    assert "watcher range is empty" in told
