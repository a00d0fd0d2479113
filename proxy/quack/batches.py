"""A buffer holds a statement's result batches for a client that fetches many concurrently.

It runs on the event loop, so waiting for a batch needs no thread. A batch can be fetched repeatedly until it is
acknowledged. Only a few batches are prefetched, and none while too many bytes are unacknowledged. `rows.py` produces
the batches, in the worker of `attachment.py`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from duckraft.engine.errors import OperationalError

from .wire import Chunk

_PREFETCH_BATCHES = 2
"""This many batches are prefetched while earlier ones are in transit."""
UNACKNOWLEDGED_BYTES_MAX = 256 << 20
"""This limits unacknowledged bytes, as in DuckDB's server. Each fetch acknowledges the batches consumed."""


class Batches:
    """`Batches` holds the result batches of one statement, numbered from 1."""

    def __init__(self) -> None:
        self.count = 0
        """This counts the batches produced so far."""
        self._buffered: dict[int, list[Chunk]] = {}
        self._buffered_bytes = 0
        self._highest_requested = 0
        self._delivered: set[int] = set()
        """These buffered batches have been delivered to the client."""
        self._is_complete = False
        self._failure: Exception | None = None
        self._changed = asyncio.Event()

    @property
    def is_done(self) -> bool:
        """Return whether all batches have been delivered or the statement has failed."""
        return self._failure is not None or (
            self._is_complete and len(self._delivered) == len(self._buffered)
        )

    async def fill(self, make: Callable[[], Awaitable[tuple[list[Chunk], bool]]]) -> None:
        """Fill the buffer with result batches, staying a few ahead of the client, until the result ends or fails.

        `make` returns the next batch and whether it is the last, or raises.
        """
        while not self._is_complete:
            while self._failure is None and not self._may_produce():
                await self._changed.wait()
            if self._failure is not None:
                return
            self.add(*await make())

    def add(self, chunks: list[Chunk], is_last: bool) -> None:
        """Append a batch unless `chunks` is empty, and record whether the result is complete."""
        if self._failure is not None:
            return
        if chunks:
            self.count += 1
            self._buffered[self.count] = chunks
            self._buffered_bytes += _size(chunks)
        self._is_complete = is_last
        self._notify()

    def fail(self, error: Exception) -> None:
        """Fail all current and future fetches with `error`, or with an earlier error if there is one."""
        self._failure = self._failure or error
        self._buffered.clear()
        self._notify()

    async def numbered(self, index: int) -> list[Chunk]:
        """Wait for batch `index` and return it, or no chunks if it is past the end. Raises the statement's error."""
        self._highest_requested = max(self._highest_requested, index)
        self._notify()
        while index > self.count and not self._is_complete and self._failure is None:
            await self._changed.wait()
        if self._failure is not None:
            raise self._failure
        if index > self.count:
            return []
        if index not in self._buffered:
            raise OperationalError(
                f"batch {index} does not exist or was already acknowledged", sqlstate="08P01"
            )
        self._delivered.add(index)
        return self._buffered[index]

    async def fetch_next(self) -> tuple[int, list[Chunk]]:
        """Wait for the next result batch, remove it from the buffer, and return its number and chunks.

        At the end of the result there are no chunks.
        """
        index = self._highest_requested + 1
        chunks = await self.numbered(index)
        self._free([index] if chunks else [])
        return index, chunks

    def acknowledge(self, last: int) -> None:
        """Release the delivered batches up to and including number `last`."""
        self._free([index for index in self._delivered if index <= last])

    def _free(self, indexes: list[int]) -> None:
        """Drop these batches from the buffer, and wake the producer, which may now have room."""
        for index in indexes:
            self._delivered.discard(index)
            self._buffered_bytes -= _size(self._buffered.pop(index, []))
        self._notify()

    def _may_produce(self) -> bool:
        """Return whether the prefetch window and the limit on unacknowledged bytes allow another batch."""
        return (
            self.count < self._highest_requested + _PREFETCH_BATCHES
            and self._buffered_bytes < UNACKNOWLEDGED_BYTES_MAX
        )

    def _notify(self) -> None:
        """Wake the producer and all waiting fetches, so that they check the buffer again."""
        self._changed.set()
        self._changed.clear()


def _size(chunks: list[Chunk]) -> int:
    """Return the total bytes of a batch's encoded chunks."""
    return sum(len(chunk.data) for chunk in chunks)
