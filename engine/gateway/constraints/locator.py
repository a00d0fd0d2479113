"""Key maps and memtables show which shards may have a value of a global key.

A shard that is not returned has no committed row with the value. A distributed table has no maps in this process. All
functions raise errors.Error.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Any

from ...adapter import duck
from ...catalog.objects import Table, UniqueKey
from ...lazy import dataclass
from ...storage.duckdb_hash import hash_value, is_computable
from ...storage.key_map import Connect, KeyMaps, TableMaps
from ...storage.mapped_keys import MappedKey, mapped_key
from ..participants.unique_checks import rows_with_hashes
from .enforced_keys import BoundUniqueKey, Value, enforced_keys

if TYPE_CHECKING:
    from ...storage.hash_runs import Words
    from ..gateway import Gateway


@dataclass(frozen=True, slots=True)
class Located:
    """These shards may have the values. `still_holds` returns whether all other shards are still unchanged."""

    shards: set[int]
    still_holds: Callable[[], bool]


def maps_of(gateway: Gateway, unique: BoundUniqueKey) -> tuple[MappedKey, list[TableMaps]] | None:
    """Return how a unique key is hashed, and each shard's in-memory indexes, or None if a shard does not index it."""
    table = unique.key.table
    if gateway.catalog.tables.get(table.key) is not table:
        return None
    key, stores = mapped_key(table, unique.definition), gateway.transactions.stores
    found = [
        maps
        for number in table.placements
        if (maps := stores[number].key_maps.of(table.key)) and key in maps.keys
    ]
    return (key, found) if len(found) == len(table.placements) else None


def shards_with(gateway: Gateway, unique: BoundUniqueKey, values: Collection[Value]) -> set[int] | None:
    """Return the shards whose index or memtable may have one of a unique key's values, or None if that is unknown."""
    if not values or (mapped := maps_of(gateway, unique)) is None:
        return None
    (key, maps), table = mapped, unique.key.table
    stores = [gateway.transactions.stores[number] for number in table.placements]
    hashes = _hashes(unique, key, values, stores[0].key_maps.connect)
    # The memtable comes first, because a flush may move its rows to DuckDB at any time.
    buffered = {shard for shard, store in enumerate(stores) if store.memtable.may_have(table.key, values)}
    found = {
        shard for shard, key_maps in enumerate(maps) if key_maps.current(key).runs.may_have(hashes).any()
    }
    if len(found) > len(values):  # A map keeps the entry of a row that has moved to another shard.
        found = {shard for shard in found if _has_live_row(stores[shard].key_maps, maps[shard], key, hashes)}
    return buffered | found


def _hashes(unique: BoundUniqueKey, key: MappedKey, values: Collection[Value], connect: Connect) -> Words:
    """Hash a unique key's values for its in-memory index, in Python if possible and otherwise in DuckDB."""
    import numpy as np

    # The values are texts, of which `hash_value` reads no dates.
    if not any(kind.startswith(("DATE", "TIME")) for kind in key.types) and is_computable(key, connect):
        return np.array([hash_value(key, value) for value in values], np.uint64)
    parts = [unique.key.read(at, f"v{at}") for at in range(len(key.parts))]
    given = ", ".join(f"unnest(?::VARCHAR[]) AS v{at}" for at in range(len(parts)))
    query = f"SELECT {key.hash_of(parts)} FROM (SELECT {given})"
    with connect() as connection:
        rows = duck.rows(connection, query, [*map(list, zip(*values, strict=True))])
    return np.array(rows, np.uint64).ravel()


def _has_live_row(shard: KeyMaps, maps: TableMaps, key: MappedKey, hashes: Words) -> bool:
    """Return False only if it is certain that DuckDB has no row with one of these hashes."""
    epoch = shard.epoch
    with shard.connect() as connection:
        relations = rows_with_hashes(maps.current(key), key, hashes)
        is_found = any(duck.rows(connection, f"SELECT 1 FROM {rows} LIMIT 1") for rows in relations)
    return is_found or not shard.is_unchanged(epoch)


def locate(gateway: Gateway, table: Table, key: UniqueKey, given: Sequence[Sequence[Any]]) -> Located | None:
    """Return the shards that may have these values of a unique key, or None if that is unknown.

    This is for a reader that holds no locks, and so must check `still_holds` after reading.
    """
    if gateway.catalog.tables.get(table.key) is not table:
        return None
    unique, changes = enforced_keys(gateway, table).unique(key), gateway.versions.changes
    before = list(map(changes, table.placements))
    if (shards := shards_with(gateway, unique, unique.key.values_of(given) or ())) is None:
        return None
    others = [(number, before[shard]) for shard, number in enumerate(table.placements) if shard not in shards]
    return Located(
        shards, lambda: all(count is not None and changes(number) == count for number, count in others)
    )
