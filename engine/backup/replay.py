"""An archived WAL is replayed onto the files of a base backup, in a separate directory.

Each commit is applied exactly once per shard, since the backup records each file's position. From the end of the backup
onward, the result is always a state that a crash could have left.

`point_in_time.py` selects the changes. Crash recovery finishes incomplete work when the directory is opened.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

from .. import interruption
from ..adapter import duck, settings
from ..archive.changes import CatalogChange, Change, Commit
from ..archive.timeline import BaseBackup, Timeline
from ..catalog.model import Catalog
from ..catalog.store import MemoryCatalogStore, decode
from ..cluster.replication.catalog_replay import apply_catalog
from ..ddl.recovery import attach_shards
from ..disk.directory import DataDirectory
from ..errors import Error, LogDamagedError, QueryCanceledError
from ..gateway.gateway import Gateway
from ..gateway.instance import open_instance
from ..gateway.shards.definitions import last_change
from ..gateway.shards.names import use_shard
from ..storage import operations
from ..storage.store import CHECKPOINT_BYTES
from .base_backups import fetch
from .error_tracker import log

BATCH_COMMITS = 256
BATCH_BYTES = 16 << 20
"""Commits are batched into one DuckDB transaction per shard, up to this count or size."""

BatchReplay = Callable[[Sequence[Commit]], None]
ReplayPolicy = Callable[[str, "ArchiveReplayer"], BatchReplay]
"""A policy returns the function that replays commits on a database. It gets the name of a group, or else ""."""


class ArchiveReplayer:
    """This applies archived changes to a fetched base backup. It is a context manager, for use by one thread.

    `gateway` has the shards attached, with the types and macros that their logs may use. It logs nothing and has no
    catalog file. `commits` counts the applied commits. Each shard skips the commits up to its entry in
    `positions`.
    """

    def __init__(self, gateway: Gateway, path: Path, positions: dict[int, int]) -> None:
        """Wrap attached files. Callers use `open` or `on_files`."""
        self.gateway = gateway
        self.path = path
        self.commits = 0
        self.positions = positions
        self._catalog_position = gateway.catalog.position
        self._connections: dict[int, duck.Connection] = {}
        self._begun: set[int] = set()
        self._unwritten_bytes = 0
        self._before_pending: Catalog | None = None

    @classmethod
    def open(
        cls,
        timeline: Timeline,
        base: BaseBackup,
        path: Path,
        threads: int | None = None,
        memory_limit: str | None = None,
    ) -> ArchiveReplayer:
        """Download a base backup into a new or empty directory, and return a WAL replayer on it.

        Raises errors.Error.
        """
        fill = partial(fetch, timeline, base, path)
        replayer = cls.on_files(decode_catalog(base.catalog), fill, path, threads, memory_limit)
        replayer.positions = {file.number: file.position for file in base.files}
        replayer._catalog_position = base.catalog_position
        return replayer

    @classmethod
    def on_files(
        cls,
        catalog: Catalog,
        fill: Callable[[], None],
        path: Path,
        threads: int | None,
        memory_limit: str | None,
    ) -> ArchiveReplayer:
        """Return a replayer on the shard files that `fill` puts into a new or empty directory. Raises errors.Error.

        It continues from the positions that the files and the catalog have recorded.
        """
        store = MemoryCatalogStore()
        store.create(catalog)
        with ExitStack() as undo:
            directory = undo.enter_context(DataDirectory.open(path, create=True))
            fill()
            instance = open_instance(threads, memory_limit)
            undo.callback(instance.close)
            gateway = Gateway(directory, store, store.load(), instance)
            undo.pop_all()
            undo.callback(gateway.close)
            gateway.shard_files.open_wal(create=True)
            attach_shards(gateway, directory)
            positions = {
                number: each.reset_log_position() for number, each in gateway.transactions.stores.items()
            }
            undo.pop_all()
        return cls(gateway, path, positions)

    def apply(self, changes: Iterable[Change], replay: BatchReplay | None = None) -> None:
        """Replay archived commits and catalog changes, except those that the backup contains. Raises errors.Error.

        `replay` replaces `replay_all`.
        """
        replay = replay or self.replay_all
        commits: list[Commit] = []
        size_bytes = 0
        for change in changes:
            if isinstance(change, Commit):
                commits.append(change)
                size_bytes += change.size_bytes
            if (
                isinstance(change, CatalogChange)
                or len(commits) >= BATCH_COMMITS
                or size_bytes >= BATCH_BYTES
            ):
                self._replay_batch(commits, replay)
                commits, size_bytes = [], 0
            if isinstance(change, CatalogChange) and change.position > self._catalog_position:
                if self.gateway.catalog.pending is None:
                    self._before_pending = self.gateway.catalog
                apply_catalog(self.gateway, decode_catalog(change.data), lambda: None, is_shown=False)
                self._catalog_position = change.position
        self._replay_batch(commits, replay)

    def committed_catalog(self) -> Catalog:
        """Return the catalog without pending DDL that has reached no shard, which recovery would otherwise apply.

        Raises errors.Error.
        """
        current, before = self.gateway.catalog, self._before_pending
        if current.pending is None or before is None:
            return current
        homes = (home for home, _ in current.pending.statements)
        if any(last_change(self.gateway.instance, home) >= current.pending.number for home in homes):
            return current
        sequences = {
            sequence.key: sequence for sequence in current.sequences
        }  # Sequences may have advanced meanwhile.
        return replace(
            before, sequences=tuple(sequences.get(sequence.key, sequence) for sequence in before.sequences)
        )

    def checkpoint(self) -> None:
        """Write all applied changes to the files. Raises errors.Error."""
        self.gateway.transactions.checkpoint()
        self._unwritten_bytes = 0

    def close(self) -> None:
        """Close the connections and release the directory."""
        for connection in self._connections.values():
            connection.close()
        self.gateway.close()

    def __enter__(self) -> ArchiveReplayer:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def unapplied(self, commits: Sequence[Commit]) -> dict[int, list[Commit]]:
        """Return by shard those of the commits that its file lacks."""
        by_shard: dict[int, list[Commit]] = {}
        for commit in commits:
            for number in commit.shards:
                if commit.position > self.positions.get(number, 0):
                    by_shard.setdefault(number, []).append(commit)
        return by_shard

    def connection(self, number: int) -> duck.Connection:
        """Return the connection that replays on a shard."""
        connection = self._connections.get(number)
        if connection is None:
            connection = self._connections[number] = self.gateway.instance.cursor()
            settings.apply_baseline(connection)
            use_shard(connection, number)
        return connection

    def begin(self, number: int) -> duck.Connection:
        """Return a shard's connection, in a transaction that lasts until `commit` or `roll_back`."""
        interruption.check()
        connection = self.connection(number)
        if number not in self._begun:
            self._begun.add(number)
            duck.begin(connection)
        return connection

    def execute(self, number: int, commits: Sequence[Commit]) -> None:
        """Run a shard's part of these commits in its transaction. Raises errors.Error."""
        connection = self.begin(number)
        logged = (operation for commit in commits for operation in commit.parts.operations_on(number))
        for operation in operations.merge_operations(logged):
            operations.apply(connection, operation)

    def commit(self) -> None:
        """Commit the shards' open transactions. Raises errors.Error."""
        for number in self._begun:
            duck.execute(self._connections[number], "COMMIT")
        self._begun.clear()

    def roll_back(self) -> None:
        """Discard the open transactions with their connections, which may have a failed statement's settings."""
        while self._begun:
            self._connections.pop(self._begun.pop()).close()

    def replay_all(self, commits: Sequence[Commit]) -> None:
        """Replay commits on the shards that lack them, in one transaction each, or singly if that fails."""
        for number, unapplied in self.unapplied(commits).items():
            try:
                self._run(number, unapplied)
            except QueryCanceledError:
                raise
            except Error:
                # DuckDB cannot do everything in one transaction that it did in several.
                for commit in unapplied:
                    self._replay_single(number, commit)

    def _replay_batch(self, commits: Sequence[Commit], replay: BatchReplay) -> None:
        """Replay commits, and checkpoint the shards when enough changes have accumulated."""
        replay(commits)
        self.commits += len(commits)
        self._unwritten_bytes += sum(commit.size_bytes for commit in commits)
        if self._unwritten_bytes >= 4 * CHECKPOINT_BYTES:
            for store in self.gateway.transactions.stores.values():
                store.checkpoint()  # DuckDB holds the changes in memory until a checkpoint.
            self._unwritten_bytes = 0

    def _replay_single(self, number: int, commit: Commit) -> None:
        """Replay one commit on one shard. Raises LogDamagedError if the commit itself cannot be applied."""
        try:
            self._run(number, [commit])
        except Error as error:
            if is_environment_error(error):
                raise
            # DuckDB's message may contain values that the restoring user is not allowed to see.
            log.error("could not replay position %d: %s", commit.position, error.message)
            raise LogDamagedError(
                f"could not replay the commit at position {commit.position} on shard {number} "
                f"({error.sqlstate})",
                hint="Restore to an earlier point in time, or from a later base backup. `duckraft restore --salvage` "
                "continues past this commit, and lists what it leaves out.",
            ) from error

    def _run(self, number: int, commits: Sequence[Commit]) -> None:
        """Replay commits on one shard in a single DuckDB transaction."""
        try:
            self.execute(number, commits)
            self.commit()
        except Error:
            self.roll_back()
            raise
        self.positions[number] = commits[-1].position


def replay_everything(_database: str, replayer: ArchiveReplayer) -> BatchReplay:
    """Return the default replay, which fails at the first commit that it cannot apply."""
    return replayer.replay_all


def is_environment_error(error: Error) -> bool:
    """Return whether replay failed for a lack of resources, a cancel or an I/O error, whatever the record."""
    return error.sqlstate[:2] in ("53", "57", "58")


def decode_catalog(data: bytes) -> Catalog:
    """Decode an archived catalog. Raises LogDamagedError."""
    try:
        return decode(data)
    except ValueError as error:
        raise LogDamagedError(
            f"a catalog in the archive cannot be read: {error}",
            hint="Use the version of duckraft that wrote the archive, or a later one.",
        ) from None
