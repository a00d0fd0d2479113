"""This module takes one node's measurements: its clients' table accesses, its disk space and the observed trends.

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
from ...lazy import dataclass
from ...sharding.rebalancing.trends import History
from ...storage.value_codec import read_value, write_value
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


class Meter:
    """Each database has one thread-safe meter, obtained with `gateway.shared(Meter)`."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._lock = threading.Lock()
        self._analyzer = AccessAnalyzer(gateway.catalog)
        self._history = History()

    def read(self) -> Reading:
        """Return this node's sampled table accesses, disk space and trends."""
        catalog, samples = self._gateway.catalog, self._gateway.monitor.samples.taken(time.time())
        with self._lock:
            if self._analyzer.version != catalog.version:
                self._analyzer = AccessAnalyzer(catalog)
            uses = [use for sample in samples for use in self._analyzer.of(sample)]
            return Reading(uses, *self._disk(), self._history.trends())

    def note(self, amounts: Mapping[str, float | None]) -> Mapping[str, float]:
        """Add measured sizes, loads and free space to the history, and return each one's change per second."""
        with self._lock:
            self._history.note(time.monotonic(), amounts)
            return self._history.trends()

    def _disk(self) -> tuple[int | None, int | None]:
        """Return the free and total bytes of the data directory's disk, or (None, None) if unknown."""
        if self._gateway.directory is not None:
            with suppress(OSError):
                found = os.statvfs(self._gateway.directory.path)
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
    except (Error, IndexError, TypeError, ValueError, struct.error):
        return None
