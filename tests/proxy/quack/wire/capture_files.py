"""Captured Quack messages are loaded from the folder `captures`, whose README gives their origin."""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from duckraft.proxy.quack import wire


@dataclass(frozen=True)
class Captured:
    """This class holds one captured message. `told` is its meaning according to the capture file."""

    name: str
    version: int
    body: bytes
    told: dict[str, Any]

    @property
    def is_request(self) -> bool:
        kind = wire.read_header(self.body).kind
        return not kind.name.endswith("RESPONSE")

    def decoded(self) -> wire.Message:
        return (wire.decode_request if self.is_request else wire.decode_response)(self.body, self.version)


@cache
def capture(name: str) -> dict[str, Any]:
    """Load a capture file by its name without `.json.gz`."""
    return json.loads(gzip.decompress((Path(__file__).parent / "captures" / f"{name}.json.gz").read_bytes()))


def _messages() -> Iterator[Captured]:
    for name in ("v1-session", "v1-vectors", "v1-adbc-client"):
        for at, exchange in enumerate(capture(name)["exchanges"]):
            for side in ("request", "response"):
                yield Captured(
                    f"{name} {at} {side}", 1, bytes.fromhex(exchange[f"{side}_hex"]), exchange[side]
                )
    for item in capture("v3-server-2.0.0")["items"]:
        yield Captured(item["name"], 3, bytes.fromhex(item["response_hex"]), item["response"])
    for item in capture("v3-constructed")["items"]:
        yield Captured(item["name"], 3, bytes.fromhex(item["hex"]), item["message"])


MESSAGES = list(_messages())

COLUMNS = [
    (version, item)
    for version, name in ((1, "types-1.5.5"), (3, "types-2.0.1"))
    for item in capture(name)["items"]
]
"""Each entry has a protocol version and the capture of one column of `test_all_types()`."""


def column_chunk(item: dict[str, Any]) -> bytes:
    """Build a serialized chunk that contains only this captured column."""
    return bytes.fromhex(f"640003 650001{item['logical_type_hex']} 660001{item['vector_hex']} ffff")
