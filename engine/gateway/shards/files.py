"""Manages the WAL and the shard files of a database. A shard is created when a table first needs it.

Files are created and fsynced before the catalog names them, and are removed again if creation fails. Statements may run
meanwhile, because a shard is added to the transaction layer's stores only once it is attached and permanent. Creating
shards requires the gateway's write lock. `storage/shard.py` and `wal/log.py` define the files' contents.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path

from ...adapter import duck
from ...catalog.catalogs import Catalogs
from ...catalog.model import Catalog
from ...catalog.objects import REFERENCE_SHARD, Shard
from ...disk.directory import SHARDS_NAME, DataDirectory, file_error, sync_directory
from ...errors import Error
from ...storage import shard
from ...transactions.transactions import Transactions


class ShardFiles:
    """This class manages the files of one database. Without a `directory`, it is in memory and has no files or WAL.

    `sync_log` makes the WAL durable. A test may replace it to simulate a failing disk.
    """

    sync_log: Callable[[int], None] = staticmethod(os.fdatasync)

    def __init__(
        self,
        directory: DataDirectory | None,
        instance: duck.Connection,
        transactions: Transactions,
        catalogs: Catalogs,
    ) -> None:
        self._directory = directory
        self._instance = instance
        self._transactions = transactions
        self._catalogs = catalogs

    def ensure(self, numbers: Iterable[int]) -> None:
        """Create any of these shards that are missing, and add them to the catalog. Raises errors.Error.

        The shard of the reference tables is always included, because every search path names it.
        """
        known = {known.number for known in self._catalogs.current.shards}
        missing = [number for number in sorted({REFERENCE_SHARD, *numbers}) if number not in known]
        if not missing:
            return
        with self._creating(missing):
            made = tuple(Shard(number, self._file(number)) for number in missing)
            self._catalogs.publish(self._catalogs.current.with_shards(made))

    def follow(self, catalog: Catalog) -> None:
        """Create the shards that are new in a catalog from another node. Raises errors.Error."""
        known = {*(shard.number for shard in self._catalogs.current.shards), *self._transactions.stores}
        missing = sorted(shard.number for shard in catalog.shards if shard.number not in known)
        if missing:
            with self._creating(missing):
                pass

    def attach(self, number: int, path: Path) -> None:
        """Attach a shard's existing file to DuckDB, and register it with the transaction layer. Raises errors.Error."""
        shard.attach(self._instance, number, path, self._catalogs.current.database_id)
        self._admit([number])

    def abandon(self) -> None:
        """Close the stores and the WAL of a database that could not be opened."""
        while self._transactions.stores:
            with suppress(Error):
                self._transactions.stores.popitem()[1].close()
        with suppress(Error):
            self.close_wal()

    def open_wal(self, *, create: bool) -> None:
        """Open the WAL of an embedded database, before its shards are attached. Raises errors.Error."""
        if self._directory is None:
            return
        from ...transactions.local_wal import LocalWal  # Imported lazily: an in-memory database has no WAL.
        from ...transactions.wal_migration import create_wal, install_wal

        database_id = self._catalogs.current.database_id
        if create:
            create_wal(self._directory, database_id, {})
        install_wal(self._directory)
        wal = self._transactions.local_wal = LocalWal(
            self._directory.wal_path, database_id, type(self).sync_log
        )
        if wal.log.first_sequence <= wal.log.last_sequence:
            self._directory.sync_shard_files()  # A killed checkpoint may have left them in the page cache only.

    def close_wal(self) -> None:
        """Close the WAL of an embedded database, which then rejects commits. Raises errors.Error."""
        if self._transactions.local_wal is not None:
            self._transactions.local_wal.log.close()

    @contextmanager
    def _creating(self, numbers: Sequence[int]) -> Iterator[None]:
        """Create shards durably before the block, and expose them to transactions after it. Raises errors.Error."""
        try:
            with self._transactions.memory.reserve():
                self._create(numbers)
            yield
        except BaseException as error:
            if isinstance(error, Error) and not error.outcome_known:
                self._admit(numbers)  # The catalog on disk may have them.
                raise
            for number in numbers:
                shard.discard(self._instance, number, self._path(number))
            if isinstance(error, OSError):
                raise file_error(error, "could not fsync the shard files") from None
            raise
        self._admit(numbers)

    def _create(self, numbers: Sequence[int]) -> None:
        """Create and attach shards. Raises errors.Error or OSError."""
        database_id = self._catalogs.current.database_id
        # An open transaction that has listed DuckDB's tables blocks writing a file that was empty at that time. If
        # transactions may be open, a separate instance creates the files, and they are attached when complete.
        needs_own_instance = self._directory is not None and bool(self._transactions.stores)
        with (
            closing(duck.open_instance(threads=1))
            if needs_own_instance
            else nullcontext(self._instance) as maker
        ):
            for number in numbers:
                shard.create(maker, number, self._path(number), database_id)
        for number in numbers:
            if needs_own_instance and (path := self._path(number)) is not None:
                shard.attach(self._instance, number, path, database_id)
        if self._directory is not None:
            sync_directory(self._directory.path / SHARDS_NAME)

    def _admit(self, numbers: Sequence[int]) -> None:
        """Register newly attached shards with the transaction layer, so that statements can use them."""
        for number in numbers:
            store = self._transactions.add_shard(number, self._instance)
            if self._directory is not None:
                store.keep_key_maps(self._directory.key_maps_path(number))

    def _file(self, number: int) -> str | None:
        """Return a shard's relative path as the catalog records it, or None for an in-memory shard."""
        path = self._path(number)
        return str(path.relative_to(self._directory.path)) if path and self._directory else None

    def _path(self, number: int) -> Path | None:
        """Return the path of a shard's DuckDB file, or None for an in-memory database."""
        if self._directory is None:
            return None
        if number == REFERENCE_SHARD:
            return self._directory.reference_path
        return self._directory.shard_path(number)
