"""Frames carry all traffic between nodes. Their encoding and decoding perform no I/O.

Lengths are checked against their limits before anything is allocated, and a checksum detects corruption. A message is
split into frames of `PIECE_BYTES`, and is delivered whole or not at all. Invalid input raises OperationalError (08P01),
after which the connection must be closed.

`handshake.py`, `wire.py` and `requests.py` define the meaning and order of frames.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from enum import IntEnum

from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass

from .compression import Compressor, decompress

PIECE_BYTES = 1 << 18
"""This is the maximum size of a frame's body."""
MESSAGE_BYTES_MAX = 256 << 20

_RETAINED_BYTES_MAX = 32 << 20
"""A reassembly buffer larger than this is freed after use."""
_MORE, _PACKED = 1, 2
"""These flags mean that the message continues in the next frame, and that the body is compressed."""
_HEADER = struct.Struct("<IBBHI")
_CHECKED = struct.Struct("<IBBH")
"""This is the header without its checksum."""
HEADER_BYTES = _HEADER.size


class Kind(IntEnum):
    """`Kind` is the type of a frame. The numbers are part of the protocol."""

    HELLO = 1
    PROOF = 2
    ERROR = 3
    """The frame carries an error that ends the connection or answers a request."""
    DATA = 4
    """The frame carries a message or a part of one."""
    END = 5
    """The answer to a request is complete."""
    PING = 6
    PONG = 7
    """The frame echoes the body of a ping."""


_KINDS = {int(kind): kind for kind in Kind}


@dataclass(frozen=True, slots=True)
class Header:
    """A `Header` precedes the body of each frame. `channel` selects the handler of a message."""

    body_bytes: int
    kind: Kind
    channel: int
    flags: int
    checksum: int

    @classmethod
    def parse(cls, data: bytes | memoryview, limit: int = PIECE_BYTES) -> Header:
        """Parse a header of `HEADER_BYTES`, rejecting a body length above `limit`."""
        body_bytes, kind, channel, flags, checksum = _HEADER.unpack(data)
        if body_bytes > limit:
            raise violation(f"frame of {body_bytes} bytes exceeds the limit of {limit}")
        if kind not in _KINDS:
            raise violation(f"unknown frame kind {kind}")
        return cls(body_bytes, _KINDS[kind], channel, flags, checksum)

    def check(self, body: bytes | memoryview) -> None:
        """Verify the checksum of the header and `body`. Raises OperationalError (08P01)."""
        if (
            _checksum(_CHECKED.pack(self.body_bytes, self.kind, self.channel, self.flags), body)
            != self.checksum
        ):
            raise violation("frame checksum mismatch")


def frame(kind: Kind, body: bytes | memoryview = b"", channel: int = 0, flags: int = 0) -> bytes:
    """Return the bytes of one node protocol frame: its length, kind, channel, flags, CRC-32 and body."""
    checked = _CHECKED.pack(len(body), kind, channel, flags)
    return b"".join((checked, _checksum(checked, body).to_bytes(4, "little"), body))


def message_frames(payload: bytes, channel: int = 0, packer: Compressor | None = None) -> Iterator[bytes]:
    """Yield the frames of a message lazily. `packer` compresses them where that pays off."""
    if len(payload) <= PIECE_BYTES:
        yield _data_frame(payload, channel, 0, packer)
        return
    view = memoryview(payload)
    for begin in range(0, len(payload), PIECE_BYTES):
        end = begin + PIECE_BYTES
        yield _data_frame(view[begin:end], channel, _MORE if end < len(payload) else 0, packer)


def _data_frame(body: bytes | memoryview, channel: int, flags: int, compressor: Compressor | None) -> bytes:
    """Encode one DATA frame, compressed if `compressor` finds that worthwhile."""
    packed = compressor.pack(body) if compressor is not None else None
    if packed is not None:
        body, flags = packed, flags | _PACKED
    return frame(Kind.DATA, body, channel, flags)


class Assembler:
    """An `Assembler` reassembles messages from the consecutive DATA frames of one connection.

    It reuses one buffer, because allocating memory for each piece would dominate the cost.
    """

    def __init__(self, limit: int = MESSAGE_BYTES_MAX) -> None:
        self._limit = limit
        self._buffer = bytearray()
        self._bytes = 0
        """This many bytes of the buffer are filled."""

    def add(self, header: Header, body: bytes | memoryview) -> bytes | None:
        """Add a frame, and return the message that it completes, or None if more frames follow."""
        if header.flags & _PACKED:
            body = decompress(body, PIECE_BYTES)
        if not self._bytes and not header.flags & _MORE:
            return bytes(body)
        end = self._bytes + len(body)
        if end > self._limit:
            raise violation(f"message exceeds the limit of {self._limit} bytes")
        # Beyond its end, a bytearray grows by what is assigned.
        self._buffer[self._bytes : end] = body
        self._bytes = end
        return None if header.flags & _MORE else self._pop_message()

    def _pop_message(self) -> bytes:
        """Return the reassembled message and reset the buffer, freeing it if it has grown large."""
        with memoryview(self._buffer) as view:
            message = bytes(view[: self._bytes])
        self._bytes = 0
        if len(self._buffer) > _RETAINED_BYTES_MAX:
            self._buffer = bytearray()
        return message


class FrameReader:
    """A `FrameReader` splits a byte stream into frames. Receive into `space`, then pass the count to `received`."""

    def __init__(self) -> None:
        self._buffer = bytearray(2 * (PIECE_BYTES + HEADER_BYTES))
        self._view = memoryview(self._buffer)
        self._begin = self._end = 0

    @property
    def space(self) -> memoryview:
        """Return the free part of the buffer, which is never empty."""
        return self._view[self._end :]

    def received(self, count: int) -> Iterator[tuple[Header, memoryview]]:
        """Yield the frames completed by `count` new bytes. Each body is valid until the next frame is requested."""
        self._end += count
        while self._end - self._begin >= HEADER_BYTES:
            at = self._begin + HEADER_BYTES
            header = Header.parse(self._view[self._begin : at])
            if self._end - at < header.body_bytes:
                break
            self._begin = at + header.body_bytes
            body = self._view[at : self._begin]
            header.check(body)
            yield header, body
        self._make_space()

    def _make_space(self) -> None:
        """Move a partial frame to the front of the buffer if its remainder might not fit after it."""
        if self._begin == self._end:
            self._begin = self._end = 0
        elif len(self._buffer) - self._begin < PIECE_BYTES + HEADER_BYTES:
            left = self._end - self._begin
            self._view[:left] = self._view[self._begin : self._end]
            self._begin, self._end = 0, left


def _checksum(checked: bytes, body: bytes | memoryview) -> int:
    """Return the CRC-32 of a frame's header fields and body."""
    return zlib.crc32(body, zlib.crc32(checked))


def violation(what: str) -> OperationalError:
    """Return the error (08P01) for a protocol violation by the peer."""
    return OperationalError(f"protocol violation by the peer: {what}", sqlstate="08P01")
