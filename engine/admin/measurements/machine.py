"""What ails the machine that a database is on: a disk or a memory that is nearly full.

Leaves to others: what ails the database itself (`proxy/node/health.py`), what follows from it.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from ...monitoring.host.memory import free_share

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

Ailment = tuple[int, str]
"""What it takes off a hundred, which is perfect health, and what it is."""

_DISK_LOW, _DISK_FULL = 0.05, 0.01
_MEMORY_LOW = 0.03


def ailments_of_machine(gateway: Gateway) -> list[Ailment]:
    """Those at this moment. A database in memory has no disk."""
    return [*([] if gateway.directory is None else _disk(gateway.directory.path)), *_memory()]


def _disk(path: Path) -> list[Ailment]:
    found = os.statvfs(path)
    free = found.f_bavail / max(1, found.f_blocks)
    if free < _DISK_FULL:
        return [(70, "the disk is full")]
    return [(20, "the disk is nearly full")] if free < _DISK_LOW else []


def _memory() -> list[Ailment]:
    free = free_share()
    return [(30, "available memory is low")] if free is not None and free < _MEMORY_LOW else []
