"""Cases of bad input: a good conversation of a client, spoiled, and a way to deliver and to end it.

Promises: a case depends on its protocol, the seed and its number alone, so that one that finds something can be run
again. Leaves to others: good conversations (`postgres.py`, `lines.py`), running cases against a server (`runner.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum
from itertools import pairwise
from random import Random
from typing import Protocol

MAX_CASE_BYTES = 8 << 20
_MOST_WRITES = 50


class Ending(Enum):
    """What the client does when it has sent everything."""

    WAIT = "waits for answers, then closes its side"
    HALF_OPEN = "closes its side at once, and reads what comes"
    RESET = "resets the connection"
    HOLD = "says nothing more, and stays"


class Witness(Protocol):
    """A client that behaves, beside those that do not."""

    def check(self, random: Random) -> None:
        """Do something, and raise AssertionError if the answer is wrong."""

    def close(self) -> None:
        """Hang up."""


@dataclass(frozen=True, slots=True)
class Dialect:
    """What the fuzzer has to know of a protocol.

    conversation: a good one, as messages. cheap: a message that takes next to nothing. noise: something that looks like
    a message. spoiled: the message with a wrong length or number. witness: connects to a host and a port, with a
    password or none.
    """

    name: str
    conversation: Callable[[Random], list[bytes]]
    cheap: bytes
    noise: Callable[[Random], bytes]
    spoiled: Callable[[Random, bytes], bytes]
    witness: Callable[[str, int, str], Witness]


@dataclass(frozen=True, slots=True)
class Case:
    """pieces: what is sent, in as many writes. pause_s: between them. address: of the client, on the loopback.

    The address is not always the same, since one whose log-ins fail is kept out.
    """

    number: int
    pieces: tuple[bytes, ...]
    pause_s: float
    ending: Ending
    address: str


def make_case(dialect: Dialect, seed: int, number: int) -> Case:
    """The case of this number."""
    random = Random(f"{dialect.name} {seed} {number}")
    messages = dialect.conversation(random)
    for _ in range(random.choice((0, 1, 1, 1, 2, 3))):
        messages = random.choices(list(_SPOILERS), list(_SPOILERS.values()))[0](random, dialect, messages)
    data = b"".join(messages)[:MAX_CASE_BYTES]
    if random.random() < 0.2:
        data = data[: random.randrange(len(data) + 1)]
    pieces, pause_s = _cut(random, data, messages)
    ending = random.choices(list(Ending), (60, 20, 15, 5))[0]
    address = f"127.0.{random.randrange(1, 256)}.{random.randrange(1, 256)}"
    return Case(number, pieces, pause_s, ending, address)


def _cut(random: Random, data: bytes, messages: Sequence[bytes]) -> tuple[tuple[bytes, ...], float]:
    how = random.random()
    if how < 0.6 or len(messages) > _MOST_WRITES:
        return (data,), 0.0
    if how < 0.75:  # One message after the other, as a client that waits for answers.
        return tuple(messages), 0.002
    if how < 0.9:
        edges = [
            0,
            *sorted(random.randrange(len(data) + 1) for _ in range(random.randrange(1, 6))),
            len(data),
        ]
        return tuple(data[begin:end] for begin, end in pairwise(edges)), 0.001
    slow = min(len(data), random.randrange(1, 40))  # Byte by byte, as a slow loris.
    return (*(data[at : at + 1] for at in range(slow)), data[slow:]), 0.001


def _flip_bits(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    flipped = bytearray(messages[at])
    for _count in range(random.randrange(1, 9) if flipped else 0):
        flipped[random.randrange(len(flipped))] ^= 1 << random.randrange(8)
    return [*messages[:at], bytes(flipped), *messages[at + 1 :]]


def _cut_short(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    return [*messages[:at], messages[at][: random.randrange(len(messages[at]) + 1)], *messages[at + 1 :]]


def _repeat(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    times = random.choice((2, 2, 3, 20))
    return [*messages[:at], *[messages[at]] * times, *messages[at + 1 :]]


def _flood(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    """More messages than may wait."""
    at = _any(random, messages)
    return [*messages[: at + 1], *[dialect.cheap] * random.choice((100, 5000)), *messages[at + 1 :]]


def _reorder(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    shuffled = list(messages)
    random.shuffle(shuffled)
    return shuffled


def _drop(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    return [*messages[:at], *messages[at + 1 :]] or [b""]


def _insert_noise(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    return [*messages[:at], dialect.noise(random), *messages[at:]]


def _insert_bytes(random: Random, _: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    return [*messages[:at], random.randbytes(random.choice((1, 4, 16, 300, 20_000))), *messages[at:]]


def _spoil(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    at = _any(random, messages)
    return [*messages[:at], dialect.spoiled(random, messages[at]), *messages[at + 1 :]]


def _mix(random: Random, dialect: Dialect, messages: list[bytes]) -> list[bytes]:
    """Go on with another conversation, wherever this one stands."""
    return [*messages[: _any(random, messages) + 1], *dialect.conversation(random)]


def _any(random: Random, messages: Sequence[bytes]) -> int:
    return random.randrange(len(messages))


_SPOILERS: dict[Callable[[Random, Dialect, list[bytes]], list[bytes]], int] = {
    _flip_bits: 4,
    _cut_short: 3,
    _repeat: 1,
    _flood: 1,
    _reorder: 2,
    _drop: 2,
    _insert_noise: 4,
    _insert_bytes: 1,
    _spoil: 5,
    _mix: 1,
}
"""What is done to conversations, and how often beside the others."""
