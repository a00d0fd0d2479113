"""Upgrades a database of an earlier on-disk format when it is opened.

Before format 3, duckraft had no logs, and DuckDB kept its own WAL next to each shard file. That WAL is applied to the
file, and each shard gets an empty log. Such per-shard logs are then migrated to one WAL.

The catalog records the new format only when the conversion is complete. After a crash, the database still has the old
format, and the next open finishes the work. No row is changed. `catalog/codec.py` reads catalogs of all formats.
"""

from __future__ import annotations

from pathlib import Path

from ...adapter import duck
from ...catalog.model import Catalog
from ...catalog.store import CatalogStore
from ...disk.directory import DataDirectory
from ...errors import CatalogFileError
from ...storage import shard
from ...transactions.wal_migration import create_wal, has_wal
from ...wal.log import SegmentedLog

FORMAT_WITH_LOGS = 3


def upgrade(
    instance: duck.Connection, directory: DataDirectory, store: CatalogStore, catalog: Catalog
) -> None:
    """Upgrade a database that was just locked to the current format, if necessary. Raises errors.Error."""
    if store.format < FORMAT_WITH_LOGS:
        _add_logs(instance, directory, store, catalog)
    if has_wal(directory):
        return
    files = {known.number: known.file for known in catalog.shards if known.file}
    directory.check_shard_files(files.values())
    directory.sync_shard_files()
    applied = {
        number: shard.position_of_file(instance, number, directory.path / file, catalog.database_id)
        for number, file in files.items()
    }
    create_wal(directory, catalog.database_id, applied, has_archive=bool(catalog.archive.location))


def _add_logs(
    instance: duck.Connection, directory: DataDirectory, store: CatalogStore, catalog: Catalog
) -> None:
    """Upgrade a database from before format 3: give each shard an empty log, convert its file, save the catalog."""
    if has_wal(directory):
        raise _outdated_catalog(directory, directory.wal_path)
    directory.check_shard_files(known.file for known in catalog.shards if known.file)
    for known in catalog.shards:
        _make_log(directory, catalog, known.number)
    for known in catalog.shards:
        if known.file is not None:
            shard.convert(instance, known.number, directory.path / known.file, catalog.database_id)
    directory.sync_shard_files()
    store.save(catalog)


def _make_log(directory: DataDirectory, catalog: Catalog, number: int) -> None:
    """Create an empty log. Reject a non-empty one, which is newer than the catalog and must not be discarded."""
    path = directory.log_path(number)
    with SegmentedLog.open(path, database_id=catalog.database_id, shard=number) as log:
        if log.last_sequence:
            raise _outdated_catalog(directory, path)


def _outdated_catalog(directory: DataDirectory, path: Path) -> CatalogFileError:
    """Return the error for a catalog file that is older than the WAL at `path`."""
    return CatalogFileError(
        f'''catalog file "{directory.path / "catalog.json"}" is older than the WAL in "{path}"''',
        hint="The files are from different points in time. Restore the directory from one backup.",
    )
