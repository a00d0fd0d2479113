"""Compression of what goes to other nodes, where the network is slower than the processor.

Promises: what does not get smaller is sent as it is, and little time is spent on finding that out; unpacking
allocates no more than it is allowed to.
"""

from __future__ import annotations

import struct

import pyarrow

from duckraft.engine.errors import OperationalError

PACKED_BYTES_MIN = 4096
"""Less is not worth it."""
_SLOW_S = 1 / 250e6
"""Where a byte takes the network longer than this, LZ4 is faster."""
_UNHINDERED_BYTES = 8 << 20
"""After so many that never had to wait, the network counts as fast again."""
_WORTH = 0.9
_SKIPPED = 31
"""So many pieces are sent as they are after one that did not get smaller."""

_CODEC = pyarrow.Codec("lz4_raw")
_SIZE = struct.Struct("<I")


class Packer:
    """Decides for one connection, by how fast the network took its bytes so far."""

    def __init__(self) -> None:
        self._byte_s = 0.0
        """What a byte has taken lately, while others waited behind it."""
        self._sent_bytes = 0
        """Since the network took no more."""
        self._blocked_at: float | None = None
        self._skip = 0

    def sent(self, count: int, now: float, *, blocked: bool) -> None:
        """So many bytes were given to the network; blocked: it took no more for the moment."""
        self._sent_bytes += count
        if not blocked:
            return
        if self._blocked_at is not None and self._sent_bytes:
            self._byte_s += ((now - self._blocked_at) / self._sent_bytes - self._byte_s) / 4
        self._blocked_at, self._sent_bytes = now, 0

    def idle(self) -> None:
        """There is nothing to send for now: time that passes says nothing of the network."""
        self._blocked_at = None

    def pack(self, body: bytes | memoryview) -> bytes | None:
        """The body compressed, None if it shall go as it is."""
        is_slow = self._byte_s > _SLOW_S and self._sent_bytes < _UNHINDERED_BYTES
        if not is_slow or len(body) < PACKED_BYTES_MIN:
            return None
        if self._skip:
            self._skip -= 1
            return None
        packed: bytes = _SIZE.pack(len(body)) + _CODEC.compress(body, asbytes=True)
        if len(packed) <= _WORTH * len(body):
            return packed
        self._skip = _SKIPPED
        return None


def unpack(packed: bytes | memoryview, limit: int) -> bytes:
    """What `pack` was given. Raises OperationalError (08P01) if it has more than `limit` bytes, or is damaged."""
    size = _SIZE.unpack_from(packed)[0] if len(packed) >= _SIZE.size else limit + 1
    if size <= limit:
        try:
            body: bytes = _CODEC.decompress(memoryview(packed)[_SIZE.size :], size, asbytes=True)
            return body
        except (OSError, ValueError):
            pass
    raise OperationalError("protocol violation by the peer: could not decompress a frame", sqlstate="08P01")
