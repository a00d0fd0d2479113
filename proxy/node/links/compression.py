"""Traffic between nodes is compressed when the network is slower than the CPU.

Incompressible data is detected cheaply and sent as it is. Decompression never allocates more than the given limit.
"""

from __future__ import annotations

import struct

import pyarrow

from duckraft.engine.errors import OperationalError

PACKED_BYTES_MIN = 4096
"""Smaller bodies are not worth compressing."""
_SLOW_S = 1 / 250e6
"""LZ4 pays off when the network takes longer than this per byte."""
_UNBLOCKED_BYTES = 8 << 20
"""The network counts as fast again after this many bytes were sent without blocking."""
_MAX_RATIO = 0.9
_SKIPPED = 31
"""After an incompressible piece, this many pieces are sent uncompressed."""

_CODEC = pyarrow.Codec("lz4_raw")
_SIZE = struct.Struct("<I")


class Compressor:
    """A `Compressor` decides from one connection's measured throughput whether to compress its frames."""

    def __init__(self) -> None:
        self._byte_s = 0.0
        """This is the moving average of the time per byte while the network was saturated."""
        self._sent_bytes = 0
        """This counts the bytes sent since a send last blocked."""
        self._blocked_at: float | None = None
        self._skip = 0

    def sent(self, count: int, now: float, *, blocked: bool) -> None:
        """Update the estimate of the network's speed after a send. `blocked` means that the socket was full."""
        self._sent_bytes += count
        if not blocked:
            return
        if self._blocked_at is not None and self._sent_bytes:
            self._byte_s += ((now - self._blocked_at) / self._sent_bytes - self._byte_s) / 4
        self._blocked_at, self._sent_bytes = now, 0

    def idle(self) -> None:
        """Record that the send queue is empty, so that idle time does not count as a slow network."""
        self._blocked_at = None

    def pack(self, body: bytes | memoryview) -> bytes | None:
        """Return a frame body compressed with LZ4, or None if it is small or incompressible or the network fast."""
        is_slow = self._byte_s > _SLOW_S and self._sent_bytes < _UNBLOCKED_BYTES
        if not is_slow or len(body) < PACKED_BYTES_MIN:
            return None
        if self._skip:
            self._skip -= 1
            return None
        packed: bytes = _SIZE.pack(len(body)) + _CODEC.compress(body, asbytes=True)
        if len(packed) <= _MAX_RATIO * len(body):
            return packed
        self._skip = _SKIPPED
        return None


def decompress(packed: bytes | memoryview, limit: int) -> bytes:
    """Decompress a size-prefixed LZ4 frame body. Raises OperationalError (08P01) if corrupt or above `limit`."""
    size = _SIZE.unpack_from(packed)[0] if len(packed) >= _SIZE.size else limit + 1
    if size <= limit:
        try:
            body: bytes = _CODEC.decompress(memoryview(packed)[_SIZE.size :], size, asbytes=True)
            return body
        except OSError, ValueError:
            pass
    raise OperationalError("protocol violation by the peer: could not decompress a frame", sqlstate="08P01")
