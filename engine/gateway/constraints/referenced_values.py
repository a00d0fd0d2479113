"""A cache of values that referenced tables are known to have lets most foreign key checks do without DuckDB.

Only a statement that DuckDB runs can remove a referenced value, never a write set. The values of a table are therefore
dropped with each such commit, before it releases its locks. The caller locks a value first, and must not have written
in DuckDB itself.
"""

from __future__ import annotations

from collections.abc import Hashable, Set
from dataclasses import field
from typing import TYPE_CHECKING

from ...adapter import duck
from ...lazy import dataclass
from ..catalog_cache import per_catalog_version
from ..shards.names import shard_table
from .enforced_keys import Key, Value

if TYPE_CHECKING:
    from ..gateway import Gateway

MAX_VALUES = 50_000
"""At most this many values of a key are cached."""
_MISSES = 8
"""The values are read after this many checks have missed some, and again after each further power of it."""


@dataclass(slots=True)
class _Known:
    """`_Known` has values that a key had in one version of its table."""

    version: Hashable
    values: Set[Value] = field(default_factory=frozenset)
    misses: int = 0
    read_at: int = _MISSES


class ReferencedValues:
    """This cache is thread-safe."""

    def __init__(self, gateway: Gateway) -> None:
        self._gateway = gateway
        self._known: dict[Hashable, _Known] = {}

    def unknown(self, key: Key, values: Set[Value]) -> Set[Value]:
        """Return those values of a referenced key that may have no committed row. Raises errors.Error."""
        if key.table.is_distributed:
            return values
        name, version = (key.table.key, key.columns), self._version(key)
        known = self._known.get(name)
        if known is None or known.version != version:
            known = self._known[name] = _Known(version)
        if values <= known.values:
            return frozenset()
        known.misses += 1
        if known.misses >= known.read_at:
            known.read_at *= _MISSES
            known.values = self._read(key)
            if self._version(key) != version:
                return values
        return values - known.values

    def known(self, key: Key) -> Set[Value]:
        """Return the values that a referenced key is known to have, without reading any."""
        known = self._known.get((key.table.key, key.columns))
        return frozenset() if known is None or known.version != self._version(key) else known.values

    def _version(self, key: Key) -> Hashable:
        """Return a value that changes whenever a key may lose values."""
        stores = self._gateway.transactions.stores
        caches = [stores[number].memtable.cache for number in key.table.placements]
        return self._gateway.catalog.version, *(
            (cache, cache.statement_commits(key.table.key)) for cache in caches
        )

    def _read(self, key: Key) -> Set[Value]:
        """Return values of a key that are stored in DuckDB."""
        shards = range(len(key.table.placements))
        queries = (f"SELECT {', '.join(key.texts)} FROM {shard_table(key.table, shard)}" for shard in shards)
        with self._gateway.internal_connection() as connection:
            return frozenset(
                duck.rows(connection, f"FROM ({' UNION ALL '.join(queries)}) LIMIT {MAX_VALUES}")
            )


@per_catalog_version
def referenced_values(gateway: Gateway) -> ReferencedValues:
    """Return the database's cache of the values that foreign keys may refer to."""
    return ReferencedValues(gateway)
