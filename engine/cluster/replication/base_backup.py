"""A node's files are created either empty, for a new cluster, or as a base backup of a running node.

    {"index": …, "term": …, "membership": …, "files": [[name, bytes], …]}    a line of JSON, then the files' content

A shard file changes only at checkpoints, so these are blocked during the copy while commits continue. Each file has at
least everything up to `index`, and the Raft log has the rest. A checkpoint is written just before the copy, because the
receiver may need the files precisely because it cannot replay the log.

`fetch` leaves either a valid directory or none, and replaces existing files only once everything has arrived.
`duckraft.proxy.node` transfers the stream, and `replica.py` opens the files.
"""

from __future__ import annotations

import json
import os
import shutil
import uuid
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

from ...catalog.model import Catalog
from ...catalog.store import CatalogStore
from ...consensus.raft.disk_log import DiskLog
from ...consensus.raft.membership import Malformed, Membership, decode_membership
from ...consensus.raft.messages import Snapshot
from ...disk.directory import CATALOG_NAME, JOURNAL_NAME, LOGS_NAME, SHARDS_NAME, file_error, sync_directory
from ...errors import Error, OperationalError
from ...gateway.gateway import DEFAULT_SHARDS
from .replica import Replica

_CHUNK_BYTES = 1 << 20


def bootstrap_empty(path: Path, cluster: str, number: int, shards: int | None) -> None:
    """Create the files of a cluster's first node, with an empty database. Raises errors.Error."""
    new = create_staging_directory(path)
    CatalogStore(new).create(Catalog(uuid.uuid4().hex, 1, shards or DEFAULT_SHARDS))
    first = Snapshot(0, 0, Membership(frozenset({number})), b"")
    DiskLog.open(new / JOURNAL_NAME, cluster=cluster, server=number, first=first).close()
    install_directory(new, path)


def send(replica: Replica) -> Iterator[bytes]:
    """Yield a base backup of a running node in chunks."""
    gateway = replica.gateway
    directory = gateway.directory
    if directory is None:
        raise OperationalError("an in-memory database has no files")
    for store in list(gateway.transactions.stores.values()):
        with suppress(Error):  # The files are valid without this checkpoint too.
            store.checkpoint()
    with ExitStack() as held:
        with gateway.write_lock:  # Keep shards from being added.
            for store in gateway.transactions.stores.values():
                held.enter_context(store.without_checkpoints())
            snapshot = replica.journal.driver.snapshot()
            catalog = (directory.path / CATALOG_NAME).read_bytes()
            shards = CatalogStore(directory.path).load().shards
        files = [shard.file for shard in shards if shard.file is not None]
        opened = [held.enter_context((directory.path / file).open("rb")) for file in files]
        sizes = [os.fstat(file.fileno()).st_size for file in opened]
        head = {
            "index": snapshot.index,
            "term": snapshot.term,
            "membership": snapshot.membership.encoded().hex(),
            "files": [
                [CATALOG_NAME, len(catalog)],
                *([name, size] for name, size in zip(files, sizes, strict=True)),
            ],
        }
        yield json.dumps(head).encode() + b"\n"
        yield catalog
        for file, size in zip(opened, sizes, strict=True):
            while size:
                piece = file.read(min(size, _CHUNK_BYTES))
                if not piece:
                    raise OperationalError(f'file "{file.name}" was truncated while it was being copied')
                size -= len(piece)
                yield piece


def fetch(path: Path, cluster: str, number: int, pieces: Iterable[bytes]) -> None:
    """Replace a directory by the base backup that another node sends. Raises errors.Error."""
    reader = _ChunkReader(pieces)
    new = create_staging_directory(path)
    try:
        head = json.loads(reader.line())
        snapshot = Snapshot(
            head["index"], head["term"], decode_membership(bytes.fromhex(head["membership"])), b""
        )
        _check_disk_space(new, sum(size for _, size in head["files"]))
        for name, size in head["files"]:
            target = new / name
            if not target.resolve().is_relative_to(new.resolve()):
                raise ValueError(f'"{name}" is not a database file')
            with target.open("xb") as file:
                for piece in reader.take(size):
                    file.write(piece)
                file.flush()
                os.fsync(file.fileno())
    except (ValueError, KeyError, TypeError, Malformed) as error:
        raise OperationalError(
            f"could not receive a base backup from the other node: {error}", sqlstate="08P01"
        ) from None
    except OSError as error:
        shutil.rmtree(new, ignore_errors=True)  # Free the disk space.
        raise file_error(error, f'cannot write the base backup to "{new}"') from None
    DiskLog.open(new / JOURNAL_NAME, cluster=cluster, server=number, first=snapshot).close()
    install_directory(new, path)


def remove_old_files(path: Path) -> bool:
    """Delete a node's previous data directory `<name>.old`, kept during a base backup. Return whether it did."""
    old = _old(path)
    if not old.exists():
        return False
    shutil.rmtree(old, ignore_errors=True)
    return not old.exists()


def set_aside(path: Path) -> None:
    """Move a node's files aside before a base backup. They are retained until it arrives, if space allows."""
    remove_old_files(path)
    path.rename(_old(path))


def _old(path: Path) -> Path:
    """Return the sibling directory `<name>.old`, which holds a node's previous files while they are replaced."""
    return path.with_name(f"{path.name}.old")


def _check_disk_space(new: Path, size_bytes: int) -> None:
    """Raise OperationalError (53100) before the transfer if there is not enough disk space."""
    free_bytes = shutil.disk_usage(new).free
    if free_bytes < size_bytes:
        shutil.rmtree(new, ignore_errors=True)
        raise OperationalError(
            f"not enough disk space for the base backup: {size_bytes >> 20} MB required, {free_bytes >> 20} "
            "MB available",
            sqlstate="53100",
        )


class _ChunkReader:
    """This class reads a header line and then byte ranges from chunks of any size."""

    def __init__(self, pieces: Iterable[bytes]) -> None:
        self._pieces = iter(pieces)
        self._rest = b""

    def line(self) -> bytes:
        """Read the bytes up to the next newline, and skip that. Raises ValueError if the stream ends first."""
        while b"\n" not in self._rest:
            self._rest += self._next()
        line, _, self._rest = self._rest.partition(b"\n")
        return line

    def take(self, size: int) -> Iterator[bytes]:
        """Yield exactly the next `size` bytes, in chunks. Raises ValueError if the stream ends first."""
        while size:
            piece = self._rest or self._next()
            self._rest = piece[size:]
            size -= len(piece) - len(self._rest)
            yield piece[: len(piece) - len(self._rest)]

    def _next(self) -> bytes:
        """Return the next chunk of the stream. Raises ValueError if there is none."""
        piece = next(self._pieces, None)
        if piece is None:
            raise ValueError("unexpected end of data")
        return piece


def create_staging_directory(path: Path) -> Path:
    """Create an empty staging directory next to `path`, with the subdirectories of a database."""
    new = path.with_name(f"{path.name}.new")
    try:
        if new.exists():
            shutil.rmtree(new)
        for folder in (new, new / SHARDS_NAME, new / LOGS_NAME):
            folder.mkdir(0o700, parents=True)
    except OSError as error:
        raise file_error(error, f'cannot create "{new}"') from None
    return new


def install_directory(new: Path, path: Path) -> None:
    """Durably replace `path` by the directory from `create_staging_directory`. Raises OperationalError."""
    old = _old(path)
    try:
        sync_directory(new / SHARDS_NAME)
        sync_directory(new)
        if old.exists():
            shutil.rmtree(old)
        if path.exists():
            path.rename(old)
        new.rename(path)
        sync_directory(path.parent)
        if old.exists():
            shutil.rmtree(old)
    except OSError as error:
        raise file_error(error, f'cannot move "{new}" into place') from None
