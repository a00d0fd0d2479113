"""The rows of one statement on their way to a client that asks for many batches at once. In the event loop.

Promises: batch n is the same whenever it is asked for, until it is acknowledged. Few are made beyond those that were
asked for, and none while too much is not acknowledged. Who waits for one needs no thread.
Leaves to others: making a batch (`rows.py`), in which thread (`attachment.py`).
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from duckraft.engine.errors import OperationalError

from .wire import Chunk

_AHEAD = 2
"""So many are made while those before them travel."""
KEPT_BYTES = 256 << 20
"""As DuckDB's own server. A client acknowledges with the request that it sends for each batch that it has used."""


class Batches:
    """Numbered from 1."""

    def __init__(self) -> None:
        self.count = 0
        """How many were made."""
        self._kept: dict[int, list[Chunk]] = {}
        self._kept_bytes = 0
        self._asked = 0
        self._given: set[int] = set()
        """Those of the kept ones that the client has got."""
        self._is_whole = False
        self._failure: Exception | None = None
        self._changed = asyncio.Event()

    @property
    def is_done(self) -> bool:
        """Whether the client has got all that it will ever get."""
        return self._failure is not None or (self._is_whole and len(self._given) == len(self._kept))

    async def fill(self, make: Callable[[], Awaitable[tuple[list[Chunk], bool]]]) -> None:
        """Have batches made as they are wanted. make: gives the next one, and whether it is the last; it may raise."""
        while not self._is_whole:
            while self._failure is None and not self._has_room():
                await self._changed.wait()
            if self._failure is not None:
                return
            self.add(*await make())

    def add(self, chunks: list[Chunk], is_last: bool) -> None:
        """One more is there, unless it has no chunks."""
        if self._failure is not None:
            return
        if chunks:
            self.count += 1
            self._kept[self.count] = chunks
            self._kept_bytes += _size(chunks)
        self._is_whole = is_last
        self._tell()

    def fail(self, error: Exception) -> None:
        """Whoever asks from now on, or waits, gets this error or an earlier one."""
        self._failure = self._failure or error
        self._kept.clear()
        self._tell()

    async def numbered(self, index: int) -> list[Chunk]:
        """A batch, once it is there; no chunks if there are fewer. Raises what the rows have failed with."""
        self._asked = max(self._asked, index)
        self._tell()
        while index > self.count and not self._is_whole and self._failure is None:
            await self._changed.wait()
        if self._failure is not None:
            raise self._failure
        if index > self.count:
            return []
        if index not in self._kept:
            raise OperationalError(
                f"batch {index} does not exist or was already acknowledged", sqlstate="08P01"
            )
        self._given.add(index)
        return self._kept[index]

    async def following(self) -> tuple[int, list[Chunk]]:
        """The first batch that nobody has asked for, and its number. It is given out once."""
        index = self._asked + 1
        chunks = await self.numbered(index)
        self._free([index] if chunks else [])
        return index, chunks

    def acknowledge(self, last: int) -> None:
        """The client has all batches up to this one, as far as it has got them."""
        self._free([index for index in self._given if index <= last])

    def _free(self, indexes: list[int]) -> None:
        for index in indexes:
            self._given.discard(index)
            self._kept_bytes -= _size(self._kept.pop(index, []))
        self._tell()

    def _has_room(self) -> bool:
        return self.count < self._asked + _AHEAD and self._kept_bytes < KEPT_BYTES

    def _tell(self) -> None:
        self._changed.set()
        self._changed.clear()


def _size(chunks: list[Chunk]) -> int:
    return sum(len(chunk.data) for chunk in chunks)
