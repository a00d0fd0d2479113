"""`duckraft.archive` and `duckraft.backups` show the archive's progress and what it can restore."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ...types import Row
from .table import Shown, SystemTable

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


def _archive(gateway: Gateway) -> Sequence[Row]:
    return [astuple(gateway.backups.status())] if gateway.catalog.archive.location else []


def _backups(gateway: Gateway) -> Sequence[Row]:
    return [astuple(one) for one in gateway.backups.backups()] if gateway.catalog.archive.location else []


ARCHIVE = SystemTable(
    "archive",
    "Status of the [archive](backups.md), one row; empty without an archive.",
    (
        Shown("location", "VARCHAR", "directory or URL"),
        Shown("state", "VARCHAR", "`sending` or `failing` on the primary, otherwise `standing by`"),
        Shown("archived_until", "TIMESTAMPTZ", "all commits up to this time are archived"),
        Shown("lag_s", "DOUBLE", "age of the oldest unarchived commit"),
        Shown("waiting_bytes", "BIGINT", "local WAL waiting to be archived"),
        Shown("last_backup_at", "TIMESTAMPTZ", "end of the latest base backup"),
        Shown("next_backup_at", "TIMESTAMPTZ", "when the next base backup is due"),
        Shown("gaps", "BIGINT", "WAL gaps since the latest base backup"),
        Shown("position", "BIGINT", "position of the last archived commit"),
        Shown("timeline", "VARCHAR", "archive folder this database writes to"),
        Shown("error", "VARCHAR", "current error"),
    ),
    _archive,
)
BACKUPS = SystemTable(
    "backups",
    "Base backups and their recovery windows, read from the [archive](backups.md).",
    (
        Shown("backup", "VARCHAR", "backup name"),
        Shown("restores_from", "TIMESTAMPTZ", "end of the backup"),
        Shown("restores_until", "TIMESTAMPTZ", "end of the continuous WAL after it"),
        Shown("size_bytes", "BIGINT", "size when restored"),
        Shown("new_bytes", "BIGINT", "bytes not shared with the previous backup"),
        Shown("version", "VARCHAR", "duckraft version"),
        Shown("timeline", "VARCHAR", "archive folder"),
    ),
    _backups,
    is_remote=True,
)
TABLES = (ARCHIVE, BACKUPS)
