"""The stable hash of integer and UUID keys has an Arrow form, which matches the Python and SQL forms.

DuckDB takes 20 ms to plan the SQL form for a UUID, which is longer than all other work on a batch of 2,000 rows.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from ..errors import invariant
from .consistent import SLOT_BITS, ConsistentHashStrategy, slot_table
from .hash import HashStrategy
from .stable_hash import MASK_32, NULL_STAND_IN, combine, mix
from .strategy import Strategy

if TYPE_CHECKING:
    import pyarrow as pa

_INTEGERS = {"TINYINT": "i1", "SMALLINT": "i2", "INTEGER": "i4", "BIGINT": "i8"}
_INTEGERS |= {f"U{name}": code.replace("i", "u") for name, code in _INTEGERS.items()}
TYPES = frozenset({*_INTEGERS, "UUID"})


def hashed_in_arrow(strategy: Strategy) -> HashStrategy | None:
    """Return the strategy if it hashes only integer or UUID keys, which works on Arrow arrays, or else None."""
    return (
        strategy
        if isinstance(strategy, HashStrategy) and all(column.type in TYPES for column in strategy.key)
        else None
    )


def shard_numbers(
    strategy: HashStrategy, columns: Sequence[pa.Array], groups: Sequence[int] = ()
) -> pa.Array:
    """Return the shard of each row as a USMALLINT, from the columns of the shard key.

    If `groups` is given, it maps each shard to the number that is returned instead.
    """
    import numpy as np
    import pyarrow as pa

    hashes: Any = combine(
        _hashes(column, key_column.type) for column, key_column in zip(columns, strategy.key, strict=True)
    )
    if isinstance(strategy, ConsistentHashStrategy):
        numbers = np.array(slot_table(strategy.shard_count), np.uint16)[hashes >> 32 - SLOT_BITS]
    else:
        numbers = np.asarray(strategy.shard_of_hash(hashes)).astype(np.uint16)
    if groups:
        numbers = np.array(groups, np.uint16)[numbers]
    return pa.Array.from_buffers(pa.uint16(), len(numbers), [None, pa.py_buffer(numbers)])


def halves(column: pa.Array, kind: str) -> tuple[Any, Any]:
    """Split an Arrow integer or UUID column into NumPy arrays of its low and high 64 bits, for hashing.

    The high part of integers is 0. NULL counts as NULL_STAND_IN.
    """
    import numpy as np

    (validity, data), start, end = column.buffers(), column.offset, column.offset + len(column)
    width = 16 if kind == "UUID" else np.dtype(_INTEGERS[kind]).itemsize
    invariant(column.type.byte_width == width, "a shard key arrives with the type of its column")
    high: Any = 0
    if kind == "UUID":
        high, low = np.frombuffer(data, ">u8", 2 * end).reshape(-1, 2)[start:].T.astype(np.uint64, order="C")
    else:
        low = np.frombuffer(data, _INTEGERS[kind], end)[start:].astype(np.uint64)
    if column.null_count:
        is_valid = np.unpackbits(np.frombuffer(validity, np.uint8), count=end, bitorder="little")[start:]
        low[is_valid == 0], high = NULL_STAND_IN, high * is_valid
    return low, high


def _hashes(column: pa.Array, kind: str) -> Any:
    """Return a NumPy array with the stable hash of each value in an integer or UUID column."""
    import numpy as np

    low, high = halves(column, kind)
    word = mix(low & MASK_32, low >> 32)
    return np.where(high == 0, word, mix(word, mix(high & MASK_32, high >> 32))) if kind == "UUID" else word
