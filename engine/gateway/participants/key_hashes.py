"""Hashes the keys of Arrow rows, by which the rows are placed, locked and looked up.

The commonest key types are hashed with NumPy, because planning a DuckDB query costs as much as a small batch.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, pairwise

import numpy as np
import pyarrow as pa
from numpy.typing import NDArray

from ...adapter.input_stream import projected
from ...catalog.distributed import ByGroup
from ...catalog.objects import Table
from ...lazy import dataclass
from ...sharding import HashStrategy
from ...sharding.arrow_keys import TYPES, hashed_in_arrow, shard_numbers
from ...sharding.key_types import KeyType
from ...sharding.keys import types_of
from ...storage.duckdb_hash import hash_columns, is_computable
from ...storage.hash_runs import Words
from ...storage.key_map import Connect
from ...storage.mapped_keys import MappedKey, as_uint64
from ...transactions.batch_keys import combine_hashes, part_hash_sql, part_hashes
from ...types import fold, quote_identifier
from .placed_rows import shard_sql

type Shards = NDArray[np.uint16]


@dataclass(frozen=True, slots=True)
class KeyHashes:
    """`KeyHashes` has each row's hash of its shard key, if the table has one, and of some unique keys.

    The hash of a unique key is 0 for a row with a NULL in it.
    """

    shard_keys: Words
    unique: Sequence[Words]


def shard_key_types(table: Table) -> tuple[KeyType, ...]:
    """Return the types of a table's shard key columns, if it has any."""
    return types_of(table.strategy.key) if table.shard_key else ()


def hash_keys(connect: Connect, table: Table, keys: Sequence[MappedKey], rows: pa.RecordBatch) -> KeyHashes:
    """Hash the keys of one or more rows, whose columns have the table's names. Raises errors.Error."""
    types, named = shard_key_types(table), _by_name(rows)
    unique = [[named[name] for name in key.columns] for key in keys]
    if (
        all(kind.name in TYPES for kind in types)
        and all("VARCHAR" not in key.types and is_computable(key, connect) for key in keys)
        and not any(column.null_count for columns in unique for column in columns)
    ):
        shard_key = [named[fold(name)] for name in table.shard_key]
        return KeyHashes(
            combine_hashes(list(map(part_hashes, types, shard_key, strict=True))),
            list(map(hash_columns, keys, unique, strict=True)),
        )
    with connect() as connection:
        return selected_hashes(
            table, pa.concat_batches(projected(connection, rows, hashes_sql(table, keys))).columns
        )


def hashes_sql(table: Table, keys: Sequence[MappedKey]) -> str:
    """Return the select list from which `selected_hashes` gets the hashes of a row."""
    parts = map(part_hash_sql, shard_key_types(table), map(quote_identifier, table.shard_key), strict=True)
    return ", ".join([*parts, *(key.row_hash for key in keys)])


def selected_hashes(table: Table, columns: Sequence[pa.Array]) -> KeyHashes:
    """Return the hashes in the result of `hashes_sql`."""
    types = shard_key_types(table)
    return KeyHashes(
        combine_hashes(list(map(part_hashes, types, columns, strict=False))),
        list(map(as_uint64, columns[len(types) :])),
    )


def shards_of(connect: Connect, table: Table, rows: pa.RecordBatch) -> Shards | None:
    """Return the shard of each row by its shard key, or None if one has no shard. Raises errors.Error."""
    if not table.shard_key:
        return np.zeros(len(rows), np.uint16)
    if (numbers := hashed_shards(table, rows)) is not None:
        return as_shards(numbers)
    with connect() as connection:
        numbers = pa.concat_batches(
            projected(connection, rows, f"CAST({shard_sql(table)} AS USMALLINT)")
        ).column(0)
    return None if numbers.null_count else as_shards(numbers)


def hash_strategy_of(table: Table) -> HashStrategy | None:
    """Return a table's hash strategy if its shard numbers can be computed without DuckDB, and otherwise None."""
    strategy = table.strategy
    return hashed_in_arrow(strategy.parts if isinstance(strategy, ByGroup) else strategy)


def hashed_shards(table: Table, rows: pa.RecordBatch) -> pa.Array | None:
    """Return the shard of each row as a USMALLINT, or None if that needs DuckDB."""
    if (strategy := hash_strategy_of(table)) is None:
        return None
    named, groups = _by_name(rows), table.strategy.numbers if isinstance(table.strategy, ByGroup) else ()
    return shard_numbers(strategy, [named[fold(name)] for name in table.shard_key], groups)


def as_shards(numbers: pa.Array) -> Shards:
    """View an Arrow column of shard numbers as a NumPy array. Unlike `to_numpy`, this avoids pandas."""
    return np.frombuffer(numbers.buffers()[1], np.uint16, len(numbers), 2 * numbers.offset)


def by_shard(shards: Shards) -> dict[int, NDArray[np.intp]]:
    """Return the positions of each shard's rows, in ascending order."""
    order = shards.argsort(kind="stable")
    return {shard: order[span] for shard, span in spans_of(shards).items()}


def sorted_by_shard(hashes: Words, shards: Shards) -> dict[int, Words]:
    """Return the hashes of each shard's rows, in ascending order."""
    ordered = hashes[np.lexsort((hashes, shards))]
    return {shard: ordered[span] for shard, span in spans_of(shards).items()}


def spans_of(shards: Shards) -> dict[int, slice]:
    """Return where each shard's rows are once all rows are sorted by shard."""
    ends = accumulate(np.bincount(shards).tolist(), initial=0)
    return {shard: slice(start, end) for shard, (start, end) in enumerate(pairwise(ends)) if start < end}


def _by_name(rows: pa.RecordBatch) -> dict[str, pa.Array]:
    """Return the columns of a batch by their folded names."""
    return dict(zip(map(fold, rows.schema.names), rows.columns, strict=True))
