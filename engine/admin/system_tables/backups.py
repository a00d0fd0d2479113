"""`duckraft.archive` and `duckraft.backups` show the archive's progress and what it can restore."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ...types import Row
from .table import SystemColumn, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _archive(gateway: Gateway) -> Sequence[Row]:
    """Return the archive's status as the one row of `duckraft.archive`, or no row without an archive."""
    return [astuple(gateway.services.backups.status())] if gateway.catalog.archive.location else []


def _backups(gateway: Gateway) -> Sequence[Row]:
    """Return the rows of `duckraft.backups`, one per base backup, or none without an archive."""
    return (
        [astuple(backup) for backup in gateway.services.backups.backups()]
        if gateway.catalog.archive.location
        else []
    )


ARCHIVE = SystemTable(
    "archive",
    "Status of the [archive](backups.md), one row; empty without an archive.",
    (
        SystemColumn("location", "VARCHAR", "directory or URL"),
        SystemColumn("state", "VARCHAR", "`sending` or `failing` on the primary, otherwise `standing by`"),
        SystemColumn("archived_until", "TIMESTAMPTZ", "all commits up to this time are archived"),
        SystemColumn("lag_s", "DOUBLE", "age of the oldest unarchived commit"),
        SystemColumn("waiting_bytes", "BIGINT", "local WAL waiting to be archived"),
        SystemColumn("last_backup_at", "TIMESTAMPTZ", "end of the latest base backup"),
        SystemColumn("next_backup_at", "TIMESTAMPTZ", "when the next base backup is due"),
        SystemColumn("gaps", "BIGINT", "WAL gaps since the latest base backup"),
        SystemColumn("position", "BIGINT", "position of the last archived commit"),
        SystemColumn("timeline", "VARCHAR", "archive folder this database writes to"),
        SystemColumn("error", "VARCHAR", "current error"),
    ),
    _archive,
)
BACKUPS = SystemTable(
    "backups",
    "Base backups and their recovery windows, read from the [archive](backups.md).",
    (
        SystemColumn("backup", "VARCHAR", "backup name"),
        SystemColumn("restores_from", "TIMESTAMPTZ", "end of the backup"),
        SystemColumn("restores_until", "TIMESTAMPTZ", "end of the continuous WAL after it"),
        SystemColumn("size_bytes", "BIGINT", "size when restored"),
        SystemColumn("new_bytes", "BIGINT", "bytes not shared with the previous backup"),
        SystemColumn("version", "VARCHAR", "duckraft version"),
        SystemColumn("timeline", "VARCHAR", "archive folder"),
    ),
    _backups,
    is_remote=True,
)
TABLES = (ARCHIVE, BACKUPS)
