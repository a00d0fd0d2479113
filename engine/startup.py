"""Startup opens a single-process database: it creates a new one, or upgrades and recovers an existing one."""

from __future__ import annotations

import uuid
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

from .adapter import duck
from .adapter.duck_errors import mentions_memory
from .catalog.model import Catalog
from .catalog.store import CatalogStore, MemoryCatalogStore
from .disk.directory import DataDirectory
from .errors import Error
from .gateway.gateway import DEFAULT_SHARDS, Gateway
from .restart import restart


def open_gateway(
    path: Path | None, shards: int | None, instance_of: Callable[[], duck.Connection]
) -> Gateway:
    """Open or create the database at `path` (None: in memory), and return the state that its sessions share.

    `instance_of` returns the DuckDB instance that `gateway/instance.py` has opened. Raises errors.Error.
    """
    if shards is not None:
        from .sharding.hash import MAX_SHARDS, check_shard_count

        check_shard_count(shards, MAX_SHARDS)
    instance = instance_of()
    directory: DataDirectory | None = None
    try:
        directory = DataDirectory.open(path, create=True) if path is not None else None
        if directory is None or not directory.has_catalog:
            return _create_database(directory, instance, shards or DEFAULT_SHARDS)
        return _open_existing(directory, instance, shards)
    except BaseException:
        instance.close()
        if directory is not None:
            directory.close()
        raise


def _create_database(directory: DataDirectory | None, instance: duck.Connection, shards: int) -> Gateway:
    """Create a database with an empty catalog and WAL, and return its gateway."""
    store = CatalogStore(directory.path) if directory is not None else MemoryCatalogStore()
    catalog = Catalog(uuid.uuid4().hex, 1, shards)
    store.create(catalog)
    gateway = Gateway(directory, store, catalog, instance)
    gateway.shard_files.open_wal(create=True)
    if directory is not None:
        _supervise(gateway, directory, is_open=True)
    return gateway


def _open_existing(directory: DataDirectory, instance: duck.Connection, shards: int | None) -> Gateway:
    """Load, upgrade and recover the database in a directory, and return its gateway.

    `shards`, if given, becomes the default shard count, except on a standby.
    """
    from .gateway.shards.upgrade import upgrade  # Imported lazily: a new database needs no upgrade.

    store = CatalogStore(directory.path)
    catalog = store.load()
    upgrade(instance, directory, store, catalog)
    gateway = Gateway(directory, store, catalog, instance)
    try:
        gateway.shard_files.open_wal(create=False)
        if catalog.archive.location:  # This comes first, because recovery makes changes too.
            from .gateway.services.merged_logs import MergedLogs  # Imported lazily: rarely needed.

            MergedLogs.resume(gateway, directory.path)
        _recover_at_start(gateway, directory)
        if gateway.merged_logs is not None:
            gateway.merged_logs.restart()
        if shards is not None and shards != gateway.catalog.default_shards and catalog.standby is None:
            gateway.catalogs.publish(
                replace(gateway.catalog, default_shards=shards, version=gateway.catalog.version + 1)
            )
    except BaseException:
        gateway.transactions.supervisor.close()
        gateway.shard_files.abandon()
        gateway.close_instance()
        raise
    return gateway


def _recover_at_start(gateway: Gateway, directory: DataDirectory) -> None:
    """Run crash recovery at startup. If DuckDB fails or runs out of memory, wait for its restart."""
    supervisor = gateway.transactions.supervisor
    _supervise(gateway, directory, is_open=False)
    try:
        with gateway.write_lock, gateway.transactions.memory.reserve():  # A restart waits for the lock.
            _recover(gateway, directory, is_open=False)
    except Error as error:
        if mentions_memory(error):
            supervisor.report(error)
        elif not supervisor.generation:
            raise
    supervisor.wait()
    _supervise(gateway, directory, is_open=True)


def _supervise(gateway: Gateway, directory: DataDirectory, *, is_open: bool) -> None:
    """Give the supervisor the function that restarts DuckDB and recovers the database after a failure."""
    recover = partial(_recover, gateway, directory, is_open=is_open)
    gateway.transactions.supervisor.restart = partial(restart, gateway, recover)


def _recover(gateway: Gateway, directory: DataDirectory, *, is_open: bool) -> None:
    """Attach the shards and replay the WAL. Prepared transactions are loaded too, unless `is_open`."""
    from .ddl.recovery import recover  # Imported lazily: a new database seldom needs it.

    recover(gateway, directory, loads_prepared=not is_open)
