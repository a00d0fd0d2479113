"""A wire is a message connection between two nodes. The event loop reads it; any thread may write.

The sending thread writes a short message directly to the socket, which avoids a trip through the event loop. Whatever
the socket does not accept at once is queued, and the loop sends it in batches.

Sending never blocks or raises. The queue is bounded, and refuses messages when it is full. Each message arrives whole
and once, or else the connection ends. `link.py` and `links.py` establish the connections.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial

from duckraft.engine.errors import Error
from duckraft.engine.lazy import dataclass

from .compression import Compressor
from .frames import MESSAGE_BYTES_MAX, Assembler, FrameReader, Header, Kind, frame, message_frames, violation

SHORT_BYTES = 16 << 10
"""Longer messages have a connection of their own."""
_BATCH_BYTES = 1 << 16
"""Frames are coalesced up to this size."""
_MESSAGE_COST_BYTES = 500
"""Each queued message is charged this overhead, so that the limit also bounds many short messages."""
_PING = bytes(8)

log = logging.getLogger("duckraft.node")


@dataclass(slots=True)
class PeerTraffic:
    """A `PeerTraffic` holds the traffic statistics of one peer. `heard_at` is a `time.monotonic` value.

    `dropped` counts the messages that could not be sent. Concurrent threads may lose a few increments.
    """

    heard_at: float | None = None
    dropped: int = 0
    sent_bytes: int = 0


class Wire:
    """A `Wire` owns the socket of a message connection. It must be created on the event loop.

    `on_message` receives each channel and payload on the event loop. `on_lost` is called once, with the reason.
    """

    def __init__(
        self,
        sock: socket.socket,
        contact: PeerTraffic,
        waiting_bytes_max: int,
        on_message: Callable[[int, bytes], None],
        on_lost: Callable[[str], None],
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self._socket = sock
        self._contact = contact
        self._waiting_bytes_max = waiting_bytes_max
        self._on_message = on_message
        self._on_lost = on_lost
        self._reader = FrameReader()
        self._assembler = Assembler()
        self._compressor = Compressor()
        self._lock = threading.Lock()
        """This lock guards the attributes below."""
        self._waiting: deque[tuple[int, Iterator[bytes]]] = deque()
        """This queue holds each message's size and the frames that are still to be generated from it."""
        self._waiting_bytes = 0
        self._unsent = memoryview(b"")
        """These bytes are written to the socket next."""
        self._is_watched = False
        """This is True while the event loop waits for the socket to become writable."""
        self._closed = False
        contact.heard_at = time.monotonic()
        self._loop.add_reader(sock, self._readable)

    def send(self, channel: int, payload: bytes) -> bool:
        """Send or queue a message, from any thread. Return False if it was dropped."""
        if len(payload) > MESSAGE_BYTES_MAX:
            log.error("message of %d bytes exceeds the size limit", len(payload))
            return False
        return self._send(len(payload), message_frames(payload, channel, self._compressor))

    def ping(self) -> None:
        """Send a PING frame. The reply updates the time at which the peer was last heard from."""
        self._send_frame(frame(Kind.PING, _PING))

    def close(self, reason: str = "closed") -> None:
        """Close the connection. This is idempotent, and must be called on the event loop."""
        with self._lock:
            if self._closed:
                return
            self._closed = True
            self._waiting.clear()
            self._unsent = memoryview(b"")
        self._loop.remove_reader(self._socket)
        self._loop.remove_writer(self._socket)
        self._socket.close()
        self._on_lost(reason)

    def _send_frame(self, data: bytes) -> None:
        """Send or queue an encoded control frame, such as a ping. It is dropped if the queue is full."""
        self._send(len(data), iter((data,)))

    def _send(self, size: int, frames: Iterator[bytes]) -> bool:
        """Queue a message's frames, writing a short one at once. Return False if the wire is closed or full."""
        is_short = size <= SHORT_BYTES
        size += _MESSAGE_COST_BYTES
        with self._lock:
            is_full = self._waiting and self._waiting_bytes + size > self._waiting_bytes_max
            if self._closed or is_full:
                return False
            self._waiting.append((size, frames))
            self._waiting_bytes += size
            if not self._is_watched and not (is_short and self._write()):
                self._is_watched = True
                self._in_loop(self._watch)
        return True

    def _in_loop(self, call: Callable[[], None]) -> None:
        """Schedule a call on the event loop from any thread. It is dropped if the loop has ended."""
        with suppress(RuntimeError):  # The event loop may end at this moment, and the connection with it.
            self._loop.call_soon_threadsafe(call)

    def _write(self) -> bool:
        """Send one batch without blocking, and return whether nothing is left. The caller holds the lock."""
        if not self._unsent:
            self._unsent = self._next_batch()
        size = len(self._unsent)
        if not size:
            return True
        try:
            sent = self._socket.send(self._unsent)
        except BlockingIOError:
            sent = 0
        except OSError as error:
            self._in_loop(partial(self.close, _reason(error)))
            return True
        self._unsent = self._unsent[sent:]
        self._contact.sent_bytes += sent
        self._compressor.sent(sent, time.monotonic(), blocked=sent < size)
        return not self._unsent and not self._waiting

    def _next_batch(self) -> memoryview:
        """Dequeue the next batch: several short frames or one long frame."""
        gathered: list[bytes] = []
        size = 0
        while self._waiting and size < _BATCH_BYTES:
            message_bytes, frames = self._waiting[0]
            piece = next(frames, None)
            if piece is None:
                self._waiting.popleft()
                self._waiting_bytes -= message_bytes
            else:
                gathered.append(piece)
                size += len(piece)
        return memoryview(gathered[0] if len(gathered) == 1 else b"".join(gathered))

    def _watch(self) -> None:
        """Have the event loop call `_writable` when the socket can accept more data."""
        if not self._closed:
            self._loop.add_writer(self._socket, self._writable)

    def _writable(self) -> None:
        """Send the next queued batch, and stop watching the socket once the queue is empty."""
        with self._lock:
            if not self._write():
                return
            self._compressor.idle()
            self._is_watched = False
            self._loop.remove_writer(self._socket)

    def _readable(self) -> None:
        """Receive from the socket and handle each complete frame. Close the wire on EOF or an error."""
        try:
            count = self._socket.recv_into(self._reader.space)
        except BlockingIOError:
            return
        except OSError as error:
            self.close(_reason(error))
            return
        if not count:
            self.close("connection closed by peer")
            return
        self._contact.heard_at = time.monotonic()
        try:
            for header, body in self._reader.received(count):
                self._handle_frame(header, body)
        except Error as error:
            self.close(error.message)

    def _handle_frame(self, header: Header, body: memoryview) -> None:
        """Handle a received frame: deliver a completed message or answer a ping. Raises OperationalError (08P01)."""
        if header.kind is Kind.DATA:
            message = self._assembler.add(header, body)
            if message is not None:
                self._on_message(header.channel, message)
        elif header.kind is Kind.PING and len(body) == len(_PING):
            self._send_frame(frame(Kind.PONG, body))
        elif header.kind is not Kind.PONG or len(body) != len(_PING):
            raise violation(f"unexpected {header.kind.name} of {len(body)} bytes in the message stream")


def _reason(error: OSError) -> str:
    """Return the operating system's text for a socket error."""
    return error.strerror or str(error)
