"""Frames: the pieces in which everything between two nodes travels.

Promises: no socket; a length is believed only within its limit, and nothing is allocated for one that is not; damaged
bytes are noticed by a checksum; a message of any length goes in frames of `PIECE_BYTES`, and is whole or not at all.
Raises OperationalError (08P01) for what no node sends: the connection must end then.
Leaves to others: what the frames mean, and when they may come (`handshake.py`, `wire.py`, `requests.py`).
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterator
from enum import IntEnum

from duckraft.engine.errors import OperationalError
from duckraft.engine.lazy import dataclass

from .packing import Packer, unpack

PIECE_BYTES = 1 << 18
"""The longest body of a frame."""
MESSAGE_BYTES_MAX = 256 << 20
"""The longest message."""

_KEPT_BYTES = 32 << 20
"""A longer place for messages is given back."""
_MORE, _PACKED = 1, 2
"""Flags: the message goes on in the next frame; the body is compressed."""
_HEADER = struct.Struct("<IBBHI")
_CHECKED = struct.Struct("<IBBH")
"""The header without the checksum."""
HEADER_BYTES = _HEADER.size


class Kind(IntEnum):
    """What a frame is. The numbers are part of the protocol."""

    HELLO = 1
    PROOF = 2
    ERROR = 3
    """The error that ends the connection, or the answer to a request."""
    DATA = 4
    """A message, or a piece of one."""
    END = 5
    """The answer to a request is complete."""
    PING = 6
    PONG = 7
    """Brings back the body of a ping."""


_KINDS = {int(kind): kind for kind in Kind}


@dataclass(frozen=True, slots=True)
class Header:
    """What stands before the body of a frame. channel: whom a message is for."""

    body_bytes: int
    kind: Kind
    channel: int
    flags: int
    checksum: int

    @classmethod
    def parse(cls, data: bytes | memoryview, limit: int = PIECE_BYTES) -> Header:
        """Read `HEADER_BYTES`. limit: for the length of the body."""
        body_bytes, kind, channel, flags, checksum = _HEADER.unpack(data)
        if body_bytes > limit:
            raise violation(f"frame of {body_bytes} bytes exceeds the limit of {limit}")
        if kind not in _KINDS:
            raise violation(f"unknown frame kind {kind}")
        return cls(body_bytes, _KINDS[kind], channel, flags, checksum)

    def check(self, body: bytes | memoryview) -> None:
        """See whether this is the body that was sent."""
        if (
            _checksum(_CHECKED.pack(self.body_bytes, self.kind, self.channel, self.flags), body)
            != self.checksum
        ):
            raise violation("frame checksum mismatch")


def frame(kind: Kind, body: bytes | memoryview = b"", channel: int = 0, flags: int = 0) -> bytes:
    """The bytes of one frame."""
    checked = _CHECKED.pack(len(body), kind, channel, flags)
    return b"".join((checked, _checksum(checked, body).to_bytes(4, "little"), body))


def message_frames(payload: bytes, channel: int = 0, packer: Packer | None = None) -> Iterator[bytes]:
    """The frames of a message, made as they are asked for. packer: compresses them where that pays."""
    if len(payload) <= PIECE_BYTES:
        yield _piece(payload, channel, 0, packer)
        return
    view = memoryview(payload)
    for begin in range(0, len(payload), PIECE_BYTES):
        end = begin + PIECE_BYTES
        yield _piece(view[begin:end], channel, _MORE if end < len(payload) else 0, packer)


def _piece(body: bytes | memoryview, channel: int, flags: int, packer: Packer | None) -> bytes:
    packed = packer.pack(body) if packer is not None else None
    if packed is not None:
        body, flags = packed, flags | _PACKED
    return frame(Kind.DATA, body, channel, flags)


class Assembler:
    """Makes messages of the DATA frames of a connection, on which they come one after the other.

    Pieces go to one place that stays: fresh memory for each of them takes longer than all else.
    """

    def __init__(self, limit: int = MESSAGE_BYTES_MAX) -> None:
        self._limit = limit
        self._buffer = bytearray()
        self._bytes = 0
        """So much of the buffer is filled."""

    def add(self, header: Header, body: bytes | memoryview) -> bytes | None:
        """The message that is complete with this frame, if one is."""
        if header.flags & _PACKED:
            body = unpack(body, PIECE_BYTES)
        if not self._bytes and not header.flags & _MORE:
            return bytes(body)
        end = self._bytes + len(body)
        if end > self._limit:
            raise violation(f"message exceeds the limit of {self._limit} bytes")
        # Beyond its end, a bytearray grows by what is assigned.
        self._buffer[self._bytes : end] = body
        self._bytes = end
        return None if header.flags & _MORE else self._taken()

    def _taken(self) -> bytes:
        with memoryview(self._buffer) as view:
            message = bytes(view[: self._bytes])
        self._bytes = 0
        if len(self._buffer) > _KEPT_BYTES:
            self._buffer = bytearray()
        return message


class FrameReader:
    """Finds the frames in a stream of bytes: receive into `space`, then tell `received` how many came."""

    def __init__(self) -> None:
        self._buffer = bytearray(2 * (PIECE_BYTES + HEADER_BYTES))
        self._view = memoryview(self._buffer)
        self._begin = self._end = 0

    @property
    def space(self) -> memoryview:
        """Where the next bytes go; never empty."""
        return self._view[self._end :]

    def received(self, count: int) -> Iterator[tuple[Header, memoryview]]:
        """The frames that are complete now. Their bodies are good until the next one is asked for."""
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
        """What is left of the last frame goes to the front, if the rest of it might not fit behind it."""
        if self._begin == self._end:
            self._begin = self._end = 0
        elif len(self._buffer) - self._begin < PIECE_BYTES + HEADER_BYTES:
            left = self._end - self._begin
            self._view[:left] = self._view[self._begin : self._end]
            self._begin, self._end = 0, left


def _checksum(checked: bytes, body: bytes | memoryview) -> int:
    return zlib.crc32(body, zlib.crc32(checked))


def violation(what: str) -> OperationalError:
    """The error for bytes that no node sends."""
    return OperationalError(f"protocol violation by the peer: {what}", sqlstate="08P01")
