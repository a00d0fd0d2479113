"""Host health checks detect a disk or memory that is nearly full.

`proxy/node/health.py` detects problems of the database itself.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING

from ...monitoring.host.memory import free_fraction

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway

HealthProblem = tuple[int, str]
"""A health problem is a penalty on the perfect health score of 100, and a description."""

_DISK_LOW, _DISK_FULL = 0.05, 0.01
_MEMORY_LOW = 0.03


def host_health_problems(gateway: Gateway) -> list[HealthProblem]:
    """Return a (penalty, description) for a nearly full disk and for low memory, if the host has either.

    The disk is not checked for an in-memory database.
    """
    return [*([] if gateway.directory is None else _disk(gateway.directory.path)), *_memory()]


def _disk(path: Path) -> list[HealthProblem]:
    """Return a health problem if under 5% of a path's disk is free, and a severe one under 1%."""
    found = os.statvfs(path)
    free = found.f_bavail / max(1, found.f_blocks)
    if free < _DISK_FULL:
        return [(70, "the disk is full")]
    return [(20, "the disk is nearly full")] if free < _DISK_LOW else []


def _memory() -> list[HealthProblem]:
    """Return a health problem if under 3% of memory is available, or else an empty list."""
    free = free_fraction()
    return [(30, "available memory is low")] if free is not None and free < _MEMORY_LOW else []
