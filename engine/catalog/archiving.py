"""Where a database keeps its archive, and for how long. In the catalog, so that all nodes know it, and a restart."""

from __future__ import annotations

from ..lazy import dataclass

_DAY_S = 86_400.0


@dataclass(frozen=True, slots=True)
class ArchiveSettings:
    """location: a directory or a URL; empty for no archive. timeline: the folder there that this database writes to.

    key_file: with whose content all is encrypted; empty for none. backup_interval_s: between two base backups.
    capture: the tables whose old and new rows are logged for subscribers (`capture.py`).
    """

    location: str = ""
    timeline: str = ""
    key_file: str = ""
    retention_s: float = 7 * _DAY_S
    backup_interval_s: float = _DAY_S
    capture: str = ""
