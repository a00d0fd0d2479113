"""The archive as statements see it: what it tells of itself, and what it can be told.

A database knows it as `Gateway.backups`, which loads it at the first use.
Leaves to others: doing it (`backup`), the commands and who may give them (`admin`), that they run on the primary.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Protocol

from ...errors import Notice
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class ArchiveStatus:
    """A row of `duckraft.archive`."""

    location: str
    state: str
    archived_until: datetime | None
    lag_s: float | None
    waiting_bytes: int
    last_backup_at: datetime | None
    next_backup_at: datetime | None
    gaps: int
    position: int
    timeline: str
    error: str | None


@dataclass(frozen=True, slots=True)
class BackupInfo:
    """A row of `duckraft.backups`."""

    backup: str
    restores_from: datetime
    restores_until: datetime | None
    size_bytes: int
    new_bytes: int
    version: str
    timeline: str


@dataclass(frozen=True, slots=True)
class CommitInfo:
    """A row of SHOW COMMITS. transaction: None for a change of the catalog. did: verbs and tables, never values."""

    position: int
    committed_at: datetime
    transaction: str | None
    did: str


@dataclass(frozen=True, slots=True)
class Verification:
    """What VERIFY BACKUP has found to be right.

    result: `same` as the running database; only `restored` for one of an earlier timeline. commits: that
    were replayed. tables, rows: that the restored database had.
    """

    backup: str
    result: str
    restored_until: datetime
    commits: int
    tables: int
    rows: int


@dataclass(frozen=True, slots=True)
class RestoredTable:
    """A table that is back. last_commit_at: of the last commit of the database that it includes."""

    table: str
    rows: int
    last_commit_at: datetime
    notices: Sequence[Notice] = ()


class Backups(Protocol):
    """Safe for threads. Methods raise errors.Error, 55000 without an archive; they end if their statement must stop."""

    def configure(self, **fields: str | float) -> None:
        """Change fields of the catalog's `ArchiveSettings`."""
        ...

    def status(self) -> ArchiveStatus:
        """As this node knows it; the store is not asked."""
        ...

    def backups(self) -> list[BackupInfo]:
        """The base backups of this database, oldest first."""
        ...

    def back_up(self, *, is_full: bool) -> BackupInfo:
        """Make a base backup. is_full: it shares no blocks with earlier ones."""
        ...

    def commits(
        self, since_us: int, until_us: int | None, table: tuple[str, str] | None, limit: int
    ) -> list[CommitInfo]:
        """The last so many between two moments, oldest first. table: (schema, name) of one that they must change."""
        ...

    def verify(self, backup: str | None) -> Verification:
        """Restore a base backup, for None the newest, and compare. Raises XX001 for damage or a difference."""
        ...

    def restore_table(
        self, table: tuple[str, str], name: tuple[str, str] | None, time_us: int | None, position: int | None
    ) -> RestoredTable:
        """Bring a table back as it was at a moment, or at a position. name: another (schema, name) than its own."""
        ...
