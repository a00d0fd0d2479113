"""Shard files are copied to the archive as base backups, and fetched back from it.

A shard file changes only at checkpoints. A backup therefore writes a checkpoint and defers further ones while it copies
the file; commits continue. DuckDB does not move blocks, so pieces that the previous backup has are not uploaded again.

A backup is recorded only when the archive has all its pieces and the WAL that makes them consistent. Fetched pieces are
verified. `archiver.py` schedules backups, and `shipper.py` and `replay.py` handle the WAL.
"""

from __future__ import annotations

import hashlib
import itertools
import os
import time
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from contextvars import copy_context
from functools import partial
from pathlib import Path
from typing import BinaryIO

from .. import interruption
from ..archive.timeline import BLOCKS, BaseBackup, Piece, ShardFile, Timeline, new_name
from ..catalog.store import decode, for_archive
from ..disk.directory import CATALOG_NAME, SHARDS_NAME, file_error
from ..errors import Error, LogDamagedError, OperationalError
from ..exiting import delaying_exit
from ..gateway.gateway import Gateway
from ..storage.store import ShardStore
from ..version import __version__
from .shipper import Shipper
from .sources import Source

PIECE_BYTES = 2 << 20
_HEADER_BYTES = 3 * 4096
"""This header precedes the blocks of a DuckDB file. Every checkpoint changes it."""
_CONCURRENCY = 4
"""This many pieces are in flight at once, to hide the latency of a remote store."""
BUSY_TIMEOUT_S = 20.0
"""A backup waits this long for transactions and readers that block it."""
QUIESCE_S = 0.5
"""New transactions are paused for at most this long so that a checkpoint can be written."""
_BEFORE_QUIESCE_S, _QUIESCE_INTERVAL_S = 0.3, 4.0
_MAX_COPY_ATTEMPTS = 5
"""A file is copied up to this many times, since an urgent checkpoint, as for DROP MACRO, does not wait for a backup."""
_RETRY_PAUSE_S = 0.02
_FLUSH_S = 600.0


class Backup:
    """This is a base backup in progress. `check` raises an error if it should be abandoned."""

    def __init__(
        self,
        gateway: Gateway,
        source: Source,
        shipper: Shipper,
        timeline: Timeline,
        check: Callable[[], None],
    ) -> None:
        self._gateway = gateway
        self._source = source
        self._shipper = shipper
        self._timeline = timeline.with_retries(check)
        self._check = check
        self._id = new_name(source.now_us())
        self._numbers = itertools.count()
        self._archived_pieces: dict[str, Piece] = {}
        self._sent: list[str] = []

    def take(self, directory: Path, *, is_whole: bool = False) -> BaseBackup:
        """Upload a data directory's shard files and catalog as a base backup, then record and return its manifest.

        With `is_whole`, no blocks of earlier backups are reused. A failed upload is deleted. Raises errors.Error.
        """
        try:
            base = self._upload_files(directory, is_whole=is_whole)
        except BaseException:
            # Otherwise each failed attempt would further fill a store that lacks space.
            with suppress(Error):
                self._timeline.objects.delete(self._sent)
            raise
        self._timeline.add_base(base)
        return base

    def _upload_files(self, directory: Path, *, is_whole: bool) -> BaseBackup:
        """Upload the shard files, and return the backup's manifest with the catalog, without recording it.

        Raises OperationalError (55006) if the archived WAL has a gap after the backup's start.
        """
        start = self._wait_for_start_position()
        before = None if is_whole else self._timeline.newest_base()
        self._archived_pieces = (
            {piece.digest: piece for piece in self._timeline.available_pieces(before)} if before else {}
        )
        try:
            with self._gateway.write_lock:
                data = (directory / CATALOG_NAME).read_bytes()
                catalog = decode(data)
                position = self._source.position_of_catalog(catalog)
                stores = dict(self._gateway.transactions.stores)
            files = tuple(
                self._upload_shard(stores[shard.number], directory, shard.file)
                for shard in catalog.shards
                if shard.file
            )
        except OSError as error:
            raise file_error(error, f'cannot read the files of "{directory}" for a base backup') from None
        base = BaseBackup(
            id=self._id,
            database_id=catalog.database_id,
            version=__version__,
            start=start,
            end=max([start, position, *(file.position for file in files)]),
            end_us=self._source.now_us(),
            catalog=for_archive(data),
            catalog_position=position,
            files=files,
            new_bytes=sum(
                piece.size_bytes for file in files for piece in file.pieces if self._id in piece.key
            ),
        )
        if not self._has_log_from(start):
            raise _busy_error("a gap appeared in the WAL during the backup")
        return base

    def _wait_for_start_position(self) -> int:
        """Return the position at which the backup's replay starts, once the archive has the WAL from there.

        Raises OperationalError (55006) on timeout.
        """
        for _ in self._attempts():
            if self._has_log_from(start := self._source.start()):
                return start
        raise _busy_error("a transaction that wrote before the start of the archived WAL is still open")

    def _has_log_from(self, position: int) -> bool:
        """Flush the WAL to the archive, and return whether it has no gap from this position on."""
        self._shipper.flush(_FLUSH_S)
        self._check()
        return self._shipper.relay.coverage is not None and self._shipper.relay.coverage.is_contiguous_from(
            position
        )

    def _upload_shard(self, store: ShardStore, directory: Path, name: str) -> ShardFile:
        """Checkpoint a shard and upload its file in pieces, again if another checkpoint changed it meanwhile."""
        for _ in range(_MAX_COPY_ATTEMPTS):
            overruns = store.overrun_backups
            with self._checkpointed(store, name) as position, (directory / name).open("rb") as file:
                pieces = tuple(in_parallel(self._upload_piece, self._read(file)))
            if store.overrun_backups == overruns:
                return ShardFile(store.number, name, position, pieces)
            self._archived_pieces.update((piece.digest, piece) for piece in pieces)
        raise _busy_error(f'"{name}" kept changing while it was being copied')

    @contextmanager
    def _checkpointed(self, store: ShardStore, name: str) -> Iterator[int]:
        """Checkpoint a shard, and yield its log position while further checkpoints are deferred for a backup.

        New transactions are paused if it stays busy. Raises OperationalError (55006) on timeout.
        """
        next_quiesce_s = time.monotonic() + _BEFORE_QUIESCE_S
        with ExitStack() as quiesce:
            for _ in self._attempts():
                if time.monotonic() > next_quiesce_s:
                    quiesce.enter_context(self._gateway.transactions.quiescer.quiesced(QUIESCE_S))
                    next_quiesce_s = time.monotonic() + _QUIESCE_INTERVAL_S
                with ExitStack() as backup:
                    with delaying_exit():
                        position = backup.enter_context(
                            store.backing_up(partial(self._source.position_of, store))
                        )
                    if position is not None:
                        quiesce.close()
                        yield position
                        return
        raise _busy_error(
            f'"{name}" cannot be written while a transaction that modified it, or an old reader, is open'
        )

    def _read(self, file: BinaryIO) -> Iterator[bytes]:
        """Yield a DuckDB file's header, then 2 MiB chunks up to its initial size.

        Blocks that a concurrent load appends are not part of the checkpoint.
        """
        size_bytes = os.fstat(file.fileno()).st_size
        yield file.read(_HEADER_BYTES)
        for at in range(_HEADER_BYTES, size_bytes, PIECE_BYTES):
            self._check()
            yield file.read(min(PIECE_BYTES, size_bytes - at))

    def _upload_piece(self, data: bytes) -> Piece:
        """Upload a piece of a file unless one with the same SHA-256 is archived, and return its reference."""
        digest = hashlib.sha256(data).hexdigest()
        piece = self._archived_pieces.get(digest)
        if piece is None:
            piece = Piece(
                f"{self._timeline.name}/{BLOCKS}/{self._id}/{next(self._numbers)}", digest, len(data)
            )
            self._timeline.objects.put(piece.key, data)
            self._sent.append(piece.key)
        return piece

    def _attempts(self) -> Iterator[None]:
        """Yield once per attempt, with pauses, for `BUSY_TIMEOUT_S`. Raises if the backup is abandoned."""
        deadline_s = time.monotonic() + BUSY_TIMEOUT_S
        while time.monotonic() < deadline_s:
            self._check()
            yield
            time.sleep(_RETRY_PAUSE_S)


def fetch(timeline: Timeline, base: BaseBackup, directory: Path) -> None:
    """Download a base backup's shard files into a new directory, verify and fsync them. Raises errors.Error."""

    def get(piece: Piece) -> bytes:
        data = timeline.objects.get(piece.key)
        if hashlib.sha256(data).hexdigest() != piece.digest:
            raise LogDamagedError(
                f'"{piece.key}" in the archive "{timeline.objects.location}" does not match what the backup '
                "wrote",
                hint="Restore from another base backup. See SHOW BACKUPS.",
            )
        return data

    for archived in base.files:
        path = directory / SHARDS_NAME / Path(archived.name).name
        try:
            with path.open("xb") as file, closing(in_parallel(get, archived.pieces)) as pieces:
                for data in pieces:
                    interruption.check()
                    file.write(data)
                file.flush()
                os.fsync(file.fileno())
        except OSError as error:
            raise file_error(error, f'cannot write "{path}"') from None


def in_parallel[T, R](work: Callable[[T], R], items: Iterable[T]) -> Generator[R]:
    """Map `work` over items in threads, preserving order. Few items are in memory at once, and a cancel reaches all."""
    with ThreadPoolExecutor(_CONCURRENCY, "duckraft-archive-piece") as pool:
        in_flight: deque[Future[R]] = deque()
        for item in items:
            in_flight.append(pool.submit(copy_context().run, work, item))
            if len(in_flight) >= _CONCURRENCY:
                yield in_flight.popleft().result()
        while in_flight:
            yield in_flight.popleft().result()


def _busy_error(why: str) -> OperationalError:
    """Return the retryable error (55006) for a base backup that could not be taken now."""
    return OperationalError(
        f"could not take a base backup: {why}",
        sqlstate="55006",
        hint="Try again later. SHOW TRANSACTIONS lists the open transactions.",
        retryable=True,
    )
