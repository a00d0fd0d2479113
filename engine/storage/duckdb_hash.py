"""Computes `MappedKey.hash_of` in Python, because a query would cost as much as a whole small batch.

It supports columns of integers, UUIDs, dates and timestamps, and single values that may also be strings. DuckDB
does not guarantee a stable hash, so each combination of types is checked against DuckDB's results before it is used.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import reduce
from typing import TYPE_CHECKING, Any
from uuid import UUID

from ..adapter import duck
from ..sharding.arrow_keys import TYPES, halves
from ..sharding.stable_hash import MASK_32, MASK_64
from .key_map import Connect
from .key_values import plain_keys, plain_value
from .mapped_keys import MappedKey, as_uint64

if TYPE_CHECKING:
    import pyarrow as pa

    from .hash_runs import Words

_MULTIPLIER = 0xD6E8_FEB8_6659_FD93
_TEXT_SEED, _LENGTH_MULTIPLIER = 0xE17A_1465, 0xC6A4_A793_5BD1_E995
_SAMPLE_ROWS = 256
_STORED_AS = {"DATE": "INTEGER", "TIMESTAMP": "BIGINT", "TIMESTAMP WITH TIME ZONE": "BIGINT"}
_WIDE_TYPES = frozenset({"BIGINT", "UBIGINT", "UUID", "VARCHAR", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE"})
_COMPUTABLE_TYPES = frozenset({*TYPES, *_STORED_AS, "VARCHAR"})
_matches_duckdb: dict[tuple[str, ...], bool] = {}


def is_computable(key: MappedKey, connect: Connect) -> bool:
    """Return whether Python can reproduce DuckDB's hash of a key, testing its types once on a sample.

    Raises errors.Error.
    """
    if not (key.is_plain and _COMPUTABLE_TYPES.issuperset(key.types)):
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
            own = [hash_value(key, row) for row in plain_keys(batch, range(len(columns)))]
        else:
            own = hash_columns(key, columns).tolist()
        _matches_duckdb[key.types] = own == as_uint64(hashes).tolist()
    return _matches_duckdb[key.types]


def hash_columns(key: MappedKey, columns: Sequence[pa.Array]) -> Words:
    """Return the hash of each row, from the columns of the key. They must have no NULL and no text."""
    hashes: Words = _hash(
        key.types, map(halves, columns, [_STORED_AS.get(kind, kind) for kind in key.types], strict=True)
    )
    return hashes


def hash_value(key: MappedKey, value: Sequence[Any]) -> int:
    """Return the hash of one key, from its Python or plain values. Integers and UUIDs may also be given as text."""
    hashed: int = _hash(key.types, map(_halves, key.types, value, strict=True))
    return hashed


def _halves(kind: str, part: Any) -> tuple[int, int]:
    """Return the low and the high 64 bits of what DuckDB's hash mixes for a value."""
    number = part if type(part) is int else _number(kind, part)
    return number & MASK_64, number >> 64


def _number(kind: str, part: Any) -> int:
    """Return the integer that DuckDB's hash mixes for a value: itself, or a digest of a string's bytes."""
    if kind == "UUID":
        return int.from_bytes(UUID(part).bytes if isinstance(part, str) else plain_value(part, kind))
    if kind != "VARCHAR":
        return int(plain_value(part, kind))
    data = part.encode(errors="surrogatepass")
    words = (int.from_bytes(data[at : at + 8], "little") for at in range(0, len(data), 8))
    start = _TEXT_SEED ^ len(data) * _LENGTH_MULTIPLIER & MASK_64
    return reduce(lambda state, word: (state ^ word) * _MULTIPLIER & MASK_64, words, start)


def _hash(types: Sequence[str], parts: Iterable[tuple[Any, Any]]) -> Any:
    """Compute a key's hash as DuckDB does, from each column's (low, high) words, scalars or arrays."""
    result: Any = 0
    for kind, (low, high) in zip(types, parts, strict=True):
        own = _mix(low if kind in _WIDE_TYPES else low & MASK_32)
        result = (result ^ result >> 32) * _MULTIPLIER & MASK_64 ^ own
        if kind == "UUID":
            result ^= _mix(high ^ 1 << 63)
    return result | 1


def _mix(word: Any) -> Any:
    """Scramble a 64-bit word with DuckDB's integer hash function."""
    word = (word ^ word >> 32) * _MULTIPLIER & MASK_64
    word = (word ^ word >> 32) * _MULTIPLIER & MASK_64
    return word ^ word >> 32


def _sample(kind: str, seed: int) -> str:
    """Return SQL for values of a type with all magnitudes, signs and lengths."""
    if kind == "VARCHAR":
        return f"system.main.left(system.main.repeat(r.i + {seed} || 'é', 100), r.i)"
    if kind == "UUID":
        return f"CAST(system.main.md5(CAST(r.i + {seed} AS VARCHAR)) AS UUID)"
    if kind == "DATE":
        return f"DATE '1970-01-01' + {_sample('SMALLINT', seed)}"
    if kind in _STORED_AS:
        return f"CAST(system.main.make_timestamp({_sample('BIGINT', seed)} >> 8) AS {kind})"
    magnitude = f"CAST(system.main.hash(r.i, {seed}) AS HUGEINT) >> r.i % 64"
    return f"coalesce(TRY_CAST(({magnitude}) * (r.i % 3 - 1) AS {kind}), 1)"
