"""Batches are produced on demand, and kept while they may still be requested."""

from __future__ import annotations

import asyncio

import pytest

from duckraft.engine.errors import Error
from duckraft.proxy.quack import batches as module
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.batches import Batches

CHUNKS = list(wire.null_chunks(wire.logical_type("BOOLEAN"), 1))


async def _endless() -> tuple[list[wire.Chunk], bool]:
    return CHUNKS, False


async def _settle() -> None:
    for _ in range(10):
        await asyncio.sleep(0)


def test_prefetch_is_bounded_and_stops_while_too_much_is_unacknowledged(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "UNACKNOWLEDGED_BYTES_MAX", 5 * len(CHUNKS[0].data))

    async def run() -> None:
        batches = Batches()
        filling = asyncio.create_task(batches.fill(_endless))
        await _settle()
        assert batches.count == 2
        asked = [asyncio.create_task(batches.numbered(index)) for index in range(1, 8)]
        await _settle()
        assert [one.done() for one in asked] == [True] * 5 + [False] * 2
        batches.acknowledge(1)
        await _settle()
        assert [one.done() for one in asked] == [True] * 6 + [False]
        with pytest.raises(Error, match="batch 1 does not exist"):
            await batches.numbered(1)
        batches.fail(Error("over"))
        with pytest.raises(Error, match="over"):
            await asked[-1]
        await filling

    asyncio.run(run())
