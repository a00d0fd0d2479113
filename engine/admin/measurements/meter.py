"""The meter measures one node: its clients' table accesses, its disk space and the observed trends.

A reading from another version that cannot be decoded is ignored. `Cluster.peer_measurements` fetches readings from
other nodes, and `survey.py` combines them.
"""

from __future__ import annotations

import os
import struct
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from ...errors import Error
from ...gateway.catalog_cache import per_catalog_version
from ...lazy import dataclass
from ...wal.value_codec import read_value, write_value
from .accesses import AccessAnalyzer, TableAccess

if TYPE_CHECKING:
    from ...gateway.gateway import Gateway


@dataclass(frozen=True, slots=True)
class Reading:
    """A `Reading` holds one node's measurements.

    `free_bytes` and `disk_bytes` are None without a disk. `trends` come from the node's own surveys.
    """

    uses: Sequence[TableAccess]
    free_bytes: int | None
    disk_bytes: int | None
    trends: Mapping[str, float]


@per_catalog_version
def _analyzer(gateway: Gateway) -> tuple[AccessAnalyzer, threading.Lock]:
    """Return the analyzer of the current catalog's statements, and the lock that its user must hold."""
    return AccessAnalyzer(gateway.catalog), threading.Lock()


def take_reading(gateway: Gateway) -> Reading:
    """Return this node's sampled table accesses, disk space and trends."""
    (analyzer, lock), samples = _analyzer(gateway), gateway.monitor.samples.taken(time.time())
    with lock:
        uses = [use for sample in samples for use in analyzer.of(sample)]
    return Reading(uses, *_disk(gateway), gateway.monitor.trends())


def _disk(gateway: Gateway) -> tuple[int | None, int | None]:
    """Return the free and total bytes of the data directory's disk, or (None, None) if unknown."""
    if gateway.directory is not None:
        with suppress(OSError):
            found = os.statvfs(gateway.directory.path)
            return found.f_bavail * found.f_frsize, found.f_blocks * found.f_frsize
    return None, None


def encode(reading: Reading) -> bytes:
    """Serialize a node's sampled table accesses, disk space and trends to bytes, for another node."""
    parts: list[bytes] = []
    uses = [list(use) for use in reading.uses]
    write_value(parts, [uses, reading.free_bytes, reading.disk_bytes, list(reading.trends.items())])
    return b"".join(parts)


def decode(data: bytes) -> Reading | None:
    """Deserialize a node's table accesses, disk space and trends, or return None if they are unreadable.

    Fields appended by later versions are ignored.
    """
    try:
        uses, free_bytes, disk_bytes, trends, *_ = read_value(data, 0)[0]
        return Reading(
            [TableAccess(*use[: len(TableAccess._fields)]) for use in uses],
            free_bytes,
            disk_bytes,
            dict(trends),
        )
    except Error, IndexError, TypeError, ValueError, struct.error:
        return None
