"""Defines the unique keys by whose values a table's rows are locked."""

from __future__ import annotations

from ...catalog.objects import KeyKind, Table
from ...gateway.catalog_cache import per_catalog_version, per_table
from ...gateway.constraints.enforced_keys import Key, bind_unique_key, key_of, shard_key_of
from ...gateway.gateway import Gateway
from ...gateway.participants.row_locks import is_lockable
from ...gateway.participants.unique_checks import keys_on_shards
from ...lazy import dataclass
from ...parser.determinism import mentions_time_zone
from ...types import fold


@dataclass(frozen=True, slots=True)
class RowKeys:
    """`RowKeys` has the keys of a table with a shard key.

    `local` has the unique keys that contain the shard key, the primary key first. `locked` has those whose values are
    locked as rows, of which the first identifies a row. They are the local ones or, failing that, a global key with
    the shard key before it.
    """

    shard_key: Key
    local: tuple[Key, ...]
    locked: tuple[Key, ...]

    @property
    def is_shard_key_unique(self) -> bool:
        """Return whether the lock of a shard key value covers only one row."""
        return any(len(key.columns) == len(self.shard_key.columns) for key in self.local)


@per_table(per_catalog_version)
def row_keys(gateway: Gateway, table: Table) -> RowKeys:
    """Return the keys by which the rows of a table are locked. Raises errors.Error."""
    own, spanning = (
        sorted(keys, key=lambda key: key.kind is not KeyKind.PRIMARY)
        for keys in (keys_on_shards(gateway, table), table.global_keys)
    )
    local = tuple(bind_unique_key(gateway, table, key).key for key in own)
    prefixed = [[*dict.fromkeys((*table.shard_key, *key.columns))] for key in spanning if key.identifies_rows]
    locked = local or tuple(key_of(gateway, table, columns) for columns in prefixed[:1])
    return RowKeys(shard_key_of(table), local, locked)


def has_lockable_values(key: Key) -> bool:
    """Return whether equal values of a key have the same text, in every session."""
    types = (column.type for column in key.table.columns if fold(column.name) in key.reads)
    is_zoned = not all(key.columns) and mentions_time_zone(" ".join(key.parts), types, None)
    return not is_zoned and all(map(is_lockable, key.types))
