"""Valid and invalid serialized vectors of every kind are built in hex, and wrapped in chunks."""

from __future__ import annotations

import struct

from duckraft.proxy.quack.wire import logical_type
from duckraft.proxy.quack.wire.serial import signed, unsigned
from duckraft.proxy.quack.wire.type_bytes import type_bytes


def number(value: int) -> str:
    return unsigned(value).hex()


def raw(data: bytes) -> str:
    return number(len(data)) + data.hex()


def mask(*valid: int) -> str:
    bits = sum(bit << at for at, bit in enumerate(valid))
    return f"640001 6500{raw(struct.pack('<Q', bits))}" if valid else "640000"


def fixed(form: str, *values: int, valid: tuple[int, ...] = ()) -> str:
    return f"{mask(*valid)} 6600{raw(struct.pack(f'<{len(values)}{form}', *values))} ffff"


def strings(*values: bytes) -> str:
    return f"640000 6600{number(len(values))}{''.join(map(raw, values))} ffff"


def lists(size: int, entries: list[tuple[int, int]], child: str, valid: tuple[int, ...] = ()) -> str:
    encoded = "".join(f"6400{number(offset)} 6500{number(length)} ffff" for offset, length in entries)
    return f"{mask(*valid)} 6800{number(size)} 6900{number(len(entries))}{encoded} 6a00{child} ffff"


def members(*vectors: str, valid: tuple[int, ...] = ()) -> str:
    return f"{mask(*valid)} 6700{number(len(vectors))}{''.join(vectors)} ffff"


def constant(flat: str) -> str:
    return f"5a0002 {flat}"


def dictionary(indexes: list[int], size: int, flat: str) -> str:
    return f"5a0003 5b00{raw(struct.pack(f'<{len(indexes)}I', *indexes))} 5c00{number(size)} {flat}"


def sequence(start: int, step: int) -> str:
    return f"5a0004 5b00{signed(start).hex()} 5c00{signed(step).hex()} ffff"


def chunk(kind: str, rows: int, vector: str) -> bytes:
    return bytes.fromhex(
        f"6400{number(rows)} 650001{type_bytes(logical_type(kind)).hex()} 660001{vector} ffff"
    )
