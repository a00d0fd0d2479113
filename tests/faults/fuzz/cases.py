"""A fuzz case is a mutated client conversation, with a way to send it and to disconnect.

A case depends only on its protocol, the seed and its number, so a failing one can be reproduced. `postgres.py` and
`lines.py` generate the valid conversations, and `runner.py` runs the cases against a server.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import pairwise
from random import Random
from typing import Protocol

MAX_CASE_BYTES = 8 << 20
_MAX_WRITES = 50


class Ending(Enum):
    """An `Ending` is what the client does after it has sent everything."""

    WAIT = "waits for answers, then closes its side"
    HALF_OPEN = "closes its side at once, and reads what comes"
    RESET = "resets the connection"
    HOLD = "says nothing more, and stays"


class Witness(Protocol):
    """A `Witness` is a well-behaved client that checks the server while it is being fuzzed."""

    def check(self, random: Random) -> None:
        """Send requests with known results, and raise AssertionError if a response is wrong."""

    def close(self) -> None:
        """Close the connection."""


@dataclass(frozen=True, slots=True)
class Dialect:
    """This describes a wire protocol to the fuzzer.

    - `conversation` generates a valid sequence of messages.
    - `cheap` is a message that costs the server almost nothing.
    - `noise` generates something that only looks like a message.
    - `spoiled` corrupts a message, for example with a wrong length or number.
    - `witness` connects a well-behaved client, given a host, a port and a possibly empty password.
    """

    name: str
    conversation: Callable[[Random], list[bytes]]
    cheap: bytes
    noise: Callable[[Random], bytes]
    spoiled: Callable[[Random, bytes], bytes]
    witness: Callable[[str, int, str], Witness]


@dataclass(frozen=True, slots=True)
class Case:
    """A `Case` sends each of its `pieces` in one write, with `pause_s` between them.

    `address` is the client's loopback address. It varies, because the server blocks an address after failed logins.
    """

    number: int
    pieces: tuple[bytes, ...]
    pause_s: float
    ending: Ending
    address: str


def make_case(dialect: Dialect, seed: int, number: int) -> Case:
    """Generate the fuzz case that a protocol, a seed and a case number determine."""
    random = Random(f"{dialect.name} {seed} {number}")
    messages = dialect.conversation(random)
    for _ in range(random.choice((0, 1, 1, 1, 2, 3))):
        messages = random.choices(list(_MUTATIONS), list(_MUTATIONS.values()))[0](random, dialect, messages)
    data = b"".join(messages)[:MAX_CASE_BYTES]
    if random.random() < 0.2:
        data = data[: random.randrange(len(data) + 1)]
    pieces, pause_s = _split_into_writes(random, data, messages)
    ending = random.choices(list(Ending), (60, 20, 15, 5))[0]
    address = f"127.0.{random.randrange(1, 256)}.{random.randrange(1, 256)}"
    return Case(number, pieces, pause_s, ending, address)


def _split_into_writes(
    random: Random, data: bytes, messages: Sequence[bytes]
) -> tuple[tuple[bytes, ...], float]:
    how = random.random()
    if how < 0.6 or len(messages) > _MAX_WRITES:
        return (data,), 0.0
    if how < 0.75:  # Send one message at a time, like a client that waits for responses.
        return tuple(messages), 0.002
    if how < 0.9:
        edges = [
            0,
            *sorted(random.randrange(len(data) + 1) for _ in range(random.randrange(1, 6))),
            len(data),
        ]
        return tuple(data[begin:end] for begin, end in pairwise(edges)), 0.001
    slow = min(len(data), random.randrange(1, 40))  # Start byte by byte, as in a Slowloris attack.
    return (*(data[at : at + 1] for at in range(slow)), data[slow:]), 0.001


def _flip_bits(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    flipped = bytearray(messages[at])
    for _count in range(random.randrange(1, 9) if flipped else 0):
        flipped[random.randrange(len(flipped))] ^= 1 << random.randrange(8)
    return [*messages[:at], bytes(flipped), *messages[at + 1 :]]


def _truncate(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    return [*messages[:at], messages[at][: random.randrange(len(messages[at]) + 1)], *messages[at + 1 :]]


def _repeat(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    times = random.choice((2, 2, 3, 20))
    return [*messages[:at], *[messages[at]] * times, *messages[at + 1 :]]


def _flood(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    """Insert a burst of cheap messages, to overflow the server's message queue."""
    at = _random_index(random, messages)
    return [*messages[: at + 1], *[dialect.cheap] * random.choice((100, 5000)), *messages[at + 1 :]]


def _reorder(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    shuffled = list(messages)
    random.shuffle(shuffled)
    return shuffled


def _drop(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    return [*messages[:at], *messages[at + 1 :]] or [b""]


def _insert_noise(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    return [*messages[:at], dialect.noise(random), *messages[at:]]


def _insert_bytes(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    return [*messages[:at], random.randbytes(random.choice((1, 4, 16, 300, 20_000))), *messages[at:]]


def _corrupt(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _random_index(random, messages)
    return [*messages[:at], dialect.spoiled(random, messages[at]), *messages[at + 1 :]]


def _splice(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    """Truncate a conversation after a random message, and append a new conversation."""
    return [*messages[: _random_index(random, messages) + 1], *dialect.conversation(random)]


def _random_index(random: Random, messages: Sequence[bytes]) -> int:
    return random.randrange(len(messages))


_MUTATIONS: dict[Callable[[Random, Dialect, list[bytes]], list[bytes]], int] = {
    _flip_bits: 4,
    _truncate: 3,
    _repeat: 1,
    _flood: 1,
    _reorder: 2,
    _drop: 2,
    _insert_noise: 4,
    _insert_bytes: 1,
    _corrupt: 5,
    _splice: 1,
}
"""This maps each mutation of a conversation to its relative frequency."""
