"""A group's primary, faked by an embedded database, follows its cluster's archive settings."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from duckraft.engine.archive.objects import Objects
from duckraft.engine.backup import archiver
from duckraft.engine.catalog.archive_settings import ArchiveSettings
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.backups import Status
from duckraft.engine.wal.log_clock import LogClock, now_us
from duckraft.proxy.node.groups import archive_service
from duckraft.proxy.node.groups.archive_service import (
    ArchiveRequest,
    ArchiveService,
    request_archive,
    turn_off,
)
from tests.support.waiting import until


@dataclass
class FakeGroup:
    """This fake also acts as the links of the group's node, and as the client that calls it."""

    database: Database
    home: ArchiveSettings
    group = SimpleNamespace(id="e")

    def serve(self, _: str, handler: Any) -> None:
        self.handler = handler

    def ask(self, _service: str, request: bytes, _timeout_s: float) -> Any:
        return self.handler(None, request)

    def tell(self, **wished: Any) -> Status:
        return request_archive(self, ArchiveRequest(self.home, flush_s=60, **wished))

    def begin_home(self) -> None:
        objects = Objects.open(self.home.location)
        objects.create()
        objects.put(f"{self.home.timeline}/log/1/1", b"")


@pytest.fixture
def fake_group(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeGroup]:
    monkeypatch.setattr(archive_service, "cluster_of", lambda _: SimpleNamespace(is_primary=True))
    monkeypatch.setattr(archive_service, "CLOCK", LogClock())
    monkeypatch.setattr(archiver, "POLL_S", 0.02)
    with Database.open(tmp_path / "group", shards=1, threads=1) as database:
        one = FakeGroup(database, ArchiveSettings(str(tmp_path / "archive"), "first"))
        ArchiveService(one).know(database.gateway)
        yield one


def test_a_group_follows_the_cluster_settings_and_keeps_its_timeline(fake_group: FakeGroup) -> None:
    fake_group.begin_home()
    first = fake_group.tell()
    assert (first.location, first.backup_us > 0) == (f"{fake_group.home.location}/first/groups/e", True)
    fake_group.home = replace(fake_group.home, retention_s=5.0)
    assert (fake_group.tell().timeline, fake_group.database.catalog.archive.retention_s) == (
        first.timeline,
        5.0,
    )
    turn_off(fake_group)
    assert fake_group.database.catalog.archive.location == ""


def test_no_directory_is_created_where_the_cluster_archive_is_missing(fake_group: FakeGroup) -> None:
    with pytest.raises(Error, match="there is no archive"):
        fake_group.tell()
    assert not Path(fake_group.home.location).exists()
    Objects.open(fake_group.home.location).create()
    with pytest.raises(Error, match="cannot find timeline"):
        fake_group.tell()


def test_retention_keeps_the_last_point_that_all_groups_reached(
    fake_group: FakeGroup, monkeypatch: pytest.MonkeyPatch
) -> None:
    horizons_us: list[float] = []
    monkeypatch.setattr(archiver, "expire", lambda _, kept_s, at_us: horizons_us.append(at_us - kept_s * 1e6))
    fake_group.begin_home()
    fake_group.home, reached_us = replace(fake_group.home, retention_s=60.0), now_us() - 3600 * 10**6
    fake_group.tell(reached_us=reached_us)
    until(lambda: bool(horizons_us))
    assert horizons_us[-1] < reached_us
