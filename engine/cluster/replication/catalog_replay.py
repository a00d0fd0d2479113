"""Catalog replay applies a catalog from another node, and updates what local sessions see.

After `apply_catalog`, the gateway has exactly the tables, views, macros, types, schemas, sequences and comments of the
new catalog. A replica never allocates sequence values. `replay.py` applies the shards' contents from the same Raft log.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from ...catalog.model import Catalog
from ...catalog.uncommitted import redefined_objects
from ...ddl.objects import may_appear_in_wal
from ...errors import Error
from ...gateway.gateway import Gateway
from ...gateway.schema.catalog_sync import create_schemas, drop_removed_objects, sync_with_catalog


def apply_catalog(gateway: Gateway, after: Catalog, save: Callable[[], None], *, is_shown: bool) -> None:
    """Save a catalog from the Raft log, and update this replica's shard files, views, types and macros to match.

    `is_shown` says whether the replica serves sessions yet. Raises errors.Error.
    """
    with gateway.write_lock:
        before = gateway.catalog
        gateway.shard_files.follow(after)
        _checkpoint_before_drop(gateway, before, after)
        save()
        # The DDL is recorded twice: for concurrent statements, and for snapshots taken during the change.
        if changed := redefined_objects(before, after):
            gateway.transactions.note_ddl(changed)
        gateway.catalogs.adopt(after)
        new = [each for each in after.definitions if each not in before.definitions]
        for each in new:
            gateway.sequences.record_ddl(each.sql)
        if is_shown:
            sync_with_catalog(gateway, before)
        else:
            # Operations replayed on the shards may name types and call macros.
            drop_removed_objects(gateway, before, replace(before, definitions=after.definitions))
            create_schemas(gateway, after)
            gateway.views.create_or_defer(each for each in new if each.kind in ("TYPE", "MACRO"))
        if changed:
            gateway.transactions.note_ddl(changed)


def _checkpoint_before_drop(gateway: Gateway, before: Catalog, after: Catalog) -> None:
    """Checkpoint the shards if log records may depend on objects that are being dropped.

    If a reader blocks the checkpoint, a crash may force this node to take a base backup.
    """
    if any(may_appear_in_wal(each) for each in before.definitions if each not in after.definitions):
        for store in list(gateway.transactions.stores.values()):
            with suppress(Error):
                store.checkpoint()


def drop_sequences_and_macros(gateway: Gateway) -> None:
    """Drop the catalog's sequences and macros from DuckDB, so that an interrupted startup can create them again."""
    catalog = gateway.catalog
    left = tuple(each for each in catalog.definitions if not each.kind.startswith("MACRO"))
    drop_removed_objects(gateway, catalog, replace(catalog, definitions=left, sequences=()))
    gateway.views.create_or_defer(each for each in catalog.definitions if each.kind == "MACRO")
