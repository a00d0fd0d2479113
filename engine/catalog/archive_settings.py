"""The archive settings are stored in the catalog, so that they reach all nodes and survive restarts."""

from __future__ import annotations

from ..lazy import dataclass

_DAY_S = 86_400.0


@dataclass(frozen=True, slots=True)
class ArchiveSettings:
    """These settings configure a database's archive.

    `location` is a directory or URL, or empty for no archive. `timeline` is the folder there that this database writes
    to. `key_file` holds the encryption key, or is empty for no encryption. `backup_interval_s` is the time between base
    backups. `capture` lists the tables whose old and new rows are logged for subscribers (`capture.py`).
    """

    location: str = ""
    timeline: str = ""
    key_file: str = ""
    retention_s: float = 7 * _DAY_S
    backup_interval_s: float = _DAY_S
    capture: str = ""
