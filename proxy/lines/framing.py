"""The line protocol is framed in both directions as lines with binary frames between them.

    00 41 52 57    the marker; no valid line has a zero byte
    8 bytes        the length of the body, little-endian
    the body       an Arrow IPC stream

The result does not depend on how the bytes are chunked. A line or frame over its limit is rejected before it is
buffered. A frame's body is written once, into the memory that Arrow reads it from.

`requests.py` and `batches.py` interpret the messages, and `connection.py` decides who may send frames.
"""

from __future__ import annotations

import struct
import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, NoReturn

from duckraft.engine.errors import OperationalError

if TYPE_CHECKING:
    from duckraft.engine.data_api import Piece

Frame = memoryview
"""A received frame is represented by its body. A line is `bytes`, without its line feed."""

MARKER = b"\0ARW"
_HEADER = struct.Struct("<4sQ")
_SMALL_BYTES = 64 << 10
_MAX_FRAME_BYTES = 64 << 30
"""This limit applies even if lines are unlimited. A greater length must be corrupt."""


def frame_header(body: Sequence[Piece]) -> bytes:
    """Return the header for a frame whose body consists of these pieces."""
    return _HEADER.pack(MARKER, sum(map(len, body)))


class Splitter:
    """A `Splitter` cuts a byte stream into lines and frames. `max_bytes` limits a line's content or a frame's body."""

    def __init__(self, max_bytes: int = sys.maxsize) -> None:
        self.max_bytes = max_bytes
        self._partial = bytearray()
        """This buffers an incomplete line or frame header."""
        self._body: Frame | None = None
        self._filled = 0

    @property
    def is_at_boundary(self) -> bool:
        """Return whether no line or frame is partly received."""
        return not self._partial and self._body is None

    @property
    def is_in_frame(self) -> bool:
        """Return whether a frame is partly received."""
        return self._body is not None or self._partial.startswith(MARKER)

    @property
    def space(self) -> memoryview | None:
        """Return the unfilled part of a frame's body, or None. To avoid a copy, receive into it and call `filled`."""
        return None if self._body is None else self._body[self._filled :]

    def filled(self, count: int) -> list[bytes | Frame]:
        """Record that `count` bytes were written to `space`, and return the frame if it is now complete."""
        self._filled += count
        body = self._body
        if body is None or self._filled < len(body):
            return []
        self._body, self._filled = None, 0
        return [body]

    def feed(self, data: bytes) -> list[bytes | Frame]:
        """Return the lines and frames that these bytes complete. Raises OperationalError (54000) if one is too long."""
        if self._partial and MARKER.startswith(self._partial[: len(MARKER)]):
            data = bytes(self._partial) + data
            self._partial.clear()
        found: list[bytes | Frame] = []
        at = 0
        while at < len(data):
            if (space := self.space) is not None:
                count = min(len(space), len(data) - at)
                space[:count] = memoryview(data)[at : at + count]
                found += self.filled(count)
                at += count
            elif self._partial or not MARKER.startswith(data[at : at + len(MARKER)]):
                end = data.find(b"\n\0", at) + 1 or len(data)
                found += self._lines(data[at:end])
                at = end
            elif len(data) - at < _HEADER.size:
                self._partial += data[at:]
                break
            else:
                self._body = self._allocate(_HEADER.unpack_from(data, at)[1])
                found += self.filled(0)  # An empty body is complete already.
                at += _HEADER.size
        return found

    def _lines(self, data: bytes) -> list[bytes]:
        """Return the lines that these bytes complete, and buffer the rest. Raises if a line is too long."""
        *lines, rest = data.split(b"\n")
        if lines and self._partial:
            lines[0] = b"".join((self._partial, lines[0]))
            self._partial.clear()
        if (
            len(self._partial) + len(rest) > self.max_bytes
            or max(map(len, lines), default=0) > self.max_bytes
        ):
            self._refuse_line()
        self._partial += rest
        return lines

    def _refuse_line(self) -> NoReturn:
        """Discard the partial line, and raise OperationalError (54000) because it exceeds the size limit."""
        self._partial.clear()
        raise OperationalError(
            f"line exceeds the limit of {self.max_bytes:,} bytes",
            sqlstate="54000",
            hint="Send values as parameters of several statements.",
        )

    def _allocate(self, length: int) -> Frame:
        """Allocate the buffer for a frame's body. Raises OperationalError if it exceeds the limit or memory."""
        limit = min(self.max_bytes, _MAX_FRAME_BYTES)
        if length > limit:
            raise OperationalError(
                f"a frame of {length:,} bytes exceeds the limit of {limit:,} bytes",
                sqlstate="54000",
                hint="The sender must split its rows into smaller frames.",
            )
        if length <= _SMALL_BYTES:
            return memoryview(bytearray(length))
        # A new bytearray is zeroed, and its page faults cost three times as much as receiving. Arrow's allocator reuses
        # pages and does not touch them, so a header without its body takes no memory.
        import pyarrow as pa

        try:
            return memoryview(pa.allocate_buffer(length)).cast("B")
        except MemoryError:
            raise OperationalError(
                f"out of memory for a frame of {length:,} bytes", sqlstate="53200"
            ) from None
