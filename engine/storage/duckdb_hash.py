"""A Python version of `MappedKey.hash_of` avoids a query, which costs as much as a whole small batch.

It supports columns of integers and UUIDs, and single values that may also be strings. DuckDB does not guarantee a
stable hash, so each combination of types is checked against DuckDB's results before it is used.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import reduce
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ..adapter import duck
from ..sharding.arrow_keys import TYPES, halves
from ..sharding.stable_hash import MASK_32, MASK_64
from .key_map import Connect
from .mapped_keys import MappedKey, as_uint64

if TYPE_CHECKING:
    import pyarrow as pa

    from .hash_runs import Words

_MULTIPLIER = 0xD6E8_FEB8_6659_FD93
_TEXT_SEED, _LENGTH_MULTIPLIER = 0xE17A_1465, 0xC6A4_A793_5BD1_E995
_SAMPLE_ROWS = 256
_matches_duckdb: dict[tuple[str, ...], bool] = {}


def is_computable(key: MappedKey, connect: Connect) -> bool:
    """Return whether Python can reproduce DuckDB's hash of a key, testing its types once on a sample.

    Raises errors.Error.
    """
    if not (key.is_plain and {*key.types} - {"VARCHAR"} <= TYPES):
        return False
    if key.types not in _matches_duckdb:
        values = (f"{_sample(kind, at)} AS {key.parts[at]}" for at, kind in enumerate(key.types))
        rows = f"SELECT {', '.join(values)} FROM system.main.range({_SAMPLE_ROWS}) AS r(i)"
        with connect() as connection:
            (batch,) = duck.arrow_stream(
                connection, f"SELECT *, {key.row_hash} FROM ({rows})", None, _SAMPLE_ROWS
            )
        *columns, hashes = batch.columns
        if "VARCHAR" in key.types:
            own = [
                hash_value(key, row) for row in zip(*(column.to_pylist() for column in columns), strict=True)
            ]
        else:
            own = hash_columns(key, columns).tolist()
        _matches_duckdb[key.types] = own == as_uint64(hashes).tolist()
    return _matches_duckdb[key.types]


def is_verified(key: MappedKey) -> bool:
    """Return whether `is_computable` has already found that Python can hash a key."""
    return key.is_plain and _matches_duckdb.get(key.types, False)


def hash_columns(key: MappedKey, columns: Sequence[pa.Array]) -> Words:
    """Return the hash of each row, from the columns of the key. They must have no NULL and no text."""
    hashes: Words = _hash(key.types, list(map(halves, columns, key.types)))
    return hashes


def hash_value(key: MappedKey, value: Sequence[Any]) -> int:
    """Compute DuckDB's hash of one key in Python, from an integer, UUID or string for each key column."""
    numbers = map(_number, key.types, value)
    return int(_hash(key.types, [(number & MASK_64, number >> 64) for number in numbers]))


def _number(kind: str, part: Any) -> int:
    """Return the integer that DuckDB's hash mixes for a value: itself, or a digest of a string's bytes."""
    if kind != "VARCHAR":
        return int(UUID(part) if kind == "UUID" and isinstance(part, str) else part)
    data = part.encode(errors="surrogatepass")
    words = (int.from_bytes(data[at : at + 8], "little") for at in range(0, len(data), 8))
    start = _TEXT_SEED ^ len(data) * _LENGTH_MULTIPLIER & MASK_64
    return reduce(lambda state, word: (state ^ word) * _MULTIPLIER & MASK_64, words, start)


def _hash(types: Sequence[str], parts: Sequence[tuple[Any, Any]]) -> Any:
    """Compute a key's hash as DuckDB does, from each column's (low, high) words, scalars or arrays."""
    result: Any = 0
    for kind, (low, high) in zip(types, parts, strict=True):
        own = _mix(low if kind in ("BIGINT", "UBIGINT", "UUID", "VARCHAR") else low & MASK_32)
        result = _round(result) ^ (own ^ _mix(high ^ 1 << 63) if kind == "UUID" else own)
    return result | 1


def _mix(word: Any) -> Any:
    """Scramble a 64-bit word with DuckDB's integer hash function."""
    word = _round(_round(word))
    return word ^ word >> 32


def _round(word: Any) -> Any:
    """Apply one xorshift-and-multiply round of DuckDB's hash to a 64-bit word."""
    return (word ^ word >> 32) * _MULTIPLIER & MASK_64


def _sample(kind: str, seed: int) -> str:
    """Return SQL for values of a type with all magnitudes, signs and lengths."""
    if kind == "VARCHAR":
        return f"system.main.left(system.main.repeat(r.i + {seed} || 'é', 100), r.i)"
    if kind == "UUID":
        return f"CAST(system.main.md5(CAST(r.i + {seed} AS VARCHAR)) AS UUID)"
    magnitude = f"CAST(system.main.hash(r.i, {seed}) AS HUGEINT) >> r.i % 64"
    return f"coalesce(TRY_CAST(({magnitude}) * (r.i % 3 - 1) AS {kind}), 1)"
