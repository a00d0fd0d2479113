"""The data directory of a stopped database, server or node is copied and brought up to date from its own log.

The source is only read. Even its logs are opened as copies, since opening truncates a torn tail.
`duckraft.proxy.node.salvage` finds the databases in nodes' directories.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

from ...archive.changes import ChangeAssembler
from ...archive.records import Kind, Record
from ...catalog.store import CatalogStore
from ...consensus.raft.disk_log import DiskLog
from ...consensus.raft.membership import Membership
from ...consensus.raft.messages import Persisted
from ...disk.directory import (
    CATALOG_NAME,
    DATABASES_NAME,
    LOGS_NAME,
    SHARDS_NAME,
    WAL_NAME,
    locked_for_reading,
    sync_tree,
)
from ...transactions import records
from ...transactions.local_wal import LocalWal, unlisted_shard
from ...wal.log import EntryKind
from ..point_in_time import catalog_for_copy
from ..replay import ArchiveReplayer, ReplayPolicy
from ..sources import records_in

_KINDS = {EntryKind[kind.name]: kind for kind in (Kind.OPERATIONS, Kind.COMMIT, Kind.ABORT)}


class DirectoryCopier:
    """This copies databases, and replays their logs by a `policy`. Its methods raise errors.Error or OSError."""

    def __init__(self, policy: ReplayPolicy, threads: int | None, memory_limit: str | None) -> None:
        self._policy = policy
        self._threads = threads
        self._memory_limit = memory_limit

    def copy_server(self, source: Path, path: Path, name: str = "") -> None:
        """Copy an embedded database, or all databases of a server."""
        with locked_for_reading(source):
            with (
                self._replayer(source, path) as replayer,
                _copied(source / LOGS_NAME / WAL_NAME, replayer.gateway.scratch.path) as log,
            ):
                wal = LocalWal(log, replayer.gateway.catalog.database_id)
                with closing(wal.log):
                    wal.check_files(replayer.positions)
                    self._replay(replayer, name, _records(wal, replayer.positions))
            for other in sorted(file.parent for file in source.glob(f"{DATABASES_NAME}/*/{CATALOG_NAME}")):
                self.copy_server(other, path / other.relative_to(source), other.name)

    def copy_replica(self, source: Path, log: Persisted, path: Path, name: str) -> None:
        """Copy a node's database with every entry of its Raft log, all of which it would commit as the leader."""
        with self._replayer(source, path) as replayer:
            self._replay(replayer, name, records_in(log.entries))

    def _replayer(self, source: Path, path: Path) -> ArchiveReplayer:
        """Copy a database's shard files, and return a replayer on them."""
        catalog = CatalogStore(source).load()
        path.parent.mkdir(0o700, exist_ok=True)
        fill = partial(_copy_files, source / SHARDS_NAME, path / SHARDS_NAME)
        return ArchiveReplayer.on_files(catalog, fill, path, self._threads, self._memory_limit)

    def _replay(self, replayer: ArchiveReplayer, name: str, log: Iterable[Record]) -> None:
        """Replay a log, and write the catalog that makes the directory a database."""
        changes = map(ChangeAssembler(0, replayer.gateway.scratch.path).consume, log)
        replayer.apply(filter(None, changes), self._policy(name, replayer))
        replayer.checkpoint()
        sync_tree(replayer.path / SHARDS_NAME)
        CatalogStore(replayer.path).create(catalog_for_copy(replayer.gateway.catalog))


def read_raft_log(directory: Path, cluster: str, server: int, scratch: Path) -> Persisted:
    """Read a stopped server's Raft log through a temporary copy in `scratch`. Raises errors.Error or OSError."""
    with (
        _copied(directory, scratch) as copy,
        closing(DiskLog.open(copy, cluster=cluster, server=server, first=Membership())) as log,
    ):
        return log.read()


def _records(wal: LocalWal, positions: Mapping[int, int]) -> Iterator[Record]:
    """Yield a WAL's entries as archive records. `positions` has the shards that the catalog lists."""
    for entry in wal.log:
        if entry.kind in _KINDS:
            parts = records.decode(entry.body)
            if parts.keys() - positions.keys():
                raise unlisted_shard(wal.path)
            yield entry.sequence, 0, _KINDS[entry.kind], entry.transaction, [*parts.items()]


@contextmanager
def _copied(directory: Path, scratch: Path) -> Iterator[Path]:
    """Yield a temporary copy of a directory, inside `scratch`."""
    with tempfile.TemporaryDirectory(dir=scratch) as copy:
        _copy_files(directory, Path(copy))
        yield Path(copy)


def _copy_files(source: Path, target: Path) -> None:
    """Copy a directory's contents without their permissions, since the source may be read-only."""
    target.mkdir(exist_ok=True)
    for entry in source.iterdir():
        (_copy_files if entry.is_dir() else shutil.copyfile)(entry, target / entry.name)
