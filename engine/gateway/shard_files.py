"""The shards of a database: their files and logs, made when a table first needs them.

Promises: files are made, and synced, before the catalog names them. Those of a shard that could not be made are taken
away again. Statements may run meanwhile: a shard is among the stores of the transactions only when it is attached, and
is there to stay.
Leaves to others: what is in them (`storage/shard.py`, `storage/log.py`). Whoever makes shards holds the gateway's write
lock.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from ..catalog.catalogs import Catalogs
from ..catalog.model import REFERENCE_SHARD, Catalog, Shard
from ..errors import CatalogFileError, Error
from ..storage import duck, shard
from ..storage.directory import SHARDS_NAME, DataDirectory, file_error, sync_directory
from ..transactions.transactions import Transactions

if TYPE_CHECKING:
    from ..storage.log import ShardLog
    from ..transactions.commit_log import CommitLog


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
        self.on_log: Callable[[int, ShardLog], None] = lambda _number, _log: None
        """Told of each log of a shard's own that was opened, before it is used."""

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
        """Attach a shard that is there, with its log. Raises errors.Error."""
        shard.attach(self._instance, number, path, self._catalogs.in_force.database_id)
        self._transactions.add_shard(number, self.open_log(number, create=False), self._instance)

    def forget(self, number: int) -> None:
        """Let no transaction find a shard any more whose database is not opened."""
        store = self._transactions.stores.pop(number, None)
        if store is not None:
            with suppress(Error):
                store.close()

    def open_log(self, number: int, *, create: bool) -> CommitLog | None:
        """The log of a shard; None in memory. create: the shard is a new one. Raises errors.Error."""
        if self._directory is None:
            return None
        if self._transactions.cluster_log is not None:
            return self._transactions.cluster_log.shard_log(number)
        from ..storage.log import ShardLog  # Late: a database in memory has none.

        path = self._directory.log_path(number)
        database_id = self._catalogs.in_force.database_id
        log = ShardLog.open(
            path, database_id=database_id, shard=number, create=create, sync=type(self).sync_log
        )
        if create and log.last_sequence:
            log.close()
            raise CatalogFileError(
                f'catalog file is older than the WAL in "{path}" and does not list its shard',
                hint="Part of the directory comes from an older copy. Restore the whole directory from one backup.",
            )
        self.on_log(number, log)
        return log

    @contextmanager
    def _making(self, numbers: Sequence[int]) -> Iterator[None]:
        """Make shards, durably, before the block. Transactions find them behind it. Raises errors.Error."""
        logs: dict[int, CommitLog | None] = {}
        try:
            self._make(numbers, logs)
            yield
        except BaseException as error:
            if isinstance(error, Error) and not error.outcome_known:
                self._admit(logs)  # The catalog on disk may have them.
                raise
            self._discard(logs)
            if isinstance(error, OSError):
                raise file_error(error, "could not fsync the shard files") from None
            raise
        self._admit(logs)

    def _make(self, numbers: Sequence[int], logs: dict[int, CommitLog | None]) -> None:
        """Make and attach shards. logs: gets the log of each that was begun. Raises errors.Error or OSError."""
        database_id = self._catalogs.in_force.database_id
        # An open transaction that has listed DuckDB's tables keeps a file that was empty then from being written. So
        # where there may be some, files are made by another instance, and attached when they are complete.
        is_aside = self._directory is not None and bool(self._transactions.stores)
        with closing(duck.open_instance(threads=1)) if is_aside else nullcontext(self._instance) as maker:
            for number in numbers:
                logs[number] = self.open_log(number, create=True)
                shard.create(maker, number, self._path(number), database_id)
        for number in numbers:
            if is_aside and (path := self._path(number)) is not None:
                shard.attach(self._instance, number, path, database_id)
        if self._directory is not None:
            sync_directory(self._directory.path / SHARDS_NAME)

    def _admit(self, logs: Mapping[int, CommitLog | None]) -> None:
        for number, log in logs.items():
            self._transactions.add_shard(number, log, self._instance)

    def _discard(self, logs: Mapping[int, CommitLog | None]) -> None:
        for number, log in logs.items():
            if log is not None:
                with suppress(Error):
                    log.close()
            shard.discard(self._instance, number, self._path(number))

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
