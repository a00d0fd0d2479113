"""A message connection tolerates arbitrary input from its peer."""

from __future__ import annotations

import asyncio
import queue
import socket
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from random import Random

import pytest
import uvloop

from duckraft.proxy.node.links.frames import Kind, frame, message_frames
from duckraft.proxy.node.links.wire import PeerTraffic, Wire
from tests.faults.fuzz.cases import make_case
from tests.faults.fuzz.nodes import NODES, messages

PATIENCE_S = 30.0


@pytest.fixture
def runner() -> Iterator[asyncio.Runner]:
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        yield runner


async def outcome(data: bytes, *, hangs_up: bool = True) -> tuple[list[tuple[int, bytes]], str]:
    """Return the messages decoded from these bytes, and why the connection ended."""
    arrived: list[tuple[int, bytes]] = []
    lost: asyncio.Future[str] = asyncio.get_running_loop().create_future()
    ours, theirs = socket.socketpair()
    ours.setblocking(False)
    theirs.setblocking(False)
    Wire(ours, PeerTraffic(), 1 << 20, lambda *message: arrived.append(message), lost.set_result)
    with theirs:
        with suppress(OSError):  # The connection may end before everything is sent.
            await asyncio.wait_for(asyncio.get_running_loop().sock_sendall(theirs, data), PATIENCE_S)
            if hangs_up:
                theirs.shutdown(socket.SHUT_WR)
        reason = await asyncio.wait_for(lost, PATIENCE_S)
    return arrived, reason


@pytest.mark.slow
def test_any_input_yields_a_message_or_closes_the_connection(runner: asyncio.Runner) -> None:
    proved = replace(NODES, conversation=messages)
    reasons = set()
    for number in range(300):
        _, reason = runner.run(outcome(b"".join(make_case(proved, 3, number).pieces)))
        reasons.add(reason.partition(":")[0])
    assert reasons == {"connection closed by peer", "protocol violation by the peer"}


def test_an_invalid_length_closes_the_connection_immediately(runner: asyncio.Runner) -> None:
    good, bad = b"".join(message_frames(b"good", 5)), b"\xff" * 4 + frame(Kind.DATA)[4:]
    arrived, reason = runner.run(outcome(good + bad, hangs_up=False))
    assert arrived == [(5, b"good")]
    assert "frame of 4294967295 bytes" in reason


def test_the_send_queue_is_bounded_but_always_accepts_one_message(runner: asyncio.Runner) -> None:
    async def fill() -> tuple[list[bool], list[int]]:
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        arrived: queue.SimpleQueue[int] = queue.SimpleQueue()
        wire = Wire(ours, PeerTraffic(), 1 << 20, lambda *_: None, lambda _: None)
        theirs.setblocking(False)
        taken = [wire.send(1, bytes(4 << 20)), wire.send(1, b"one too many")]
        done = asyncio.Event()

        def arrive(_: int, payload: bytes) -> None:
            arrived.put(len(payload))
            done.set()

        other = Wire(theirs, PeerTraffic(), 1 << 20, arrive, lambda _: None)
        await asyncio.wait_for(done.wait(), PATIENCE_S)
        async with asyncio.timeout(PATIENCE_S):
            # The message may arrive before its sender has noticed that it was the last frame.
            while not wire.send(1, b"room again"):
                await asyncio.sleep(0.001)
            while arrived.qsize() < 2:
                await asyncio.sleep(0.001)
        wire.close()
        other.close()
        taken.append(wire.send(1, b"too late"))
        return taken, [arrived.get(), arrived.get()]

    taken, arrived = runner.run(fill())
    assert taken == [True, False, False]
    assert arrived == [4 << 20, 10]


def test_traffic_is_compressed_on_a_slow_network(runner: asyncio.Runner) -> None:
    async def carry() -> tuple[int, int]:
        ours, theirs = socket.socketpair()
        ours.setblocking(False)
        theirs.setblocking(False)
        contact = PeerTraffic()
        text = Random(1).choices([b"one row, ", b"another row, "], k=400_000)
        payload = b"".join(text)
        wire = Wire(ours, contact, 1 << 30, lambda *_: None, lambda _: None)
        wire.send(1, payload)
        loop = asyncio.get_running_loop()
        received = 0
        while contact.sent_bytes == 0 or received < contact.sent_bytes:
            received += len(await loop.sock_recv(theirs, 1 << 16))
            await asyncio.sleep(0.002)  # This is the network: 32 MB a second at most.
        wire.close()
        theirs.close()
        return len(payload), received

    carried, received = runner.run(carry())
    assert received < carried * 0.8
