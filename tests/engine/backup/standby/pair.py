"""These helpers provide a source database with an archive and its standby, and compare them."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from duckraft.engine.admin.measurements.checksums import ChecksumSnapshot
from duckraft.engine.backup.archiver import Archiver
from duckraft.engine.backup.service import archiver_of
from duckraft.engine.backup.standby.bootstrap import make_standby
from duckraft.engine.catalog.archive_settings import ArchiveSettings
from duckraft.engine.database import Database
from duckraft.engine.gateway.services.standby import StandbyStatus
from duckraft.engine.types import Row

TIMEOUT_S = 60.0
CRASH_POINTS = SAVED, DEFINED, PROMOTED = "standby-saved", "standby-defined", "standby-promoted"
"""These are the crash points of a standby."""


class Pair:
    """A `Pair` is a source database and its standby, which exists once `follow` has been called."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.archive = folder / "archive"
        self.path = folder / "standby"
        self.source = Database.open(folder / "source", shards=2, threads=1)
        self._standby: Database | None = None

    @property
    def archiver(self) -> Archiver:
        return archiver_of(self.source.gateway)

    @property
    def standby(self) -> Database:
        """Return the standby database, opening it if necessary."""
        if self._standby is None or self._standby.closed:
            self._standby = Database.open(self.path, threads=1)
        return self._standby

    def follow(self, *statements: str) -> None:
        """Run statements on the source, back it up, and create the standby."""
        run(self.source, *statements)
        self.archiver.configure(location=str(self.archive))
        make_standby(str(self.archive), self.path, threads=1)

    def change(self, *statements: str) -> None:
        """Run statements on the source, and wait until the standby has applied them."""
        run(self.source, *statements)
        until_us = self.archiver.flush().until_us
        self.wait_for(lambda status: status.as_of_us >= until_us)

    def wait_for(self, condition: Callable[[StandbyStatus], object]) -> StandbyStatus:
        ends_at = time.monotonic() + TIMEOUT_S
        control = self.standby.gateway.standby
        assert control is not None
        while (status := control.status()) is None or not condition(status):
            assert time.monotonic() < ends_at, status
            time.sleep(0.01)
        return status

    def close(self) -> None:
        for database in (self._standby, self.source):
            if database is not None:
                database.close()


def run(database: Database, *statements: str) -> list[Row]:
    """Run statements in one session, and return the rows of the last."""
    with database.session() as session:
        found = [session.execute(sql).fetchall() for sql in statements]
    return found[-1] if found else []


def contents(database: Database) -> tuple[object, ...]:
    """Return a database's row checksums, and its catalog without the fields that differ on a standby."""
    with database.gateway.write_lock, ChecksumSnapshot(database.gateway) as snapshot:
        own = {"database_id": "", "position": 0, "archive": ArchiveSettings(), "standby": None}
        return snapshot.checksums(), replace(database.catalog, **own)
