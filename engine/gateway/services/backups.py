"""Statements inspect and control the backup archive through an interface.

`Services.backups` loads the implementation, from `backup`, on first use. `admin` defines the commands and their
privileges. The caller must run them on the primary.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Protocol

from ...errors import Notice
from ...lazy import dataclass


@dataclass(frozen=True, slots=True)
class ArchiveStatus:
    """This is a row of `duckraft.archive`."""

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
    """This is a row of `duckraft.backups`."""

    backup: str
    restores_from: datetime
    restores_until: datetime | None
    size_bytes: int
    new_bytes: int
    version: str
    timeline: str


@dataclass(frozen=True, slots=True)
class CommitInfo:
    """This is a row of SHOW COMMITS.

    `transaction` is None for a catalog change. `did` lists verbs and tables, never values.
    """

    position: int
    committed_at: datetime
    transaction: str | None
    did: str


@dataclass(frozen=True, slots=True)
class Verification:
    """A `Verification` reports a successful VERIFY BACKUP.

    `result` is `same` if the backup matches the running database, or just `restored` for an earlier timeline. `commits`
    counts the replayed commits. `tables` and `rows` describe the restored database.
    """

    backup: str
    result: str
    restored_until: datetime
    commits: int
    tables: int
    rows: int


@dataclass(frozen=True, slots=True)
class RestoredTable:
    """This describes a restored table. `last_commit_at` is the time of the last database commit that it includes."""

    table: str
    rows: int
    last_commit_at: datetime
    notices: Sequence[Notice] = ()


class Backups(Protocol):
    """`Backups` is the thread-safe interface to the archive.

    Methods stop when their statement is canceled. They raise errors.Error, with 55000 if there is no archive.
    """

    def configure(self, **fields: str | float) -> None:
        """Change the given settings of the backup archive (`ArchiveSettings`) in the catalog."""
        ...

    def status(self) -> ArchiveStatus:
        """Return the archive status as this node knows it, without contacting the store."""
        ...

    def backups(self) -> list[BackupInfo]:
        """Return this database's base backups, oldest first."""
        ...

    def back_up(self, *, is_full: bool) -> BackupInfo:
        """Take a base backup. With `is_full`, it shares no blocks with earlier backups."""
        ...

    def commits(
        self, since_us: int, until_us: int | None, table: tuple[str, str] | None, limit: int
    ) -> list[CommitInfo]:
        """Return the last `limit` commits in a time range, oldest first. `table` (schema, name) filters them."""
        ...

    def verify(self, backup: str | None) -> Verification:
        """Test-restore a base backup (None: the newest), compare it with the running database, and return a report.

        Raises XX001 for corruption or a mismatch.
        """
        ...

    def restore_table(
        self, table: tuple[str, str], name: tuple[str, str] | None, time_us: int | None, position: int | None
    ) -> RestoredTable:
        """Restore a table as of a time or WAL position, optionally under a new (schema, name)."""
        ...


@dataclass(frozen=True, slots=True)
class Status:
    """This is the state of an archive as one node knows it.

    `position` and `until_us` mark the end of the archived WAL, and `lag_s` is how long it may have been incomplete.
    `waiting_bytes` is the size of this node's spool. `backup_us` is when the last base backup ended, or 0, and `gaps`
    counts the WAL gaps since that backup. `error` is empty if nothing is failing.
    """

    location: str = ""
    timeline: str = ""
    is_sending: bool = False
    position: int = 0
    until_us: int = 0
    lag_s: float = 0.0
    waiting_bytes: int = 0
    backup_us: int = 0
    gaps: int = 0
    error: str = ""


class Companion(Protocol):
    """A companion controls a set of additional archives. Any thread on the primary may use it."""

    def back_up(self, *, is_whole: bool) -> None:
        """Take a base backup of each replication group, and wait until all can be restored to a time after them.

        Raises errors.Error.
        """

    def flush(self) -> None:
        """Wait until all replication groups have archived the commits acknowledged so far. Raises errors.Error."""

    def statuses(self, own: Status) -> Mapping[str, Status]:
        """Return each replication group's cached archive status by display name. `own` is the database's."""

    def reached_us(self) -> float:
        """Return the latest time to which all replication groups can be restored: 0 if unknown, infinity if none."""
