"""`duckraft.archive` and `duckraft.backups`: how far the archive is, and what it can restore."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import astuple
from typing import TYPE_CHECKING

from ..types import Row
from .table import Shown, SystemTable

if TYPE_CHECKING:
    from ..gateway.gateway import Gateway


def _archive(gateway: Gateway) -> Sequence[Row]:
    return [astuple(gateway.backups.status())] if gateway.catalog.archive.location else []


def _backups(gateway: Gateway) -> Sequence[Row]:
    return [astuple(one) for one in gateway.backups.backups()] if gateway.catalog.archive.location else []


ARCHIVE = SystemTable(
    "archive",
    "How far the [archive](backups.md) is: one row, or none without an archive.",
    (
        Shown("location", "VARCHAR", "where it is kept"),
        Shown(
            "state", "VARCHAR", "`sending` or `failing`; else `standing by` on a node that is not the primary"
        ),
        Shown("archived_until", "TIMESTAMPTZ", "the store has all that was committed until then"),
        Shown("lag_s", "DOUBLE", "the age of the oldest commit that it lacks"),
        Shown("waiting_bytes", "BIGINT", "of the log that wait for it on this disk"),
        Shown("last_backup_at", "TIMESTAMPTZ", "when the newest base backup was finished"),
        Shown("next_backup_at", "TIMESTAMPTZ", "when the next one is due"),
        Shown("gaps", "BIGINT", "in the log behind that newest one"),
        Shown("position", "BIGINT", "of the last commit that the store has"),
        Shown("timeline", "VARCHAR", "the folder there that this database writes to"),
        Shown("error", "VARCHAR", "why it fails"),
    ),
    _archive,
)
BACKUPS = SystemTable(
    "backups",
    "The base backups in the [archive](backups.md), and the moments that each can restore. Its store is asked.",
    (
        Shown("backup", "VARCHAR", "its name"),
        Shown("restores_from", "TIMESTAMPTZ", "when it was finished"),
        Shown("restores_until", "TIMESTAMPTZ", "how far the log goes on from it without a gap"),
        Shown("size_bytes", "BIGINT", "of the files that it restores"),
        Shown("new_bytes", "BIGINT", "of those, what the one before did not have"),
        Shown("version", "VARCHAR", "of duckraft that made it"),
        Shown("timeline", "VARCHAR", "the folder that it is in"),
    ),
    _backups,
    is_remote=True,
)
TABLES = (ARCHIVE, BACKUPS)
