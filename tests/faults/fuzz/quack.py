"""This fuzzer tests the Quack decoder without a server: `python -m tests.faults.fuzz.quack --cases 1000000 --seed 1`.

Each case is a mutated real message. Decoding it must raise a duckraft error, or yield valid Arrow rows that DuckDB
accepts or rejects without an internal error.
"""

from __future__ import annotations

import sys
import time
import traceback
from functools import cache
from random import Random

import click

from duckraft.engine.errors import Error
from duckraft.proxy.quack import wire
from duckraft.proxy.quack.wire.serial import unsigned
from tests.proxy.quack.wire.capture_files import COLUMNS, MESSAGES, column_chunk
from tests.proxy.quack.wire.round_trip import ODD_VALUES, arrived, forget_instance, query_chunks

_SEED_BYTES_MAX = 2000
_NUMBERS = (0, 1, 2, 3, 4, 127, 128, 255, 2048, 2049, 100_000, 2**31, 2**32 - 1, 2**63, 2**64 - 1)
_FORMS = ("5a0002", "5a0003 5b000c 010000000000000002000000 5c0003", "5a0004 5b0001 5c0001 ffff")
"""These bytes begin a constant vector, a dictionary vector of three rows, and a sequence vector."""


@cache
def _seeds() -> list[tuple[bytes, int]]:
    """Return the seed corpus: valid requests, each with its protocol version."""
    seeds = [
        (one.body, one.version)
        for one in MESSAGES
        if one.is_request and (b"\x65\0" in one.body or one.version > 1)
    ]
    chunks = [(version, column_chunk(item)) for version, item in COLUMNS]
    chunks += [(3, *query_chunks(f"SELECT {value} FROM range(3)", 3)) for value in ODD_VALUES]
    for version, data in chunks:
        chunk = wire.Chunk(3, data)
        request = (
            wire.AppendRequest("", "t", chunk) if version == 1 else wire.SendDataRequest("s", [chunk], 1)
        )
        seeds.append((wire.encode(request, version), version))
    return [seed for seed in seeds if len(seed[0]) < _SEED_BYTES_MAX]


def mutated_message(random: Random) -> tuple[bytes, int]:
    """Return a randomly mutated request, and the protocol version with which to decode it."""
    body, version = random.choice(_seeds())
    data = bytearray(body)
    for _ in range(random.choice((1, 1, 1, 2, 4))):
        at = random.randrange(len(data))
        match random.randrange(7):
            case 0 | 1:
                data[at] ^= 1 << random.randrange(8)
            case 2:
                data[at] = random.choice((0, 1, 0x7F, 0x80, 0xFF))
            case 3:  # A zero byte usually precedes the value of a field.
                at = data.find(0, at) + 1
                data[at : at + 1] = unsigned(random.choice(_NUMBERS))
            case 4:
                at = max(data.find(b"\x64\0\1", at), 0)
                data[at:at] = bytes.fromhex(random.choice(_FORMS))
            case 5:
                other, _ = random.choice(_seeds())
                start = random.randrange(len(other))
                data[at : at + random.randrange(20)] = other[start : start + random.randrange(1, 40)]
            case _:
                del data[at + 1 : at + random.choice((2, 3, 9, len(data)))]
    return bytes(data), version


def check_message(body: bytes, version: int) -> list[wire.ReadChunk] | None:
    """Decode a request and return its validated chunks, or None if it is cleanly rejected. Any exception is a bug."""
    try:
        request = wire.decode_request(body, version)
        is_append = isinstance(request, wire.AppendRequest)
        chunks = [request.chunk] if is_append else list(getattr(request, "chunks", ()))
    except Error as error:
        if error.sqlstate not in ("08P01", "54000", "0A000"):
            raise
        return None
    for chunk in chunks:
        # DuckDB allows the time 24:00:00, which Arrow's full validation rejects.
        chunk.batch.validate(full="time64" not in str(chunk.batch.schema))
    return chunks


def _check_in_duckdb(chunk: wire.ReadChunk) -> None:
    try:
        arrived([chunk.data], "COLUMNS(*)::VARCHAR")
    except Error as error:
        if error.sqlstate.startswith("XX"):
            raise


@click.command()
@click.option("--cases", default=100_000, show_default=True, type=click.IntRange(min=1))
@click.option("--seed", default=1, show_default=True)
def main(cases: int, seed: int) -> None:
    """Decode mutated messages, and print each that is mishandled; exit 1 if there is any."""
    accepted = findings = 0
    slowest_s = 0.0
    for number in range(cases):
        body, version = mutated_message(Random(f"{seed} {number}"))
        begin = time.perf_counter()
        try:
            chunks = check_message(body, version)
            accepted += chunks is not None
            for chunk in chunks or ():
                _check_in_duckdb(chunk)
        except Exception:
            forget_instance()
            findings += 1
            click.echo(f"case {number}, version {version}: {body.hex()}\n{traceback.format_exc(-3)}")
        slowest_s = max(slowest_s, time.perf_counter() - begin)
    click.echo(
        f"{cases} cases, {accepted} taken, the slowest in {slowest_s * 1000:.0f} ms, {findings} findings"
    )
    sys.exit(1 if findings else 0)


if __name__ == "__main__":
    main()
