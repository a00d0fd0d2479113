"""The `Backups` service does the work of the archive statements.

One restore runs at a time, to bound memory and disk use. `archiver.py` maintains the archive. Callers check privileges
and ensure that this node is the primary.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from ..archive.timeline import BaseBackup, Timeline
from ..gateway.gateway import Gateway
from ..gateway.services.backups import ArchiveStatus, BackupInfo, CommitInfo, RestoredTable, Verification
from ..gateway.services.sessions import Client
from ..interruption import CancellableLock
from ..parser.timestamps import datetime_of
from .archiver import Archiver
from .commit_list import last_commits
from .lineage import own_timelines
from .point_in_time import Target
from .tables.table_restore import OwnSession, restore_table
from .verification import verify


class BackupService:
    """This implements `gateway.services.backups.Backups`. `open_session` opens another session on the database."""

    def __init__(self, gateway: Gateway, open_session: Callable[[Client], OwnSession]) -> None:
        self._gateway = gateway
        self._open_session = open_session
        self.archiver = Archiver(gateway)
        self._restore_lock = CancellableLock()

    def configure(self, **fields: str | float) -> None:
        """Change the archive settings."""
        self.archiver.configure(**fields)

    def status(self) -> ArchiveStatus:
        """Return the archive's status as this node knows it."""
        found = self.archiver.status()
        due_us = found.backup_us + round(self._gateway.catalog.archive.backup_interval_s * 1e6)
        return ArchiveStatus(
            location=found.location,
            state="failing" if found.error else "sending" if found.is_sending else "standing by",
            archived_until=datetime_of(found.until_us) if found.until_us else None,
            lag_s=round(found.lag_s, 3),
            waiting_bytes=found.waiting_bytes,
            last_backup_at=datetime_of(found.backup_us) if found.backup_us else None,
            next_backup_at=datetime_of(due_us) if found.backup_us else None,
            gaps=found.gaps,
            position=found.position,
            timeline=found.timeline,
            error=found.error or None,
        )

    def backups(self) -> list[BackupInfo]:
        """Return the base backups of this database, oldest first."""
        return [_info(timeline, base) for timeline in self._timelines() for base in timeline.bases()]

    def back_up(self, *, is_full: bool) -> BackupInfo:
        """Take a base backup, and return its description. With `is_full`, it reuses no earlier pieces."""
        base = self.archiver.back_up(is_whole=is_full)
        return _info(self.archiver.timeline(), base)

    def commits(
        self, since_us: int, until_us: int | None, table: tuple[str, str] | None, limit: int
    ) -> list[CommitInfo]:
        """Return the last `limit` commits in a time range, optionally only those of one table."""
        self.archiver.flush()
        return last_commits(self._timelines(), since_us, until_us, table, limit, self._gateway.scratch.path)

    def verify(self, backup: str | None) -> Verification:
        """Restore a base backup, and compare it with the running database."""
        with self._restore_lock:
            return verify(self._gateway, self.archiver, self._timelines(), backup)

    def restore_table(
        self, table: tuple[str, str], name: tuple[str, str] | None, time_us: int | None, position: int | None
    ) -> RestoredTable:
        """Restore a table as of a time or position, optionally under another name."""
        with self._restore_lock:
            self.archiver.flush()
            target = Target(time_us, position)
            return restore_table(self._gateway, self._open_session, self._timelines(), target, table, name)

    def _timelines(self) -> list[Timeline]:
        """Return the archive's timelines that belong to this database, from the oldest to the current one."""
        return own_timelines(self.archiver.timeline(), self._gateway.catalog.database_id)


def _info(timeline: Timeline, base: BaseBackup) -> BackupInfo:
    """Describe a base backup for SHOW BACKUPS. Its recovery window has no end if its WAL is incomplete."""
    reached = timeline.reach(base)
    is_whole = reached is not None and reached.last >= base.end
    return BackupInfo(
        backup=base.id,
        restores_from=datetime_of(base.end_us),
        restores_until=datetime_of(max(reached.until_us, base.end_us)) if reached and is_whole else None,
        size_bytes=base.size_bytes,
        new_bytes=base.new_bytes,
        version=base.version,
        timeline=timeline.name,
    )


def archiver_of(gateway: Gateway) -> Archiver:
    """Return the one archiver of a database."""
    return cast("BackupService", gateway.services.backups).archiver
