"""Opening a database of an earlier format: what it has becomes what this version would have made.

Before format 3 the shards had no logs, and DuckDB kept a write-ahead log beside each file. What is in that comes into
the file, and each shard gets an empty log of its own. Such per-shard logs are then migrated to one WAL.
Promises: the catalog says the new format when all is done, not before: after a crash on the way the database is one of
the old format, and the next opening does what is missing. No row is changed.
Leaves to others: reading catalogs of all formats (`catalog/codec.py`).
"""

from __future__ import annotations

from pathlib import Path

from ..catalog.model import Catalog
from ..catalog.store import CatalogStore
from ..errors import CatalogFileError
from ..storage import duck, shard
from ..storage.directory import DataDirectory
from ..storage.log import SegmentedLog
from ..transactions.wal_migration import create_wal, has_wal

FORMAT_WITH_LOGS = 3


def upgrade(
    instance: duck.Connection, directory: DataDirectory, store: CatalogStore, catalog: Catalog
) -> None:
    """Bring a database that was just locked to the present format, unless it has it. Raises errors.Error."""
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
    """An empty log. One that is not is of a later time than the catalog: its rows must not be given up."""
    path = directory.log_path(number)
    with SegmentedLog.open(path, database_id=catalog.database_id, shard=number) as log:
        if log.last_sequence:
            raise _outdated_catalog(directory, path)


def _outdated_catalog(directory: DataDirectory, path: Path) -> CatalogFileError:
    return CatalogFileError(
        f'''catalog file "{directory.path / "catalog.json"}" is older than the WAL in "{path}"''',
        hint="The files are from different points in time. Restore the directory from one backup.",
    )
