"""The shards of a database: their WAL, and their files, made when a table first needs them.

Promises: files are made, and synced, before the catalog names them. Those of a shard that could not be made are taken
away again. Statements may run meanwhile: a shard is among the stores of the transactions only when it is attached, and
is there to stay.
Leaves to others: what is in them (`storage/shard.py`, `storage/log.py`). Whoever makes shards holds the gateway's write
lock.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path

from ..catalog.catalogs import Catalogs
from ..catalog.model import REFERENCE_SHARD, Catalog, Shard
from ..errors import Error
from ..storage import duck, shard
from ..storage.directory import SHARDS_NAME, DataDirectory, file_error, sync_directory
from ..transactions.transactions import Transactions


class ShardFiles:
    """Those of one database. directory: None for a database in memory, whose shards have neither file nor log.

    sync_log: makes a log's data durable; a test may put a disk in its place that fails.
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
        """Make those of these shards that the database does not have yet, and the one of reference tables, which every
        search path names. Raises errors.Error."""
        known = {known.number for known in self._catalogs.in_force.shards}
        missing = [number for number in sorted({REFERENCE_SHARD, *numbers}) if number not in known]
        if not missing:
            return
        with self._making(missing):
            made = tuple(Shard(number, self._file(number)) for number in missing)
            self._catalogs.publish(self._catalogs.in_force.with_shards(made))

    def follow(self, catalog: Catalog) -> None:
        """Make the shards that are new in a catalog that another node has made. Raises errors.Error."""
        known = {*(one.number for one in self._catalogs.in_force.shards), *self._transactions.stores}
        missing = sorted(one.number for one in catalog.shards if one.number not in known)
        if missing:
            with self._making(missing):
                pass

    def attach(self, number: int, path: Path) -> None:
        """Attach a shard that is there. Raises errors.Error."""
        shard.attach(self._instance, number, path, self._catalogs.in_force.database_id)
        self._transactions.add_shard(number, self._instance)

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
        from ..transactions.local_wal import LocalWal  # Late: a database in memory has none.
        from ..transactions.wal_migration import create_wal, install_wal

        database_id = self._catalogs.in_force.database_id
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
    def _making(self, numbers: Sequence[int]) -> Iterator[None]:
        """Make shards, durably, before the block. Transactions find them behind it. Raises errors.Error."""
        try:
            with self._transactions.memory.reserve():
                self._make(numbers)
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

    def _make(self, numbers: Sequence[int]) -> None:
        """Make and attach shards. Raises errors.Error or OSError."""
        database_id = self._catalogs.in_force.database_id
        # An open transaction that has listed DuckDB's tables keeps a file that was empty then from being written. So
        # where there may be some, files are made by another instance, and attached when they are complete.
        is_aside = self._directory is not None and bool(self._transactions.stores)
        with closing(duck.open_instance(threads=1)) if is_aside else nullcontext(self._instance) as maker:
            for number in numbers:
                shard.create(maker, number, self._path(number), database_id)
        for number in numbers:
            if is_aside and (path := self._path(number)) is not None:
                shard.attach(self._instance, number, path, database_id)
        if self._directory is not None:
            sync_directory(self._directory.path / SHARDS_NAME)

    def _admit(self, numbers: Sequence[int]) -> None:
        for number in numbers:
            self._transactions.add_shard(number, self._instance)

    def _file(self, number: int) -> str | None:
        """The file of a shard as the catalog names it."""
        path = self._path(number)
        return str(path.relative_to(self._directory.path)) if path and self._directory else None

    def _path(self, number: int) -> Path | None:
        if self._directory is None:
            return None
        if number == REFERENCE_SHARD:
            return self._directory.reference_path
        return self._directory.shard_path(number)
