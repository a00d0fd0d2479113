"""This benchmark measures the transport between nodes, using two local processes without a database."""

from __future__ import annotations

import multiprocessing
import os
import queue
import threading
import time
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection

import click

from duckraft.proxy.address import Address
from duckraft.proxy.node.links.identity import Credentials, NodeIdentity
from duckraft.proxy.node.links.links import Links
from duckraft.proxy.node.links.services import Peer

from .measure import median_and_p99_us

_CREDENTIALS = Credentials(b"the secret of the benchmark")
_LONG_BYTES = 16 << 20
_LONG_MESSAGES = 40
_PIECES = 1000
_TIMEOUT_S = 30.0
_ECHO, _ACKNOWLEDGE = 1, 2
"""On these channels, the peer echoes a message or sends a short acknowledgment."""


def run(iterations: int, busy: bool) -> None:
    """Print the latency of short messages and requests, and the throughput of large ones.

    With `busy`, the peer also runs a CPU-bound Python thread.
    """
    ours, theirs = multiprocessing.Pipe()
    other = multiprocessing.get_context("spawn").Process(target=_run_peer, args=(theirs, busy))
    other.start()
    answers: queue.SimpleQueue[bytes] = queue.SimpleQueue()
    with Links(_identity(1), _CREDENTIALS) as links:
        for channel in (_ECHO, _ACKNOWLEDGE):
            links.on_message(channel, lambda _, payload: answers.put(payload))
        ours.send(str(links.listen(Address("127.0.0.1", 0))))
        links.learn(2, ours.recv())
        while not links.states()[0].is_connected:
            time.sleep(0.01)

        def ask() -> None:
            list(links.ask(2, "echo", b"x", _TIMEOUT_S))

        def exchange() -> None:
            links.send(2, _ECHO, bytes(100))
            answers.get(timeout=_TIMEOUT_S)

        times = {"100 bytes and back": _times(exchange, iterations), "request": _times(ask, iterations // 10)}
        click.echo(f"{median_and_p99_us(times)}\n")
        click.echo(f"long messages  {_send_throughput(links, answers):6.0f} MB/s")
        click.echo(f"long answer    {_reply_throughput(links):6.0f} MB/s")
        ours.send("done")
    other.join()


def _run_peer(pipe: Connection, busy: bool) -> None:
    """Run the peer node, which answers messages and requests, until told to stop. It has its own process."""
    with Links(_identity(2), _CREDENTIALS) as links:
        links.on_message(_ECHO, lambda sender, payload: links.send(sender, _ECHO, payload))
        links.on_message(_ACKNOWLEDGE, lambda sender, _: links.send(sender, _ACKNOWLEDGE, b"here"))
        links.serve("echo", lambda _, request: [request])
        links.serve("stream", _stream)
        if busy:
            threading.Thread(target=_compute, daemon=True).start()
        links.learn(1, pipe.recv())
        pipe.send(str(links.listen(Address("127.0.0.1", 0))))
        pipe.recv()


def _stream(_peer: Peer, _request: bytes) -> Iterator[bytes]:
    piece = os.urandom(1 << 20)
    return (piece for _ in range(_PIECES))


def _compute() -> None:
    """Keep the interpreter busy."""
    number = 0
    while True:
        number += 1


def _identity(number: int) -> NodeIdentity:
    return NodeIdentity("bench", number, f"n{number}", f"directory {number}")


def _times(call: Callable[[], None], count: int) -> list[float]:
    """Call a function repeatedly, and return the duration of each call in seconds."""
    times = []
    for _ in range(count):
        start = time.perf_counter()
        call()
        times.append(time.perf_counter() - start)
    return times


def _send_throughput(links: Links, answers: queue.SimpleQueue[bytes]) -> float:
    """Return the throughput of large messages in MB/s, sending two ahead of the one being acknowledged."""
    message = os.urandom(_LONG_BYTES)
    start = time.perf_counter()
    for number in range(_LONG_MESSAGES + 2):
        if number < _LONG_MESSAGES:
            links.send(2, _ACKNOWLEDGE, message)
        if number >= 2:
            answers.get(timeout=_TIMEOUT_S)
    return _LONG_MESSAGES * _LONG_BYTES / 1e6 / (time.perf_counter() - start)


def _reply_throughput(links: Links) -> float:
    """Return the throughput of a streamed reply in MB/s."""
    start = time.perf_counter()
    size = sum(len(piece) for piece in links.ask(2, "stream", b"", _TIMEOUT_S))
    return size / 1e6 / (time.perf_counter() - start)
