"""The shard hash is identical in Python and SQL, on every machine and version.

A hash is an integer from 0 to 2^32 − 1. `docs/specifications/stable-hash.md` specifies it, with test vectors. The input
is an integer of any width, or bytes, to which `key_types.py` converts every key value. DuckDB's own `hash()` is not
used, because it may change between versions.

Equal integers have equal hashes, whatever their column width. The order of a key's columns matters. No product or sum
in the SQL forms exceeds 2^64, because DuckDB raises an error where C would wrap around.

The mix uses its input only once, so the SQL grows linearly with the number of key columns. It costs 28 ns per row on
one thread. DuckDB has no wrapping multiplication, so a prime modulus does the folding, and an XOR between rounds keeps
the function nonlinear.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import reduce
from hashlib import md5

MASK_32 = 0xFFFF_FFFF
MASK_64 = 0xFFFF_FFFF_FFFF_FFFF

FIRST_MULTIPLIER = 0x9E37_79B1
FLIP = 0x9E37_79B9_7F4A_7C15
FIRST_PRIME = 4_294_967_291
LATER_ROUNDS = (
    (0xC2B2_AE3D, 0x27D4_EB2F, 4_294_967_279),
    (0xD6E8_FEB9, 0x1656_67B1, 4_294_967_231),
)
"""These are the (multiplier, addend, prime) of the second and third rounds."""

NULL_STAND_IN = 0x4E55_4C4C_4E55_4C4C
"""NULL is hashed as this integer."""


def mix(low: int, high: int) -> int:
    """Return the hash of two 32-bit halves."""
    state = ((low * FIRST_MULTIPLIER + high) ^ FLIP) % FIRST_PRIME
    for multiplier, addend, prime in LATER_ROUNDS:
        state = ((state * multiplier + addend) ^ FLIP) % prime
    return state


def mix_sql(low: str, high: str) -> str:
    """Return SQL that mixes two UBIGINT expressions below 2^32 into one 32-bit hash."""
    state = f"(system.main.xor({low} * {FIRST_MULTIPLIER} + {high}, {FLIP}) % {FIRST_PRIME})"
    for multiplier, addend, prime in LATER_ROUNDS:
        state = f"(system.main.xor({state} * {multiplier} + {addend}, {FLIP}) % {prime})"
    return state


NULL_HASH = mix(NULL_STAND_IN & MASK_32, NULL_STAND_IN >> 32)


def hash_integer(value: int) -> int:
    """Hash an integer from −2^127 to 2^128 − 1. A 64-bit value, signed or not, needs only one mix."""
    word = mix(value & MASK_32, value >> 32 & MASK_32)
    if -(1 << 63) <= value < 1 << 64:
        return word
    return mix(word, mix(value >> 64 & MASK_32, value >> 96 & MASK_32))


def hash_integer_sql(integer: str) -> str:
    """Return SQL for the stable 32-bit hash of a BIGINT expression. NULL gives NULL_HASH."""
    given = f"coalesce({integer}, {NULL_STAND_IN}::BIGINT)"
    return mix_sql(f"({given} & {MASK_32})::UBIGINT", f"({given} >> 32 & {MASK_32})::UBIGINT")


def hash_unsigned_sql(integer: str) -> str:
    """Return SQL for the stable 32-bit hash of a UBIGINT expression. NULL gives NULL_HASH."""
    given = f"coalesce({integer}, {NULL_STAND_IN}::UBIGINT)"
    return mix_sql(f"({given} & {MASK_32})", f"({given} >> 32)")


def hash_wide_sql(integer: str, type_: str) -> str:
    """Return SQL for the stable 32-bit hash of a HUGEINT or UHUGEINT expression. NULL gives NULL_HASH."""
    given = f"coalesce({integer}, {NULL_STAND_IN}::{type_})"
    words = [f"({given} >> {shift} & {MASK_32})::UBIGINT" for shift in (0, 32, 64, 96)]
    word = mix_sql(words[0], words[1])
    lowest = -(1 << 63) if type_ == "HUGEINT" else 0
    narrow = f"{given} BETWEEN {lowest}::{type_} AND {MASK_64}::{type_}"
    return f"CASE WHEN {narrow} THEN {word} ELSE {mix_sql(word, mix_sql(words[2], words[3]))} END"


def hash_bytes(data: bytes) -> int:
    """Return the last four bytes of the MD5 digest as a little-endian integer."""
    return int.from_bytes(md5(data, usedforsecurity=False).digest()[12:], "little")


def hash_bytes_sql(data: str) -> str:
    """Return SQL for the stable MD5-based hash of a BLOB, or of a VARCHAR's UTF-8 bytes. NULL gives NULL_HASH."""
    # md5_number reads the digest as little-endian. md5_number_upper would be more direct, but is five times slower.
    return f"coalesce(system.main.md5_number({data}) >> 96, {NULL_HASH})::UBIGINT"


def combine(hashes: Iterable[int]) -> int:
    """Combine the hashes of a key's columns, in order, into the hash of the key."""
    return reduce(mix, hashes)


def combine_sql(hashes: Iterable[str]) -> str:
    """Return SQL that combines the UBIGINT hashes of a key's columns, in order, into the hash of the key."""
    return reduce(mix_sql, hashes)
