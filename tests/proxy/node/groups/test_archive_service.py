"""What a group's primary does about the wishes of its cluster. An embedded database plays it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from duckraft.engine.backup import archiver
from duckraft.engine.catalog.archive_settings import ArchiveSettings
from duckraft.engine.database import Database
from duckraft.engine.errors import Error
from duckraft.engine.gateway.services.backups import Status
from duckraft.engine.storage.archive.objects import Objects
from duckraft.engine.storage.log_clock import LogClock, now_us
from duckraft.proxy.node.groups import archive_service
from duckraft.proxy.node.groups.archive_service import (
    ArchiveRequest,
    ArchiveService,
    request_archive,
    turn_off,
)
from tests.engine.consensus.coordination.wait import until


@dataclass
class Played:
    """It is also the links of the group's node, and the guest by which that is asked."""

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
def played(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Played]:
    monkeypatch.setattr(archive_service, "cluster_of", lambda _: SimpleNamespace(is_primary=True))
    monkeypatch.setattr(archive_service, "CLOCK", LogClock())
    monkeypatch.setattr(archiver, "POLL_S", 0.02)
    with Database.open(tmp_path / "group", shards=1, threads=1) as database:
        one = Played(database, ArchiveSettings(str(tmp_path / "archive"), "first"))
        ArchiveService(one).know(database.gateway)
        yield one


def test_it_follows_the_settings_of_its_cluster_and_keeps_its_timeline(played: Played) -> None:
    played.begin_home()
    first = played.tell()
    assert (first.location, first.backup_us > 0) == (f"{played.home.location}/first/groups/e", True)
    played.home = replace(played.home, retention_s=5.0)
    assert (played.tell().timeline, played.database.catalog.archive.retention_s) == (first.timeline, 5.0)
    turn_off(played)
    assert played.database.catalog.archive.location == ""


def test_it_makes_no_directory_on_a_machine_that_lacks_the_cluster_s(played: Played) -> None:
    with pytest.raises(Error, match="there is no archive"):
        played.tell()
    assert not Path(played.home.location).exists()
    Objects.open(played.home.location).create()
    with pytest.raises(Error, match="cannot find timeline"):
        played.tell()


def test_it_keeps_the_last_moment_that_all_have_reached(
    played: Played, monkeypatch: pytest.MonkeyPatch
) -> None:
    horizons_us: list[float] = []
    monkeypatch.setattr(archiver, "expire", lambda _, kept_s, at_us: horizons_us.append(at_us - kept_s * 1e6))
    played.begin_home()
    played.home, reached_us = replace(played.home, retention_s=60.0), now_us() - 3600 * 10**6
    played.tell(reached_us=reached_us)
    until(lambda: bool(horizons_us))
    assert horizons_us[-1] < reached_us
